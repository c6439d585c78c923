//! `check` reports nothing for a data directory from which etcd serves the right keys.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use serde_json::json;

use super::damage::{MemberFiles, flip, truncate};
use super::load::{COPIES, Load, Source};
use super::options::enable_authentication;
use super::{
    WAIT_LIMIT, assert_exact, assert_healthy, call, fill, put, read_keys, read_revision, save,
};
use crate::common::case::Case;
use crate::common::process::{free_port, wait_until};
use crate::common::rng::seeded;
use crate::common::{Etcd, Oracle, Rng};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::{DataDirs, RARE_COMMITS};
use crate::etcd::support::gateway::{Gateway, text};
use crate::etcd::support::traffic::Random;

/// Runs `work` on the etcd of `d` and kills it, then again and stops it. The directory must be
/// healthy each time, also with a database that lacks the writes.
#[track_caller]
fn assert_stays_healthy(dirs: &DataDirs, flags: &[&str], mut work: impl FnMut(&Etcd, &Gateway)) {
    for (more, end) in [(RARE_COMMITS, Etcd::kill as fn(Etcd)), (&[][..], Etcd::stop)] {
        let etcd = dirs.start_with("d", &[flags, more].concat());
        work(&etcd, &Gateway::new(&etcd));
        end(etcd);
        assert_healthy(&dirs.case, "d");
    }
}

/// Compacts up to `revision`, and waits until the records are removed.
fn compact(gateway: &Gateway, revision: i64) {
    let request = json!({"revision": revision, "physical": true});
    call(gateway, "kv/compaction", request);
}

