//! Damage that etcd does not notice, and pairs of faults whose repair could pass for exact.

use serde_json::json;

use super::damage::{MemberFiles, PAGE, PAGE_ID_LEN, flip, overwrite, remove, truncate};
use super::load::{Source, small_etcd};
use super::options::enable_authentication;
use super::{
    WAIT_LIMIT, assert_exact, call, exits_unchanged, fill, printed_after, put, read, read_keys,
    read_revision, save,
};
use crate::common::process::wait_until;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::data_dirs::WalSpan::{Recent, Whole};
use crate::etcd::support::gateway::{Gateway, text};
use crate::etcd::support::keys::open;

/// Runs lines of bash that edit `one`, a copy of the database of `d`, and puts the copy in its
/// place. The `consistent_index` stays, as it does with a stale page.
#[track_caller]
fn edit_database(dirs: &DataDirs, lines: &str) {
    dirs.sh(&format!(
        "cp d/member/snap/db one
         {lines}
         cp one d/member/snap/db"
    ));
}

/// Returns the path of the MVCC record of a put: the revision, `_` (0x5f), and the sub-revision 0.
fn record_path(revision: i64) -> String {
    format!("key/0x{revision:016x}5f{:016x}", 0)
}

/// Replaces the WAL by zeros from the record with `text` on.
fn zero_wal_from(d: &MemberFiles, text: &str) {
    overwrite(&d.wal(), d.record_with(text).offset, &vec![0; 100_000]);
}

// Proves K40.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_lost_write_is_found_with_authentication_and_after_an_alarm() {
    let with_auth = |gateway: &Gateway| gateway.log_in("root", "pw").expect("root logs in");
    for has_auth in [true, false] {
        let dirs = DataDirs::new();
        let etcd = dirs.start("d");
        let mut gateway = Gateway::new(&etcd);
        if has_auth {
            enable_authentication(&gateway);
            gateway = with_auth(&gateway);
        } else {
            for action in ["ACTIVATE", "DEACTIVATE"] {
                let request = json!({"action": action, "memberID": 1, "alarm": "NOSPACE"});
                call(&gateway, "maintenance/alarm", request);
            }
        }
        fill(&gateway, 0..10);
        let (keys, revision) = read(&gateway);
        etcd.stop();
        edit_database(&dirs, &format!("boltfs rm --force one {}", record_path(revision)));
        assert_contains(&dirs.exits(1, "check d"), "lacks writes");
        dirs.exits(0, "repair d");
        let etcd = dirs.start("d");
        let gateway = Gateway::new(&etcd);
        let gateway = if has_auth { with_auth(&gateway) } else { gateway };
        assert_exact(&keys, &read_keys(&gateway));
    }
}

/// Starts etcd on `d`, a restored cluster, whose WAL alone is no source for a repair.
fn start_restored(dirs: &DataDirs) -> crate::common::Etcd {
    let etcd = dirs.start("first");
    fill(&Gateway::new(&etcd), 0..3);
    save(&etcd, "first.snapshot");
    etcd.kill();
    dirs.restore("first.snapshot", "d");
    dirs.start("d")
}

// Proves K40.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_earlier_version_of_the_bucket_lease_is_found_and_repaired() {
    let dirs = DataDirs::new();
    let etcd = start_restored(&dirs);
    let gateway = Gateway::new(&etcd);
    call(&gateway, "lease/grant", json!({"ID": 2, "TTL": 900}));
    save(&etcd, "early.snapshot");
    call(&gateway, "lease/revoke", json!({"ID": 2}));
    call(&gateway, "lease/grant", json!({"ID": 1, "TTL": 7000}));
    fill(&gateway, 3..6);
    let source = Source::killed("d", etcd);
    dirs.copy("d", "intact");
    let granted = format!("lease/0x{:016x}", 1);
    let revoked = format!("lease/0x{:016x}", 2);
    for edit in [
        format!("boltfs rm --force one {granted}"),
        format!(
            "boltfs cat --raw early.snapshot {revoked} | boltfs put --raw --force one {revoked}"
        ),
    ] {
        dirs.copy("intact", "d");
        edit_database(&dirs, &edit);
        dirs.exits(1, "check d");
        dirs.exits(0, "repair d");
        let etcd = dirs.start("d");
        assert_exact(&source.keys, &read_keys(&Gateway::new(&etcd)));
        assert_contains(&etcd.ask(&["lease", "list"]), "found 1 leases");
        assert_contains(&etcd.ask(&["lease", "timetolive", "1"]), "TTL(7000s)");
    }
}

