//! `boltfs salvage` of a file that has lost writes.

use std::fs;

use serde_json::{Value, json};

use super::{Database, PAGE, assert_output, bucket, put, split_path, users};
use crate::common::Edit;

// Proves R12.
#[test]
fn a_hole_is_filled_from_the_previous_state_and_reported() {
    let db = Database::new();
    db.commit(users());
    let mut expected = db.content("db");
    let kept = put("users", "399", "newer");
    expected.apply(&kept).unwrap();
    db.commit(vec![put("users", "100", "newer"), kept]);
    db.change_page(db.leaf_of("users", b"100"), |page| page.fill(0));
    let salvaged = db.boltfs("salvage db out --report report");
    assert_output(&salvaged, 1, "a mixture of states: 1 part has older content");
    assert_output(&salvaged, 1, "stale or incomplete: users\n");
    assert_output(&salvaged, 1, "back up the application's data directory first");
    expected.assert_same(&db.content("out"), "the mixture");
    let report = fs::read(db.directory.join("report")).unwrap();
    let report: Value = serde_json::from_slice(&report).unwrap();
    assert_eq!(report["whole"], false);
    assert_eq!(report["damaged_buckets"], json!([["users"]]));
}

// Proves R12.
#[test]
fn a_stale_top_page_of_a_bucket_is_replaced() {
    let db = Database::new();
    let before = db.fill_like_containerd();
    db.make_stale(db.root_of("v1/containers"), db.root_of("v1/leases"));
    assert_output(&db.boltfs("salvage db out"), 1, "a mixture of states");
    before.assert_same(&db.content("out"), "the mixture");
}

// Proves R12.
#[test]
fn a_nested_bucket_is_not_taken_for_the_root() {
    for db in [Database::new(), Database::without_freelist()] {
        let mut edits = vec![bucket("v1"), bucket("v1/default")];
        for kind in ["containers", "content", "images", "leases"] {
            edits.push(bucket(&format!("v1/default/{kind}")));
            for id in 10..20 {
                let object = format!("v1/default/{kind}/{id}");
                let labels = format!("{object}/labels");
                edits.extend([bucket(&object), bucket(&labels), put(&labels, "a", "b")]);
            }
        }
        db.commit(edits);
        let whole = db.content("db");
        db.change_page(0, |page| page.fill(0));
        db.change_page(1, |page| page.fill(0));
        assert_output(&db.boltfs("salvage db out"), 1, "both meta pages are lost");
        whole.assert_same(&db.content("out"), "without meta pages");
    }
}

/// containerd keeps a plain key next to its namespaces, so that no root page refers directly to
/// another page with only buckets.
// Proves R12.
#[test]
fn the_root_is_found_above_a_bucket_with_plain_keys() {
    let db = Database::without_freelist();
    let parent = "v1/default/snapshots/overlayfs";
    let paths = ["v1", "v1/default", "v1/default/snapshots", parent];
    let mut edits = paths.map(bucket).to_vec();
    edits.push(put("v1", "version", "3"));
    db.commit(edits);
    for id in 10..30 {
        let object = format!("{parent}/{id}");
        db.commit(vec![bucket(&object), put(&object, "name", "n")]);
    }
    let whole = db.content("db");
    // An old page of `snapshots` still links to a page that now holds a higher level.
    let spare = db.state().meta().hwm;
    let higher = db.root_of("v1/default");
    fs::write(db.directory.join("db"), [db.bytes(), vec![0; PAGE]].concat()).unwrap();
    db.make_stale(spare, db.root_of("v1/default/snapshots"));
    db.change_page(spare, |page| {
        // The link follows the page header, the only element header, and the key.
        let link = 32 + "overlayfs".len();
        page[link..link + 8].copy_from_slice(&higher.to_le_bytes());
    });
    db.change_page(0, |page| page.fill(0));
    db.change_page(1, |page| page.fill(0));
    assert_output(&db.boltfs("salvage db out"), 1, "both meta pages are lost");
    whole.assert_same(&db.content("out"), "without meta pages");
}

// Proves R12.
#[test]
fn a_hole_in_consecutive_ids_is_reported() {
    let db = Database::new();
    let entries = (1..=200u64).map(|id| Edit::Put {
        path: split_path("logs"),
        key: id.to_be_bytes().into(),
        value: vec![b'e'; 60],
    });
    db.commit(std::iter::once(bucket("logs")).chain(entries).collect());
    let leaf = db.leaf_of("logs", &100u64.to_be_bytes());
    let is_lost = |id: &u64| db.leaf_of("logs", &id.to_be_bytes()) == leaf;
    let lost: Vec<_> = (1..=200).filter(is_lost).collect();
    db.change_page(leaf, |page| page.fill(0));
    let hole = format!("1 hole, the first from {} to {}", lost[0], lost[lost.len() - 1]);
    assert_output(&db.boltfs("salvage db out"), 1, &hole);
}

// Proves R12.
#[test]
fn decimal_keys_of_eight_digits_have_no_holes() {
    let db = Database::new();
    let entries = (1..=200).map(|id| put("logs", &format!("{id:08}"), "entry"));
    db.commit(std::iter::once(bucket("logs")).chain(entries).collect());
    db.change_page(db.state().meta().freelist, |page| page.fill(0));
    let salvaged = db.boltfs("salvage db out");
    assert_output(&salvaged, 1, "not verified");
    assert!(!salvaged.text().contains("hole") && !salvaged.stderr.contains("hole"), "{salvaged}");
}
