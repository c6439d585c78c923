//! Single faults in small data directories, and how each command handles them.

use serde_json::{Value, json};

use super::damage::{MemberFiles, PAGE, flip, overwrite, remove};
use super::load::{Source, small_etcd};
use super::{
    WAIT_LIMIT, assert_exact, assert_healthy, boltfs, call, exits_unchanged, fill, fingerprint,
    printed_command, put, wrong_values,
};
use crate::common::process::wait_until;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::WalSpan::{Recent, Whole};
use crate::etcd::support::data_dirs::{DataDirs, wait_until_serving};
use crate::etcd::support::gateway::{Gateway, text};

/// Checks that `d` is rejected, and that the command that `check` gives repairs it exactly.
#[track_caller]
fn assert_repaired_exactly(dirs: &DataDirs, source: &Source) {
    let report = dirs.rejected("d");
    dirs.sh(printed_command(&report, "boltfs repair"));
    assert_healthy(&dirs.case, "d");
    let (keys, revision) = dirs.serve("d");
    assert_exact(&source.keys, &keys);
    assert_eq!(revision, source.revision);
}

// Proves K40.
#[test]
#[ignore = "slow: scripts/test --all"]
fn check_covers_the_directory_unless_it_is_asked_for_the_file() {
    let (dirs, _, d) = small_etcd(Whole);
    let json = |status| -> Value {
        let output = boltfs(&dirs.case, "check d --json");
        assert_eq!(output.code(), Some(status), "{output}");
        serde_json::from_slice(&output.stdout).expect("JSON")
    };
    assert!(json(0)["data_directory"].is_object());
    d.corrupt_record("value048-");
    assert_contains(&json(1)["data_directory"].to_string(), "crc mismatch");
    for path in ["d", "d/member"] {
        let report = exits_unchanged(&dirs.case, "d", 1, &format!("check {path}"));
        assert_contains(&report, "walpb: crc mismatch");
    }
    for file_alone in ["d/member/snap/db", "d --ignore-wal", "d --meta 0"] {
        dirs.exits(0, &format!("check {file_alone}"));
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn writes_that_the_database_counts_as_applied_but_lacks_come_from_the_wal() {
    for (wal, lost) in [(Whole, "value04"), (Recent, "value04"), (Recent, "value099")] {
        let (dirs, source, _) = small_etcd(wal);
        dirs.sh(&format!(
            "cp d/member/snap/db one
             boltfs --no-strict one -- sh -c 'cd \"$BOLTFS_MOUNT\"/key && rm $(grep -l {lost} *)'
             cp one d/member/snap/db"
        ));
        let served = dirs.keys_if_started("d").expect("etcd starts");
        assert!(served.len() < source.keys.len());
        dirs.rejected("d");
        dirs.exits(0, "repair d");
        assert_exact(&source.keys, &dirs.keys_served("d"));
    }
}

// Quick tier: needs etcd.
#[test]
fn a_wal_that_etcd_has_recreated_is_replaced() {
    let (dirs, source, d) = small_etcd(Whole);
    remove(&d.wal());
    d.remove_snaps();
    dirs.start("d").kill();
    dirs.rejected("d");
    dirs.exits(1, "repair d");
    assert_exact(&source.keys, &dirs.keys_served("d"));
}

/// Operators run `check` after etcd has failed, often many times.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_empty_database_that_a_failed_start_leaves_is_no_source() {
    for wal in [Whole, Recent] {
        let (dirs, source, d) = small_etcd(wal);
        remove(&d.db());
        assert!(!wait_until_serving(&mut dirs.launch("d")));
        assert!(d.db().exists());
        if wal == Whole {
            assert_repaired_exactly(&dirs, &source);
        } else {
            dirs.rejected("d");
            exits_unchanged(&dirs.case, "d", 1, "repair d");
        }
    }
}

// Proves K40.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_lost_database_that_etcd_would_not_notice_is_reported() {
    let (dirs, source, _) = small_etcd(Recent);
    dirs.sh("rm d/member/snap/*");
    let served = dirs.keys_if_started("d").expect("etcd starts");
    // The 20 keys from before the restore are not in the WAL.
    assert_eq!(served.len(), source.keys.len() - 20);
    dirs.rejected("d");
    exits_unchanged(&dirs.case, "d", 1, "repair d");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_database_without_the_bucket_key_or_meta_is_damaged() {
    let (dirs, source, _) = small_etcd(Whole);
    dirs.copy("d", "intact");
    for bucket in ["key", "meta"] {
        dirs.copy("intact", "d");
        dirs.sh(&format!(
            "cp d/member/snap/db one
             boltfs rm -r --force one {bucket}
             cp one d/member/snap/db"
        ));
        assert_repaired_exactly(&dirs, &source);
    }
}

// Proves K272.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_record_in_the_bucket_lease_is_repaired_and_never_restored() {
    let (dirs, source, _) = small_etcd(Whole);
    dirs.sh("cp d/member/snap/db one
         printf x | boltfs put --force one lease/0x00000000000000055f0000000000000000
         cp one d/member/snap/db");
    dirs.exits(1, "etcd restore one new");
    assert!(!dirs.case.join("new/member").exists());
    assert_repaired_exactly(&dirs, &source);
}

// Proves K42.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_database_from_the_leader_is_used_with_the_wal() {
    let (dirs, source, d) = small_etcd(Recent);
    let snap = d.snaps().pop().expect("a raft snapshot");
    let name = snap.file_stem().and_then(|name| name.to_str());
    let (_, index) = name.and_then(|name| name.split_once('-')).unwrap();
    dirs.sh(&format!(
        "mv d/member/snap/db d/member/snap/{index}.snap.db; cp early.db d/member/snap/db"
    ));
    assert_exact(&source.keys, &dirs.keys_served("d"));
    dirs.exits(0, "check d");
    d.zero_meta_pages();
    assert_repaired_exactly(&dirs, &source);
}

