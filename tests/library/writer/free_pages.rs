//! Which pages the new freelist lists. bbolt overwrites a listed page, so a page in doubt is leaked,
//! or no freelist is stored.

use boltfs::bolt::{CommitOptions, Committed, PageSet, Snapshot};

use super::{LEAF_A, LEAF_B, PAGE, ROOT, VALUE, listed, put, two_buckets, value_in};
use crate::common::build::{Build, paged, plain};
use crate::common::commits::{assert_packed, findings};
use crate::common::disk::MemDisk;

/// The offset of the overflow count in a page header.
const OVERFLOW: usize = 12;

/// Changes the bucket `a` of `build`, and asserts that `b` is intact. Returns the new state too.
fn commit_to(build: &Build, options: &CommitOptions<'_>) -> (Committed, Snapshot) {
    let disk = MemDisk::new(build.file());
    let done = put(&disk, &disk.snapshot(), None, options, &[b'n'; 200]).unwrap();
    let after = disk.snapshot();
    assert_eq!([value_in(&after, "a"), value_in(&after, "b")], [&[b'n'; 200][..], &VALUE]);
    (done, after)
}

fn check(build: &Build) -> boltfs::bolt::check::Report {
    findings(&MemDisk::new(build.file()).snapshot()).0
}

/// Returns files whose page 5 is free, and whose freelist, from page 6 on, is wrong.
fn wrong_freelists() -> Vec<(&'static str, Build)> {
    let lists: [(&str, &[u64]); 7] = [
        ("a page twice", &[5, 5]),
        ("a meta page", &[1, 5]),
        ("the high-water mark", &[5, 7]),
        ("its own page", &[5, 6]),
        ("a page that is kept", &[LEAF_B, 5]),
        ("a page that is replaced", &[LEAF_A, 5]),
        ("its own overflow page", &[5, 7]),
    ];
    let build = |(what, ids): (&'static str, &[u64])| {
        let mut build = two_buckets();
        build.empty();
        let list = build.list(ids);
        if what == "its own overflow page" {
            build.empty();
            build.put(list, OVERFLOW, 4, 1);
        }
        (what, build)
    };
    lists.map(build).into()
}

#[test]
fn without_a_proof_a_wrong_freelist_is_abandoned() {
    for (what, build) in wrong_freelists() {
        let (done, after) = commit_to(&build, &CommitOptions::default());
        assert!(done.freelist_abandoned && listed(&after).is_none(), "a list with {what}");
    }
}

#[test]
fn with_a_proof_a_wrong_freelist_is_replaced() {
    let mut zeroed = two_buckets();
    zeroed.freelist = zeroed.empty();
    // The meta page calls a leaf its freelist.
    let mut misdirected = two_buckets();
    misdirected.freelist = LEAF_B;
    let others = [("zeros", zeroed), ("a leaf", misdirected)];
    for (what, build) in wrong_freelists().into_iter().chain(others) {
        let (done, after) = commit_to(&build, &CommitOptions::proven_by(&check(&build)));
        assert!(!done.freelist_abandoned && listed(&after).is_some(), "a list with {what}");
        assert_eq!((findings(&after).1, done.pages_unlisted), (vec![], 0), "a list with {what}");
    }
}

#[test]
fn a_freelist_is_stored_only_if_the_base_has_one_or_a_proof_renews_it() {
    for (is_stored, has_proof) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut build = two_buckets();
        if is_stored {
            build.list(&[]);
        }
        let report = check(&build);
        let free = report.free.as_ref().filter(|_| has_proof);
        for (abandon_freelist, renew_freelist) in [(false, false), (true, false), (true, true)] {
            let options =
                CommitOptions { free, abandon_freelist, renew_freelist, ..Default::default() };
            let (done, after) = commit_to(&build, &options);
            let expected = (is_stored && !abandon_freelist) || (has_proof && renew_freelist);
            assert_eq!(listed(&after).is_some(), expected, "{is_stored} {has_proof} {options:?}");
            assert_eq!(done.freelist_abandoned, is_stored && !expected);
            assert!(findings(&after).0.is_sound());
        }
    }
}

#[test]
fn a_page_of_two_buckets_is_never_listed() {
    let mut build = Build::new(PAGE);
    let leaf = build.leaf(&[plain(b"k", &VALUE)]);
    build.root = build.leaf(&[paged(b"a", leaf), paged(b"b", leaf)]);
    build.list(&[]);
    // Without a check, the writer notices it, and trusts no account of the pages.
    assert_eq!(listed(&commit_to(&build, &CommitOptions::default()).1), None);
    assert_eq!(listed(&commit_to(&build, &CommitOptions::proven_by(&check(&build))).1), None);
}

