//! A program that uses the library as it was first released: every public item, every field, every
//! variant. It compiles with each later version, and finds the same.

mod errors;
mod formats;
mod reading;
mod salvaging;
mod writing;

use std::fs::{self, File};
use std::path::PathBuf;

use boltfs::bolt::{Db, DbFile, Disk, Map, OpenOptions, Snapshot, empty_database};

/// A new database with the bucket `b`, and in it 3 keys and the bucket `inner`.
fn database(name: &str) -> PathBuf {
    let path = std::env::temp_dir().join(format!("boltfs-released-{name}-{}", std::process::id()));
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
    path
}

fn snapshot(path: &PathBuf) -> Snapshot {
    let map = Map::of(&File::open(path).unwrap()).unwrap();
    let options = OpenOptions {
        meta: None,
        allow_truncated: false,
    };
    Snapshot::open(map, options).unwrap()
}

fn open(path: &PathBuf) -> DbFile {
    let file = DbFile::open(path, true).unwrap();
    assert!(file.try_lock().unwrap() && file.is_writable() && file.is_in_place().unwrap());
    assert_eq!(file.path(), path);
    assert_eq!(file.size().unwrap(), file.file().metadata().unwrap().len());
    file
}