// Proves K40.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_key_that_returns_from_before_the_compaction_is_found() {
    let dirs = DataDirs::new();
    let etcd = dirs.start("d");
    let gateway = Gateway::new(&etcd);
    call(&gateway, "lease/grant", json!({"ID": 1, "TTL": 900}));
    let first = put(&gateway, "/deleted", "v");
    put(&gateway, "/range/a", "v");
    put(&gateway, "/compared", "v");
    call(&gateway, "kv/put", json!({"key": text("/leased"), "lease": 1}));
    save(&etcd, "early.snapshot");
    etcd.ask(&["del", "/deleted"]);
    etcd.ask(&["del", "--prefix", "/range/"]);
    let compared = json!({
        "compare": [{"key": text("/compared"), "target": "MOD", "mod_revision": first + 2}],
        "success": [{"request_delete_range": {"key": text("/compared")}}],
    });
    call(&gateway, "kv/txn", compared);
    call(&gateway, "lease/revoke", json!({"ID": 1}));
    fill(&gateway, 0..5);
    let request = json!({"revision": read_revision(&gateway), "physical": true});
    call(&gateway, "kv/compaction", request);
    let source = Source::killed("d", etcd);
    dirs.copy("d", "intact");
    for record in (first..first + 4).map(record_path) {
        dirs.copy("intact", "d");
        let cat = format!("boltfs cat --raw early.snapshot {record}");
        edit_database(&dirs, &format!("{cat} | boltfs put --raw --force one {record}"));
        dirs.exits(1, "check d");
        dirs.exits(0, "repair d");
        assert_exact(&source.keys, &dirs.keys_served("d"));
    }
}

// Proves K238.
#[test]
#[ignore = "slow: scripts/test --all"]
fn writes_that_only_the_pages_have_are_kept_if_the_wal_has_lost_its_end() {
    let (dirs, source, d) = small_etcd(Whole);
    d.remove_snaps();
    zero_wal_from(&d, "value090-");
    d.zero_meta_pages();
    dirs.copy("d", "intact");
    for from in ["", "--from early.snapshot"] {
        dirs.copy("intact", "d");
        let report = dirs.exits(1, &format!("repair d {from}"));
        assert_contains(&report, "the end of the WAL");
        assert_exact(&source.keys, &dirs.keys_served("d"));
    }
}

