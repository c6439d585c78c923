//! The first hint of `check`: a salvage that keeps all keys, or another copy in place of a torn one.

use std::fs;

use super::fill::Fill;
use super::{
    Database, PAGE, advised_command, assert_output, boltfs, bucket, put, split_path, users,
};
use crate::common::process::{Output, sh};
use crate::common::{Edit, Tree};

const ANOTHER_COPY: &str = "boltfs snapshot ORIGINAL COPY";

impl Database {
    /// Fills page `pgid` with the mark of a rescue copy.
    fn mark(&self, pgid: u64) {
        let line = format!("boltfs: unread {:016x}\n", pgid as usize * PAGE);
        self.change_page(pgid, |page| page.copy_from_slice(line.repeat(PAGE / 32).as_bytes()));
    }

    /// Commits `edits`. Returns the content before and after.
    fn last_commit(&self, edits: Vec<Edit>) -> (Tree, Tree) {
        let before = self.content("db");
        self.commit(edits);
        (before, self.content("db"))
    }

    /// Asserts that `check` ends with a rollback, and that its result is `before`.
    #[track_caller]
    fn assert_advises_rollback_to(&self, before: &Tree) {
        let checked = self.boltfs("check db");
        let command = advised_command(&checked).unwrap();
        assert_eq!(command[0], "repair", "{checked}");
        boltfs(&self.directory, &command);
        before.assert_same(&self.content("db"), "after the rollback");
    }
}

fn with_users() -> Database {
    let db = Database::new();
    db.commit(users());
    db.commit(vec![bucket("files")]);
    db
}

/// Returns the commands in the hints of `checked`, in order.
fn hinted_commands(checked: &Output) -> Vec<String> {
    let text = checked.text();
    let hints = text.lines().filter(|line| line.starts_with("hint:"));
    hints.filter_map(|line| Some(line[line.find(": boltfs ")? + 2..].to_owned())).collect()
}

// Proves D1203.
#[test]
fn a_salvage_is_advised_if_it_keeps_the_commit_that_a_rollback_drops() {
    let db = with_users();
    let (before, last) = db.last_commit(vec![put("users", "500", "last")]);
    db.mark(db.root_of("users"));

    let checked = db.boltfs("check db");
    assert_eq!(hinted_commands(&checked), ["boltfs salvage db OUT"], "{checked}");
    boltfs(&db.directory, &advised_command(&checked).unwrap());
    last.assert_same(&db.content("OUT"), "the salvage");

    assert_output(&db.boltfs("repair db"), 1, "rolled back");
    before.assert_same(&db.content("db"), "after the rollback");
}

// Proves D1203.
#[test]
fn a_rollback_is_advised_for_a_zeroed_branch_page() {
    let db = with_users();
    let (before, _) = db.last_commit(vec![put("users", "500", "last")]);
    db.change_page(db.root_of("users"), |page| page.fill(0));
    db.assert_advises_rollback_to(&before);
}

// Proves D1203.
#[test]
fn a_rollback_is_advised_for_an_unread_leaf() {
    let db = with_users();
    let (before, _) = db.last_commit(vec![put("users", "500", "last")]);
    db.mark(db.leaf_of("users", b"500"));
    db.assert_advises_rollback_to(&before);
}

