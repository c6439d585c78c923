//! Writing: a commit from its parts, whole databases, repair, compaction, wiping.

use std::borrow::Cow;
use std::collections::HashSet;
use std::fs;

use boltfs::bolt::check::{self, check, check_changed, check_changed_since, is_quick, other_meta};
use boltfs::bolt::compact::{compact, compact_in_place, compact_some};
use boltfs::bolt::repair::Plan;
use boltfs::bolt::stats::{Large, Row, Stats, Totals, stats};
use boltfs::bolt::wipe::{Unused, overwrite, renew};
use boltfs::bolt::writer::{self, BeforeMeta, Shape, write_whole};
use boltfs::bolt::{
    BucketEdit, Changes, CommitOptions, Committed, DbFile, Disk, Edit, Edits, Meta, PageSet,
    Snapshot, Source, commit,
};

use super::{create_database, open_snapshot, open_writable};

fn run_check(state: &Snapshot) -> check::Report {
    let options = check::Options { threads: 1, other_meta: true, trailing: None };
    check(state, options, &mut |check::Progress { done, pages }| {
        assert!(done <= pages);
    })
}

#[test]
fn a_commit_is_made_of_its_parts() {
    let (_directory, path) = create_database();
    let file = open_writable(&path);
    let base = open_snapshot(&path);
    let report = run_check(&base);
    let before: &BeforeMeta<'_> = &|meta: &Meta| {
        assert!(meta.txid > 0);
        Ok(())
    };
    let options = CommitOptions {
        free: report.free.as_ref(),
        avoid: Some(&report.dangling),
        damaged: false,
        unshared: report.unshared,
        abandon_freelist: false,
        renew_freelist: false,
        before_meta: Some(before),
    };
    let inner: Edits<'_> = Box::new(std::iter::once(Ok((
        Cow::Borrowed(&b"new"[..]),
        Edit::Put(Cow::Borrowed(&b"value"[..])),
    ))));
    let bucket = BucketEdit { source: Source::Existing, sequence: Some(3), edits: inner };
    let edits: Edits<'_> =
        Box::new(std::iter::once(Ok((Cow::Borrowed(&b"b"[..]), Edit::Bucket(bucket)))));
    let moved = HashSet::new();
    let done = commit(&file, &base, None, Changes { edits, moved }, &options).unwrap();
    let Committed { meta, slot, stats, pages_unlisted, freelist_abandoned, .. } = &done;
    assert_eq!((meta.txid, *slot, *pages_unlisted, *freelist_abandoned), (3, 1, 0, false));
    let writer::Stats {
        keys_added: 1,
        keys_changed: 0,
        keys_deleted: 0,
        buckets_added: 0,
        buckets_deleted: 0,
        buckets_moved: 0,
        pages_written: _,
        pages_freed: _,
        bytes_written: _,
    } = stats
    else {
        panic!("{stats:?}");
    };
    assert!(!done.pages().is_empty());
    let _ = [Source::New, Source::Moved(base.root().get(b"b").unwrap().unwrap())];
    let _ = (Edit::Delete, CommitOptions::proven_by(&report), writer::commit);
}

#[test]
fn a_database_is_written_anew() {
    let (_directory, path) = create_database();
    let state = open_snapshot(&path);
    let copy = path.with_extension("copy");
    let empty = || DbFile::from_file(fs::File::create(&copy).unwrap(), &copy);
    let writable = || {
        drop(empty());
        let write = true;
        DbFile::open(&copy, write).unwrap()
    };
    compact(&state, &writable(), 90, &mut || ()).unwrap();
    assert_eq!(run_check(&open_snapshot(&copy)).counts.keys, 3);
    let wanted = [vec![b"b".to_vec(), b"inner".to_vec()]];
    compact_some(&state, &writable(), &wanted, &mut || ()).unwrap();
    assert_eq!(run_check(&open_snapshot(&copy)).counts.keys, 0);
    let shape = Shape { page_size: 4096, txid: 9, fill: 100 };
    let nothing = Box::new(std::iter::empty());
    let meta = write_whole(&writable(), shape, nothing, &mut || ()).unwrap();
    assert_eq!(meta.txid, 9);
}

#[test]
fn a_database_is_repaired_and_wiped() {
    let (_directory, path) = create_database();
    let file = open_writable(&path);
    let state = open_snapshot(&path);
    let report = run_check(&state);
    assert!(is_quick(&state) && other_meta(&state, &mut |_| ()).is_sound());
    let plan = Plan::of(&state, &report).unwrap();
    assert!(plan.is_empty());
    let plan =
        Plan { freelist: true, meta: false, go_back: false, buckets: vec![vec![b"b".to_vec()]] };
    plan.commit(&file, &state, &report).unwrap();
    let state = open_snapshot(&path);
    let report = run_check(&state);
    let len = file.size().unwrap();
    let Unused { free, slack } = Unused::find(&file, &state, &report, len, &mut |_| ()).unwrap();
    assert!(free > 0 && slack == 0);
    let done = renew(&file, &state, &report).unwrap();
    assert!(overwrite(&file, &state, &report, &done, &mut |_| ()).unwrap() > 0);
    assert_eq!(run_check(&open_snapshot(&path)).counts.keys, 3);
}

#[test]
fn a_commit_is_checked_and_compacted_in_place() {
    let (_directory, path) = create_database();
    let file = open_writable(&path);
    let base = open_snapshot(&path);
    let report = run_check(&base);
    let edits = Box::new(std::iter::once(Ok((Cow::Borrowed(&b"b"[..]), Edit::Delete))));
    let changes = Changes { edits, moved: HashSet::new() };
    let done = commit(&file, &base, None, changes, &CommitOptions::proven_by(&report)).unwrap();
    let now = open_snapshot(&path);
    let written = done.stats.pages_written;
    let reachable: Result<PageSet, String> = check_changed(&now, &base, &report.reachable, written);
    assert_eq!(reachable, Ok(run_check(&now).reachable));
    assert_eq!(reachable, check_changed_since(&now, &base, &report, written));
    let meta: Meta = compact_in_place(&file, &now, 100, &mut || ()).unwrap();
    assert!(meta.hwm < now.meta().hwm);
}

#[test]
fn a_bucket_is_measured() {
    let (_directory, path) = create_database();
    let state = open_snapshot(&path);
    let Stats { total, own, rows, largest, damage, damaged, reached, .. } =
        stats(state.root(), &mut |_| ());
    assert!(damage.is_empty() && damaged == 0 && !PageSet::is_empty(&reached));
    let Totals {
        keys: 3,
        key_bytes: 11,
        value_bytes: 15,
        buckets: _,
        inline_buckets: _,
        inline_bytes: _,
        branches: 0,
        leaves: 2,
        overflow: 0,
        used: _,
    } = total
    else {
        panic!("{total:?}");
    };
    assert_eq!((own.keys, total.pages()), (0, 2));
    let Row { name, is_inline, totals } = &rows[0];
    assert_eq!((*name, *is_inline, totals.keys), (&b"b"[..], false, 3));
    let Large { path: names, len } = &largest[0];
    assert_eq!((names.len(), *len), (2, 5));
    assert!(stats(state.root(), &mut |_| ()).compacted(4096).is_some());
}
