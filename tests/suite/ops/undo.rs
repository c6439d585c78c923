//! `boltfs undo` without a record: the rollback of the last transaction.

mod identity;
mod limits;
mod moved_keys;
mod range;
mod records;
mod volumes;

use std::fs;

use boltfs::bolt::Metas;
use sha2::{Digest, Sha256};

use super::assert_refused;
use crate::common::case::{Case, assert_failed};
use crate::common::environment::commit_unsafe_edits;
use crate::common::oracle::{Options, Oracle};
use crate::common::process::Output;
use crate::common::tree::Edit;

/// Returns the arguments of the command that ends the message.
fn printed_undo(output: &Output) -> String {
    let (_, arguments) = output.stderr.rsplit_once(": boltfs ").expect(&output.stderr);
    arguments.trim_end().to_owned()
}

/// Empties `b/k`, which is unsafe, and returns the arguments of the printed undo command.
fn make_mistake(case: &Case) -> String {
    printed_undo(&case.sh_ok("boltfs put db b/k /dev/null"))
}

/// Turns an etcd database into a snapshot.
fn append_snapshot_hash(case: &Case) {
    let mut bytes = fs::read(case.db()).unwrap();
    bytes.extend(Sha256::digest(&bytes));
    fs::write(case.db(), bytes).unwrap();
}

/// Commits one transaction with bbolt.
fn application_commits(case: &Case, order: u8) {
    let put = Edit::Put { path: vec![b"b".to_vec()], key: vec![order], value: b"paid".to_vec() };
    Oracle::shared().edit(&case.db(), &[vec![put]], Options::default()).unwrap();
}

// Proves U75.
#[test]
fn a_late_undo_is_refused() {
    commit_unsafe_edits();
    let case = Case::new();
    let undo = make_mistake(&case);
    for order in 1..=3 {
        application_commits(&case, order);
        assert_refused(&case, &undo, "has been written since");
        assert_refused(&case, &format!("{undo} --force"), "has been written since");
    }
}

// Proves U75.
#[test]
fn an_undo_works_once_and_its_number_is_not_reused() {
    commit_unsafe_edits();
    let case = Case::new();
    let before = case.content();
    let undo = make_mistake(&case);
    case.sh_ok(&format!("boltfs {undo}"));
    before.assert_same(&case.content(), "after the undo");
    assert_refused(&case, "undo db", "nothing to undo");
    for order in 1..=3 {
        assert_refused(&case, &undo, "has been written since");
        application_commits(&case, order);
    }
}

// Proves U75.
#[test]
fn the_last_transaction_of_the_application_is_shown_and_undone() {
    let case = Case::new();
    let before = case.content();
    case.sh_ok("cp db old");
    application_commits(&case, b'1');
    let shown = case.sh_ok("cp db new; boltfs undo db; cmp db new");
    assert_eq!(shown.text(), case.sh_ok("not boltfs diff old new").text());
    let undo = printed_undo(&shown);
    case.sh_ok(&format!(
        "boltfs {undo} --dry-run; boltfs {undo} --output out; cmp db new; boltfs diff out old
         boltfs {undo} --backup kept; cmp kept new"
    ));
    before.assert_same(&case.content(), "after the undo");
}

// Proves U75.
#[test]
fn a_rewritten_file_has_nothing_to_undo() {
    commit_unsafe_edits();
    for rewrite in ["compact db new; mv new db", "compact --in-place db", "wipe db"] {
        let case = Case::new();
        let undo = make_mistake(&case);
        case.sh_ok(&format!("boltfs {rewrite}"));
        assert_refused(&case, &undo, "state");
    }
}

// Proves U75.
#[test]
fn a_previous_state_that_was_overwritten_is_refused() {
    commit_unsafe_edits();
    let case = Case::new();
    let metas = Metas::find(&fs::read(case.db()).unwrap()).unwrap();
    let previous = metas.get(metas.current().unwrap()).unwrap();
    let undo = make_mistake(&case);
    let mut bytes = fs::read(case.db()).unwrap();
    let size = previous.page_size as usize;
    bytes[previous.root as usize * size..][..size].fill(0);
    fs::write(case.db(), bytes).unwrap();
    assert_refused(&case, &undo, "boltfs check");
    assert_refused(&case, &format!("{undo} --force"), "boltfs check");
}

// Proves U75.
#[test]
fn a_previous_state_that_is_not_verified_needs_force() {
    let case = Case::of_fixture("freelist-zeroed.db");
    let undo = printed_undo(&case.sh_ok("printf v | boltfs put -p db new/k; boltfs undo db"));
    assert_refused(&case, &undo, "--force");
    assert_failed(&case.sh(&format!("boltfs {undo} --force")), 1, "not verified");
    assert_eq!(case.value("new", "k"), None);
}

// Proves U75.
#[test]
fn a_journal_must_be_settled_first() {
    commit_unsafe_edits();
    let case = Case::new();
    let undo = make_mistake(&case);
    let kept = case.sh("TMPDIR=$PWD EDITOR='echo v >\"$1\"; exit 129; :' boltfs edit db b/new");
    assert_failed(&kept, 125, "--recover");
    assert_refused(&case, &undo, "boltfs discard");
    case.sh_ok(&format!("boltfs discard db; boltfs {undo}"));
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
}

// Proves U75.
#[test]
fn an_etcd_snapshot_keeps_a_valid_hash() {
    let case = Case::cluster();
    append_snapshot_hash(&case);
    let before = case.content();
    let shown = case.sh_ok("printf v | boltfs put db /new; boltfs undo db");
    assert!(shown.text().contains(".etcd/new"), "{shown}");
    case.sh_ok(&format!(
        "boltfs {}; ETCDCTL_API=3 etcdctl snapshot restore db --data-dir restored",
        printed_undo(&shown)
    ));
    before.assert_same(&case.content(), "after the undo");
}

// Proves U75.
#[test]
fn a_data_directory_is_refused_unless_its_file_was_edited_alone() {
    commit_unsafe_edits();
    let case = Case::cluster();
    case.sh_ok(
        r"boltfs etcd restore db d --name control-plane-1
          number=$(printf v | boltfs put d cluster/x 2>&1 | grep -Po 'transaction \K\d+')
          cp d/member/snap/db before
          for target in d d/member/snap/db 'd --force' 'd --ignore-wal'; do
              not boltfs undo $target $number
          done
          mv d/member/wal wal
          for target in d 'd --wal-dir wal' 'd --ignore-wal'; do
              not boltfs undo $target $number
          done
          cmp d/member/snap/db before",
    );
    let undo = printed_undo(&case.sh_ok("boltfs put --ignore-wal d cluster/x /dev/null"));
    case.sh_ok(&format!("boltfs {undo}; cp d/member/snap/db db"));
    assert_eq!(case.value("cluster", "x").as_deref(), Some("v"));
}

// Proves U75.
#[test]
fn a_rollback_warns_and_keeps_a_copy() {
    for command in ["undo db 3", "repair db --meta 0"] {
        for (option, copy) in [("", "db.old-*"), ("--backup kept", "kept"), ("--output out", "db")]
        {
            let output = Case::new().sh_ok(&format!(
                "boltfs rm db b/k; cp db before; boltfs {command} {option}; cmp before {copy}; ls"
            ));
            assert!(output.stderr.contains("interrupted commit"), "{output}");
            assert_eq!(output.text().contains("db.old-"), option.is_empty(), "{output}");
        }
    }
}
