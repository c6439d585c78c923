//! Inputs that are each well-formed, and contradict one another: no repair of them is called exact.

use serde_json::{Value, json};

use super::damage::{MemberFiles, remove};
use super::load::{Source, small_etcd};
use super::options::enable_authentication;
use super::{
    assert_exact, assert_healthy, boltfs, exits, exits_unchanged, fill, put, read, read_keys, save,
    wrong_values,
};
use crate::common::case::Case;
use crate::common::environment::hours_later;
use crate::datadir::cluster::Cluster;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::data_dirs::WalSpan::{Recent, Whole};
use crate::etcd::support::gateway::Gateway;

#[track_caller]
fn run_json(case: &Case, status: i32, arguments: &str) -> Value {
    let output = boltfs(case, &format!("{arguments} --json"));
    assert_eq!(output.code(), Some(status), "{output}");
    serde_json::from_slice(&output.stdout).expect("JSON")
}

/// Runs etcd on `directory` while it takes the keys with these numbers.
fn write_and_kill(
    dirs: &DataDirs,
    directory: &'static str,
    numbers: std::ops::Range<usize>,
) -> Source {
    let etcd = dirs.start(directory);
    fill(&Gateway::new(&etcd), numbers);
    Source::killed(directory, etcd)
}

// Proves K62.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_wal_that_etcd_has_started_beside_the_database_does_not_replace_it() {
    let dirs = DataDirs::new();
    write_and_kill(&dirs, "d", 0..20);
    dirs.sh("rm -r d/member/wal");
    // etcd skips requests until the new WAL has reached the database's consistent_index.
    write_and_kill(&dirs, "other", 100..125);
    dirs.sh("cp -a --sparse=always other/member/wal d/member/wal");
    let served = dirs.keys_served("d");
    assert!(!dirs.exits(1, "check d").contains("nothing is lost"));
    assert_contains(&dirs.exits(1, "repair d --force"), "Repaired");
    let keys = dirs.keys_served("d");
    assert!(served.keys().all(|key| keys.contains_key(key)), "{keys:?}");
}

// Proves K62.
#[test]
#[ignore = "slow: scripts/test --all"]
fn keys_from_before_a_new_wal_are_missed_if_their_page_is_lost() {
    let dirs = DataDirs::new();
    write_and_kill(&dirs, "first", 100..120);
    dirs.restore("first.snapshot", "d");
    dirs.sh("rm -r d/member/wal d/member/snap/*.snap");
    let source = write_and_kill(&dirs, "d", 0..30);
    assert_healthy(&dirs.case, "d");
    MemberFiles(dirs.case.join("d")).zero_pages_with("value110-");
    dirs.exits(1, "repair d");
    let wrong = wrong_values(&source.keys, &dirs.keys_served("d"));
    assert!(wrong.len() < 15, "{wrong:?}");
    assert!(wrong.iter().all(|key| key.starts_with("/app/k1")), "{wrong:?}");
}

// Proves K62.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_wal_is_not_applied_twice_to_a_restored_database() {
    let (dirs, source, _) = small_etcd(Whole);
    dirs.restore("d.snapshot", "restored");
    dirs.sh("cp restored/member/snap/db d/member/snap/db
         cp -a d without
         rm without/*/*/*.snap");
    for directory in ["d", "without"] {
        let report = dirs.exits(1, &format!("check {directory}"));
        assert_contains(&report, "applied twice");
        dirs.exits(0, &format!("repair {directory}"));
        let (keys, revision) = dirs.serve(directory);
        assert_exact(&source.keys, &keys);
        assert_eq!(revision, source.revision);
    }
}