/// Sends random requests from several clients, and ends etcd in the middle of them.
fn end_under_load(etcd: Etcd, rng: &mut Rng, end: fn(Etcd)) {
    let gateway = Gateway::new(&etcd);
    let sent = AtomicUsize::new(0);
    thread::scope(|scope| {
        for _ in 0..4 {
            let gateway = gateway.clone();
            let sent = &sent;
            let mut rng = Rng::new(rng.next());
            scope.spawn(move || {
                let mut client = Random::new(gateway, &mut rng);
                while client.send(1).is_ok() {
                    sent.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        let count = rng.range(20, 400);
        wait_until("etcd takes requests", WAIT_LIMIT, || sent.load(Ordering::Relaxed) >= count);
        end(etcd);
    });
}

/// The requests include failed and nested transactions, range deletes, leases and compactions.
// Proves K41.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_etcd_that_is_killed_or_stopped_under_load_is_healthy() {
    seeded(0xb099_8460_fd04, 3, |_, rng| {
        let dirs = DataDirs::new();
        for _ in 0..6 {
            let snapshots = *rng.pick(&["--snapshot-count=30", "--snapshot-count=100000"]);
            let commits = *rng.pick(&[RARE_COMMITS, &["--backend-batch-interval=5ms"], &[]]);
            let etcd = dirs.start_with("d", &[&[snapshots], commits].concat());
            let end = *rng.pick(&[Etcd::kill as fn(Etcd), Etcd::kill, Etcd::stop]);
            end_under_load(etcd, rng, end);
            assert_healthy(&dirs.case, "d");
        }
    });
}

/// etcd 3.4 was killed before the meta page of a commit. That commit has written a leaf of the bucket
/// `key` over the page that the bucket `lease` has in the previous state.
#[test]
fn a_previous_state_that_a_killed_commit_has_overwritten_proves_nothing() {
    let fixture = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/etcd/killed-commit.db.gz");
    let case = Case::with(|_| {});
    let report = case.sh_ok(&format!("gzip -dc '{fixture}' >db; boltfs check db 2>&1")).text();
    Oracle::shared().assert_sound(&case.db());
    assert!(!report.contains("warning"), "{report}");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_database_that_lags_behind_the_wal_is_healthy() {
    seeded(0xad5a_f967_14ac, 1, |_, rng| {
        let dirs = DataDirs::new();
        let source = Load::new(rng).with_whole_wal(&dirs);
        // Without raft snapshots, etcd replays the WAL from its start.
        let d = MemberFiles(dirs.case.join(source.name));
        d.remove_snaps();
        for steps in COPIES {
            d.roll_back(&dirs.case.join(&format!("whole.db-{steps}")));
            assert_exact(&source.keys, &dirs.keys_served("whole"));
            assert_healthy(&dirs.case, "whole");
        }
    });
}

#[test]
fn a_new_cluster_without_writes_is_healthy() {
    assert_stays_healthy(&DataDirs::new(), &[], |_, _| {});
}

/// Entries that write nothing do not advance the `consistent_index` of etcd 3.4.
#[test]
fn raft_snapshots_after_entries_that_write_nothing_are_healthy() {
    assert_stays_healthy(&DataDirs::new(), &["--snapshot-count=5"], |_, gateway| {
        put(gateway, "k", "v");
        let failed = json!({
            "compare": [{"key": text("k"), "target": "MOD", "mod_revision": 1}],
            "success": [{"request_put": {"key": text("k"), "value": text("never")}}],
        });
        for _ in 0..10 {
            call(gateway, "kv/txn", failed.clone());
            call(gateway, "kv/deleterange", json!({"key": text("absent")}));
        }
    });
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_wal_that_ends_with_duplicate_or_refused_writes_is_healthy() {
    let dirs = DataDirs::new();
    let create = |value| {
        json!({
            "compare": [{"key": text("once"), "target": "MOD", "mod_revision": 0}],
            "success": [{"request_put": {"key": text("once"), "value": text(value)}}],
        })
    };
    let requests = [
        ("kv/txn", create("first")),
        ("kv/txn", create("first")),
        ("kv/txn", create("second")),
        ("kv/put", json!({"key": text("leased"), "lease": 99})),
        ("kv/put", json!({"key": text("new"), "ignore_value": true})),
        ("kv/put", json!({"key": text("once"), "ignore_value": true})),
        ("kv/compaction", json!({"revision": 1_000_000})),
    ];
    for (number, (path, request)) in requests.iter().enumerate() {
        let etcd = dirs.start("d");
        let gateway = Gateway::new(&etcd);
        gateway.call(path, request).expect("etcd answers");
        // A lease advances the `consistent_index` past the request, without a revision.
        let grant = json!({"ID": number + 1, "TTL": 3600});
        call(&gateway, "lease/grant", grant);
        etcd.stop();
        assert_healthy(&dirs.case, "d");
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_compacted_or_defragmented_database_is_healthy() {
    let dirs = DataDirs::new();
    let flags = ["--snapshot-count=20"];
    // The compaction removes the last put and its tombstone, so that no record is left.
    assert_stays_healthy(&dirs, &flags, |_, gateway| {
        fill(gateway, 0..40);
        let all = json!({"key": text([0]), "range_end": text([0])});
        call(gateway, "kv/deleterange", all);
        compact(gateway, read_revision(gateway));
    });
    assert_stays_healthy(&dirs, &flags, |etcd, gateway| {
        fill(gateway, 0..40);
        fill(gateway, 10..30);
        compact(gateway, read_revision(gateway) - 5);
        etcd.ask(&["defrag"]);
    });
    // etcd ends in the middle of this compaction.
    let slowly = ["--experimental-compaction-batch-limit=1"];
    assert_stays_healthy(&dirs, &slowly, |etcd, gateway| {
        fill(gateway, 0..100);
        fill(gateway, 0..100);
        let in_background = json!({"revision": read_revision(gateway), "physical": false});
        call(gateway, "kv/compaction", in_background);
        save(etcd, "unused.snapshot");
    });
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_directory_with_revoked_and_expired_leases_is_healthy() {
    assert_stays_healthy(&DataDirs::new(), &[], |_, gateway| {
        for (id, seconds) in [(1, 3600), (2, 2)] {
            call(gateway, "lease/grant", json!({"ID": id, "TTL": seconds}));
            let request = json!({"key": text(format!("leased/{id}")), "lease": id});
            // On a busy machine the short lease may have expired already.
            gateway.call("kv/put", &request).expect("etcd answers");
        }
        call(gateway, "lease/revoke", json!({"ID": 1}));
        wait_until("the lease expires", WAIT_LIMIT, || read_keys(gateway).is_empty());
        compact(gateway, read_revision(gateway));
    });
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn values_that_resemble_corruption_or_etcd_files_are_healthy() {
    assert_stays_healthy(&DataDirs::new(), &[], |etcd, gateway| {
        fill(gateway, 0..20);
        let d = MemberFiles(etcd.data.clone());
        save(etcd, "unused.snapshot");
        for (key, path) in [("wal", d.wal()), ("db", d.db())] {
            let bytes = std::fs::read(path).expect("the file is readable");
            put(gateway, key, &bytes[..bytes.len().min(40_000)]);
        }
        put(gateway, "large", Rng::new(1).bytes(1_200_000));
        for size in [0, 8, 512, 4096, 1_000_000] {
            put(gateway, "zeros", vec![0; size]);
        }
    });
}

/// The last record of a leaf with overflow pages ends in zeros, as a stale page would leave it.
#[test]
fn an_updated_counter_that_is_older_than_the_wal_is_healthy() {
    let dirs = DataDirs::new();
    let etcd = dirs.start("first");
    let gateway = Gateway::new(&etcd);
    for n in 1..5_u64 {
        put(&gateway, &format!("large/{n}"), [b'x'; 5000]);
        put(&gateway, &format!("counter/{n}"), n.to_le_bytes());
    }
    save(&etcd, "first.snapshot");
    etcd.kill();
    dirs.restore("first.snapshot", "d");
    assert_stays_healthy(&dirs, &[], |_, gateway| {
        put(gateway, "counter/1", 9_u64.to_le_bytes());
    });
}

#[test]
fn a_wal_with_denied_requests_is_healthy() {
    let dirs = DataDirs::new();
    let etcd = dirs.start("d");
    enable_authentication(&Gateway::new(&etcd));
    etcd.stop();
    assert_healthy(&dirs.case, "d");
    let mut lease = 0;
    assert_stays_healthy(&dirs, &["--snapshot-count=10"], |_, gateway| {
        let root = gateway.log_in("root", "pw").expect("root logs in");
        let guest = gateway.log_in("guest", "pw").expect("guest logs in");
        fill(&root, 0..15);
        for client in [&guest, gateway] {
            let denied = client.call("kv/put", &json!({"key": text("denied")}));
            assert_eq!(denied.expect("etcd answers"), None);
        }
        lease += 1;
        call(&root, "lease/grant", json!({"ID": lease, "TTL": 3600}));
    });
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_wal_with_writes_refused_for_lack_of_space_is_healthy() {
    let quota = ["--quota-backend-bytes=1000000"];
    assert_stays_healthy(&DataDirs::new(), &quota, |etcd, gateway| {
        let large = json!({"key": text("large"), "value": text([b'x'; 200_000])});
        wait_until("etcd is full", WAIT_LIMIT, || {
            save(etcd, "unused.snapshot");
            gateway.call("kv/put", &large).unwrap().is_none()
        });
        assert!(etcd.ask(&["alarm", "list"]).contains("NOSPACE"));
        let small = gateway.call("kv/put", &json!({"key": text("small")}));
        assert_eq!(small.expect("etcd answers"), None);
        call(gateway, "kv/deleterange", json!({"key": text("large")}));
    });
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_restored_or_edited_directory_is_healthy_before_and_after_its_first_start() {
    let dirs = DataDirs::new();
    Source::small(&dirs);
    dirs.sh("mv d source");
    let restore = format!("boltfs etcd restore d.snapshot d --peer-url {}", dirs.peer);
    let changes = [
        "",
        &format!("rm -r d; {restore} --name one"),
        &format!("rm -r d; {restore} --name one --keep-revisions"),
        "boltfs etcd restore d d",
        "rm -r d
         cp -a source d
         boltfs etcd restore early.snapshot d --wal d",
        "echo edited | boltfs put d .etcd/app/k001; boltfs rm d .etcd/app/k002",
        "boltfs etcd compact d",
        // The earlier changes have left `member.old-DATE`, which a wipe names.
        "boltfs compact --in-place d; not boltfs wipe d",
    ];
    dirs.restore("d.snapshot", "d");
    for change in changes {
        println!("== {change}");
        dirs.sh(change);
        assert_healthy(&dirs.case, "d");
        assert_stays_healthy(&dirs, &[], |_, gateway| fill(gateway, 0..5));
    }
}

#[test]
fn a_directory_is_healthy_after_force_new_cluster() {
    let dirs = DataDirs::new();
    let etcd = dirs.start_with("d", &["--snapshot-count=20"]);
    fill(&Gateway::new(&etcd), 0..50);
    let url = format!("--peer-urls=http://127.0.0.1:{}", free_port());
    etcd.ask(&["member", "add", "two", &url]);
    etcd.stop();
    assert_stays_healthy(&dirs, &["--force-new-cluster"], |_, gateway| {
        fill(gateway, 50..55);
    });
}

#[test]
fn a_directory_with_a_separate_wal_is_healthy() {
    let dirs = DataDirs::new();
    let flag = format!("--wal-dir={}", dirs.case.join("wal").display());
    for end in [Etcd::kill, Etcd::stop] {
        let etcd = dirs.start_with("d", &[&flag, "--snapshot-count=20"]);
        fill(&Gateway::new(&etcd), 0..50);
        end(etcd);
        assert_healthy(&dirs.case, "d --wal-dir wal");
    }
}

/// etcd repairs these faults itself, and loses no acknowledged write.
// Proves K41.
#[test]
#[ignore = "slow: scripts/test --all"]
fn check_accepts_a_torn_last_record_and_an_unreadable_raft_snapshot() {
    let dirs = DataDirs::new();
    let source = Source::small(&dirs);
    let faults: [fn(&MemberFiles); 3] = [
        MemberFiles::append_torn_record,
        |d| truncate(&d.snaps().pop().expect("a raft snapshot"), 0),
        |d| flip(&d.snaps().pop().expect("a raft snapshot"), 40),
    ];
    for fault in faults {
        dirs.copy("d", "torn");
        fault(&MemberFiles(dirs.case.join("torn")));
        assert_exact(&source.keys, &dirs.keys_served("torn"));
        assert_contains(&dirs.exits(0, "check torn"), "etcd will start");
    }
}
