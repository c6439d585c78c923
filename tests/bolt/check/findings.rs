//! One handmade file for each kind of finding, including those that bbolt's check misses.

mod file;

use boltfs::bolt::check::{Finding, Kind, Report, Severity};
use boltfs::bolt::page::BUCKET_FLAG;

use super::{check_consistently, findings_text, open};
use crate::common::build::{Build, Item, inline, leaf_image, paged, plain};

pub const PAGE_SIZE: usize = 1024;

fn check_bytes(file: Vec<u8>) -> Report {
    check_consistently(&open(file).unwrap())
}

pub fn check(build: &Build) -> Report {
    check_bytes(build.file())
}

/// Asserts that `report` has exactly one warning or error, of this kind and at this place.
#[track_caller]
fn assert_only(report: &Report, kind: Kind, path: &[&str], pgid: u64) {
    let found: Vec<&Finding> = report
        .findings
        .iter()
        .filter(|f| f.severity() > Severity::Note)
        .collect();
    let [finding] = found[..] else {
        panic!("{}", findings_text(report));
    };
    let at = (finding.kind, finding.pgid);
    assert_eq!(at, (kind, Some(pgid)), "{finding}");
    let path: Vec<Vec<u8>> = path.iter().map(|name| name.as_bytes().to_vec()).collect();
    assert_eq!(finding.path(), path, "{finding}");
}

#[track_caller]
fn assert_has(report: &Report, kind: Kind, path: &[&str], pgid: u64) {
    let path: Vec<Vec<u8>> = path.iter().map(|name| name.as_bytes().to_vec()).collect();
    let is_expected = |f: &Finding| (f.kind, f.path(), f.pgid) == (kind, &path[..], Some(pgid));
    let text = findings_text(report);
    assert!(report.findings.iter().any(is_expected), "{text}");
}

/// A bucket `b` with the keys `a` to `j`, stored in one branch page and two leaves.
struct Sample {
    build: Build,
    root: u64,
    branch: u64,
    low: u64,
    high: u64,
}

/// Returns one element with a 100-byte value for each character of `keys`.
fn items(keys: &str) -> Vec<Item> {
    let value = [b'v'; 100];
    keys.bytes().map(|key| plain(&[key], &value)).collect()
}

fn sample() -> Sample {
    let mut build = Build::new(PAGE_SIZE);
    let low = build.leaf(&items("abcde"));
    let high = build.leaf(&items("fghij"));
    let branch = build.branch(&[(b"a", low), (b"f", high)]);
    let root = build.leaf(&[paged(b"b", branch)]);
    build.root = root;
    Sample {
        build,
        root,
        branch,
        low,
        high,
    }
}

#[test]
fn the_sample_is_sound() {
    let mut s = sample();
    s.build.list(&[]);
    let report = check(&s.build);
    assert_eq!(findings_text(&report), "");
    assert!(report.freelist_ok);
    let counts = report.counts;
    assert_eq!((counts.keys, counts.buckets, counts.height), (10, 1, 2));
    assert_eq!((counts.branches, counts.leaves, counts.free), (1, 3, 0));
    assert_eq!(report.reachable.len(), 4);
}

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
    s.build.put(list, 10, 2, 0xFFFF);
    s.build.put(list, 16, 8, 1 << 60);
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
    s.build.put(s.root, 12, 4, 1);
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

    s.build.freelist = u64::MAX;
    let report = check(&s.build);
    assert!(report.is_sound(), "{}", findings_text(&report));
    assert_eq!(report.counts.free, 3);
    assert!(report.freelist_ok);
}

/// Returns the offset of the element header with this index in a page.
fn element_offset(index: usize) -> usize {
    16 + 16 * index
}

