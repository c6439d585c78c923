//! Each sign of a stale page, and the healthy files that resemble it.

use std::fs;

use boltfs::bolt::Meta;

use super::{Database, PAGE, assert_output, bucket, put, split_path, users};
use crate::common::Edit;

// Proves D21.
#[test]
fn pages_that_a_stale_page_cuts_off_are_an_error() {
    let db = Database::new();
    db.fill_like_containerd();
    db.make_stale(db.root_of("v1/containers"), db.root_of("v1/leases"));
    let checked = db.boltfs("check db");
    assert_output(&checked, 1, "error: bucket v1/containers: a page is stale");
    assert!(!checked.text().contains("all content"), "{checked}");
}

// Proves R22.
#[test]
fn commands_that_drop_unused_pages_refuse_a_stale_page() {
    for command in ["wipe db", "compact --in-place db", "compact db copy"] {
        let db = Database::new();
        db.fill_like_containerd();
        db.make_stale(db.root_of("v1/containers"), db.root_of("v1/leases"));
        let damaged = db.bytes();
        assert_output(&db.boltfs(command), 1, "has lost a write");
        assert!(db.bytes() == damaged, "{command}");
        db.boltfs(&format!("{command} --force")).expect_success();
    }
}

// Proves R22.
#[test]
fn a_copy_of_a_database_with_a_stale_page_does_not_exit_with_0() {
    let stale_bucket = Database::new();
    stale_bucket.fill_like_containerd();
    stale_bucket
        .make_stale(stale_bucket.root_of("v1/containers"), stale_bucket.root_of("v1/leases"));
    let stale_root = Database::without_freelist();
    stale_root.fill_like_containerd();
    stale_root.make_stale(stale_root.state().meta().root, stale_root.root_of("v1/leases"));
    for db in [stale_bucket, stale_root] {
        for command in ["snapshot", "export"] {
            assert_output(&db.boltfs(&format!("{command} db {command}")), 1, "keep the original");
            assert!(db.directory.join(command).exists());
        }
    }
}

// Proves D10.
#[test]
fn a_commit_keeps_the_pages_that_a_stale_page_cuts_off() {
    let db = Database::new();
    db.fill_like_containerd();
    db.make_stale(db.root_of("v1/containers"), db.root_of("v1/leases"));
    let damaged = db.bytes();
    fs::write(db.directory.join("value"), "x".repeat(8 * PAGE)).unwrap();
    assert_output(&db.boltfs("put --force db v1/leases/new value"), 0, "a page is stale");
    assert!(db.bytes()[2 * PAGE..damaged.len()] == damaged[2 * PAGE..]);
}

// Proves D10.
#[test]
fn a_commit_after_a_lost_freelist_only_appends() {
    let db = Database::new();
    db.commit(users());
    for value in ["first", "second", "third"] {
        db.commit(vec![put("users", "100", value), put("users", "399", value)]);
    }
    db.change_page(db.state().meta().freelist, |page| page.fill(0));
    let used = 2 * PAGE..db.state().meta().hwm as usize * PAGE;
    let damaged = db.bytes();
    assert_output(&db.boltfs("mkdir db new"), 0, "before the next write: boltfs salvage db OUT");
    assert!(db.bytes()[used.clone()] == damaged[used]);
    db.boltfs("salvage db OUT").expect_success();
    db.content("db").assert_same(&db.content("OUT"), "the salvaged database");
}

// Proves D21.
#[test]
fn a_lost_freelist_does_not_vouch_for_plain_keys_in_both_root_pages() {
    let db = Database::new();
    db.fill_like_containerd();
    let (state, leaf) = (db.state(), db.root_of("v1/leases"));
    // A third root page survives, as in a copy of a file that was written meanwhile.
    let root = db.bytes()[state.meta().root as usize * PAGE..][..PAGE].to_vec();
    let spare = db.root_of("v1/containers");
    db.change_page(spare, |page| page[8..].copy_from_slice(&root[8..]));
    for meta in state.metas().slots.into_iter().flatten() {
        db.make_stale(meta.root, leaf);
        db.change_page(meta.freelist, |page| page.fill(0));
    }
    assert_output(&db.boltfs("check db"), 1, "error: root bucket: page ");
}

