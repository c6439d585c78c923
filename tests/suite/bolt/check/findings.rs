//! One handmade file for each kind of finding, including those that bbolt's check misses.

mod file;
mod freelist;

use boltfs::bolt::check::{Finding, Kind, Report, Severity};
use boltfs::bolt::page::{BRANCH, BUCKET_FLAG};

use super::fields::Field;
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
    let found: Vec<&Finding> =
        report.findings.iter().filter(|f| f.severity() > Severity::Note).collect();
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
    Sample { build, root, branch, low, high }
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
fn elements_that_leave_their_page_or_share_bytes() {
    let check_with_field = |field: Field, number: u64| {
        let mut s = sample();
        field.set(&mut s.build, s.low, number);
        (check(&s.build), s.low)
    };
    for (field, number) in [
        (Field::leaf_pos(2), 1000), // past the page
        (Field::leaf_pos(2), 0),    // into the element headers
        (Field::leaf_pos(2), 0xFFFF_FFFF),
        (Field::leaf_ksize(2), 2000),
        (Field::leaf_ksize(2), 0),
        (Field::leaf_ksize(2), 0xFFFF_FFFF),
        (Field::leaf_vsize(2), 2000),
        (Field::leaf_vsize(2), 0xFFFF_FFFF),
    ] {
        let (report, low) = check_with_field(field, number);
        assert_has(&report, Kind::Unreadable, &["b"], low);
        assert!(report.free.is_none());
    }
    // The value stays inside the page, but overlaps the next element or leaves a gap.
    let (report, low) = check_with_field(Field::leaf_vsize(2), 101);
    assert_only(&report, Kind::Overlap, &["b"], low);
    let (report, low) = check_with_field(Field::leaf_vsize(2), 99);
    assert_only(&report, Kind::Gaps, &["b"], low);
    // The last element is followed only by zeros.
    let mut s = sample();
    Field::leaf_vsize(4).set(&mut s.build, s.low, 99);
    assert_only(&check(&s.build), Kind::Gaps, &["b"], s.low);
}

