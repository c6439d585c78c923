//! The writes of a killed member that are not known to be committed: every command keeps them, and a
//! command that makes a new cluster names their keys.

use std::thread;

use serde_json::{Value, json};

use super::{Cluster, WAIT_LIMIT};
use crate::common::Etcd;
use crate::common::process::{free_url, wait_until};
use crate::datadir::{advised_command, key_names};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::RARE_COMMITS;
use crate::etcd::support::gateway::Gateway;
use crate::etcd::support::grown::grown_cluster;

const MISPLACED_KEY: &str = "/registry/configmaps/shop/wrong";
const MISPLACED: &str =
    r#"{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"app","namespace":"shop"}}"#;

#[test]
#[ignore = "slow: scripts/test --all"]
fn printed_edits_keep_the_last_acknowledged_write() {
    let cluster = Cluster::new(RARE_COMMITS);
    let first = cluster.start(0);
    for key in ["/a/1", "/b/1", "/c/1"] {
        first.ask(&["put", key, "old"]);
    }
    first.ask(&["put", MISPLACED_KEY, MISPLACED]);
    first.ask(&["put", "/c/1", "new"]);
    first.ask(&["del", "/a/1"]);
    first.ask(&["del", "/b/1"]);
    first.stop();
    let [first, second, third] = cluster.grow(cluster.start(0));
    first.ask(&["put", "/acknowledged", "1"]);
    first.kill();
    drop((second, third));
    cluster.sh("mv m0 killed");

    let advice = [
        ("etcd undelete m0", "undo:    "),
        ("etcd undelete m0", "undo all from here on: "),
        ("etcd undelete m0 /a/1 --dry-run", "to undo those incidents too: "),
        ("etcd undelete m0 /c/1 --revision 4 --dry-run", "to replace the live values: "),
        ("check m0", "to remove one: "),
        ("check m0", "to move one: "),
    ];
    for (arguments, words) in advice {
        cluster.sh("rm -rf m0; cp -a --sparse=always killed m0");
        let status = cluster.sh("boltfs etcd status m0 --committed-only");
        assert_contains(&status, "not known to be committed");
        let report = cluster.sh(&format!("boltfs {arguments} || test $? = 1"));
        let command = advised_command(&report, words);
        // The retry of a dry run is a dry run.
        let command = command.replace("NEW_KEY", ".etcd/moved").replace(" --dry-run", "");
        cluster.sh(&command.replace("KEY", &format!(".etcd{MISPLACED_KEY}")));
        assert_contains(&cluster.sh("ls m0"), "member.old");
        let keys = key_names(&cluster.start(0));
        assert!(keys.iter().any(|key| key == "/acknowledged"), "{command}: {keys:?}");
    }
}

// Proves K326.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_way_to_a_new_cluster_keeps_the_last_acknowledged_write() {
    let cluster = Cluster::new(RARE_COMMITS);
    let [first, second, third] = cluster.grow(cluster.start(0));
    first.ask(&["put", "/b", "1"]);
    first.ask(&["snapshot", "save", cluster.case.join("before.db").to_str().unwrap()]);
    first.ask(&["put", "/acknowledged", "1"]);
    first.kill();
    drop((second, third));
    cluster.sh("boltfs cat m0 /acknowledged; not boltfs cat m0 /acknowledged --committed-only");
    cluster.sh("mv m0 killed");

    for line in [
        "boltfs repair m0 --force-new-cluster",
        "rm m0/member/snap/db; boltfs repair m0 --force-new-cluster",
        "boltfs rm m0 .etcd/b",
        "boltfs etcd restore m0 m0",
        "boltfs etcd restore before.db m0 --wal m0",
        "boltfs snapshot m0 copy.db; boltfs etcd restore copy.db m0",
    ] {
        let copy = "rm -rf m0; cp -a --sparse=always killed m0";
        let report = cluster.sh(&format!("{copy}; {line} || test $? = 1; ls -d m0/member.old-*"));
        assert_contains(&report, "put: /acknowledged");
        let keys = key_names(&cluster.start(0));
        assert!(keys.iter().any(|key| key == "/acknowledged"), "{line}: {report}");
    }
}

// Proves K1600.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_removal_that_never_committed_removes_no_member() {
    for victim in [0, 1] {
        let cluster = Cluster::new(&[]);
        let [first, leader, third] = cluster.start_with_stable_leader();
        leader.ask(&["put", "/k", "v"]);
        let list = leader.ask(&["member", "list"]);
        let id_of = |n: usize| {
            let line = list.lines().find(|line| line.contains(&cluster.peers[n]));
            line.and_then(|line| line.split(',').next()).expect(&list)
        };
        drop((first, third));
        let request = json!({"ID": u64::from_str_radix(id_of(victim), 16).unwrap().to_string()});
        send_without_quorum(&cluster, leader, "cluster/member/remove", &request);

        cluster.sh("cp -a --sparse=always m1 copy");
        assert_contains(&cluster.sh("boltfs etcd restore copy copy"), "one member, m1");
        cluster.sh(&format!("boltfs rm m1 members/{}", id_of(0)));
        assert_eq!(key_names(&cluster.start(1)), ["/k"]);
    }
}

