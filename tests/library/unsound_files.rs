//! Commits of a `Db` to files in which the check finds a problem. `bolt::lost_writes::library` in
//! the binary `suite` compares what `repair` recovers before and after such a commit.

use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use boltfs::bolt::check::Kind;
use boltfs::bolt::{Db, Error, Result, error};
use tempfile::TempDir;

use crate::common::build::{Build, paged, plain};
use crate::state_of;

const PAGE: usize = 512;

fn open(bytes: &[u8]) -> (TempDir, PathBuf, Db) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("db");
    fs::write(&path, bytes).unwrap();
    let db = Db::open(&path).unwrap();
    (directory, path, db)
}

fn put(db: &mut Db, round: u8) -> Result<()> {
    let tx = db.begin_write()?;
    tx.create_bucket_if_missing("a")?.put("k", [round; 300])?;
    tx.commit()
}

/// Builds the bucket `a`, and four pages with data that the tree does not lead to.
fn with_unreachable_pages() -> (Build, [u64; 4]) {
    let mut build = Build::new(PAGE);
    let unreachable = [(); 4].map(|()| build.leaf(&[plain(b"lost", &[b'l'; 300])]));
    let a = build.leaf(&[plain(b"k", &[b'v'; 300])]);
    build.root = build.leaf(&[paged(b"a", a)]);
    (build, unreachable)
}

/// Commits many times to `bytes`, and asserts that none of its data pages changes. Returns the
/// findings of the check afterwards, and the stored freelist.
fn assert_only_appends(bytes: &[u8]) -> Result<(Vec<Kind>, Vec<u64>)> {
    let (_directory, path, mut db) = open(bytes);
    assert!(!db.check().is_sound());
    (0..10).try_for_each(|round| put(&mut db, round))?;
    let after = fs::read(&path).unwrap();
    assert!(after[2 * PAGE..bytes.len()] == bytes[2 * PAGE..]);
    assert!(after.len() <= bytes.len() + 6 * PAGE, "the appended pages are not reused");
    assert_eq!(db.begin_read()?.open_bucket("a")?.get("k")?, Some(&[9; 300][..]));
    let kinds = db.check().findings.iter().map(|finding| finding.kind).collect();
    Ok((kinds, state_of(&path)?.freelist()?.unwrap().collect()))
}

#[test]
fn findings_are_iterated_by_reference_and_by_value() {
    let (mut build, [free, ..]) = with_unreachable_pages();
    build.list(&[free, free]);
    let (_directory, _, db) = open(&build.file());
    let findings = db.check().findings;
    let expected: Vec<_> = findings.iter().cloned().collect();
    assert!(!expected.is_empty());
    assert!(expected.iter().eq(&findings));
    assert!(expected.into_iter().eq(findings));
}

#[test]
fn leaked_pages_are_neither_overwritten_nor_listed() -> Result<()> {
    let (mut build, [leaked, free @ ..]) = with_unreachable_pages();
    build.list(&free);
    let (kinds, listed) = assert_only_appends(&build.file())?;
    assert_eq!(kinds, [Kind::Leak]);
    assert!(!listed.contains(&leaked) && listed.starts_with(&free), "{listed:?}");
    Ok(())
}

#[test]
fn a_wrong_freelist_is_replaced_by_appending() -> Result<()> {
    let (mut build, [free, ..]) = with_unreachable_pages();
    build.list(&[free, free]);
    assert_eq!(assert_only_appends(&build.file())?.0, []);
    Ok(())
}

#[test]
fn the_free_pages_of_a_sound_file_are_reused() -> Result<()> {
    let (mut build, free) = with_unreachable_pages();
    build.list(&free);
    let bytes = build.file();
    let (_directory, path, mut db) = open(&bytes);
    (0..10).try_for_each(|round| put(&mut db, round))?;
    assert_eq!(fs::read(&path).unwrap().len(), bytes.len());
    Ok(())
}

/// The freelist lists a leaf that may belong to the unreadable bucket `b`.
#[test]
fn the_freelist_of_a_damaged_file_never_counts_as_a_proof() -> Result<()> {
    let mut build = Build::new(PAGE);
    let hidden = build.leaf(&[plain(b"lost", &[b'l'; 300])]);
    let a = build.leaf(&[plain(b"k", &[b'v'; 300])]);
    let zeroed = build.empty();
    build.root = build.leaf(&[paged(b"a", a), paged(b"b", zeroed)]);
    build.list(&[hidden]);
    let bytes = build.file();
    let (_directory, path, mut db) = open(&bytes);
    (0..3).try_for_each(|round| put(&mut db, round))?;
    assert!(fs::read(&path).unwrap()[2 * PAGE..bytes.len()] == bytes[2 * PAGE..]);
    Ok(())
}

/// The last transaction has added the bucket `b`, whose leaf did not reach the disk.
#[test]
fn a_commit_that_would_destroy_a_rollback_needs_an_opt_in() -> Result<()> {
    let (mut build, _) = with_unreachable_pages();
    let previous = build.meta(1);
    let lost = build.empty();
    build.root = build.leaf(&[paged(b"a", previous.root - 1), paged(b"b", lost)]);
    let bytes = build.file_with(build.meta(2), previous);
    let (_directory, path, mut db) = open(&bytes);
    for _ in 0..2 {
        let e = put(&mut db, 0).unwrap_err();
        assert!(matches!(&e, Error::Io { source, .. } if source.kind() == ErrorKind::InvalidData));
        assert_eq!(e.kind(), error::ErrorKind::NeedsRollback);
        assert!(fs::read(&path).unwrap() == bytes);
    }
    db.allow_commit_after_lost_write();
    put(&mut db, 1)?;
    assert_eq!(db.begin_read()?.open_bucket("a")?.get("k")?, Some(&[1; 300][..]));
    assert!(fs::read(&path).unwrap()[2 * PAGE..bytes.len()] == bytes[2 * PAGE..]);
    Ok(())
}
