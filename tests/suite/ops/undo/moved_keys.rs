//! The undo of a moved key that the application has deleted since, and the options of `undo`.

use crate::common::case::{Case, while_in_use};
use crate::common::oracle::{Options, Oracle};
use crate::common::tree::Edit;
use crate::ops::assert_refused;

/// Runs `script`, which makes one commit, on two users. Returns the number of that commit.
fn commit(script: &str) -> (Case, String) {
    let case = Case::new().with_undo_records();
    case.sh_ok(
        "for name in ann bob; do printf \"$name's data\" | boltfs put -p db users/$name; done",
    );
    let stderr = case.sh_ok(script).stderr;
    let (_, report) = stderr.split_once("committed transaction ").expect(&stderr);
    (case, report.split(' ').next().unwrap().to_owned())
}

fn delete(bucket: &str, key: &str) -> Edit {
    Edit::Delete { path: vec![bucket.into()], key: key.into() }
}

fn application_commits(case: &Case, edit: Edit) {
    Oracle::shared().edit(&case.db(), &[vec![edit]], Options::default()).unwrap();
}

// Proves U81.
#[test]
fn an_undo_does_not_revive_a_moved_key_that_was_deleted_since() {
    let in_export = |edits| format!("boltfs export db out; (cd out; {edits}); boltfs apply out");
    for (script, later) in [
        ("boltfs mv db users/ann users/anne".to_owned(), delete("users", "anne")),
        (in_export("mv users/ann users/bob"), delete("users", "bob")),
        (in_export("mv users/ann b/ann"), Edit::DeleteBucket { path: vec![b"b".to_vec()] }),
        (in_export("cp -r users people; rm -r users"), delete("people", "ann")),
    ] {
        let (case, txid) = commit(&script);
        application_commits(&case, later);
        assert_refused(&case, &format!("undo db {txid}"), "users/ann: its value was moved");
        case.sh(&format!("boltfs undo db {txid} --partial"));
        assert_eq!(case.value("users", "ann"), None, "{script}");
    }
}

#[test]
fn force_restores_a_key_that_only_seems_to_be_moved() {
    let edits = "rm out/users/ann; printf \"ann's data\" > out/b/unrelated";
    let (case, txid) = commit(&format!("boltfs export db out; {edits}; boltfs apply out"));
    application_commits(&case, delete("b", "unrelated"));
    case.sh_ok(case.refuses(&["undo", "db", &txid]).advice("has moved no key"));
    assert_eq!(case.value("users", "ann").as_deref(), Some("ann's data"));
}

// Proves U81.
#[test]
fn the_deletion_of_another_value_or_of_a_copy_is_no_conflict() {
    for edits in ["rm ann; printf other > new", "cp ann new; printf changed > ann"] {
        let (case, txid) =
            commit(&format!("boltfs export db out; (cd out/users; {edits}); boltfs apply out"));
        application_commits(&case, delete("users", "new"));
        case.sh_ok(&format!("boltfs undo db {txid} --strict"));
        assert_eq!(case.value("users", "ann").as_deref(), Some("ann's data"));
    }
}

// Proves R7, U132.
#[test]
fn the_list_of_a_database_in_use_has_its_records_and_a_valid_hint() {
    let (case, txid) = commit("boltfs rm db users/ann");
    let idle = case.sh_ok("boltfs undo db");
    let listed = while_in_use(&case.db(), || case.sh_ok("boltfs undo db --snapshot"));
    assert_eq!((listed.text(), &listed.stderr), (idle.text(), &idle.stderr));
    assert_eq!(listed.advice("to undo the last commit"), format!("boltfs undo db {txid}"));
}
