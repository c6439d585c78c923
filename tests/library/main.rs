//! The library alone, as `cargo test --no-default-features` builds it.

/// The helpers that need only the library.
#[allow(dead_code)]
#[path = "../common"]
mod common {
    pub mod build;
    pub mod commits;
    pub mod disk;
    pub mod read;
    pub mod rng;
    mod splitmix;
    pub mod staged;
    mod tier;
    pub mod tree;
}

mod error_kinds;
mod range;
mod six_uses;
mod transactions;
mod unsound_files;
mod writer;

use std::io::ErrorKind;
use std::path::Path;

use boltfs::bolt::{Db, Error, OpenOptions, Snapshot};

/// Opens the current state in a copy of the file's bytes.
fn state_of(path: &Path) -> Result<Snapshot, Error> {
    let bytes = std::fs::read(path).map_err(Error::other)?;
    Snapshot::open(bytes.into(), OpenOptions::default())
}

#[test]
fn a_database_is_created_updated_and_read() -> Result<(), Box<dyn std::error::Error>> {
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("db");
    let mut db = Db::create(&path)?;
    let has_kind =
        |opened, kind| matches!(opened, Err(Error::Io { source, .. }) if source.kind() == kind);
    assert!(has_kind(Db::create(&path), ErrorKind::AlreadyExists));
    assert!(has_kind(Db::open(&path), ErrorKind::WouldBlock));
    assert!(Db::open(&path).is_err_and(|e| e.to_string().contains("locked by another program")));
    let tx = db.begin_write()?;
    let bucket = tx.create_bucket("b")?;
    (0..1000).try_for_each(|n| bucket.put(format!("k{n:04}"), "value"))?;
    tx.commit()?;
    let tx = db.begin_write()?;
    tx.open_bucket("b")?.delete("k0500")?;
    tx.commit()?;
    let bucket = db.begin_read()?.open_bucket("b")?;
    assert_eq!((bucket.iter().count(), bucket.get("k0500")?), (999, None));
    assert!(db.check().is_sound());
    drop(db);
    assert_eq!(state_of(&path)?.meta().txid, 3);

    Ok(())
}
