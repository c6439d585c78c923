//! The bbolt format: reading, writing and checking database files, judged by the real bbolt.

#[path = "../common/mod.rs"]
mod common;

mod check;
mod compact;
mod db;
mod fixtures;
mod full_disk;
mod lock_waiters;
mod oracle;
mod recovery;
mod repair;
mod salvage;
mod snapshot;
mod stats;
mod wipe;
mod writer;
