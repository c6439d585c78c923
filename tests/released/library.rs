//! A program that uses the library as it was released up to 1.2.0: every public item, every field,
//! every variant. It must compile with each later version, and get the same results.

mod errors;
mod formats;
mod inference;
mod reading;
mod salvaging;
mod transactions;
mod writing;

use std::fs::{self, File};
use std::path::PathBuf;

use boltfs::bolt::{Db, DbFile, Disk, Map, OpenOptions, Snapshot, empty_database};
use tempfile::TempDir;

/// Creates a database with the bucket `b`, which holds three keys and the bucket `inner`. The file
/// is removed when the returned directory is dropped.
fn create_database() -> (TempDir, PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("db");
    fs::write(&path, empty_database(4096)).unwrap();
    let mut db = Db::open(&path).unwrap();
    db.update(|root| {
        let mut bucket = root.create_bucket(b"b")?;
        for key in [&b"one"[..], b"three", b"two"] {
            bucket.put(key, b"value")?;
        }
        bucket.create_bucket(b"inner").map(drop)
    })
    .unwrap();
    (directory, path)
}

fn open_snapshot(path: &PathBuf) -> Snapshot {
    let map = Map::of(&File::open(path).unwrap()).unwrap();
    let options = OpenOptions { meta: None, allow_truncated: false };
    Snapshot::open(map, options).unwrap()
}

fn open_writable(path: &PathBuf) -> DbFile {
    let write = true;
    let file = DbFile::open(path, write).unwrap();
    assert!(file.try_lock().unwrap() && file.is_writable() && file.is_in_place().unwrap());
    assert_eq!(file.path(), path);
    assert_eq!(file.size().unwrap(), file.file().metadata().unwrap().len());
    file
}