/// Sends `request` to the `leader` `m1`, which has no quorum, and kills it when its WAL has the entry.
fn send_without_quorum(cluster: &Cluster, leader: Etcd, path: &str, request: &Value) {
    let gateway = Gateway::new(&leader);
    let checksum = || cluster.sh("head -c 1M m1/member/wal/*.wal | cksum");
    let before = checksum();
    thread::scope(|scope| {
        scope.spawn(|| assert!(!matches!(gateway.call(path, request), Ok(Some(_)))));
        wait_until("the leader has appended the entry", WAIT_LIMIT, || checksum() != before);
        leader.kill();
    });
}

/// The database lists one member, so it is compacted with the entries of its WAL. The WAL has
/// added two more members, which can still overwrite its end.
// Proves K5.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_compaction_in_place_leaves_the_end_of_the_wal_to_raft() {
    let cluster = Cluster::new(RARE_COMMITS);
    let first = cluster.start(0);
    first.ask(&["put", "/k", "old"]);
    first.ask(&["put", "/k", "new"]);
    first.stop();
    cluster.sh("cp m0/member/snap/db alone.db");
    let members = cluster.grow(cluster.start(0));
    members[0].ask(&["put", "/unproved", "v"]);
    drop(members);
    cluster.sh("cp alone.db m0/member/snap/db; not boltfs cat m0 /unproved --committed-only");

    assert_contains(&cluster.sh("boltfs etcd compact m0"), "compacted m0");
    cluster.sh("not boltfs cat m0 /unproved --ignore-wal; boltfs cat m0 /unproved");
}

// Proves K1005.
#[test]
fn the_repair_of_an_unused_result_names_the_member_that_has_its_skipped_writes() {
    let case = grown_cluster("2-voter");
    let url = free_url();
    let repair = |options: &str| {
        let line = format!("boltfs repair m0 --force-new-cluster {options} 2>&1");
        let output = case.sh(&line);
        let text = output.text();
        let warning = text.lines().find(|line| line.contains("an earlier result"));
        (warning.map(str::to_owned), output.code())
    };
    assert_eq!(repair(&format!("--name m0 --peer-url {url} --committed-only")).0, None);
    let original = case.sh_ok("printf %s m0/member.old-*").text();
    // The second repair in place replaces a result, too.
    for options in ["--dry-run", "--output new", "", ""] {
        let (warning, status) = repair(options);
        assert!(
            warning.as_ref().is_some_and(|it| it.ends_with(&original)),
            "{options}: {warning:?}"
        );
        assert_eq!(status, Some(0), "{options}");
    }
    Etcd::start_existing(&case.join("m0"), "m0", &url).stop();
    assert_eq!(repair(""), (None, Some(0)));
}

// Proves K326.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_new_cluster_names_the_keys_of_the_unproved_end_and_asks_nothing() {
    let cluster = Cluster::new(RARE_COMMITS);
    let [first, second, third] = cluster.grow(cluster.start(0));
    for key in ["/a/1", "/a/2", "/b", "/c"] {
        first.ask(&["put", key, "v"]);
    }
    first.ask(&["del", "/c"]);
    first.ask(&["snapshot", "save", cluster.case.join("before.db").to_str().unwrap()]);
    first.ask(&["del", "--prefix", "/a/"]);
    first.kill();
    drop((second, third));
    cluster.sh("mv m0 killed");

    for command in [
        "rm m0 .etcd/b",
        "etcd undelete m0 /c",
        "m0 -- sh -c 'rm $BOLTFS_MOUNT/.etcd/b'",
        "etcd restore m0 m0",
        "etcd restore before.db m0 --wal m0",
        "repair m0 --force-new-cluster",
    ] {
        for flag in ["", "--committed-only"] {
            let command = command.replacen("m0", &format!("m0 {flag}"), 1);
            let script = format!("boltfs {command}\n");
            std::fs::write(cluster.case.join("command"), script).unwrap();
            // Any question would get the answer no, and then the one to discard the edits.
            let shown = cluster.sh("rm -rf m0; cp -a --sparse=always killed m0
                 printf '%s\\n' n d | script -qc 'sh command' /dev/null");
            assert_contains(&shown, "delete: /a/1, /a/2");
            assert!(!shown.contains("]? "), "{shown}");
            assert!(cluster.sh("ls m0").contains("member.old"), "{shown}");
            // The old member supplies history, but its end is no longer in question.
            let listed = cluster.sh("boltfs etcd undelete m0 2>&1 || true");
            assert!(!listed.contains("at the end of the WAL"), "{command}: {listed}");
            let keys = key_names(&cluster.start(0));
            assert_eq!(keys.iter().any(|key| key == "/a/1"), !flag.is_empty(), "{command}");
        }
    }
}