// Proves K62.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_database_of_another_cluster_never_turns_authentication_off() {
    let dirs = DataDirs::new();
    write_and_kill(&dirs, "other", 100..130);
    let etcd = dirs.start("d");
    let gateway = Gateway::new(&etcd);
    enable_authentication(&gateway);
    fill(&gateway.log_in("root", "pw").expect("root logs in"), 0..40);
    etcd.stop();
    dirs.sh("cp other/member/snap/db d/member/snap/db");
    assert_contains(&dirs.exits(1, "check d"), "another cluster");
    let refusal = exits_unchanged(&dirs.case, "d", 1, "repair d");
    assert_contains(&refusal, "drop 30");
    assert_contains(&dirs.exits(1, "repair d --force"), "lost: /app/k100");
    let etcd = dirs.start("d");
    let root = Gateway::new(&etcd).log_in("root", "pw");
    assert_eq!(read_keys(&root.expect("root logs in")).len(), 40);
}

// Proves K64.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_snapshot_that_is_newer_than_the_directory_is_used() {
    let dirs = DataDirs::new();
    write_and_kill(&dirs, "live", 0..20);
    dirs.sh("mv live.snapshot old.snapshot");
    dirs.copy("live", "d");
    let source = write_and_kill(&dirs, "live", 20..50);
    let refusal = exits_unchanged(&dirs.case, "d", 1, "repair d --from live.snapshot");
    assert_contains(&refusal, "boltfs etcd restore live.snapshot");
    dirs.exits(0, "repair d --from old.snapshot");

    MemberFiles(dirs.case.join("d")).zero_meta_pages();
    let result = run_json(&dirs.case, 1, "repair d --from live.snapshot --from old.snapshot");
    assert_eq!(result["plan"]["input"], "live.snapshot");
    let (keys, revision) = dirs.serve("d");
    assert_exact(&source.keys, &keys);
    assert!(revision > source.revision);
}

// Proves K62.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_snapshot_shows_a_value_that_has_changed_before_the_wal() {
    let (dirs, source, d) = small_etcd(Recent);
    let mut bytes = std::fs::read(d.db()).expect("the database is readable");
    while let Some(at) = bytes.windows(9).position(|part| part == b"value110-") {
        bytes[at] = b'V';
    }
    std::fs::write(d.db(), bytes).expect("the database is writable");
    d.corrupt_record("value005-");
    dirs.exits(0, "repair d --from early.snapshot");
    assert_exact(&source.keys, &dirs.keys_served("d"));
}

// Proves K700.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_salvaged_snapshot_does_not_outvote_the_pages_of_a_lost_tree() {
    let (dirs, source, d) = small_etcd(Recent);
    dirs.sh("mkdir -p backup/member/snap; cp late.snapshot backup/member/snap/db");
    MemberFiles(dirs.case.join("backup")).zero_pages_with("value110-");
    dirs.sh("mv backup/member/snap/db damaged; not boltfs salvage damaged saved");
    d.zero_meta_pages();
    let output = boltfs(&dirs.case, "repair d --from saved");
    assert_contains(&output.text(), "Repaired");
    let wrong = wrong_values(&source.keys, &dirs.keys_served("d"));
    let is_named = |key: &String| dirs.sh("cat d/repair-*.txt").contains(&format!("lost: {key}"));
    assert!(wrong.is_empty() || !output.is_success() && wrong.iter().all(is_named), "{output}");
}

