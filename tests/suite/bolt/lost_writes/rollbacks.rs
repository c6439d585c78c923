//! `boltfs repair` of a file that has lost writes.

use std::fs;

use boltfs::bolt::Meta;

use super::{Database, PAGE, advised_command, assert_output, boltfs, bucket, put, users};
use crate::common::Tree;
use crate::common::process::{Output, needs_root, sh};

/// Returns a database with a stale page, and its content one transaction earlier.
fn with_stale_page() -> (Database, Tree) {
    let db = Database::new();
    let before = db.fill_like_containerd();
    db.make_stale(db.root_of("v1/containers"), db.root_of("v1/leases"));
    (db, before)
}

// Proves D22.
#[test]
fn the_advised_repair_restores_the_previous_state_and_keeps_the_original() {
    let (db, before) = with_stale_page();
    let damaged = db.bytes();
    let checked = db.boltfs("check db");
    let assert_cost = |output: &Output| {
        assert_output(
            output,
            1,
            "21 keys instead of 1: 20 restored, 0 lost, and any value may be older",
        );
        assert_output(output, 1, "buckets that differ: v1/containers");
    };
    assert_cost(&checked);
    assert_output(&checked, 1, "back up the application's data directory first");
    assert_cost(&db.boltfs("repair db --dry-run"));
    assert!(db.bytes() == damaged && db.kept_originals().is_empty());

    let repaired = boltfs(&db.directory, &advised_command(&checked).unwrap());
    assert_cost(&repaired);
    before.assert_same(&db.content("db"), "after the rollback");
    assert!(db.kept_originals() == [damaged]);
    assert_output(&db.boltfs("check db"), 0, ": sound (");
}

// Proves D22.
#[test]
fn a_state_that_no_meta_page_names_is_found() {
    let db = Database::new();
    db.commit(users());
    let before = db.content("db");
    let meta = *db.state().meta();
    // Two later transactions have grown the file, and only their meta pages have reached the disk.
    for txid in [meta.txid + 1, meta.txid + 2] {
        let root = meta.hwm + 2 * (txid - meta.txid);
        let slot = txid % 2;
        let later = Meta { root, freelist: root + 1, hwm: root + 2, txid, ..meta };
        db.change_page(slot, |page| page.copy_from_slice(&later.to_page(slot as u8)));
    }
    let message = format!("rolled back to the state of root page {}", meta.root);
    assert_output(&db.boltfs("repair db"), 1, &message);
    before.assert_same(&db.content("db"), "after the rollback");
}

// Proves D15.
#[test]
fn an_old_tree_under_a_new_meta_page_is_not_called_complete() {
    let db = Database::new();
    db.commit(users());
    let before = db.content("db");
    // The pages of the two later transactions never reach the disk; their meta pages do.
    let mut file = db.bytes();
    db.commit(vec![put("users", "100", "second")]);
    db.commit(vec![put("users", "399", "third")]);
    let later = db.bytes();
    file.resize(later.len(), 0);
    file[..2 * PAGE].copy_from_slice(&later[..2 * PAGE]);
    fs::write(db.directory.join("db"), file).unwrap();
    assert_output(&db.boltfs("repair db"), 1, "the content is not verified");
    before.assert_same(&db.content("db"), "after the repair");
}

// Proves D22.
#[test]
fn the_freelist_of_the_last_meta_page_identifies_the_last_tree() {
    let db = Database::new();
    db.commit(users());
    for version in ["a", "b", "c", "d"] {
        db.commit(vec![put("users", "100", version)]);
        let whole = db.bytes();
        let state = db.state();
        for (slot, meta) in (0..).zip(state.metas().slots.into_iter().flatten()) {
            let wrong = Meta { root: state.meta().freelist, ..meta };
            db.change_page(slot, |page| page.copy_from_slice(&wrong.to_page(slot as u8)));
        }
        assert_output(&db.boltfs(&format!("repair db --output {version}")), 1, "rolled back");
        fs::write(db.directory.join("db"), whole).unwrap();
        db.content("db").assert_same(&db.content(version), version);
    }
}

// Proves R12.
#[test]
fn a_stale_nested_page_under_the_last_meta_page_is_not_taken_for_the_root() {
    let db = Database::without_freelist();
    let before = db.fill_like_containerd();
    // The root page has an old copy of `v1`, and another page is lost, so that a salvage mixes.
    let root = db.state().meta().root;
    let changed = db.root_of("v1/containers/c15");
    db.make_stale(root, db.root_of("v1"));
    db.change_page(changed, |page| page.fill(0));
    assert_output(&db.boltfs("salvage db out"), 1, "root page is lost");
    before.assert_same(&db.content("out"), "the salvage");
    assert_output(&db.boltfs("repair db"), 1, "rolled back to transaction");
    before.assert_same(&db.content("db"), "after the rollback");
}