// Proves D21.
#[test]
fn a_top_level_key_that_bbolt_has_written_is_a_warning() {
    // Turns the last top-level bucket of each state into a key, as `tx.Cursor().Bucket().Put` does.
    let add_key = |db: &Database| {
        let metas = db.state().metas().slots.into_iter().flatten();
        for root in metas.map(|meta| meta.root) {
            let count = db.state().page(root).unwrap().count();
            if count > 0 {
                db.change_page(root, |page| page[16 * count] = 0);
            }
        }
    };
    let assert_kept = |db: &Database, path: &str| {
        assert_output(&db.boltfs("check db"), 0, "warning: root bucket");
        assert_output(&db.boltfs("compact db compacted"), 0, "");
        db.boltfs("snapshot db copy").expect_success();
        db.boltfs("export db files").expect_success();
        db.boltfs("salvage db saved");
        assert_output(&db.boltfs(&format!("ls saved {path}")), 0, path);
    };
    for new in [Database::new, Database::without_freelist] {
        // The only transaction.
        let db = new();
        db.commit(vec![bucket("b"), put("b", "k", "v"), bucket("version")]);
        add_key(&db);
        assert_kept(&db, "b/k");

        // The database has no bucket at all.
        let db = new();
        db.commit(vec![bucket("version")]);
        for value in ["1", "2", "3"] {
            db.commit(vec![put("version", "k", value)]);
        }
        add_key(&db);
        let state = db.state();
        let roots: Vec<_> = state.metas().slots.iter().flatten().map(|m| m.root).collect();
        let is_old_root = |pgid: &u64| !roots.contains(pgid) && state.page(*pgid).is_ok();
        for pgid in (2..state.meta().hwm).filter(is_old_root) {
            db.change_page(pgid, |page| page[16] = 0);
        }
        assert_kept(&db, "version");
    }

    // The older meta page is lost, and the freelist confirms the tree.
    let db = Database::new();
    db.commit(vec![bucket("b"), bucket("version")]);
    db.commit(vec![put("b", "k", "v")]);
    add_key(&db);
    db.change_page(u64::from(1 - db.state().slot()), |page| page.fill(0));
    assert_output(&db.boltfs("check db"), 0, "warning: root bucket");
    db.boltfs("salvage db saved");
    assert_output(&db.boltfs("ls saved b/k"), 0, "b/k");
}

// Proves D21.
#[test]
fn plain_keys_in_the_root_bucket_are_an_error() {
    let db = Database::without_freelist();
    db.fill_like_containerd();
    db.make_stale(db.state().meta().root, db.root_of("v1/leases"));
    assert_output(&db.boltfs("check db"), 1, "error: root bucket: page ");
}

// Proves D21.
#[test]
fn a_leaf_that_starts_with_another_key_than_its_parent_says_is_an_error() {
    let db = Database::new();
    db.commit(users());
    let before = db.bytes();
    let leaf = db.leaf_of("users", b"100");
    db.commit(vec![put("users", "099", "first")]);
    let old = &before[leaf as usize * PAGE..][..PAGE];
    db.change_page(db.leaf_of("users", b"099"), |page| {
        page[8..].copy_from_slice(&old[8..]);
    });
    assert_output(&db.boltfs("check db"), 1, "bbolt never writes that");
}

/// Returns a database with one value of four pages, and the first of them.
fn with_large_value() -> (Database, u64) {
    let db = Database::new();
    db.commit(vec![bucket("b"), put("b", "k", &"v".repeat(3 * PAGE + 100))]);
    let first = db.root_of("b");
    (db, first)
}

// Proves D21.
#[test]
fn an_overflow_page_of_another_run_is_an_error() {
    let (db, first) = with_large_value();
    db.make_stale(first + 1, db.state().meta().root);
    assert_output(&db.boltfs("check db"), 1, "error: bucket b: page ");

    let (db, first) = with_large_value();
    db.change_page(first + 3, |page| page[PAGE - 1] = b'x');
    assert_output(&db.boltfs("check db"), 1, "error: bucket b: page ");
}