// Proves K65.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_second_repair_exceeds_the_revisions_served_after_the_first() {
    let (dirs, _, d) = small_etcd(Recent);
    d.zero_pages_with("value110-");
    dirs.exits(1, "repair d");
    let seen = write_and_kill(&dirs, "d", 200..205).revision;
    let old = dirs.sh("ls -d d/member.old-*");
    let again = format!("repair {} --from early.snapshot --output new", old.trim());
    assert_contains(&dirs.exits(1, &again), "clients may have seen");
    assert!(dirs.revision_served("new") > seen);

    remove(&d.db());
    dirs.copy("d", "lost");
    for command in ["repair d --force", "etcd restore early.snapshot d"] {
        dirs.copy("lost", "d");
        // No file has the raised revision any more.
        dirs.sh(&format!("{} boltfs {command} || test $? = 1", hours_later(1)));
        assert!(dirs.revision_served("d") > seen, "{command}");
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn check_repair_and_salvage_report_one_plan() {
    let (dirs, _, d) = small_etcd(Recent);
    let outcome = |status, arguments: &str| {
        let result = run_json(&dirs.case, status, &format!("repair {arguments}"));
        result["outcome"].as_str().expect("a word").to_owned()
    };
    assert_eq!(outcome(0, "d"), "nothing_to_repair");
    assert_eq!(outcome(1, "absent"), "refused");
    d.zero_pages_with("value110-");
    assert_eq!(outcome(0, "d --from early.snapshot --dry-run"), "repaired_exactly");

    let plan = run_json(&dirs.case, 1, "check d")["data_directory"]["plan"].take();
    assert_ne!(plan["missing_revisions"], json!([]));
    dirs.sh("chmod 600 d/member/snap/db");
    dirs.exits(2, "salvage d saved --report saved");
    assert!(!dirs.case.join("saved").exists());
    dirs.exits(1, "salvage d saved --report report");
    assert_eq!(dirs.sh("stat -c %a saved report"), "600\n600\n");
    let report: Value = serde_json::from_str(&dirs.sh("cat report")).expect("JSON");
    assert_eq!(report["plan"], plan);
    assert_eq!(report["missing"][0]["bucket"], json!(["key"]));
    dirs.copy("d", "repaired");
    let result = run_json(&dirs.case, 1, "repair repaired");
    assert_eq!(result["outcome"], "repaired_with_losses");
    assert_eq!(result["plan"], plan);
    assert_eq!(plan["keys"], dirs.keys_served("repaired").len());

    remove(&d.db());
    let result = run_json(&dirs.case, 1, "repair d");
    assert_eq!(result["outcome"], "refused");
    assert_eq!(result["plan"]["refusals"][0]["reason"], "lost_database");
}

// Proves K45, K249.
#[test]
fn restore_salvage_and_repair_agree_that_a_deleted_wal_may_lose_writes() {
    let (dirs, _, d) = small_etcd(Whole);
    remove(&d.wal());
    for command in ["salvage d out", "etcd restore d new", "repair d"] {
        dirs.exits(1, command);
    }
    assert_eq!(dirs.keys_served("new").len(), 100);
}

// Proves K64, K41, K239.
#[test]
#[ignore = "slow: scripts/test --all"]
fn other_members_prove_a_repair_and_supply_its_last_writes() {
    let cluster = Cluster::new(&[]);
    let [first, second, third] = cluster.grow(cluster.start(0));
    fill(&Gateway::new(&third), 0..10);
    save(&third, "third.snapshot");
    third.kill();
    fill(&Gateway::new(&first), 10..30);
    let seen = put(&Gateway::new(&first), "/last", "v");
    let truth = read_keys(&Gateway::new(&first));
    drop((first, second));
    let case = &cluster.case;
    MemberFiles(case.join("m0")).zero_meta_pages();
    let plan = run_json(case, 1, "check m0")["data_directory"].take();
    assert_eq!(plan["repair_is_exact"], false);

    // A member that has lost its WAL proves nothing.
    case.sh_ok("cp -a --sparse=always m1 no-wal; rm no-wal/member/wal/*");
    let flags = "--force-new-cluster";
    exits(case, 1, &format!("repair m0 {flags} --from no-wal --dry-run"));
    // Nor does one whose WAL may have lost its end.
    case.sh_ok("cp -a --sparse=always m2 torn");
    MemberFiles(case.join("torn")).append_torn_record();
    assert!(exits(case, 0, "check torn").contains("is torn"));
    exits(case, 1, &format!("repair m0 {flags} --from torn --dry-run"));
    exits(case, 0, &format!("repair m0 {flags} --from m2 --dry-run"));
    exits(case, 0, "repair m0 --force-new-cluster --from m1 --dry-run");
    exits(case, 0, &format!("repair m2 {flags} --from m0 --from m1"));
    let (keys, revision) = read(&Gateway::new(&cluster.start(2)));
    assert_exact(&truth, &keys);
    assert_eq!(revision, seen);
}