// Proves K238.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_raft_snapshot_or_a_truncated_record_reveals_a_lost_wal_end() {
    let (dirs, _, d) = small_etcd(Whole);
    d.roll_back(&dirs.case.join("early.db"));
    dirs.copy("d", "intact");
    zero_wal_from(&d, "value032-");
    assert_contains(&dirs.exits(1, "check d"), "a .snap file is at");
    assert_contains(&dirs.exits(1, "repair d"), "the end of the WAL is lost");

    dirs.copy("intact", "d");
    d.roll_back(&dirs.case.join("late.db"));
    d.zero_pages_with("value010-");
    zero_wal_from(&d, "value060-");
    let report = dirs.exits(1, "repair d --dry-run --json --from early.snapshot");
    assert_contains(&report, r#""input": "early.snapshot""#);
    assert_contains(&report, "the end of the WAL is lost");

    dirs.copy("intact", "d");
    d.remove_snaps();
    truncate(&d.wal(), d.record_with("value060-").offset + 100);
    d.zero_meta_pages();
    assert_contains(&dirs.exits(1, "repair d"), "the end of the WAL is lost");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_restored_cluster_with_damaged_first_records_is_not_mistaken_for_a_new_one() {
    let (dirs, _, d) = small_etcd(Recent);
    // A byte of the CRC, in the record of the restore.
    flip(&d.wal(), d.snapshot_records()[1] + 12);
    remove(&d.db());
    let report = exits_unchanged(&dirs.case, "d", 1, "repair d");
    assert_contains(&report, "most keys would be missing");
}

/// The free pages of a restored database have roots with the earlier cluster's higher raft index.
// Proves K42.
#[test]
#[ignore = "slow: scripts/test --all"]
fn root_pages_from_before_a_restore_are_ignored() {
    let (dirs, _, d) = small_etcd(Whole);
    dirs.exits(0, "etcd restore d d --keep-revisions");
    let etcd = dirs.start("d");
    let gateway = Gateway::new(&etcd);
    call(&gateway, "lease/grant", json!({"ID": 1, "TTL": 900}));
    put(&gateway, "/app/k000", "after the restore");
    let source = Source::killed("d", etcd);
    // etcd may have reused the free pages, so the earlier root is appended.
    let mut bytes = std::fs::read(d.db()).expect("the database is readable");
    let early = open(&dirs.case.join("early.db"));
    let root = early.meta().root as usize * PAGE;
    let pgid = bytes.len() / PAGE;
    bytes.extend((pgid as u64).to_le_bytes());
    bytes.extend(&early.map()[root + PAGE_ID_LEN..root + PAGE]);
    std::fs::write(d.db(), bytes).expect("the database is writable");
    d.zero_meta_pages();
    dirs.exits(0, "repair d");
    assert_exact(&source.keys, &dirs.keys_served("d"));
    assert_contains(&dirs.start("d").ask(&["lease", "list"]), "found 1");
}

// Proves K238.
#[test]
#[ignore = "slow: scripts/test --all"]
fn repair_is_not_exact_if_the_wal_ends_before_the_database() {
    let (dirs, _, d) = small_etcd(Whole);
    d.roll_back(&dirs.case.join("late.db"));
    d.remove_snaps();
    truncate(&d.wal(), d.record_with("value060-").offset + 100);
    let shown = dirs.exits(0, "etcd get d -o keys");
    assert!(!shown.contains("no write is lost"), "{shown}");
    assert_contains(&dirs.exits(1, "repair d"), "the end of the WAL is lost");
}

// Proves K40.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_database_that_etcd_has_recreated_is_repaired_from_a_repeated_restore() {
    let (dirs, source, _) = small_etcd(Recent);
    dirs.sh("rm d/member/snap/*");
    dirs.start("d").stop();
    assert_contains(&dirs.exits(1, "check d"), "only the writes of the WAL");
    exits_unchanged(&dirs.case, "d", 1, "repair d");
    let refusal = exits_unchanged(&dirs.case, "d", 1, "repair d --from first.snapshot");
    assert_contains(&refusal, "--from NEW/member/snap/db");
    dirs.restore("first.snapshot", "new");
    dirs.exits(1, "repair d --from new/member/snap/db --force");
    assert_exact(&source.keys, &dirs.keys_served("d"));
}

// Proves K51.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_entries_that_etcd_has_discarded_can_be_put_back() {
    let (dirs, source, d) = small_etcd(Whole);
    d.roll_back(&dirs.case.join("early.db"));
    d.remove_snaps();
    let sector = d.record_with("value010-").offset.next_multiple_of(512);
    // The zeros must start inside a record: etcd takes a zeroed length for the end.
    let is_inside = |at: &usize| {
        d.records()
            .into_iter()
            .any(|wal_record| (wal_record.offset + 16..wal_record.end()).contains(at))
    };
    let sector = (sector..).step_by(512).find(is_inside).expect("a sector");
    overwrite(&d.wal(), sector, &[0; 512]);
    let etcd = dirs.launch("d");
    wait_until("etcd truncates the WAL", WAIT_LIMIT, || etcd.log().contains("restarting"));
    etcd.kill();
    let report = dirs.exits(1, "check d");
    let truncated = dirs.sh("cksum <d/member/wal/*.wal");
    dirs.sh(printed_after(&report, "check again"));
    assert_eq!(dirs.sh("cksum <d/member/wal/*.truncated"), truncated);
    dirs.exits(0, "repair d");
    assert_exact(&source.keys, &dirs.keys_served("d"));
}

// Proves K40.
#[test]
fn a_zeroed_overflow_page_of_a_value_that_is_older_than_the_wal_is_found() {
    let dirs = DataDirs::new();
    let etcd = dirs.start("first");
    put(&Gateway::new(&etcd), "/large", "x".repeat(5000) + "the-end");
    save(&etcd, "first.snapshot");
    etcd.kill();
    dirs.restore("first.snapshot", "d");
    dirs.exits(0, "check d");
    MemberFiles(dirs.case.join("d")).zero_pages_with("the-end");
    assert_contains(&dirs.exits(1, "check d"), "the value of /large");
    assert_contains(&dirs.exits(1, "repair d"), "doubtful: /large");
}
