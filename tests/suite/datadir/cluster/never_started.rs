//! A member that has never started needs no steps after a commit, and costs no history.

use super::{Cluster, WAIT_LIMIT};
use crate::common::Etcd;
use crate::common::process::wait_until;
use crate::etcd::support::assert_contains;

const RAISED: &str = "revision 13046400000";

/// Starts `m0`, where `/k` is `old` at revision 2 and `new` at 3, and adds `m1` with `options`.
/// Returns the running `m0`, and the ID of `m1`.
fn add_second_member(cluster: &Cluster, options: &[&str]) -> (Etcd, String) {
    let first = cluster.start(0);
    first.ask(&["put", "/k", "old"]);
    first.ask(&["put", "/k", "new"]);
    let added = first.add_member("m1", &cluster.peers[1], options);
    let id = added.split_whitespace().nth(1).expect("the member ID").to_owned();
    (first, id)
}

/// Runs `lines` on `d`, a new copy of `m0`. Returns their output.
#[track_caller]
fn on_copy(cluster: &Cluster, lines: &str) -> String {
    cluster.sh(&format!("rm -rf d; cp -a --sparse=always m0 d; {lines}"))
}

/// Asserts that all commands with `options` agree on whether `m0` has other members.
#[track_caller]
fn assert_advice(cluster: &Cluster, options: &str, has_others: bool) {
    for (command, words) in [
        ("etcd status d", &["join again"][..]),
        ("etcd restore d d", &["member add"]),
        ("rm d /k --dry-run", &[RAISED]),
        ("rm d /k", &[RAISED, "member add"]),
    ] {
        let report = on_copy(cluster, &format!("boltfs {command} {options}"));
        for word in words {
            assert_eq!(report.contains(word), has_others, "{command} {options}: {report}");
        }
    }
}

#[test]
fn the_commands_of_the_readme_end_with_one_step_and_keep_the_history() {
    let cluster = Cluster::new(&[]);
    let (first, id) = add_second_member(&cluster, &[]);
    first.kill();
    assert_advice(&cluster, "", false);

    let readme = include_str!("../../../../README.md").lines();
    let story =
        readme.skip_while(|line| *line != "$ boltfs DIR mnt").take_while(|line| *line != "```");
    let story: Vec<_> = story.filter_map(|line| line.strip_prefix("$ ")).collect();
    let report = cluster.sh(&format!("ID={id}; mv m0 DIR; {}; mv DIR m0", story.join("; ")));
    // One of several steps would have a number.
    assert_contains(&report, "hint: start etcd");

    let first = cluster.start(0);
    assert_eq!(first.ask(&["member", "list"]).lines().count(), 1);
    first.ask(&["put", "/k", "after"]);
    for (revision, value) in [("2", "old"), ("3", "new"), ("4", "after")] {
        assert_eq!(
            first.ask(&["get", "/k", "--print-value-only", "--rev", revision]).trim(),
            value
        );
    }
}

// Proves K217.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_skipped_write_raises_the_revision_and_a_lost_one_also_keeps_the_steps() {
    let cluster = Cluster::new(&[]);
    let first = cluster.start(0);
    first.add_member("m1", &cluster.peers[1], &["--learner"]);
    first.ask(&["put", "/k", "old"]);
    first.stop();
    cluster.sh("cp m0/member/snap/db lagging.db");
    let first = cluster.start(0);
    first.ask(&["put", "/k", "new"]);
    first.stop();
    assert_advice(&cluster, "--ignore-wal", false);
    cluster.sh("cp lagging.db m0/member/snap/db");
    assert_advice(&cluster, "--ignore-wal", true);

    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/etcd/never-started.tar.xz");
    cluster
        .sh(&format!("rm -r m0; tar --no-same-owner -xSf '{archive}' timed-out; mv timed-out m0"));
    for (options, is_raised, has_steps) in
        [("", false, false), ("--committed-only", true, false), ("--ignore-wal", true, true)]
    {
        let report = on_copy(&cluster, &format!("boltfs rm d /last {options}"));
        assert_eq!(report.contains(RAISED), is_raised, "{options}: {report}");
        assert_eq!(report.contains("member add"), has_steps, "{options}: {report}");
    }
}

/// Starts and stops `m0` and `m1`, which is added with `options`. Returns the ID of `m1`.
fn run_second_member(cluster: &Cluster, options: &[&str]) -> String {
    let (first, id) = add_second_member(cluster, options);
    let second = cluster.launch(1);
    wait_until("m1 has published its name", WAIT_LIMIT, || second.is_ready());
    first.ask(&["put", "/k", "last"]);
    first.stop();
    second.kill();
    id
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_started_learner_keeps_its_steps() {
    let cluster = Cluster::new(&[]);
    run_second_member(&cluster, &["--learner"]);
    assert_advice(&cluster, "", true);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_healthy_member_without_a_name_in_the_database_keeps_its_steps() {
    // With frequent raft snapshots, the name is taken from the snapshot instead of the WAL.
    for flags in [&[][..], &["--snapshot-count=1"]] {
        let cluster = Cluster::new(flags);
        let id = run_second_member(&cluster, &[]);
        cluster.sh(&format!(
            r#"cp m0/member/snap/db db
               boltfs cat --raw db members/{id} | sed 's/,"name":.*/}}/' >nameless
               boltfs put --raw db members/{id} nameless
               boltfs etcd status db | grep -F '{id} ('
               cp db m0/member/snap/db"#
        ));
        assert_advice(&cluster, "", true);
        assert_advice(&cluster, "--ignore-wal", true);
    }
}
