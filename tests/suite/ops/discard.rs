//! `boltfs discard DB`.

use crate::common::case::{Case, assert_failed};
use crate::common::environment::commit_unsafe_edits;
use crate::common::process::Output;

/// Runs `boltfs edit ARGUMENTS` with an edit that is refused, and renames its journal back.
#[track_caller]
fn leave_journal(case: &Case, arguments: &str) {
    let output = case.sh(&format!("TMPDIR=$PWD EDITOR=': >' boltfs edit --strict {arguments}"));
    assert_failed(&output, 125, "--recover");
    let (rename, _) = output.advice("mount again").split_once(" && ").unwrap();
    case.sh_ok(rename);
}

/// Runs the `boltfs discard` that `output` advises, and asserts that no journal is left.
#[track_caller]
fn follow_advice(case: &Case, output: &Output) {
    let start = output.stderr.find("boltfs discard ").expect(&output.stderr);
    case.sh_ok(output.stderr[start..].lines().next().unwrap());
    assert_eq!(case.sh_ok("find -name '*.boltfs-journal'").text(), "");
}

#[test]
fn each_refusal_over_a_journal_has_the_command_that_drops_it() {
    let commit_behind = "cp db other; cksum db | boltfs put other b/n; cp other db";
    let edit = "EDITOR=: boltfs edit db b/k";
    for blocked in [
        "boltfs rm db b/k",
        "boltfs wipe db",
        edit,
        &format!("{commit_behind}; {edit}"),
        &format!("{commit_behind}; {commit_behind}; {edit}"),
        "ln db link; boltfs rm link b/k",
        "mv db new; boltfs discard new",
        "boltfs discard db.boltfs-journal",
    ] {
        let case = Case::new();
        leave_journal(&case, "db b/k");
        follow_advice(&case, &case.sh(blocked).expect_failure());
    }
}

#[test]
fn the_journal_of_every_destination_is_dropped() {
    commit_unsafe_edits();
    let case = Case::cluster();
    case.sh_ok(
        "printf v | boltfs put -p db b/k
         boltfs etcd restore db dir --name control-plane-1
         ln -s db symlink; cp db 'my db'
         sha256sum db 'my db' dir/member/snap/db >sums",
    );
    for (arguments, name) in
        [("db", "symlink"), ("'my db'", "'my db'"), ("dir", "dir"), ("--output out db", "out")]
    {
        leave_journal(&case, &format!("{arguments} b/k"));
        case.sh_ok(&format!("boltfs discard {name}; [ -z \"$(find -name '*-journal')\" ]"));
        leave_journal(&case, &format!("{arguments} b/k"));
        let blocked = case.sh(&format!("EDITOR=: boltfs edit {arguments} b/k"));
        follow_advice(&case, &blocked.expect_failure());
    }
    case.sh_ok("boltfs discard db; not boltfs discard out; sha256sum -c sums");
    assert_eq!(case.sh_ok("getfattr -d db").text(), "");
}

#[test]
fn the_application_may_hold_the_lock() {
    let case = Case::new();
    leave_journal(&case, "db b/k");
    case.sh_ok("flock db boltfs discard db; [ ! -e db.boltfs-journal ]");
}

#[test]
fn a_journal_in_use_and_a_foreign_file_stay() {
    commit_unsafe_edits();
    let case = Case::new();
    leave_journal(&case, "db b/k");
    case.sh_ok(
        "EDITOR='boltfs discard db; test -e db.boltfs-journal && :' boltfs edit --recover db b/k",
    );
    assert_eq!(case.value("b", "k").as_deref(), Some(""));
    case.sh_ok(
        "echo 'my notes' >db.boltfs-journal; not boltfs discard db
         mv db.boltfs-journal notes; ln -s notes db.boltfs-journal; not boltfs discard db
         grep notes db.boltfs-journal",
    );
}

#[cfg(feature = "mount")]
#[test]
fn the_journal_of_a_mount_is_dropped_only_if_its_daemon_has_died() {
    let case = Case::new();
    assert_failed(
        &case.sh("boltfs db mnt; rm mnt/b/k; boltfs discard db"),
        1,
        "boltfs discard mnt",
    );
    case.sh_ok(
        "kill -9 $(jq .pid mnt/.boltfs/info); flock db true
         [ -s db.boltfs-journal ]; flock db.boltfs-journal true
         boltfs discard db; [ ! -e db.boltfs-journal ]",
    );
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
}