// Proves K249.
#[test]
#[ignore = "slow: scripts/test --all"]
fn etcd_restore_rebuilds_a_lost_database_from_a_whole_wal() {
    let (dirs, source, d) = small_etcd(Whole);
    dirs.copy("d", "gone");
    dirs.sh("rm gone/member/snap/db");
    overwrite(&d.db(), 0, &vec![0; d.db().metadata().unwrap().len() as usize]);
    for arguments in ["d new", "gone new --wal gone", "early.snapshot new --wal gone"] {
        dirs.sh(&format!("rm -rf new; boltfs etcd restore {arguments}"));
        assert_exact(&source.keys, &dirs.keys_served("new"));
    }
    dirs.exits(0, "etcd restore d d");
    assert_exact(&source.keys, &dirs.keys_served("d"));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn damage_to_applied_wal_entries_loses_nothing() {
    let (dirs, source, d) = small_etcd(Recent);
    d.corrupt_record("value048-");
    dirs.copy("d", "restored");
    dirs.exits(0, "etcd restore restored restored --wal restored");
    assert_exact(&source.keys, &dirs.keys_served("restored"));
    assert_repaired_exactly(&dirs, &source);
}

// Proves K45.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_gap_in_entries_that_the_database_lacks_is_never_silent() {
    let (dirs, source, _) = small_etcd(Whole);
    let faults: [fn(&MemberFiles); 2] = [
        |d| d.corrupt_record("value035-"),
        |d| {
            let record = d.record_with("value035-");
            overwrite(&d.wal(), record.offset, &vec![0; record.bytes.len()]);
        },
    ];
    for fault in faults {
        dirs.copy("d", "gap");
        let gap = MemberFiles(dirs.case.join("gap"));
        gap.roll_back(&dirs.case.join("early.db"));
        fault(&gap);
        let report = dirs.rejected("gap");
        assert!(!report.contains("nothing is lost"), "{report}");
        let shown = boltfs(&dirs.case, "etcd get gap -o keys");
        assert_contains(&shown.stderr, "WAL");
        assert_eq!(shown.code(), Some(1), "{shown}");
        dirs.exits(1, "etcd du gap");
        dirs.exits(1, "repair gap");
        let (keys, revision) = dirs.serve("gap");
        let wrong = wrong_values(&source.keys, &keys);
        assert_eq!(wrong.first().map(|key| &key[..]), Some("/app/k035"));
        assert!(revision > source.revision);
    }
}

// Proves K45.
#[test]
#[ignore = "slow: scripts/test --all"]
fn salvage_a_salvage_mount_and_get_show_the_state_that_repair_writes() {
    for wal in [Whole, Recent] {
        let (dirs, source, d) = small_etcd(wal);
        d.zero_pages_with("value050-");
        dirs.rejected("d");
        let get = |path: &str| boltfs(&dirs.case, &format!("etcd get {path}")).text();
        let shown = get("d");
        assert_eq!(shown.matches("value0").count(), 100, "{shown}");
        let salvage = boltfs(&dirs.case, "salvage d saved");
        assert_eq!(get("saved"), shown);
        assert_eq!(boltfs(&dirs.case, "etcd get d").code(), salvage.code());
        let mounted = dirs.sh("boltfs -o salvage d mnt >/dev/null 2>&1
             ls mnt/.etcd/app | wc -l
             head -c 9 mnt/.etcd/app/k050
             boltfs umount mnt >/dev/null 2>&1");
        assert_eq!(mounted, format!("{}\nvalue050-", source.keys.len()));
        let repair = boltfs(&dirs.case, "repair d");
        assert_eq!(salvage.code(), repair.code(), "{salvage}\n{repair}");
        assert_eq!(get("d"), shown);
        assert_exact(&source.keys, &dirs.keys_served("d"));
    }
}

// Proves K43, K249.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_rebuild_from_pages_reports_lost_revisions_and_makes_clients_list_again() {
    let (dirs, source, d) = small_etcd(Recent);
    // Only the database had this key.
    d.zero_pages_with("value110-");
    dirs.rejected("d");
    exits_unchanged(&dirs.case, "d", 1, "etcd restore d d");
    assert_contains(&dirs.exits(1, "repair d"), "revision");
    let (keys, revision) = dirs.serve("d");
    let wrong = wrong_values(&source.keys, &keys);
    assert!(wrong.contains(&"/app/k110".to_owned()), "{wrong:?}");
    assert!(wrong.iter().all(|key| key.starts_with("/app/k1")));
    assert!(revision > source.revision);
    let etcd = dirs.start("d");
    let old = etcd.ctl(&["get", "/app/k001", &format!("--rev={}", source.revision)]);
    assert_contains(&old.expect_failure().stderr, "compacted");
}

