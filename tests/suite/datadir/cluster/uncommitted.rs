//! The writes of a killed member that are not known to be committed: printed commands keep them, and
//! a command that makes a new cluster names their keys.

use super::Cluster;
use crate::common::Etcd;
use crate::common::case::Case;
use crate::common::process::free_url;
use crate::datadir::{advised_command, key_names};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::RARE_COMMITS;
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
        assert_contains(&cluster.sh("boltfs etcd status m0"), "not known to be committed");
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

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_advice_brings_a_skipped_write_back_after_the_member_is_replaced() {
    let cluster = Cluster::new(RARE_COMMITS);
    let [first, second, third] = cluster.grow(cluster.start(0));
    first.ask(&["put", "/b", "1"]);
    first.ask(&["snapshot", "save", cluster.case.join("before.db").to_str().unwrap()]);
    first.ask(&["put", "/acknowledged", "1"]);
    first.kill();
    drop((second, third));
    cluster.sh("mv m0 killed");
    let run = |line: &str| cluster.sh(&format!("{line} || test $? = 1"));
    let skip_write = |line: &str| {
        cluster.sh("rm -rf m0 NEWDIR; cp -a --sparse=always killed m0");
        let report = run(line);
        cluster.sh("ls -d m0/member.old-*; not boltfs cat m0 /acknowledged --include-uncommitted");
        report
    };
    let is_served = || key_names(&cluster.start(0)).iter().any(|key| key == "/acknowledged");

    for damage in ["true", "rm m0/member/snap/db"] {
        let report = skip_write(&format!("{damage}; boltfs repair m0 --force-new-cluster"));
        assert_eq!(report.matches("--include-uncommitted").count(), 1, "{report}");
        let file = cluster.sh("cat m0/repair-*.txt");
        let first_mention = file.lines().find(|line| line.contains("--include-uncommitted"));
        assert_contains(first_mention.expect(&file), "member.old-");
        let report = run(advised_command(&report, "skipped requests, before etcd starts: "));
        cluster.sh(advised_command(&report, "put the result in place: "));
        assert!(is_served(), "{report}");
    }
    for command in ["rm m0 .etcd/b", "etcd restore m0 m0", "etcd restore before.db m0 --wal m0"] {
        let report = skip_write(&format!("boltfs {command}"));
        assert_contains(advised_command(&report, "add --include-uncommitted"), "go back first");
        cluster.sh(advised_command(&report, "to go back, stop etcd and run: "));
        run(&format!("boltfs {command} --include-uncommitted"));
        assert!(is_served(), "{report}");
    }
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
    assert_eq!(repair(&format!("--name m0 --peer-url {url}")).0, None);
    let original = case.sh_ok("printf %s m0/member.old-*").text();
    // The second repair in place replaces a result, too.
    for options in ["--dry-run", "--output new", "--include-uncommitted", ""] {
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

// Proves K326.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_new_cluster_names_the_keys_of_the_unproved_end_and_asks_at_a_terminal() {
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
        for flag in ["", "--include-uncommitted"] {
            let command = command.replacen("m0", &format!("m0 {flag}"), 1);
            let script = format!("boltfs {command}\n");
            std::fs::write(cluster.case.join("command"), script).unwrap();
            // A mount repeats its question until the answer is to discard or to commit.
            for (answers, is_yes) in [("n d", false), ("y c", true)] {
                let shown = cluster.sh(&format!(
                    "rm -rf m0; cp -a --sparse=always killed m0
                     printf '%s\\n' {answers} | script -qc 'sh command' /dev/null"
                ));
                let (before, _) = shown.split_once("]? ").expect(&shown);
                assert_contains(before, "delete: /a/1, /a/2");
                let is_written = cluster.sh("ls m0").contains("member.old");
                assert_eq!(is_written, is_yes, "{shown}");
            }
            // The old member supplies history, but its end is no longer in question.
            let listed = cluster.sh("boltfs etcd undelete m0 2>&1 || true");
            assert!(!listed.contains("at the end of the WAL"), "{command}: {listed}");
            let keys = key_names(&cluster.start(0));
            assert_eq!(keys.iter().any(|key| key == "/a/1"), flag.is_empty(), "{command}");
        }
    }
}
