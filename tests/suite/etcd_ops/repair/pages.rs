//! The rebuild from pages on its own: hostile bytes, and overflow pages without a checksum.

use std::fs;

use boltfs::bolt::Map;
use boltfs::datadir::rebuild::inspect::inspect;
use boltfs::datadir::rebuild::report::KeyDoubt;
use boltfs::datadir::rebuild::{JoinOptions, Rebuilder};
use boltfs::etcd::wal::read::{Segment, Wal};

use super::damage::{MemberFiles, PAGE, PAGE_ID_LEN};
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::etcd::support::data_dirs::DataDirs;

/// Returns the database and the WAL of an etcd whose last put is `last`, to the key `/last`.
fn write_database_and_wal(last: &str) -> (Vec<u8>, Vec<u8>) {
    let dirs = DataDirs::new();
    let etcd = dirs.start("d");
    for number in 0..30 {
        let key = format!("/k{}", number % 12);
        let value = format!("{number}-").repeat(number * 20);
        etcd.ask(&["put", &key, &value]);
    }
    etcd.ask(&["del", "--prefix", "/k1"]);
    etcd.ask(&["compact", "--physical", "20"]);
    etcd.ask(&["put", "/last", last]);
    etcd.stop();
    let d = MemberFiles(dirs.case.join("d"));
    let mut wal = fs::read(d.wal()).unwrap();
    // The rest of the segment is preallocated zeros.
    wal.truncate(128 * 1024);
    (fs::read(d.db()).unwrap(), wal)
}

#[test]
fn arbitrary_damage_never_makes_a_rebuild_panic() {
    let (database, wal) = write_database_and_wal("value");
    let mut with_keys = 0;
    seeded(0x8347_4c8d_c48a, 600, |_, rng| {
        let mut database = database.clone();
        let mut bytes = wal.clone();
        for _ in 0..rng.range(1, 12) {
            let file = if rng.one_in(4) { &mut bytes } else { &mut database };
            let page = rng.below(file.len().min(40 * PAGE) / PAGE) * PAGE;
            // Page and element headers, and record keys, lie at the start of a page.
            let reach = if rng.one_in(3) { PAGE - 8 } else { 160 };
            let at = page + rng.below(reach);
            match rng.below(4) {
                0 => file[page..page + PAGE].fill(0),
                1 => file[at..at + 8].copy_from_slice(&rng.pick(&[i64::MAX, -1, 0]).to_be_bytes()),
                2 => file[at] = rng.next() as u8,
                _ => {
                    let other = rng.below(file.len() / PAGE) * PAGE;
                    file.copy_within(other + PAGE_ID_LEN..other + PAGE, page + PAGE_ID_LEN);
                }
            }
        }
        let map = Map::from(database);
        let bytes = &bytes[..];
        let wal = Wal::read(vec![Segment { name: "", bytes }]);
        inspect(&map, rng.below(40) as u64, &wal, &|| {});
        let rebuilder = Rebuilder::new(&map, &wal, &|| {});
        rebuilder.undamaged_tree(&wal);
        let content = rebuilder.join(&wal, JoinOptions::up_to(u64::MAX)).content;
        assert!(content.records.is_sorted_by(|one, other| one.key < other.key));
        with_keys += usize::from(!content.records.is_empty());
    });
    assert_floor("rebuilds with keys", with_keys, Floor { quick: 20, full: 301 });
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_stale_last_overflow_page_with_shorter_content_is_not_trusted() {
    let value = "0123456789".repeat(500) + "the-end";
    let (mut database, _) = write_database_and_wal(&value);
    let wal = Wal::default();
    let is_undamaged = |database: &[u8]| {
        let map = Map::from(database.to_vec());
        Rebuilder::new(&map, &wal, &|| {}).undamaged_tree(&wal).is_some()
    };
    assert!(is_undamaged(&database));
    while let Some(at) = database.windows(7).position(|bytes| bytes == b"the-end") {
        database[at..at + 7].fill(0);
    }
    assert!(!is_undamaged(&database));
    let map = Map::from(database);
    let rebuilder = Rebuilder::new(&map, &wal, &|| {});
    let report = rebuilder.join(&wal, JoinOptions::up_to(u64::MAX)).report;
    assert!(report.doubtful.contains(&(b"/last".to_vec(), KeyDoubt::Value)), "{report:?}");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn an_old_leaf_in_place_of_the_root_of_bucket_key_is_found() {
    let dirs = DataDirs::new();
    let etcd = dirs.start("d");
    let lease = etcd.ask(&["lease", "grant", "900"]);
    let lease = lease.split_whitespace().nth(1).unwrap();
    // No request shows by itself that its key must still exist.
    for number in 0..24 {
        if number == 20 {
            etcd.ask(&["compact", "--physical", "21"]);
        }
        etcd.ask(&["put", "--lease", lease, &format!("/k{number}"), &"v".repeat(500)]);
    }
    etcd.stop();
    let d = MemberFiles(dirs.case.join("d"));
    let pages = d.key_bucket_pages();
    d.copy_page(pages.first_child, pages.top);
    dirs.exits(1, "check d");
    dirs.exits(0, "repair d");
    assert_eq!(dirs.keys_served("d").len(), 24);
}
