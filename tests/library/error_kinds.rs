//! The kind of each failure. `unsound_files` provokes `NeedsRollback`. `NeedsReopen` takes a
//! process with a memory limit, which `bolt::db` in the binary `suite` starts.

use std::collections::HashSet;
use std::fmt::Debug;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::{io, iter};

use boltfs::bolt::compact::compact_in_place;
use boltfs::bolt::error::ErrorKind;
use boltfs::bolt::{
    Changes, CommitOptions, Damage, Db, Error, Result, commit, empty_database, survive_lost_bytes,
};
use tempfile::TempDir;

use crate::common::build::{Build, paged, plain};
use crate::common::disk::{Fail, MemDisk, Op};

const PAGE: usize = 4096;
/// The offset of the leaf of the bucket `b` in `sample`.
const LEAF: usize = 3 * PAGE;

/// Builds the bucket `b` with the key `k`. Its leaf is the last page.
fn sample() -> Build {
    let mut build = Build::new(PAGE);
    build.root = build.leaf(&[paged(b"b", 3)]);
    assert_eq!(build.leaf(&[plain(b"k", &[b'v'; 2000])]), 3);
    build
}

fn save(bytes: &[u8]) -> (TempDir, PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("db");
    fs::write(&path, bytes).unwrap();
    (directory, path)
}

/// Opens the file as a program does that ignores the lock.
fn without_lock(path: &Path) -> File {
    File::options().write(true).open(path).unwrap()
}

#[track_caller]
fn kind<T: Debug>(result: Result<T, impl Into<Error>>) -> ErrorKind {
    result.unwrap_err().into().kind()
}

fn add_bucket(db: &mut Db) -> Result<()> {
    let tx = db.begin_write()?;
    tx.create_bucket("new")?;
    tx.commit()
}

fn commit_to(disk: &MemDisk) -> Result<()> {
    let base = disk.snapshot();
    let changes = Changes { edits: Box::new(iter::empty()), moved: HashSet::new() };
    commit(disk, &base, None, changes, &CommitOptions::default())?;
    Ok(())
}

/// Returns a disk on which the sync number `nth`, counted from 0, fails during `operation`.
fn with_failing_sync(nth: usize, operation: fn(&MemDisk) -> Result<()>) -> MemDisk {
    let trial = MemDisk::new(sample().file());
    operation(&trial).unwrap();
    let ops = trial.ops();
    let at = (0..ops.len()).filter(|&at| ops[at] == Op::Sync).nth(nth).unwrap();
    let disk = MemDisk::new(sample().file());
    disk.fail(Fail { at, through: 0, errno: libc::EIO });
    disk
}

#[test]
fn a_file_is_missing_locked_or_read_only() -> Result<()> {
    let (directory, path) = save(&sample().file());
    let missing = directory.path().join("missing");
    assert_eq!(kind(Db::open(&missing)), ErrorKind::NoSuchFile);
    assert_eq!(kind(Db::create(missing.join("db"))), ErrorKind::NoSuchFile);
    assert_eq!(kind(Db::create(&path)), ErrorKind::AlreadyExists);
    assert_eq!(kind(Db::open(directory.path())), ErrorKind::Io);

    let mut reader = Db::open_read_only(&path)?;
    assert_eq!(kind(reader.begin_write()), ErrorKind::ReadOnly);
    assert_eq!(kind(Db::open(&path)), ErrorKind::Locked);
    drop(reader);
    let _writer = Db::open(&path)?;
    assert_eq!(kind(Db::open_read_only(&path)), ErrorKind::Locked);
    Ok(())
}

#[test]
fn a_foreign_file_is_not_corrupted() {
    const VERSION: usize = 20;
    const TXID: usize = 64;
    let with_meta_byte = |offset: usize| {
        let mut bytes = empty_database(PAGE as u32);
        bytes[offset] = 9;
        bytes[PAGE + offset] = 9;
        bytes
    };
    let mut without_metas = sample().file();
    without_metas[..2 * PAGE].fill(0);
    for (bytes, expected) in [
        (Vec::new(), ErrorKind::NotADatabase),
        (vec![0; 4 * PAGE], ErrorKind::NotADatabase),
        (vec![b'x'; 4 * PAGE], ErrorKind::NotADatabase),
        (with_meta_byte(VERSION), ErrorKind::Unsupported),
        (with_meta_byte(TXID), ErrorKind::Corrupted),
        (without_metas, ErrorKind::Corrupted),
        (sample().file()[..LEAF].to_vec(), ErrorKind::Corrupted),
    ] {
        let (_directory, path) = save(&bytes);
        let e = Db::open(path).unwrap_err();
        assert_eq!(e.kind(), expected, "{e}");
    }
}

#[test]
fn a_missing_bucket_is_not_an_invalid_edit() -> Result<()> {
    let (_directory, path) = save(&sample().file());
    let mut db = Db::open(path)?;
    assert_eq!(kind(db.begin_read()?.open_bucket("missing")), ErrorKind::NoSuchBucket);
    let tx = db.begin_write()?;
    assert_eq!(kind(tx.delete_bucket("missing")), ErrorKind::NoSuchBucket);
    assert_eq!(kind(tx.create_bucket("b")), ErrorKind::AlreadyExists);
    let bucket = tx.open_bucket("b")?;
    assert_eq!(kind(bucket.put("", "v")), ErrorKind::InvalidEdit);
    tx.delete_bucket("b")?;
    assert_eq!(kind(bucket.get("k")), ErrorKind::NoSuchBucket);
    Ok(())
}

