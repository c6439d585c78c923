//! One bad sector: the rest of its page stays in place, and no guess replaces it.

use std::fs;

use super::fill::{Fill, SECTOR};
use super::{Database, assert_output, bucket, put, split_path};
use crate::common::{Edit, Options, Oracle, Tree};

/// A page with several sectors besides its first.
const PAGE: usize = 4096;

fn with_large_pages(db: Database) -> Database {
    Database { options: Options { page_size: Some(PAGE as u32), ..db.options }, ..db }
}

/// Returns the sorted keys of the bucket `name` that `saved` lacks. All others must be as in `truth`.
fn lost_keys(truth: &Tree, saved: &Tree, name: &str) -> Vec<Vec<u8>> {
    let path = split_path(name);
    let mut expected = truth.clone();
    let kept = &saved.bucket(&path).unwrap().nodes;
    let mut lost: Vec<_> = truth.bucket(&path).unwrap().nodes.keys().cloned().collect();
    lost.retain(|key| !kept.contains_key(key));
    expected.bucket_mut(&path).unwrap().nodes.retain(|key, _| kept.contains_key(key));
    expected.assert_same(saved, "the salvage");
    lost
}

#[test]
fn a_leaf_keeps_the_elements_beside_a_bad_sector() {
    let db = with_large_pages(Database::new());
    // Each commit leaves an old leaf on a free page, with the same IDs as a leaf of the other bucket.
    let mut script = vec![vec![bucket("alice")], vec![bucket("bob")]];
    for number in 101..=160 {
        for name in ["alice", "bob"] {
            script.push(vec![put(name, &number.to_string(), &format!("{name} {number:150}"))]);
        }
    }
    Oracle::shared().edit(&db.directory.join("db"), &script, db.options).unwrap();
    let (truth, intact, state) = (db.content("db"), db.bytes(), db.state());
    let leaf = state.page(db.leaf_of("alice", b"160")).unwrap();
    let used_sectors = leaf.used().unwrap() / SECTOR;
    assert!(used_sectors >= 5);

    // The last sector is left out: 0xFF in the last key alone leaves a well-formed page.
    for sector in 1..used_sectors - 1 {
        fs::write(db.directory.join("db"), &intact).unwrap();
        let start = leaf.offset() as usize + sector * SECTOR;
        db.overwrite(start, SECTOR, Fill::Erased);
        let output = db.boltfs(&format!("salvage db saved-{sector}"));
        assert_output(&output, 1, "still readable");
        for key in lost_keys(&truth, &db.content(&format!("saved-{sector}")), "alice") {
            let element = leaf.leaf(leaf.search(&key).unwrap().unwrap()).unwrap();
            let first = element.value_offset as usize - key.len();
            let end = element.value_offset as usize + element.value.len();
            // The first key after the bad sector is out of order too, and condemns its own sector.
            assert!(end > start && first < start + 2 * SECTOR, "sector {sector}: {key:?} is lost");
        }
    }
}

#[test]
fn a_branch_keeps_its_children_despite_a_bad_sector_among_its_keys() {
    // With a freelist, the children could be reattached as orphans.
    let db = with_large_pages(Database::without_freelist());
    let key = |number: usize| format!("{number:040}");
    let rows = |text: &str| -> Vec<Edit> {
        (0..200).map(|number| put("users", &key(number), &format!("{text} {number:300}"))).collect()
    };
    db.commit([vec![bucket("users")], rows("old")].concat());
    db.commit(rows("new"));
    let (truth, intact, state) = (db.content("db"), db.bytes(), db.state());
    let branch = state.page(db.root_of("users")).unwrap();
    let start = branch.offset() as usize + 2 * SECTOR;
    assert!(branch.used().unwrap() > 3 * SECTOR);
    for (number, fill) in
        [Fill::Zeros, Fill::Erased, Fill::Random, Fill::Text].into_iter().enumerate()
    {
        fs::write(db.directory.join("db"), &intact).unwrap();
        db.overwrite(start, SECTOR, fill);
        assert_output(
            &db.boltfs(&format!("salvage db saved-{number}")),
            1,
            "200 keys of them are still readable",
        );
        truth.assert_same(&db.content(&format!("saved-{number}")), &format!("{fill:?}"));
    }
}

// Proves R720.
#[test]
fn the_backup_completes_a_leaf_with_a_bad_sector() {
    let db = with_large_pages(Database::new());
    let rows = |text: &str, step: usize| -> Vec<Edit> {
        let ids = (100..300).step_by(step);
        ids.map(|id| put("users", &id.to_string(), &format!("{text} {id:80}"))).collect()
    };
    db.commit([vec![bucket("users")], rows("old", 1)].concat());
    fs::write(db.directory.join("backup"), db.bytes()).unwrap();
    db.commit(rows("new", 2));
    let (mut expected, state) = (db.content("db"), db.state());
    let leaf = state.page(db.leaf_of("users", b"200")).unwrap();
    db.overwrite(leaf.offset() as usize + 2 * SECTOR, SECTOR, Fill::Erased);

    assert_output(&db.boltfs("salvage db saved --from backup"), 1, "from the backup: bucket users");
    let (saved, backup, users) = (db.content("saved"), db.content("backup"), split_path("users"));
    // The elements that end before the bad sector keep their new values.
    for element in (0..leaf.count()).map(|index| leaf.leaf(index).unwrap()) {
        let end = (element.value_offset - leaf.offset()) as usize + element.value.len();
        let old = backup.value(&users, element.key).unwrap();
        if end > 2 * SECTOR && saved.value(&users, element.key) == Some(old) {
            let (key, value) = (element.key.to_vec(), old.to_vec());
            expected.apply(&Edit::Put { path: users.clone(), key, value }).unwrap();
        }
    }
    expected.assert_same(&saved, "the salvage");
}

// Proves R720.
#[test]
fn an_erased_sector_with_the_last_keys_of_a_bucket_gives_no_invented_key() {
    let db = with_large_pages(Database::new());
    let rows = (100..120).map(|id| put("users", &id.to_string(), &format!("{id:80}")));
    db.commit([vec![bucket("users")], rows.collect()].concat());
    fs::write(db.directory.join("backup"), db.bytes()).unwrap();
    let (truth, state) = (db.content("db"), db.state());
    let leaf = state.page(db.root_of("users")).unwrap();
    let last_sector = (leaf.used().unwrap() - 1) / SECTOR;
    db.overwrite(leaf.offset() as usize + last_sector * SECTOR, SECTOR, Fill::Erased);

    assert_output(&db.boltfs("salvage db saved --from backup"), 1, "from the backup: bucket users");
    truth.assert_same(&db.content("saved"), "the salvage");
}
