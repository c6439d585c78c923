//! `boltfs salvage --from`: an older backup fills the lost ranges of keys, and nothing else.

mod blank_values;
mod evidence;
mod generated;
mod refusals;

use std::fs;
use std::ops::RangeInclusive;

use serde_json::{Value, json};

use super::fill::Fill;
use super::{Database, PAGE, assert_output, bucket, put, split_path};
use crate::common::process::Output;
use crate::common::{Edit, Oracle, Tree};

fn id(number: u64) -> String {
    format!("{number:04}")
}

/// Returns the edits that store these IDs in the bucket at `path`, with a sequence that covers them.
fn rows(path: &str, ids: RangeInclusive<u64>, text: &str) -> Vec<Edit> {
    let sequence = Edit::SetSequence { path: split_path(path), seq: *ids.end() };
    let puts = ids.map(|number| put(path, &id(number), &format!("{text} {number:50}")));
    puts.chain([sequence]).collect()
}

fn deletions(path: &str, ids: impl Iterator<Item = u64>) -> Vec<Edit> {
    ids.map(|number| Edit::Delete { path: split_path(path), key: id(number).into() }).collect()
}

impl Database {
    /// Creates the bucket at `path` with these IDs.
    fn create(&self, path: &str, ids: RangeInclusive<u64>, text: &str) {
        self.commit([vec![bucket(path)], rows(path, ids, text)].concat());
    }

    /// Creates a database with the buckets `config` and `users`.
    fn with_users(self) -> Database {
        self.create("config", 1..=2, "config");
        self.create("users", 1..=200, "user");
        self
    }

    fn back_up(&self) {
        fs::write(self.directory.join("backup"), self.bytes()).unwrap();
    }

    fn back_up_compacted(&self) {
        let (db, backup) = (self.directory.join("db"), self.directory.join("backup"));
        Oracle::shared().compact(&db, &backup).unwrap();
    }

    /// Commits twice, so that both meta pages have all earlier changes. Returns the content.
    fn settle(&self) -> Tree {
        self.commit(rows("config", 3..=3, "config"));
        self.commit(rows("config", 4..=4, "config"));
        self.content("db")
    }

    fn lose(&self, pgid: u64) {
        self.overwrite(pgid as usize * PAGE, PAGE, Fill::Zeros);
    }

    fn leaf_with(&self, bucket: &str, number: u64) -> u64 {
        self.leaf_of(bucket, id(number).as_bytes())
    }

    /// Salvages a damaged database with its backup. Returns the output, and what bbolt reads in the result.
    fn salvage_with_backup(&self) -> (Output, Tree) {
        let backup = fs::read(self.directory.join("backup")).unwrap();
        let output = self.boltfs("salvage db saved --from backup --report report");
        assert_output(&output, 1, " from the backup, and ");
        assert!(backup == fs::read(self.directory.join("backup")).unwrap(), "backup was changed");
        (output, self.content("saved"))
    }

    fn ranges_from_backup(&self) -> Vec<Value> {
        let report = fs::read(self.directory.join("report")).unwrap();
        serde_json::from_slice::<Value>(&report).unwrap()["from_backup"].as_array().unwrap().clone()
    }
}

// Proves R720, R721.
// Quick tier: needs bbolt.
#[test]
fn only_the_lost_range_comes_from_the_backup() {
    let db = Database::new().with_users();
    db.back_up();
    db.commit(
        [deletions("users", [10, 100].into_iter()), rows("users", 190..=210, "new")].concat(),
    );
    let mut expected = db.settle();
    let leaf = db.leaf_with("users", 101);
    let on_leaf: Vec<_> =
        (90..=110).filter(|&it| it != 100 && db.leaf_with("users", it) == leaf).collect();
    let (first, last) = (on_leaf[0], on_leaf[on_leaf.len() - 1]);
    assert!(first < 100, "the deleted key must lie inside the leaf");
    db.lose(leaf);

    assert_output(&db.boltfs("salvage db alone"), 1, "--from BACKUP");
    let (output, saved) = db.salvage_with_backup();
    // The key that was deleted inside the lost range comes back, and the other one does not.
    expected.apply(&rows("users", 100..=100, "user")[0]).unwrap();
    expected.assert_same(&saved, "the salvage");
    let keys = last - first + 1;
    assert!(output.text().lines().next().unwrap().contains(&format!(" {keys} from the backup")));
    assert_output(&output, 1, "may be outdated, or may have been deleted");
    let range = json!({"bucket": ["users"], "from": id(first), "to": id(last + 1), "keys": keys});
    assert_eq!(db.ranges_from_backup(), [range]);
}

