//! `load` does not mix the MVCC records of two clusters.

use super::{advised_command, key_names, put_keys};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;

// Proves K11.
#[test]
fn the_dump_of_another_cluster_is_refused_and_the_advice_merges_the_keys() {
    let dirs = DataDirs::stopped_after(&[], |etcd| put_keys(etcd, "/a", 2));
    let other = dirs.start("other");
    for key in ["/b/1", "/.hidden", "plain"] {
        other.ask(&["put", key, "v"]);
    }
    let snapshot = dirs.case.join("OTHER.db");
    other.ask(&["snapshot", "save", snapshot.to_str().unwrap()]);
    other.stop();
    dirs.sh("boltfs dump OTHER.db >lines; cp d/member/snap/db before.db");

    let follow_advice =
        |line| dirs.sh(advised_command(&dirs.refused(line), "the source of the dump: "));
    follow_advice("boltfs load d lines --dry-run");
    dirs.sh("cp before.db file.db");
    follow_advice("boltfs load file.db lines --backup kept.db");
    dirs.sh("boltfs diff before.db kept.db");
    dirs.refused("boltfs load before.db lines --output out");
    let report = dirs.refused("boltfs load d lines");
    assert_contains(&report, "is an MVCC record");
    dirs.sh("cmp d/member/snap/db before.db; test ! -e out");

    dirs.sh(advised_command(&report, "the source of the dump: "));
    assert_eq!(key_names(&dirs.start("d")), ["/.hidden", "/a/1", "/a/2", "/b/1", "plain"]);

    let forced = "boltfs load before.db lines --force 2>err; boltfs etcd get before.db -o keys";
    assert_contains(&dirs.sh(forced), "/b/1");
}

// Proves K11.
#[test]
fn the_advice_keeps_a_lease_and_loads_nothing_from_a_damaged_source() {
    let dirs = DataDirs::stopped_after(&[], |etcd| put_keys(etcd, "/a", 2));
    let etcd = dirs.start("d");
    let granted = etcd.ask(&["lease", "grant", "86400"]);
    let lease = granted.split(' ').nth(1).unwrap();
    etcd.stop();
    dirs.sh("cp -a --sparse=always d saved");
    let etcd = dirs.start("d");
    etcd.ask(&["put", "/leader", "me", "--lease", lease]);
    // These values move the last record to a page of its own.
    for _ in 0..8 {
        etcd.ask(&["put", "/padding", &"0".repeat(900)]);
    }
    etcd.ask(&["put", "/padding", "last record"]);
    etcd.stop();
    dirs.sh("boltfs compact d intact.db; boltfs dump intact.db >lines; rm -r d; mv saved d");
    let report = dirs.refused("boltfs load d lines");
    let advice = advised_command(&report, "the source of the dump: ");

    dirs.sh(&format!(
        "cp intact.db OTHER.db; cp d/member/snap/db before.db
         offset=$(grep -abo 'last record' OTHER.db | cut -d: -f1); size=$(getconf PAGESIZE)
         dd if=/dev/zero of=OTHER.db bs=$size seek=$((offset / size)) count=1 conv=notrunc
         not sh -c '{advice}'; cmp d/member/snap/db before.db
         cp intact.db OTHER.db; {advice}"
    ));
    let etcd = dirs.start("d");
    assert_eq!(key_names(&etcd), ["/a/1", "/a/2", "/leader", "/padding"]);
    etcd.ask(&["lease", "revoke", lease]);
    assert_eq!(key_names(&etcd), ["/a/1", "/a/2", "/padding"]);
}
