//! The order of writes and syncs, the choice of the meta page, and the outcome of a failure.

use std::cell::Cell;

use boltfs::bolt::{
    Changes, CommitError, CommitOptions, Disk, Error, Limit, Meta, OpenOptions, PageSet, Snapshot,
    commit,
};

use super::{PAGE, VALUE, listed, put, two_buckets, value_in, with_free_pages};
use crate::common::commits::{findings, pages};
use crate::common::disk::{Fail, MemDisk, Op};
use crate::common::staged::element;

const NEW: [u8; 200] = [b'n'; 200];

fn put_once(disk: &MemDisk) -> Result<boltfs::bolt::Committed, CommitError> {
    put(disk, &disk.snapshot(), None, &CommitOptions::default(), &NEW)
}

#[test]
fn the_meta_page_is_written_last_between_two_syncs() {
    let disk = MemDisk::new(with_free_pages(0).file());
    let done = put_once(&disk).unwrap();
    let ops = disk.ops();
    let (before, last) = ops.split_at(ops.len() - 3);
    let meta = Op::Write { offset: PAGE as u64, bytes: done.meta.to_page(1) };
    assert_eq!(last, [Op::Sync, meta, Op::Sync]);
    assert!(matches!(before, [Op::Write { offset: 3072, .. }]), "{before:?}");
    // A leaf, the root and the freelist replace their old versions.
    let stats = done.stats;
    assert_eq!((stats.pages_written, stats.pages_freed), (3, 2));
    assert_eq!(stats.bytes_written, 4 * PAGE as u64);
}

#[test]
fn each_failure_reports_its_outcome() {
    let bytes = with_free_pages(0).file();
    // The pages, their sync, the meta page, and its sync.
    for (at, expected) in [None, None, Some(2), Some(3)].into_iter().enumerate() {
        let disk = MemDisk::new(bytes.clone());
        disk.fail(Fail { at, through: 1, errno: 5 });
        match put_once(&disk).unwrap_err() {
            CommitError::NotCommitted(_) => assert!(expected.is_none() && disk.bytes() == bytes),
            CommitError::Unknown { shows, txid, .. } => assert_eq!((shows, txid), (expected, 3)),
            e => panic!("call {at}: {e}"),
        }
    }
}

#[test]
fn an_error_of_before_meta_prevents_the_commit() {
    let bytes = with_free_pages(0).file();
    let disk = MemDisk::new(bytes.clone());
    let txid = Cell::new(0);
    let refuse = |meta: &Meta| {
        assert_eq!(disk.ops().last(), Some(&Op::Sync));
        txid.set(meta.txid);
        Err(Error::other("the undo record cannot be stored"))
    };
    let options = CommitOptions { before_meta: Some(&refuse), ..CommitOptions::default() };
    let result = put(&disk, &disk.snapshot(), None, &options, &NEW);
    assert!(matches!(result, Err(CommitError::NotCommitted(Error::Other(_)))), "{result:?}");
    assert!(txid.get() == 3 && disk.bytes() == bytes);
}

#[test]
fn a_proof_of_another_state_is_refused() {
    let disk = MemDisk::new(with_free_pages(4).file());
    let (report, _) = findings(&disk.snapshot());
    let options = CommitOptions::proven_by(&report);
    put(&disk, &disk.snapshot(), None, &options, &NEW).unwrap();
    disk.reset();
    let result = put(&disk, &disk.snapshot(), None, &options, &VALUE);
    assert!(matches!(result, Err(CommitError::NotCommitted(Error::Contradiction(_)))));
    assert_eq!(disk.ops(), []);
}

#[test]
fn a_bucket_that_is_moved_to_nowhere_is_refused() {
    let disk = MemDisk::new(with_free_pages(0).file());
    let base = disk.snapshot();
    let edits = Box::new([Ok((b"a".into(), boltfs::bolt::Edit::Delete))].into_iter());
    let moved = [element(&base, &[b"a".to_vec()]).offset].into();
    let result = commit(&disk, &base, None, Changes { edits, moved }, &CommitOptions::default());
    assert!(matches!(result, Err(CommitError::NotCommitted(Error::Contradiction(_)))));
}