#[test]
fn elements_that_leave_their_page_or_share_bytes() {
    let check_with_field = |field: usize, number: u64| {
        let mut s = sample();
        s.build.put(s.low, element_offset(2) + field, 4, number);
        (check(&s.build), s.low)
    };
    for (field, number) in [
        (4, 1000), // pos past the page
        (4, 0),    // pos into the element headers
        (4, 0xFFFF_FFFF),
        (8, 2000), // ksize
        (8, 0),
        (8, 0xFFFF_FFFF),
        (12, 2000), // vsize
        (12, 0xFFFF_FFFF),
    ] {
        let (report, low) = check_with_field(field, number);
        assert_has(&report, Kind::Unreadable, &["b"], low);
        assert!(report.free.is_none());
    }
    // The value stays inside the page, but overlaps the next element or leaves a gap.
    let (report, low) = check_with_field(12, 101);
    assert_only(&report, Kind::Overlap, &["b"], low);
    let (report, low) = check_with_field(12, 99);
    assert_only(&report, Kind::Gaps, &["b"], low);
    // The last element is followed only by zeros.
    let mut s = sample();
    s.build.put(s.low, element_offset(4) + 12, 4, 99);
    assert_only(&check(&s.build), Kind::Gaps, &["b"], s.low);
}

#[test]
fn keys_out_of_order() {
    let mut s = sample();
    let low = s.build.leaf(&items("acbde"));
    s.build.put(s.branch, element_offset(0) + 8, 8, low);
    let report = check(&s.build);
    assert_only(&report, Kind::KeyOrder, &["b"], low);
    assert!(findings_text(&report).contains("element 2 is \"b\" after \"c\""));
    assert!(report.free.is_none());

    // A key is below the branch key, or not below the key of the next child.
    for keys in ["Abcde", "abcdf", "abcdx"] {
        let mut s = sample();
        let low = s.build.leaf(&items(keys));
        s.build.put(s.branch, element_offset(0) + 8, 8, low);
        assert_only(&check(&s.build), Kind::KeyOrder, &["b"], low);
    }
    // Bounds apply across levels: the last leaf of a branch is compared with the next branch.
    let mut build = Build::new(PAGE_SIZE);
    let leaves = ["ab", "cx", "ef", "gh"].map(|keys| build.leaf(&items(keys)));
    let left = build.branch(&[(b"a", leaves[0]), (b"c", leaves[1])]);
    let right = build.branch(&[(b"e", leaves[2]), (b"g", leaves[3])]);
    let top = build.branch(&[(b"a", left), (b"e", right)]);
    build.root = build.leaf(&[paged(b"b", top)]);
    assert_only(&check(&build), Kind::KeyOrder, &["b"], leaves[1]);
}

#[test]
fn tree_shapes_that_crash_bbolt() {
    // The branch key is "a", but the leaf starts with "c".
    let mut s = sample();
    let low = s.build.leaf(&items("cde"));
    s.build.put(s.branch, element_offset(0) + 8, 8, low);
    let report = check(&s.build);
    assert_only(&report, Kind::BranchKey, &["b"], low);
    assert_eq!(report.worst(), Some(Severity::Warning));
    assert!(!report.is_sound());
    assert!(report.free.is_some());

    // A branch with a single child, which also puts the leaves at different depths.
    let mut s = sample();
    let lone = s.build.branch(&[(b"a", s.low)]);
    s.build.put(s.branch, element_offset(0) + 8, 8, lone);
    let report = check(&s.build);
    assert_has(&report, Kind::LoneChild, &["b"], lone);
    assert_has(&report, Kind::UnevenDepth, &["b"], s.high); // An empty leaf below a branch.
    let mut s = sample();
    let empty_leaf = s.build.leaf(&[]);
    s.build.put(s.branch, element_offset(0) + 8, 8, empty_leaf);
    assert_only(&check(&s.build), Kind::EmptyLeaf, &["b"], empty_leaf);

    // An empty key in a branch, and a branch without children.
    let mut s = sample();
    s.build.put(s.branch, element_offset(0) + 4, 4, 0);
    assert_has(&check(&s.build), Kind::EmptyKey, &["b"], s.branch);
    let mut s = sample();
    s.build.put(s.branch, 10, 2, 0);
    assert_only(&check(&s.build), Kind::Unreadable, &["b"], s.branch);

    // A leaf with too many elements, and a key that is too long.
    let mut build = Build::new(PAGE_SIZE);
    let many: Vec<Item> = (0..65535u32)
        .map(|n| plain(&n.to_be_bytes(), b""))
        .collect();
    let leaf = build.leaf(&many);
    build.root = build.leaf(&[paged(b"b", leaf)]);
    assert_only(&check(&build), Kind::Oversize, &["b"], leaf);
    let mut build = Build::new(PAGE_SIZE);
    let leaf = build.leaf(&[plain(&[b'k'; 32769], b"")]);
    build.root = build.leaf(&[paged(b"b", leaf)]);
    assert_only(&check(&build), Kind::Oversize, &["b"], leaf);
}

