//! The cases in which the backup overrules the pages of the damaged file, and those in which it must not.

use super::super::{Database, PAGE, bucket, put, split_path};
use super::{deletions, rows};

/// Returns a queue in which the jobs 101 to `last_moved` have moved from `pending` to `done` since the
/// backup, and the jobs up to 80 were purged.
fn queue_with_moved_jobs(last_moved: u64) -> Database {
    let db = Database::new().with_users();
    db.create("done", 1..=100, "job");
    db.create("pending", 101..=200, "job");
    db.back_up();
    db.commit([rows("done", 101..=last_moved, "job"), deletions("done", 1..=80)].concat());
    db.commit(deletions("pending", 101..=last_moved));
    db
}

#[test]
fn moved_keys_are_reattached_to_their_new_bucket() {
    let db = queue_with_moved_jobs(160);
    let truth = db.settle();
    db.lose(db.root_of("done"));
    truth.assert_same(&db.salvage_with_backup().1, "the salvage");
}

#[test]
fn nested_buckets_do_not_become_the_leaves_of_their_lost_parent() {
    let db = Database::new().with_users();
    db.commit(vec![bucket("days")]);
    db.create("days/monday", 1..=100, "event");
    db.create("days/tuesday", 101..=200, "event");
    db.back_up();
    let truth = db.settle();
    db.lose(db.root_of("days"));
    truth.assert_same(&db.salvage_with_backup().1, "the salvage");
}

#[test]
fn a_bucket_with_a_hole_gives_no_leaf_to_a_sibling_with_the_same_ids() {
    let db = Database::new().with_users();
    db.create("admins", 1..=200, "root");
    db.back_up();
    let truth = db.settle();
    let (top, top_of_admins) = (db.root_of("users"), db.root_of("admins"));
    db.lose(db.state().page(top).unwrap().child(5).unwrap().pgid);
    // The sixth link leads past the end of the file, and a leaf of `admins` starts with its key.
    db.change_page(top, |page| page[16 * 6 + 8..][..8].copy_from_slice(&9999_u64.to_le_bytes()));
    db.lose(top_of_admins);
    truth.assert_same(&db.salvage_with_backup().1, "the salvage");
}

#[test]
fn an_old_leaf_in_place_of_the_top_page_does_not_hide_its_bucket() {
    let db = Database::new().with_users();
    db.back_up();
    db.commit(vec![put("users", "0100", "newer")]);
    let truth = db.settle();
    db.make_stale(db.root_of("users"), db.leaf_with("users", 50));
    truth.assert_same(&db.salvage_with_backup().1, "the salvage");
}

#[test]
fn a_queue_of_one_leaf_gets_no_finished_jobs_back() {
    let db = queue_with_moved_jobs(194);
    let truth = db.settle();
    assert!(db.state().page(db.root_of("pending")).unwrap().is_leaf());
    db.make_stale(db.root_of("done"), db.leaf_with("users", 1));
    let (_, saved) = db.salvage_with_backup();
    let pending = split_path("pending");
    assert_eq!(saved.bucket(&pending), truth.bucket(&pending));
}

#[test]
fn an_orphaned_leaf_does_not_supersede_itself() {
    let db = Database::new().with_users();
    let idle = (0..PAGE / 16).map(|number| bucket(&format!("devices/idle-{number:03}")));
    db.commit([bucket("devices")].into_iter().chain(idle).collect());
    db.create("devices/a", 1..=9, "a");
    db.back_up();
    db.commit(deletions("devices/a", 1..=3));
    let truth = db.settle();
    assert!(db.state().page(db.root_of("devices/a")).unwrap().is_leaf());
    for pgid in [db.root_of("devices"), db.root_of("users")] {
        db.lose(pgid);
    }
    truth.assert_same(&db.salvage_with_backup().1, "the salvage");
}

#[test]
fn an_old_version_of_the_only_leaf_does_not_supersede_that_leaf() {
    let db = Database::new().with_users();
    db.create("admins", 1..=9, "admin");
    db.back_up();
    let old_leaf = db.bytes()[db.root_of("admins") as usize * PAGE..][..PAGE].to_vec();
    db.commit(vec![put("admins", "0005", "newer")]);
    let truth = db.settle();
    // bbolt has reused the old leaf's page for `users`, and that write is lost.
    db.change_page(db.leaf_with("users", 100), |page| page[8..].copy_from_slice(&old_leaf[8..]));
    truth.assert_same(&db.salvage_with_backup().1, "the salvage");
}
