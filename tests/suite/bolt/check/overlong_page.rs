//! A leaf of more than 2 GiB, which bbolt writes for a few huge values, and then cannot read.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use boltfs::bolt::Meta;

use crate::bolt::assertions::assert_output;
use crate::common::build::{Build, paged, plain};
use crate::common::case::Case;

const PAGE: u64 = 4096;
const VALUE: u64 = 683 << 20;

/// Writes a sparse file whose bucket `b` has three values of zeros on one leaf.
fn write_database(path: &Path) {
    let mut build = Build::new(PAGE as usize);
    let leaf = build.next() + 1;
    let root = build.leaf(&[paged(b"b", leaf)]);
    build.leaf(&[plain(b"0", b""), plain(b"1", b""), plain(b"2", b"")]);
    let key_offset = |index: u64| 64 + index * (1 + VALUE);
    let pages = key_offset(3).div_ceil(PAGE);
    build.put(leaf, 12, 4, pages - 1);
    for index in 0..3 {
        let header = 16 + 16 * index;
        build.put(leaf, header as usize + 4, 4, key_offset(index) - header);
        build.put(leaf, header as usize + 12, 4, VALUE);
    }
    let meta = |txid| Meta { root, freelist: u64::MAX, hwm: leaf + pages, ..build.meta(txid) };
    let file = File::create(path).unwrap();
    file.write_all_at(&build.file_with(meta(0), meta(1)), 0).unwrap();
    file.set_len((leaf + pages) * PAGE).unwrap();
    for index in 0..3 {
        file.write_all_at(index.to_string().as_bytes(), leaf * PAGE + key_offset(index)).unwrap();
    }
}

// Proves R61.
#[test]
#[ignore = "slow: scripts/test --all"]
fn check_and_repair_fail_and_the_advised_compaction_cures_the_page() {
    let case = Case::with(write_database);
    let cure = "boltfs compact db OUT";
    assert_output(&case.boltfs(&["check", "db"]), 1, cure);
    assert_output(&case.boltfs(&["repair", "db"]), 1, cure);
    assert_output(&case.sh(&format!("{cure}; boltfs check OUT")), 0, "sound (1 bucket, 3 keys");
}