#[test]
fn overflow_counts_that_are_too_large() {
    let mut s = sample();
    s.build.put(s.low, 12, 4, 1);
    let report = check(&s.build);
    assert_has(&report, Kind::Shared, &["b"], s.high);
    assert_has(&report, Kind::Surplus, &["b"], s.low);
    assert!(report.free.is_none());
    assert!(
        findings_text(&report).contains("page 3 is used in two places; the other one is in this")
    );

    let mut s = sample();
    s.build.empty();
    s.build.put(s.root, 12, 4, 1);
    assert_only(&check(&s.build), Kind::Surplus, &[], s.root);

    let mut s = sample();
    s.build.put(s.high, 12, 4, 0xFFFF_FFFF);
    assert_only(&check(&s.build), Kind::Unreadable, &["b"], s.high);
}

#[test]
fn pages_in_two_buckets() {
    let mut s = sample();
    s.build.root = s
        .build
        .leaf(&[paged(b"b", s.branch), paged(b"c", s.branch)]);
    let report = check(&s.build);
    assert_only(&report, Kind::Shared, &["c"], s.branch);
    let text = findings_text(&report);
    assert!(
        text.contains("used in two places; the other one is in bucket b"),
        "{text}"
    );
}

#[test]
fn cycles() {
    let mut s = sample();
    s.build.put(s.branch, element_offset(1) + 8, 8, s.branch);
    assert_has(&check(&s.build), Kind::Cycle, &["b"], s.branch);
    // A bucket that contains itself, and one that is its own root page.
    let mut build = Build::new(PAGE_SIZE);
    let inside = build.next();
    build.leaf(&[paged(b"c", inside + 1)]);
    build.leaf(&[paged(b"d", inside)]);
    build.root = build.leaf(&[paged(b"b", inside)]);
    assert_only(&check(&build), Kind::Cycle, &["b", "c", "d"], inside);
}

#[test]
fn corrupted_inline_buckets() {
    let check_with_item = |item: Item| {
        let mut build = Build::new(4096);
        let below = build.leaf(&[paged(b"a", 3), item]);
        build.leaf(&items("ab"));
        build.root = build.leaf(&[paged(b"b", below)]);
        (check(&build), below)
    };
    let (report, _) = check_with_item(inline(b"x", &items("ab")));
    assert!(report.is_sound(), "{}", findings_text(&report));
    assert_eq!((report.counts.inline_buckets, report.counts.keys), (1, 4));

    let (report, page) = check_with_item(inline(b"x", &items("ba")));
    assert_only(&report, Kind::KeyOrder, &["b", "x"], page);
    let (report, page) = check_with_item(inline(b"x", &[inline(b"y", &[])]));
    assert_only(&report, Kind::Inline, &["b", "x", "y"], page);
    let (report, page) = check_with_item(inline(b"x", &[paged(b"y", 3)]));
    assert_has(&report, Kind::Hidden, &["b", "x", "y"], page);
    assert_has(&report, Kind::Shared, &["b", "x", "y"], 3);
    let (report, page) = check_with_item(inline(b"x", &[plain(b"k", &[b'v'; 1000])]));
    assert_only(&report, Kind::Inline, &["b", "x"], page);

    let check_with_byte = |offset: usize, byte: u8| {
        let mut item = inline(b"x", &items("ab"));
        item.value[offset] = byte;
        check_with_item(item)
    };
    let (report, page) = check_with_byte(16, 1); // page ID
    assert_only(&report, Kind::Inline, &["b", "x"], page);
    let (report, page) = check_with_byte(28, 1); // overflow
    assert_only(&report, Kind::Inline, &["b", "x"], page);
    let (report, page) = check_with_byte(24, 1); // a branch
    assert_only(&report, Kind::Unreadable, &["b", "x"], page);
    let (report, page) = check_with_byte(26, 50); // count
    assert_only(&report, Kind::Unreadable, &["b", "x"], page);
    let (report, page) = check_with_byte(48 + 12, 101); // the last vsize: out of the value
    assert_only(&report, Kind::Unreadable, &["b", "x"], page);
    let (report, page) = check_with_byte(48 + 12, 99);
    assert_only(&report, Kind::BucketValue, &["b", "x"], page);
    let (report, page) = check_with_byte(32 + 12, 101);
    assert_only(&report, Kind::Overlap, &["b", "x"], page);
}