#[test]
fn a_chosen_state_with_a_lost_freelist_gets_a_warning() {
    let db = Database::new();
    db.commit(users());
    let before = db.content("db");
    let older = db.state();
    db.commit(vec![put("users", "100", "changed")]);
    db.change_page(older.meta().freelist, |page| page.fill(0));
    let repaired = db.boltfs(&format!("repair db --meta {}", older.slot()));
    assert_output(&repaired, 1, "shows signs of a lost write itself");
    before.assert_same(&db.content("db"), "after the rollback");
}

// Proves D22.
#[test]
fn a_truncated_file_is_rolled_back_to_the_state_that_it_still_has() {
    let db = Database::new();
    db.commit(users());
    let before = db.content("db");
    let len = db.bytes().len();
    db.commit(vec![put("users", "100", &"x".repeat(20 * PAGE))]);
    fs::write(db.directory.join("db"), &db.bytes()[..len]).unwrap();
    assert_output(&db.boltfs("repair db"), 1, "rolled back to ");
    before.assert_same(&db.content("db"), "after the rollback");
}

// Proves D22.
#[test]
fn a_rollback_that_loses_more_than_the_damage_needs_force() {
    let db = Database::new();
    db.commit(vec![bucket("config"), put("config", "version", "1")]);
    let before = db.content("db");
    let older = db.state().slot();
    db.commit(users());
    db.change_page(db.leaf_of("users", b"250"), |page| page.fill(0));
    let damaged = db.bytes();
    let checked = db.boltfs("check db");
    assert_output(&checked, 1, "would leave only 1\n");
    assert_eq!(advised_command(&checked).unwrap()[0], "salvage");
    for command in ["repair db".to_owned(), format!("repair db --meta {older}")] {
        assert_output(&db.boltfs(&command), 1, "loses more than the damage did");
        assert!(db.bytes() == damaged);
    }
    assert_output(&db.boltfs("repair db --force"), 1, "rolled back to ");
    before.assert_same(&db.content("db"), "after the forced rollback");
    assert!(db.kept_originals() == [damaged]);
}

// Proves D15.
#[test]
fn content_is_kept_and_called_unverified_after_a_lost_freelist() {
    let db = Database::new();
    db.commit(users());
    db.commit(vec![put("users", "100", "changed"), put("users", "500", "new")]);
    let last = db.content("db");
    db.change_page(db.state().meta().freelist, |page| page.fill(0));
    assert_output(&db.boltfs("check db"), 1, "some may be stale or missing");
    assert_output(&db.boltfs("salvage db out"), 1, "not verified");
    assert_output(&db.boltfs("repair db"), 1, "the content is not verified");
    last.assert_same(&db.content("db"), "after the repair");
}

// Proves D22.
#[test]
fn without_disk_space_for_the_original_a_repair_needs_force_as_root() {
    needs_root!();
    let (db, before) = with_stale_page();
    let damaged = db.bytes();
    let disk_size = damaged.len() + 16 * PAGE;
    let lines = format!(
        "mkdir small
         mount -t tmpfs -o size={disk_size} none small
         cp db small
         boltfs repair small/db 2>refusal || cmp db small/db
         boltfs repair small/db --force || cp small/db forced"
    );
    fs::write(db.directory.join("script"), lines).unwrap();
    let output = sh(db.directory.path(), "unshare --mount --propagation slave bash -e script");
    assert_output(&output, 0, "the original is not kept");
    let refusal = fs::read_to_string(db.directory.join("refusal")).unwrap();
    let needed = format!("needs {} KiB", damaged.len() / 1024);
    assert!(refusal.contains(&needed), "{refusal}");
    before.assert_same(&db.content("forced"), "after the forced repair");
}

#[test]
fn a_salvage_that_keeps_many_more_keys_than_the_rollback_is_mentioned() {
    for (added, is_mentioned) in [(3, false), (50, true)] {
        let db = Database::new();
        db.commit([users(), vec![bucket("log"), bucket("small")]].concat());
        let entries = (0..added).map(|number| put("log", &number.to_string(), "entry"));
        let last = put("small", "k", &"s".repeat(PAGE / 2));
        db.commit(entries.chain([last]).collect());
        db.change_page(db.root_of("small"), |page| page.fill(0));

        let checked = db.boltfs("check db");
        assert_output(&checked, 1, "hint: roll back");
        let text = checked.text();
        let line = text.lines().find(|line| line.starts_with("hint: a salvage"));
        assert_eq!(line.is_some(), is_mentioned, "{text}");
        if let Some(line) = line {
            assert!(line.contains("keeps 350 keys instead of 300"), "{line}");
            db.boltfs(line.rsplit_once(": boltfs ").unwrap().1);
            let content = db.content("OUT");
            assert_eq!(content.bucket(&[b"log".to_vec()]).unwrap().nodes.len(), 50);
        }
    }
}