#[test]
fn keys_out_of_order() {
    let mut s = sample();
    let low = s.build.leaf(&items("acbde"));
    Field::branch_child(0).set(&mut s.build, s.branch, low);
    let report = check(&s.build);
    assert_only(&report, Kind::KeyOrder, &["b"], low);
    assert!(findings_text(&report).contains("element 2 is \"b\" after \"c\""));
    assert!(report.free.is_none());

    // A key is below the branch key, or not below the key of the next child.
    for keys in ["Abcde", "abcdf", "abcdx"] {
        let mut s = sample();
        let low = s.build.leaf(&items(keys));
        Field::branch_child(0).set(&mut s.build, s.branch, low);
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
fn a_branch_key_below_the_first_key_of_its_child() {
    // The branch key is "a", but the leaf starts with "c".
    let mut s = sample();
    let low = s.build.leaf(&items("cde"));
    Field::branch_child(0).set(&mut s.build, s.branch, low);
    let report = check(&s.build);
    assert_only(&report, Kind::BranchKey, &["b"], low);
    assert_eq!(report.worst(), Some(Severity::Warning));
    assert!(!report.is_sound());
    assert!(report.free.is_some());
}

/// The extra branch also puts the leaves at different depths.
#[test]
fn a_branch_with_a_single_child() {
    let mut s = sample();
    let lone = s.build.branch(&[(b"a", s.low)]);
    Field::branch_child(0).set(&mut s.build, s.branch, lone);
    let report = check(&s.build);
    assert_has(&report, Kind::LoneChild, &["b"], lone);
    assert_has(&report, Kind::UnevenDepth, &["b"], s.high);
}

#[test]
fn an_empty_leaf_below_a_branch() {
    let mut s = sample();
    let empty_leaf = s.build.leaf(&[]);
    Field::branch_child(0).set(&mut s.build, s.branch, empty_leaf);
    assert_only(&check(&s.build), Kind::EmptyLeaf, &["b"], empty_leaf);
}

#[test]
fn an_empty_key_in_a_branch() {
    let mut s = sample();
    Field::branch_ksize(0).set(&mut s.build, s.branch, 0);
    assert_has(&check(&s.build), Kind::EmptyKey, &["b"], s.branch);
}

#[test]
fn a_branch_without_children() {
    let mut s = sample();
    Field::COUNT.set(&mut s.build, s.branch, 0);
    assert_only(&check(&s.build), Kind::Unreadable, &["b"], s.branch);
}

#[test]
fn a_leaf_with_too_many_elements() {
    let mut build = Build::new(PAGE_SIZE);
    let many: Vec<Item> = (0..65535u32).map(|n| plain(&n.to_be_bytes(), b"")).collect();
    let leaf = build.leaf(&many);
    build.root = build.leaf(&[paged(b"b", leaf)]);
    assert_only(&check(&build), Kind::Oversize, &["b"], leaf);
}

#[test]
fn a_key_that_is_too_long() {
    let mut build = Build::new(PAGE_SIZE);
    let leaf = build.leaf(&[plain(&[b'k'; 32769], b"")]);
    build.root = build.leaf(&[paged(b"b", leaf)]);
    assert_only(&check(&build), Kind::Oversize, &["b"], leaf);
}

#[test]
fn overflow_counts_that_are_too_large() {
    let mut s = sample();
    Field::OVERFLOW.set(&mut s.build, s.low, 1);
    let report = check(&s.build);
    assert_has(&report, Kind::Shared, &["b"], s.high);
    assert_has(&report, Kind::Surplus, &["b"], s.low);
    assert!(report.free.is_none());
    assert!(
        findings_text(&report).contains("page 3 is used in two places; the other one is in this")
    );

    let mut s = sample();
    s.build.empty();
    Field::OVERFLOW.set(&mut s.build, s.root, 1);
    assert_only(&check(&s.build), Kind::Surplus, &[], s.root);

    let mut s = sample();
    Field::OVERFLOW.set(&mut s.build, s.high, 0xFFFF_FFFF);
    assert_only(&check(&s.build), Kind::Unreadable, &["b"], s.high);
}

#[test]
fn pages_in_two_buckets() {
    let mut s = sample();
    s.build.root = s.build.leaf(&[paged(b"b", s.branch), paged(b"c", s.branch)]);
    let report = check(&s.build);
    assert_only(&report, Kind::Shared, &["c"], s.branch);
    let text = findings_text(&report);
    assert!(text.contains("used in two places; the other one is in bucket b"), "{text}");
}

#[test]
fn cycles() {
    let mut s = sample();
    Field::branch_child(1).set(&mut s.build, s.branch, s.branch);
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

    const BUCKET_HEADER: usize = 16;
    for (field, low_byte, kind) in [
        (Field::PAGE_ID, 1, Kind::Inline),
        (Field::OVERFLOW, 1, Kind::Inline),
        (Field::FLAGS, BRANCH as u8, Kind::Unreadable),
        (Field::COUNT, 50, Kind::Unreadable),
        // Both values have 100 bytes.
        (Field::leaf_vsize(1), 101, Kind::Unreadable),
        (Field::leaf_vsize(1), 99, Kind::BucketValue),
        (Field::leaf_vsize(0), 101, Kind::Overlap),
    ] {
        let mut item = inline(b"x", &items("ab"));
        item.value[BUCKET_HEADER + field.offset] = low_byte;
        let (report, page) = check_with_item(item);
        assert_only(&report, kind, &["b", "x"], page);
    }
}

#[test]
fn bucket_values_of_the_wrong_length() {
    let check_with_value = |value: Vec<u8>| {
        let mut s = sample();
        let item = Item { flags: BUCKET_FLAG, key: b"b".to_vec(), value };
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
        Field::FLAGS.set(&mut s.build, s.low, flags);
        let report = check(&s.build);
        assert_has(&report, Kind::Unreadable, &["b"], s.low);
    }
    let mut s = sample();
    Field::PAGE_ID.set(&mut s.build, s.low, s.high);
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
    assert!(findings_text(&report).contains("all zeros"), "{}", findings_text(&report));
}

#[test]
fn plain_keys_in_the_root_and_unknown_flags() {
    let mut s = sample();
    s.build.root = s.build.leaf(&[plain(b"a", b"v"), paged(b"b", s.branch)]);
    assert_only(&check(&s.build), Kind::RootKey, &[], s.build.root);
    let mut s = sample();
    Field::leaf_flags(1).set(&mut s.build, s.low, 0x8000_0002);
    assert_only(&check(&s.build), Kind::ElementFlags, &["b"], s.low);
}
