//! The bbolt format: reading, writing and checking database files, judged by the real bbolt.

#[path = "../common/mod.rs"]
mod common;

mod check;
mod compact;
mod db;
mod fixtures;
mod full_disk;
mod lost_writes;
mod oracle;
mod repair;
mod salvage;
mod snapshot;
mod stats;
mod waiting;
mod wipe;
mod writer;
mod writer_and_bbolt;
mod writer_limits;
mod writer_shapes;