/// The second reference is below a bucket that the commit does not enter.
#[test]
fn replaced_pages_of_a_damaged_file_are_listed_only_if_none_is_shared() {
    for is_shared in [true, false] {
        let mut build = Build::new(PAGE);
        let a = build.leaf(&[plain(b"k", &VALUE)]);
        let zeroed = build.empty();
        let inner = paged(b"inner", if is_shared { a } else { zeroed });
        let b = build.leaf(&[inner, plain(b"k", &VALUE)]);
        build.root = build.leaf(&[paged(b"a", a), paged(b"b", b)]);
        let replaced = vec![a, build.root, build.list(&[])];
        let (done, after) = commit_to(&build, &CommitOptions::proven_by(&check(&build)));
        let expected = if is_shared { (Some(vec![]), 3) } else { (Some(replaced), 0) };
        assert_eq!((listed(&after), done.pages_unlisted), expected);
    }
}

/// A header claims the next page too. That page is a leaf which the commit does not see.
#[test]
fn an_overflow_count_frees_no_page_of_another_run() {
    for is_freelist in [false, true] {
        let mut build = Build::new(PAGE);
        let a = build.leaf(&[plain(b"k", &VALUE)]);
        let after_a = build.leaf(&[plain(b"k", &VALUE)]);
        let list = build.list(&[]);
        let after_list = build.leaf(&[plain(b"k", &VALUE)]);
        let b = build.leaf(&[plain(b"k", &VALUE), paged(b"x", after_a), paged(b"y", after_list)]);
        build.root = build.leaf(&[paged(b"a", a), paged(b"b", b)]);
        build.put(if is_freelist { list } else { a }, OVERFLOW, 4, 1);
        let (_, after) = commit_to(&build, &CommitOptions::default());
        assert_eq!(listed(&after), Some(vec![a, list, build.root]));
    }
}

/// bbolt sizes its freelist before it takes the list's own pages from it, plus one byte.
#[test]
fn without_a_proof_an_empty_overflow_page_is_freed_only_if_bbolt_could_have_claimed_it() {
    // The header and 62 IDs fill a page.
    for (count, is_freed) in [(59, false), (60, true)] {
        let mut build = super::with_free_pages(count);
        let surplus = build.empty();
        build.put(build.freelist, OVERFLOW, 4, 1);
        let (_, after) = commit_to(&build, &CommitOptions::default());
        assert_eq!(listed(&after).unwrap().contains(&surplus), is_freed, "{count} IDs");
    }
}

/// A corrupted page refers to pages past the high-water mark.
#[test]
fn avoided_pages_are_neither_written_nor_listed() {
    let mut build = two_buckets();
    let list = build.list(&[]);
    let avoid: PageSet = [list + 1, list + 3, 1000].into_iter().collect();
    let options = CommitOptions { avoid: Some(&avoid), ..CommitOptions::default() };
    let (done, after) = commit_to(&build, &options);
    assert!(!done.pages().intersects(&avoid));
    assert_eq!((listed(&after), done.pages_unlisted), (Some(vec![LEAF_A, ROOT, list]), 2));
}

/// From 65,535 IDs on, the count follows the header, and takes the place of one more ID.
#[test]
fn a_long_freelist_ends_within_its_pages() {
    const OWN_PAGES: u64 = 1041;
    for count in [65_534, 65_535] {
        let mut build = two_buckets();
        let hwm = build.next() + count + OWN_PAGES;
        build.hwm = Some(hwm);
        let mut bytes = vec![0; hwm as usize * PAGE];
        let start = build.file();
        bytes[..start.len()].copy_from_slice(&start);
        let disk = MemDisk::new(bytes);
        let base = disk.snapshot();
        let (report, _) = findings(&base);
        let options = CommitOptions { renew_freelist: true, ..CommitOptions::proven_by(&report) };
        // The list follows the new leaf and the new root.
        let list_end = build.next() + 2 + OWN_PAGES;
        disk.guard(&[list_end].into_iter().collect(), PAGE);
        let done = put(&disk, &base, None, &options, &[b'n'; 200]).unwrap();
        let after = disk.snapshot();
        let expected = [LEAF_A, ROOT].into_iter().chain(list_end..hwm);
        assert!(listed(&after) == Some(expected.collect()), "{count} IDs");
        assert_eq!(listed(&after).unwrap().len() as u64, count);
        assert_packed(&after, done.pages());
    }
}
