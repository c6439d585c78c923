//! Recovery of a journal over a database that has changed since. Conflicting edits are skipped.

mod model;

use std::collections::BTreeMap;

use boltfs::fs::journal::{Journal, JournalReader};
use boltfs::fs::vfs::{JournalBase, SetXattr, Skipped};

use crate::common::disk::MemDisk;
use crate::common::fs::{Fs, bucket, tree, value};
use crate::common::rng::{Rng, seeded};
use crate::common::tree::{Node, Tree};

/// Merges the journal of `killed` with the database of `fs`, and stages the result. Returns the
/// changes that were skipped.
pub fn merge_into(fs: &Fs, killed: &Fs) -> Vec<Skipped> {
    let Some(journal) = killed.journal().map(|journal| journal.bytes()) else {
        return Vec::new();
    };
    let merged = fs.vfs.merge_journal(&JournalReader::new(&journal).unwrap(), JournalBase::Changed);
    assert_eq!((fs.pending().len(), merged.invalid), (0, 0));
    let origin = fs.vfs.origin(fs.vfs.snapshot().meta());
    let disk = MemDisk::default();
    Journal::write_all(&disk, origin, &merged.records).unwrap();
    let journal = disk.bytes();
    // The new journal must have the fingerprints for another partial recovery.
    let again = fs.vfs.merge_journal(&JournalReader::new(&journal).unwrap(), JournalBase::Changed);
    assert!(again.skipped.is_empty(), "{:?}", again.skipped);
    fs.vfs.replay(&mut JournalReader::new(&journal).unwrap()).expect("the merged journal fits");
    merged.skipped
}

/// Recovers the edits of `killed` over a database with this content. Returns the mount, and the
/// number of changes that were skipped.
fn recover_over(killed: &Fs, content: &Tree) -> (Fs, usize) {
    let fs = Fs::new(content);
    let skipped = merge_into(&fs, killed);
    (fs, skipped.len())
}

fn tree_with_keys(keys: &BTreeMap<String, String>) -> Tree {
    let nodes = keys.iter().map(|(k, v)| (k.clone().into_bytes(), value(v)));
    let seq = 0;
    let nodes = nodes.collect();
    tree([("b", Node::Bucket(Tree { seq, nodes }))])
}

/// Saves or removes the key at `path` in one of the ways of the usual tools.
fn edit(fs: &Fs, path: &str, content: Option<&str>, rng: &mut Rng) {
    let backup = format!("{path}~");
    match (content, rng.below(3)) {
        (None, _) => fs.rm(path).unwrap(),
        (Some(content), 0) => {
            fs.save_by_rename_from("b/tmp", path, content).unwrap();
        }
        (Some(content), 1) if fs.mv(path, &backup).is_ok() => {
            fs.save(path, content).unwrap();
            fs.rm(&backup).unwrap();
        }
        (Some(content), _) => {
            fs.save(path, content).unwrap();
        }
    }
}

/// Where only the user has changed a key, the edit is recovered. Where the application has, its
/// value stays. No temporary file is left over.
// Proves T101.
#[test]
fn the_application_wins_each_conflict() {
    seeded(0x78e3_c9a8_3bf8, 200, |_, rng| {
        let names: Vec<_> = (0..8).map(|n| format!("k{n}")).collect();
        let old: BTreeMap<_, _> = names
            .iter()
            .filter(|_| !rng.one_in(4))
            .map(|key| (key.clone(), "old".to_owned()))
            .collect();
        let killed = Fs::new(&tree_with_keys(&old));
        killed.keep_journal();
        killed.mkdir("new").unwrap();
        let mut now = old.clone();
        let mut expected = old.clone();
        let mut conflicts = 0;
        let set = |keys: &mut BTreeMap<_, _>, key: &String, content: Option<&str>| {
            match content {
                Some(content) => keys.insert(key.clone(), content.to_owned()),
                None => keys.remove(key),
            };
        };
        for key in &names {
            // Returns `None` for no change, and `Some(None)` for a removal.
            let change = |rng: &mut Rng, text| {
                let removes = old.contains_key(key) && rng.one_in(3);
                rng.one_in(2).then_some((!removes).then_some(text))
            };
            let by_user = change(rng, "user");
            let by_application = change(rng, "application");
            if let Some(content) = by_user {
                edit(&killed, &format!("b/{key}"), content, rng);
                set(&mut expected, key, content);
            }
            if let Some(content) = by_application {
                set(&mut now, key, content);
                set(&mut expected, key, content);
                conflicts += usize::from(by_user.is_some_and(|ours| ours != content));
            }
        }
        let (recovered, skipped) = recover_over(&killed, &tree_with_keys(&now));
        let mut expected = tree_with_keys(&expected);
        expected.nodes.insert(b"new".to_vec(), bucket([]));
        expected.assert_same(&recovered.would_commit(), "the database");
        assert_eq!(skipped, conflicts);
    });
}

// Proves T101.
#[test]
fn edits_of_buckets_do_not_reach_what_the_application_has_added() {
    let one_key_bucket = || bucket([("k", value("v"))]);
    let killed = Fs::new(&tree([
        ("gone", one_key_bucket()),
        ("ids", one_key_bucket()),
        ("old", one_key_bucket()),
    ]));
    killed.keep_journal();
    killed.rm_r("gone").unwrap();
    killed.mv("old", "taken").unwrap();
    killed.save("taken/mine", "user").unwrap();
    let ids = killed.at("ids").unwrap();
    let sequence = b"user.bbolt.sequence";
    killed.vfs.setxattr(ids, sequence, b"5", SetXattr::Any).unwrap();
    killed.save("ids/5", "user").unwrap();

    let ids = |keys| Node::Bucket(Tree { seq: 9, ..keys });
    let now = tree([
        ("gone", bucket([("added", value("a")), ("k", value("v"))])),
        ("ids", ids(tree([("k", value("v"))]))),
        ("old", one_key_bucket()),
        ("taken", one_key_bucket()),
    ]);
    let (mut recovered, skipped) = recover_over(&killed, &now);
    let expected = tree([
        ("gone", bucket([("added", value("a"))])),
        ("ids", ids(tree([("5", value("user")), ("k", value("v"))]))),
        ("old", one_key_bucket()),
        ("taken", one_key_bucket()),
    ]);
    expected.assert_same(&recovered.commit(), "the database");
    assert_eq!(skipped, 4);
}

// Proves T101.
#[test]
fn a_bucket_that_was_replaced_by_an_edited_copy_is_merged_key_by_key() {
    let users = |keys: &[(&str, &str)]| {
        let keys = keys.iter().map(|(k, v)| (k.to_string(), v.to_string()));
        tree_with_keys(&keys.collect())
    };
    let old = "{\"n\":1}";
    let theirs = "{\"n\":2}";
    let killed = Fs::new(&users(&[("1", old), ("2", old), ("3", old), ("4", old)]));
    killed.keep_journal();
    let copy = killed.text("b/1");
    killed.rm_r("b").unwrap();
    killed.mkdir("b").unwrap();
    for (path, content) in [("b/1", "user"), ("b/2", &copy), ("b/3", &copy)] {
        killed.save(path, content).unwrap();
    }
    let now = [("1", old), ("2", old), ("3", theirs), ("4", old), ("5", theirs)];
    let (mut recovered, skipped) = recover_over(&killed, &users(&now));
    let expected = users(&[("1", "user"), ("2", old), ("3", theirs), ("5", theirs)]);
    expected.assert_same(&recovered.commit(), "the database");
    assert_eq!(skipped, 0);
}