// Proves R720, R721.
#[test]
fn a_sound_database_takes_nothing_from_the_backup() {
    let db = Database::new().with_users();
    db.back_up();
    db.commit(deletions("users", 1..=150));
    let truth = db.settle();
    assert_output(&db.boltfs("salvage db saved --from backup --report report"), 0, "nothing comes");
    truth.assert_same(&db.content("saved"), "the salvage");
    assert!(db.ranges_from_backup().is_empty());
}

// Proves R720.
#[test]
fn consumed_jobs_stay_deleted() {
    let db = Database::new().with_users();
    db.back_up();
    db.commit(deletions("users", 1..=100));
    let truth = db.settle();
    db.lose(db.leaf_with("users", 101));
    truth.assert_same(&db.salvage_with_backup().1, "the salvage");
}

// Proves R720.
#[test]
fn a_free_page_that_is_older_than_the_backup_fills_no_lost_leaf() {
    for db in [Database::new().with_users(), Database::without_freelist().with_users()] {
        db.commit(deletions("users", (2..=200).step_by(2)));
        let truth = db.settle();
        db.back_up_compacted();
        db.lose(db.leaf_with("users", 151));
        truth.assert_same(&db.salvage_with_backup().1, "the salvage");
    }
}

// Proves R720.
#[test]
fn a_free_tree_that_is_older_than_the_backup_does_not_replace_a_lost_branch() {
    for fill in [Fill::Zeros, Fill::Erased] {
        let db = Database::without_freelist();
        db.create("config", 1..=2, "config");
        db.create("users", 1..=60, "first");
        // This version lies on the highest pages, which no later commit needs.
        db.commit(rows("users", 1..=60, "second"));
        db.commit([rows("users", 1..=60, "user"), deletions("users", (2..60).step_by(3))].concat());
        db.back_up_compacted();
        db.commit(vec![put("users", &id(20), "new")]);
        let truth = db.settle();
        db.overwrite(db.root_of("users") as usize * PAGE, PAGE, fill);
        truth.assert_same(&db.salvage_with_backup().1, "the salvage");
    }
}

// Proves R720.
#[test]
fn the_backup_fills_the_gap_between_reattached_leaves() {
    let db = Database::new();
    db.create("config", 1..=2, "config");
    db.create("users", 1..=100, "user");
    db.back_up();
    let truth = db.settle();
    for pgid in [db.root_of("users"), db.leaf_with("users", 50)] {
        db.lose(pgid);
    }
    truth.assert_same(&db.salvage_with_backup().1, "the salvage");
}

// Proves R720.
#[test]
fn a_hole_in_a_reattached_subtree_ends_at_the_next_subtree() {
    let db = Database::new();
    db.create("config", 1..=2, "config");
    db.create("users", 1..=900, "user");
    db.back_up();
    db.commit(deletions("users", 800..=900));
    let truth = db.settle();
    let state = db.state();
    let top = state.page(db.root_of("users")).unwrap();
    let branch = state.page(top.child(0).unwrap().pgid).unwrap();
    assert!(!branch.is_leaf(), "the tree must have three levels");
    db.lose(top.pgid());
    db.lose(branch.child(branch.count() - 1).unwrap().pgid);
    truth.assert_same(&db.salvage_with_backup().1, "the salvage");
}