// Proves D21, R12.
#[test]
fn zeros_in_text_are_a_warning() {
    let (db, first) = with_large_value();
    db.change_page(first + 2, |page| page.fill(0));
    assert_output(&db.boltfs("check db"), 0, "warning: bucket b: a text value");
    assert_output(&db.boltfs("salvage db out"), 1, "not verified");
    assert_output(&db.boltfs("mkdir db other"), 0, "warning: bucket b: a text value");
}

// Proves D21.
#[test]
fn the_advice_for_zeros_in_text_leads_to_the_previous_value() {
    let (db, _) = with_large_value();
    let intact = db.content("db");
    db.commit(vec![put("b", "k", &"w".repeat(3 * PAGE + 100))]);
    db.change_page(db.root_of("b") + 2, |page| page.fill(0));

    let last_command = |output: &str| {
        let (_, command) = output.lines().last().unwrap().rsplit_once(": boltfs ").unwrap();
        command.to_owned()
    };
    let previous = db.boltfs(&last_command(&db.boltfs("check db").text()));
    db.boltfs(&last_command(&previous.text()));
    assert!(db.content("db") == intact, "{previous}");
}

// Proves D21.
#[test]
fn a_gap_between_the_transaction_ids_is_a_warning() {
    let db = Database::new();
    db.commit(users());
    let mut files = Vec::new();
    for version in 0..8 {
        db.commit(vec![put("users", "100", &version.to_string())]);
        files.push(db.bytes());
    }
    let older = usize::from(1 - db.state().slot());
    db.change_page(older as u64, |page| {
        page.copy_from_slice(&files[5][older * PAGE..][..PAGE]);
    });
    assert_output(&db.boltfs("check db"), 0, "the disk has lost a write");
}

// Proves D21.
#[test]
fn a_rollback_leaves_a_sound_file() {
    let db = Database::new();
    db.fill_like_containerd();
    let older = 1 - db.state().slot();
    let old_meta = db.state().metas().get(older).unwrap();
    db.boltfs(&format!("repair db --meta {older}")).expect_success();
    let [Ok(a), Ok(b)]: [Result<Meta, _>; 2] = db.state().metas().slots else {
        panic!("a meta page is invalid");
    };
    assert_eq!(a.txid.abs_diff(b.txid), 1);
    assert_output(&db.boltfs("check db"), 0, ": sound (");
    // Versions up to 0.2.0 kept the older meta page, and so left a gap.
    db.change_page(older.into(), |page| {
        page.copy_from_slice(&old_meta.to_page(older));
    });
    assert_output(&db.boltfs("check db"), 0, ": sound (");
}

// Proves D21.
#[test]
fn an_old_leak_is_only_a_warning() {
    let db = Database::new();
    db.commit(users());
    db.commit(vec![Edit::DeleteBucket { path: split_path("users") }]);
    // The freelist forgets its last ten pages.
    db.change_page(db.state().meta().freelist, |page| page[10] -= 10);
    db.commit(vec![bucket("b")]);
    for version in 0..5 {
        db.commit(vec![put("b", "k", &version.to_string())]);
    }
    assert_output(&db.boltfs("check db"), 0, ": 1 warning (");
}

// Proves D21.
#[test]
fn a_mass_deletion_is_at_most_a_warning() {
    let db = Database::without_freelist();
    db.commit(users());
    let path = split_path("users");
    db.commit(vec![Edit::DeleteBucket { path }, bucket("users")]);
    assert_output(&db.boltfs("check db"), 0, "has just deleted the others");
    let bytes = db.bytes();
    assert_output(&db.boltfs("repair db"), 0, "nothing to repair");
    assert!(db.bytes() == bytes);
}

#[test]
fn an_application_may_repeat_the_name_of_its_top_level_bucket() {
    let db = Database::new();
    db.commit(vec![bucket("a"), bucket("a/a"), bucket("a/a/a")]);
    assert_output(&db.boltfs("check db"), 0, ": sound (");
}
