//! Tests that read, write and check database files. The real bbolt verifies the results.

mod assertions;
mod check;
mod compact;
mod db;
// Quick tier.
mod fixtures;
mod full_disk;
mod larger_than_memory;
mod live;
mod lock_waiters;
mod lost_writes;
mod oracle;
mod repair;
mod salvage;
mod snapshot;
mod stats;
mod wipe;
mod writer;
