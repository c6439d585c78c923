//! A program that uses the documented items of the library as 2.0.0 released them, with their fields and
//! variants. It must compile with each later version, and get the same results.

mod errors;
mod reports;
mod transactions;

use std::path::PathBuf;

use boltfs::bolt::Db;
use tempfile::TempDir;

/// Creates a database with the bucket `b`, which holds three keys and the bucket `inner`. The file
/// is removed when the returned directory is dropped.
fn create_database() -> (TempDir, PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("db");
    let mut db = Db::create(&path).unwrap();
    let tx = db.begin_write().unwrap();
    let bucket = tx.create_bucket("b").unwrap();
    for key in ["one", "three", "two"] {
        bucket.put(key, "value").unwrap();
    }
    bucket.create_bucket("inner").unwrap();
    tx.commit().unwrap();
    (directory, path)
}