#[test]
fn bucket_values_of_the_wrong_length() {
    let check_with_value = |value: Vec<u8>| {
        let mut s = sample();
        let item = Item {
            flags: BUCKET_FLAG,
            key: b"b".to_vec(),
            value,
        };
        s.build.root = s.build.leaf(&[item]);
        (check(&s.build), s.build.root)
    };
    let header = |root: u64| [root.to_le_bytes(), [0; 8]].concat();
    let (report, root) = check_with_value(header(4)[..15].to_vec());
    assert_only(&report, Kind::Unreadable, &["b"], root);
    let (report, root) = check_with_value(vec![]);
    assert_only(&report, Kind::Unreadable, &["b"], root);
    let (report, root) = check_with_value([header(4), vec![0]].concat());
    assert_only(&report, Kind::BucketValue, &["b"], root);
    let (report, root) = check_with_value(header(0));
    assert_only(&report, Kind::Unreadable, &["b"], root);
    let short = [header(0), leaf_image(0, 0, &[])[..15].to_vec()].concat();
    let (report, root) = check_with_value(short);
    assert_only(&report, Kind::Unreadable, &["b"], root);
    let longer = [header(0), leaf_image(0, 0, &[]), vec![0]].concat();
    let (report, root) = check_with_value(longer);
    assert_only(&report, Kind::BucketValue, &["b"], root);
    for root in [1, 7, u64::MAX, 1 << 63] {
        let (report, _) = check_with_value(header(root));
        assert_only(&report, Kind::Unreadable, &["b"], root);
    }
}

#[test]
fn pages_with_wrong_flags_or_ids() {
    for flags in [0, 1, 3, 4, 8, 16, 0x8002] {
        let mut s = sample();
        s.build.put(s.low, 8, 2, flags);
        let report = check(&s.build);
        assert_has(&report, Kind::Unreadable, &["b"], s.low);
    }
    let mut s = sample();
    s.build.put(s.low, 0, 8, s.high);
    let report = check(&s.build);
    assert_only(&report, Kind::Unreadable, &["b"], s.low);
    let text = findings_text(&report);
    assert!(
        text.contains("page 2 carries the number of page 3; the keys from \"a\" to before \"f\"")
    );
    let mut s = sample();
    s.build.at(s.high)[..PAGE_SIZE].fill(0);
    let report = check(&s.build);
    assert_only(&report, Kind::Unreadable, &["b"], s.high);
    assert!(
        findings_text(&report).contains("all zeros"),
        "{}",
        findings_text(&report)
    );
}

#[test]
fn plain_keys_in_the_root_and_unknown_flags() {
    let mut s = sample();
    s.build.root = s.build.leaf(&[plain(b"a", b"v"), paged(b"b", s.branch)]);
    assert_only(&check(&s.build), Kind::RootKey, &[], s.build.root);
    let mut s = sample();
    s.build.put(s.low, element_offset(1), 4, 0x8000_0002);
    assert_only(&check(&s.build), Kind::ElementFlags, &["b"], s.low);
}
