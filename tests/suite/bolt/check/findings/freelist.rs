//! Findings about the freelist, and about leaked pages.

use boltfs::bolt::check::Kind;
use boltfs::bolt::meta::NO_FREELIST;

use super::{PAGE_SIZE, assert_has, assert_only, check, sample};
use crate::bolt::check::fields::Field;
use crate::bolt::check::findings_text;
use crate::common::build::{Build, paged, plain};

#[test]
fn a_freelist_with_impossible_ids() {
    for (ids, kind) in [
        (&[0u64][..], Kind::FreelistRange),
        (&[1], Kind::FreelistRange),
        (&[7], Kind::FreelistRange), // the high-water mark
        (&[u64::MAX], Kind::FreelistRange),
        (&[6], Kind::FreelistLive), // its own page
    ] {
        let mut s = sample();
        let list = s.build.list(ids);
        assert_eq!(list, 6);
        let report = check(&s.build);
        assert_only(&report, kind, &[], list);
        assert!(!report.freelist_ok);
        assert!(report.free.is_some_and(|free| free.is_empty()));
    }
    let mut s = sample();
    let free = s.build.empty();
    let list = s.build.list(&[free, free]);
    assert_only(&check(&s.build), Kind::FreelistTwice, &[], list);
}

#[test]
fn a_free_page_that_is_in_use() {
    let mut s = sample();
    s.build.list(&[s.high]);
    let report = check(&s.build);
    assert_only(&report, Kind::FreelistLive, &["b"], s.high);
    assert!(!report.freelist_ok);
    assert!(report.free.is_some_and(|free| free.is_empty()));

    // An overflow page, which bbolt's check ignores.
    let mut build = Build::new(PAGE_SIZE);
    let big = build.leaf(&[plain(b"k", &[b'v'; 2000])]);
    build.root = build.leaf(&[paged(b"b", big)]);
    build.list(&[big + 1]);
    assert_only(&check(&build), Kind::FreelistLive, &["b"], big + 1);
}

#[test]
fn an_unreadable_freelist() {
    let mut s = sample();
    let list = s.build.list(&[]);
    Field::COUNT.set(&mut s.build, list, 0xFFFF);
    Field::LONG_COUNT.set(&mut s.build, list, 1 << 60);
    let report = check(&s.build);
    assert_only(&report, Kind::FreelistUnreadable, &[], list);
    assert!(!report.freelist_ok);

    s.build.freelist = 1 << 50;
    assert_has(&check(&s.build), Kind::FreelistUnreadable, &[], 1 << 50);
    s.build.freelist = s.low;
    assert_has(&check(&s.build), Kind::FreelistUnreadable, &[], s.low);
}

#[test]
fn a_tree_that_uses_the_freelists_pages() {
    let mut s = sample();
    let list = s.build.list(&[]);
    Field::OVERFLOW.set(&mut s.build, s.root, 1);
    let report = check(&s.build);
    assert_has(&report, Kind::FreelistLive, &[], list);
    assert_has(&report, Kind::Surplus, &[], s.root);
}

#[test]
fn leaked_and_free_pages() {
    let mut s = sample();
    let listed = s.build.empty();
    let leaked = s.build.empty();
    s.build.list(&[listed]);
    let report = check(&s.build);
    assert_only(&report, Kind::Leak, &[], leaked);
    assert!(report.freelist_ok);
    assert_eq!((report.counts.free, report.counts.leaked), (2, 1));
    let free = report.free.expect("nothing hides pages");
    assert!(free.iter().eq([listed, leaked]));

    s.build.freelist = NO_FREELIST;
    let report = check(&s.build);
    assert!(report.is_sound(), "{}", findings_text(&report));
    assert_eq!(report.counts.free, 3);
    assert!(report.freelist_ok);
}
