//! Printed commands that edit a killed member keep the writes that are not known to be committed.

use super::Cluster;
use crate::common::case::Case;
use crate::etcd::datadir::{advised_command, key_names};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::RARE_COMMITS;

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
    ];
    for (arguments, words) in advice {
        cluster.sh("rm -rf m0; cp -a --sparse=always killed m0");
        assert_contains(&cluster.sh("boltfs etcd status m0"), "not known to be committed");
        let report = cluster.sh(&format!("boltfs {arguments} || test $? = 1"));
        let command = advised_command(&report, words);
        cluster.sh(&command.replace("KEY", &format!(".etcd{MISPLACED_KEY}")));
        assert_contains(&cluster.sh("ls m0"), "member.old");
        let keys = key_names(&cluster.start(0));
        assert!(keys.iter().any(|key| key == "/acknowledged"), "{command}: {keys:?}");
    }
}

#[test]
fn undelete_prints_the_flag_only_while_entries_are_skipped() {
    let case = Case::with(|_| {});
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/etcd/releases/3.6.tar.xz");
    case.sh_ok(&format!("tar --no-same-owner -xSf '{archive}' ./three; mv three/m1 d"));
    let list = || case.sh_ok("boltfs etcd undelete d").text();
    let listed = list();
    let undo = advised_command(&listed, "undo:    ");
    assert_contains(undo, "--include-uncommitted");
    let report = case.sh_ok(undo).stderr;
    assert!(!report.contains("skipped"), "{report}");
    let listed = list();
    assert!(!advised_command(&listed, "undo:    ").contains("--include-uncommitted"), "{listed}");
}