// Proves D1203.
#[test]
fn a_rollback_is_advised_if_a_value_shows_a_lost_write_too() {
    let text = "t".repeat(6 * PAGE);
    for value in [format!(r#"{{"text":"{text}"}}"#), text] {
        let db = with_users();
        let edits = vec![put("users", "500", "last"), put("files", "large", &value)];
        let (before, _) = db.last_commit(edits);
        db.overwrite((db.leaf_of("files", b"large") as usize + 3) * PAGE, PAGE, Fill::Zeros);
        db.mark(db.root_of("users"));
        db.assert_advises_rollback_to(&before);
    }
}

// Proves D1203.
#[test]
fn a_rollback_is_advised_if_a_salvage_may_flatten_nested_buckets() {
    let day = |path: &str, first: usize| {
        let events = (first..first + 150).map(|id| put(path, &id.to_string(), &"e".repeat(40)));
        [bucket(path)].into_iter().chain(events).collect::<Vec<_>>()
    };
    let days = [vec![bucket("days")], day("days/monday", 100), day("days/tuesday", 250)].concat();
    for is_new in [false, true] {
        let db = with_users();
        let mut edits = days.clone();
        if !is_new {
            db.commit(edits);
            edits = vec![put("days/tuesday", "400", "last")];
        }
        let (before, _) = db.last_commit(edits);
        db.mark(db.root_of("days"));
        db.assert_advises_rollback_to(&before);
    }
}

#[test]
fn a_file_of_another_application_with_a_wrong_hash_is_salvaged() {
    let db = with_users();
    let content = db.content("db");
    fs::write(db.directory.join("db"), [db.bytes(), vec![1; 32]].concat()).unwrap();
    let checked = db.boltfs("check db");
    assert_eq!(hinted_commands(&checked), ["boltfs salvage db OUT"], "{checked}");
    boltfs(&db.directory, &advised_command(&checked).unwrap());
    content.assert_same(&db.content("OUT"), "the salvage");
    assert_output(&db.boltfs("check OUT"), 0, ": sound (");
}

// Proves D1204.
#[test]
fn a_torn_copy_gets_the_hint_to_take_another_before_its_cure() {
    let db = with_users();
    let metas = db.bytes()[..2 * PAGE].to_vec();
    let delete = |id: usize| Edit::Delete { path: split_path("users"), key: id.to_string().into() };
    db.commit((150..300).map(delete).collect());
    for first in [0, 200] {
        db.commit((first..first + 200).map(|id| put("files", &id.to_string(), "file")).collect());
    }
    let torn = [&metas, &db.bytes()[2 * PAGE..]].concat();
    fs::write(db.directory.join("torn"), torn).unwrap();

    let checked = db.boltfs("check torn");
    assert_output(&checked, 1, "is damaged");
    assert_eq!(hinted_commands(&checked)[0], ANOTHER_COPY, "{checked}");
    assert!(advised_command(&checked).is_some(), "{checked}");
    sh(db.directory.path(), &ANOTHER_COPY.replace("ORIGINAL", "db")).expect_success();
    db.content("db").assert_same(&db.content("COPY"), "the second copy");
}

// Proves D1204.
#[test]
fn a_bad_block_or_a_mere_suspicion_gets_no_hint_to_take_another_copy() {
    let zeroed = with_users();
    zeroed.change_page(zeroed.leaf_of("users", b"200"), |page| page.fill(0));

    let suspected = Database::without_freelist();
    suspected.commit(vec![bucket("other"), put("other", "k", &"o".repeat(600))]);
    suspected.commit(users());
    suspected.commit(vec![put("users", "100", "changed")]);
    suspected.make_stale(suspected.root_of("users"), suspected.root_of("other"));

    for (db, status, sign) in [(zeroed, 1, "all zeros"), (suspected, 0, "may be stale")] {
        let checked = db.boltfs("check db");
        assert_output(&checked, status, sign);
        assert!(!checked.text().contains(ANOTHER_COPY), "{checked}");
    }
}

// Proves D1204.
#[test]
fn a_file_of_etcd_gets_no_hint_to_take_another_copy() {
    for (third_bucket, has_hint) in [("members_removed", false), ("other", true)] {
        let db = with_users();
        let buckets = ["key", "meta", third_bucket].map(bucket).to_vec();
        db.commit([buckets, vec![put("key", "k", "v")]].concat());
        db.commit(vec![put("users", "500", "last")]);
        // The stale root page hides the names of the buckets.
        db.make_stale(db.state().meta().root, db.leaf_of("users", b"200"));
        let checked = db.boltfs("check db");
        assert_output(&checked, 1, "is damaged");
        assert_eq!(checked.text().contains(ANOTHER_COPY), has_hint, "{checked}");
    }
}