#[test]
fn a_file_that_has_changed_gets_no_write() {
    let assert_refused = |disk: &MemDisk, base, prior| {
        disk.reset();
        let result = put(disk, base, prior, &CommitOptions::default(), &NEW);
        assert!(matches!(result, Err(CommitError::Changed { .. })), "{result:?}");
        assert_eq!(disk.ops(), []);
    };
    let bytes = with_free_pages(0).file();
    let base = MemDisk::new(bytes.clone()).snapshot();
    assert_refused(&MemDisk::new(bytes[..bytes.len() - 1].to_vec()), &base, None);

    let disk = MemDisk::new(bytes);
    let prior = put_once(&disk).unwrap();
    assert_refused(&disk, &base, None);
    disk.set_len(disk.size().unwrap() - 1).unwrap();
    assert_refused(&disk, &base, Some(&prior));
}

/// `Tx.WriteTo` leaves the current state in slot 0, even if its transaction ID is odd.
#[test]
fn the_meta_page_of_the_current_state_is_never_overwritten() {
    let build = with_free_pages(0);
    for (txids, expected) in [([4, 3], (5, 1)), ([4, 5], (6, 0)), ([5, 4], (7, 1))] {
        let disk = MemDisk::new(build.file_with(build.meta(txids[0]), build.meta(txids[1])));
        let done = put_once(&disk).unwrap();
        assert_eq!((done.meta.txid, done.slot), expected, "{txids:?}");
    }
    let disk = MemDisk::new(build.file_with(build.meta(0), build.meta(u64::MAX)));
    let result = put_once(&disk);
    assert!(matches!(result, Err(CommitError::NotCommitted(Error::Limit(Limit::Transactions)))));
}

/// bbolt cannot open a file of less than 4,096 bytes, and the end of a longer file is not ours.
#[test]
fn the_file_grows_to_the_minimum_and_never_shrinks() {
    for (len, expected) in [(5 * PAGE, 4096), (20_001, 20_001)] {
        let mut bytes = two_buckets().file();
        bytes.resize(len, 0);
        let disk = MemDisk::new(bytes);
        put_once(&disk).unwrap();
        assert_eq!(disk.size().unwrap(), expected);
        assert_eq!(disk.ops().contains(&Op::SetLen(expected)), len < 4096);
    }
}

/// A reader holds the pages of the first commit, while a mount commits twice more.
#[test]
fn the_pages_of_an_earlier_commit_are_reused_only_after_their_release() {
    let disk = MemDisk::new(with_free_pages(0).file());
    let base = disk.snapshot();
    let next = |prior| put(&disk, &base, Some(&prior), &CommitOptions::default(), &NEW).unwrap();
    let first = put_once(&disk).unwrap();
    let held = first.pages().clone();
    let released = PageSet::clone(&held);
    disk.guard(&held, PAGE);
    let third = next(next(first));
    disk.reset();
    drop(held);
    assert!(**next(third).pages() == released);
}

/// The user may have chosen the older state by mistake.
#[test]
fn a_commit_on_the_older_state_keeps_the_pages_of_the_newer_one() {
    for (has_proof, abandon_freelist) in [(true, false), (true, true), (false, false)] {
        let disk = MemDisk::new(with_free_pages(2).file());
        let (report, _) = findings(&disk.snapshot());
        put(&disk, &disk.snapshot(), None, &CommitOptions::proven_by(&report), &[1; 900]).unwrap();
        let newer = disk.snapshot();
        disk.guard(&pages(&newer, &findings(&newer).0), PAGE);
        let older = OpenOptions { meta: Some(0), ..OpenOptions::default() };
        let base = Snapshot::open(disk.map().unwrap(), older).unwrap();
        let free = report.free.as_ref().filter(|_| has_proof);
        let options = CommitOptions { free, abandon_freelist, ..CommitOptions::default() };
        let done = put(&disk, &base, None, &options, &NEW).unwrap();
        let after = disk.snapshot();
        assert_eq!((done.meta.txid, value_in(&after, "a")), (5, NEW.to_vec()));
        // The stored freelist of the older state may have been overwritten.
        assert_eq!(listed(&after).is_some(), has_proof && !abandon_freelist);
        assert!(findings(&after).0.is_sound());
    }
}