// Proves R720.
#[test]
fn a_rejected_element_comes_from_the_backup() {
    let db = Database::new().with_users();
    db.back_up();
    let truth = db.settle();
    // The value of the leaf's second element reaches past the page.
    db.change_page(db.leaf_with("users", 100), |page| page[44..48].fill(0xff));
    let (output, saved) = db.salvage_with_backup();
    truth.assert_same(&saved, "the salvage");
    assert_output(&output, 1, " 1 from the backup");
}

#[test]
fn the_backup_names_a_lost_top_level() {
    let db = Database::new();
    db.create("config", 1..=2, "config");
    db.commit(vec![bucket("tenants")]);
    db.create("tenants/a", 1..=100, "a");
    db.create("tenants/b", 1..=100, "b");
    db.back_up_compacted();
    db.commit([deletions("tenants/a", 20..=22), rows("tenants/a", 90..=130, "a2")].concat());
    db.commit(rows("tenants/b", 101..=120, "b2"));
    let truth = db.content("db");
    // Every version of the top level and of `tenants` is a leaf that starts with a bucket.
    for (pgid, page) in (0..).zip(db.bytes().chunks(PAGE)) {
        if pgid < 2 || (page[8] == 2 && page[16] == 1) {
            db.lose(pgid);
        }
    }
    // The comparison includes the sequences, which must cover the new IDs.
    truth.assert_same(&db.salvage_with_backup().1, "the salvage");
}

#[test]
fn a_sequence_that_did_not_cover_the_keys_rises_only_to_that_of_the_backup() {
    let db = Database::new().with_users();
    db.commit(vec![Edit::SetSequence { path: split_path("users"), seq: 7 }]);
    db.back_up();
    db.lose(0);
    db.lose(1);
    for (pgid, page) in (0..).zip(db.bytes().chunks(PAGE)) {
        if page[8] == 2 && page[16] == 1 {
            db.lose(pgid);
        }
    }
    db.content("backup").assert_same(&db.salvage_with_backup().1, "the salvage");
}

#[test]
fn the_backup_exposes_a_stale_link_to_another_bucket() {
    let db = Database::new().with_users();
    db.create("admins", 1..=200, "admin");
    db.back_up();
    let truth = db.settle();
    let (foreign, freelist) = (db.leaf_with("users", 100), db.state().meta().freelist);
    db.make_stale(db.root_of("admins"), foreign);
    db.make_stale(freelist, foreign);
    truth.assert_same(&db.salvage_with_backup().1, "the salvage");
}

// Proves R720.
#[test]
fn moved_and_purged_keys_stay_as_they_are() {
    for is_stale in [false, true] {
        let db = Database::without_freelist().with_users();
        db.create("v1", 1..=100, "row");
        db.create("pending", 1..=100, "job");
        db.commit(vec![bucket("done")]);
        db.create("logs", 1..=300, "line");
        db.back_up_compacted();
        db.commit(vec![Edit::DeleteBucket { path: split_path("v1") }]);
        db.create("v2", 1..=100, "row");
        db.commit(deletions("pending", 1..=100));
        db.commit(rows("done", 1..=100, "job"));
        db.commit(deletions("logs", 1..=250));
        let truth = db.settle();
        let (leaf, first_leaf) = (db.leaf_with("users", 100), db.leaf_with("users", 1));
        if is_stale {
            db.make_stale(leaf, first_leaf);
        } else {
            db.lose(leaf);
        }
        truth.assert_same(&db.salvage_with_backup().1, "the salvage");
    }
}

#[test]
fn a_bucket_that_was_created_again_gets_no_old_keys() {
    let db = Database::new().with_users();
    db.create("runs", 1..=300, "old");
    db.back_up();
    db.commit(vec![Edit::DeleteBucket { path: split_path("runs") }]);
    db.create("runs", 1..=50, "new");
    db.settle();
    db.lose(db.leaf_with("runs", 50));
    db.boltfs("salvage db alone");
    let (output, saved) = db.salvage_with_backup();
    db.content("alone").assert_same(&saved, "the salvage");
    assert_output(&output, 1, "created again: runs");
}