// Proves K42.
#[test]
#[ignore = "slow: scripts/test --all"]
fn one_damaged_meta_page_is_repaired_in_the_file() {
    // The offsets of two fields in a meta page.
    const TXID: usize = 64;
    const CHECKSUM: usize = 72;
    let (dirs, source, d) = small_etcd(Whole);
    let bytes = std::fs::read(d.db()).expect("the database is readable");
    let txid =
        |page: usize| u64::from_le_bytes(bytes[page * PAGE + TXID..][..8].try_into().unwrap());
    let older = usize::from(txid(1) < txid(0));
    flip(&d.db(), older * PAGE + CHECKSUM);
    let wal = fingerprint(&dirs.case, "d/member/wal");
    dirs.exits(0, "repair d");
    assert_eq!(dirs.sh("ls d"), "member\n");
    assert_eq!(fingerprint(&dirs.case, "d/member/wal"), wal);
    assert_healthy(&dirs.case, "d");
    assert_exact(&source.keys, &dirs.keys_served("d"));
}

/// Fills a WAL segment of 64 MB with transactions that fail, so that the database stays small.
fn fill_segment(gateway: &Gateway, d: &MemberFiles) {
    let failed = json!({
        "compare": [{"key": text("absent"), "target": "MOD", "mod_revision": 1}],
        "success": [{"request_put": {"key": text("k"), "value": text(vec![1; 1_400_000])}}],
    });
    let before = d.wal();
    // The limit is a count, because a busy machine needs minutes for these requests.
    for _ in 0..100 {
        call(gateway, "kv/txn", failed.clone());
        if d.wal() != before {
            return;
        }
    }
    panic!("etcd has started no new segment after 140 MB of requests");
}

// Proves K43.
#[test]
#[ignore = "slow: scripts/test --all"]
fn repair_works_with_several_wal_segments_and_after_a_purge() {
    let (dirs, _, d) = small_etcd(Whole);
    let flags = ["--snapshot-count=20"];
    let etcd = dirs.start_with("d", &flags);
    let gateway = Gateway::new(&etcd);
    fill(&gateway, 100..120);
    call(&gateway, "kv/deleterange", json!({"key": text("/app/k007")}));
    fill_segment(&gateway, &d);
    let revision = put(&gateway, "/app/k000", "in the second segment");
    let request = json!({"revision": revision, "physical": true});
    call(&gateway, "kv/compaction", request);
    fill(&gateway, 200..250);
    let source = Source::killed("d", etcd);
    assert_eq!(d.segments().len(), 2);
    assert_healthy(&dirs.case, "d");
    dirs.copy("d", "both");

    let etcd = dirs.start_with("d", &["--max-wals=1"]);
    wait_until("etcd purges", WAIT_LIMIT, || d.segments().len() == 1);
    etcd.stop();
    assert_healthy(&dirs.case, "d");
    dirs.copy("d", "purged");

    d.remove_snaps();
    assert_contains(&dirs.rejected("d"), "wal: file not found");
    assert_repaired_exactly(&dirs, &source);

    // The WAL does not reach back to the snapshot, which has a key that was deleted since.
    dirs.copy("purged", "d");
    d.zero_pages_with("value005-");
    dirs.exits(1, "repair d --from early.snapshot");
    let report = dirs.sh("cat d/repair-*.txt");
    let keys = dirs.keys_served("d");
    assert!(keys.contains_key(&b"/app/k005"[..]), "{report}");
    // If the deleted key was in the lost leaf, it comes back, and is listed.
    if keys.contains_key(&b"/app/k007"[..]) {
        assert_contains(&report, "doubtful: /app/k007");
    }
    assert_contains(&report, "doubtful: /app/k005");

    dirs.copy("both", "d");
    remove(&d.db());
    assert_repaired_exactly(&dirs, &source);
}