#[test]
fn a_zeroed_page_is_corrupted() -> Result<()> {
    let mut bytes = sample().file();
    bytes[LEAF..].fill(0);
    let (_directory, path) = save(&bytes);
    let db = Db::open(path)?;
    assert_eq!(kind(db.begin_read()?.open_bucket("b")?.get("k")), ErrorKind::Corrupted);
    Ok(())
}

#[test]
fn a_truncation_is_a_change_from_the_first_read_on() -> Result<()> {
    survive_lost_bytes();
    let operations: [fn(&mut Db) -> Result<()>; 7] = [
        |db| db.begin_read()?.open_bucket("b")?.get("k").map(drop),
        |db| db.begin_read()?.open_bucket("b")?.bucket("k").map(drop),
        |db| db.begin_read()?.open_bucket("b")?.iter().next().unwrap().map(drop),
        |db| db.begin_read()?.finish(),
        |db| db.begin_write()?.open_bucket("b")?.put("k", "v"),
        |db| db.begin_write()?.open_bucket("b")?.iter().next().unwrap().map(drop),
        add_bucket,
    ];
    for (number, operation) in operations.into_iter().enumerate() {
        let (_directory, path) = save(&sample().file());
        let mut db = Db::open(&path)?;
        without_lock(&path).set_len(LEAF as u64).unwrap();
        assert_eq!(kind(operation(&mut db)), ErrorKind::Changed, "operation {number}");
        assert_eq!(kind(add_bucket(&mut db)), ErrorKind::Changed, "after operation {number}");
    }
    Ok(())
}

/// The earlier state is intact, as it is after a lost write.
#[test]
fn a_truncation_of_the_last_transaction_is_not_a_lost_write() -> Result<()> {
    survive_lost_bytes();
    let mut build = sample();
    let previous = build.meta(1);
    build.root = build.leaf(&[paged(b"b", 3), paged(b"c", 5)]);
    let last = build.leaf(&[plain(b"k", &[b'v'; 2000])]);
    let (_directory, path) = save(&build.file_with(build.meta(2), previous));
    let mut db = Db::open(&path)?;
    without_lock(&path).set_len(last * PAGE as u64).unwrap();
    let truncated = fs::read(&path).unwrap();
    for _ in 0..3 {
        assert_eq!(kind(add_bucket(&mut db)), ErrorKind::Changed);
    }
    assert!(fs::read(&path).unwrap() == truncated);
    Ok(())
}

#[test]
fn a_commit_of_another_program_is_a_change() -> Result<()> {
    let (_directory, path) = save(&sample().file());
    let mut db = Db::open(&path)?;
    without_lock(&path).write_all_at(&sample().meta(100).to_page(0), 0).unwrap();
    assert_eq!(kind(add_bucket(&mut db)), ErrorKind::Changed);
    Ok(())
}

#[test]
fn the_last_transaction_id_is_a_limit() -> Result<()> {
    let build = sample();
    let (_directory, path) = save(&build.file_with(build.meta(u64::MAX - 1), build.meta(u64::MAX)));
    assert_eq!(kind(add_bucket(&mut Db::open(path)?)), ErrorKind::LimitExceeded);
    Ok(())
}

#[test]
fn the_outcome_is_unknown_only_from_the_meta_page_on() {
    assert_eq!(kind(commit_to(&with_failing_sync(0, commit_to))), ErrorKind::Io);
    assert_eq!(kind(commit_to(&with_failing_sync(1, commit_to))), ErrorKind::OutcomeUnknown);
}

#[test]
fn a_step_fails_after_the_commit() {
    fn compact(disk: &MemDisk) -> Result<()> {
        compact_in_place(disk, &disk.snapshot(), 100, &mut || ())?;
        Ok(())
    }
    // The first two syncs are those of the new pages and of their meta page.
    let disk = with_failing_sync(2, compact);
    let old_txid = disk.snapshot().meta().txid;
    assert_eq!(kind(compact(&disk)), ErrorKind::AfterCommit);
    assert!(disk.snapshot().meta().txid > old_txid);
}

#[test]
fn an_error_of_the_caller_has_no_other_kind() {
    assert_eq!(Error::other("mine").kind(), ErrorKind::Other);
}

#[test]
fn errors_of_the_system_are_not_taken_for_refusals_or_corruption() {
    use io::ErrorKind::{InvalidData, PermissionDenied, WouldBlock};
    for source in [InvalidData, PermissionDenied, WouldBlock] {
        assert_eq!(Error::io("map the file", source.into()).kind(), ErrorKind::Io);
    }
    assert_eq!(Error::page(3, Damage::Unreadable).kind(), ErrorKind::Io);
}

mod glob_imports {
    use std::io::*;

    use boltfs::bolt::*;

    #[test]
    fn error_kind_still_names_the_type_of_std() {
        let Err(error::Error::Io { source, .. }) = Db::open("") else {
            panic!("the empty path gives no I/O error");
        };
        assert_eq!(source.kind(), ErrorKind::NotFound);
    }
}
