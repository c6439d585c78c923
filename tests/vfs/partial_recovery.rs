//! A journal over a database that has changed since: the edits that fit, and no others.

use std::collections::BTreeMap;

use boltfs::journal::{Journal, Reader};
use boltfs::vfs::SetXattr;

use crate::common::disk::MemDisk;
use crate::common::fs::{Fs, bucket, tree, value};
use crate::common::rng::{Rng, seeded};
use crate::common::tree::{Node, Tree};

/// Recovers the edits of `killed` that fit a database with this content. Returns the mount, and the
/// number of edits that were left out.
fn recover_over(killed: &Fs, content: &Tree) -> (Fs, usize) {
    let (fs, disk) = (Fs::new(content), MemDisk::default());
    let journal = killed.journal().expect("something was edited").bytes();
    let selected = fs.vfs.select_fitting(&Reader::new(&journal).unwrap(), true);
    assert_eq!(fs.pending(), [""; 0]);
    let origin = fs.vfs.origin(fs.vfs.snapshot().meta());
    Journal::write_all(&disk, origin, &selected.records).unwrap();
    let replayed = fs.vfs.replay(&mut Reader::new(&disk.bytes()).unwrap());
    replayed.expect("the selected edits fit");
    (fs, selected.misfits.len())
}

fn with_keys(keys: &BTreeMap<String, String>) -> Tree {
    let nodes = keys.iter().map(|(k, v)| (k.clone().into_bytes(), value(v)));
    let (seq, nodes) = (0, nodes.collect());
    tree([("b", Node::Bucket(Tree { seq, nodes }))])
}

/// Saves or removes the key at `path` in one of the ways of the usual tools.
fn edit(fs: &Fs, path: &str, content: Option<&str>, rng: &mut Rng) {
    let backup = format!("{path}~");
    match (content, rng.below(3)) {
        (None, _) => fs.rm(path).unwrap(),
        (Some(content), 0) => drop(fs.save_by_rename_from("b/tmp", path, content).unwrap()),
        (Some(content), 1) if fs.mv(path, &backup).is_ok() => {
            fs.save(path, content).unwrap();
            fs.rm(&backup).unwrap();
        }
        (Some(content), _) => drop(fs.save(path, content).unwrap()),
    }
}

/// Where only the user has changed a key, the edit is recovered. Where the application has, its
/// value stays. No temporary file is left over.
// Proves T40.
#[test]
fn the_application_keeps_its_changes_and_the_user_all_others() {
    seeded(200, |_, rng| {
        let names: Vec<_> = (0..8).map(|n| format!("k{n}")).collect();
        let old = names.iter().filter(|_| !rng.one_in(4));
        let old: BTreeMap<_, _> = old.map(|key| (key.clone(), "old".to_owned())).collect();
        let killed = Fs::new(&with_keys(&old));
        killed.keep_journal();
        killed.mkdir("new").unwrap();
        let (mut now, mut expected, mut conflicts) = (old.clone(), old.clone(), 0);
        let set = |keys: &mut BTreeMap<_, _>, key: &String, content: Option<&str>| match content {
            Some(content) => drop(keys.insert(key.clone(), content.to_owned())),
            None => drop(keys.remove(key)),
        };
        for key in &names {
            let change = |rng: &mut Rng, text| {
                let removes = old.contains_key(key) && rng.one_in(3);
                rng.one_in(2).then_some((!removes).then_some(text))
            };
            let (by_user, by_application) = (change(rng, "user"), change(rng, "application"));
            if let Some(content) = by_user {
                edit(&killed, &format!("b/{key}"), content, rng);
                set(&mut expected, key, content);
            }
            if let Some(content) = by_application {
                set(&mut now, key, content);
                set(&mut expected, key, content);
                conflicts += usize::from(by_user.is_some());
            }
        }
        let (recovered, left_out) = recover_over(&killed, &with_keys(&now));
        let mut expected = with_keys(&expected);
        expected.nodes.insert(b"new".to_vec(), bucket([]));
        expected.assert_same(&recovered.would_commit(), "the database");
        assert_eq!(left_out, conflicts);
    });
}

// Proves T40.
#[test]
fn edits_of_buckets_do_not_reach_what_the_application_has_added() {
    let one = || bucket([("k", value("v"))]);
    let killed = Fs::new(&tree([("gone", one()), ("ids", one()), ("old", one())]));
    killed.keep_journal();
    killed.rm_r("gone").unwrap();
    killed.mv("old", "taken").unwrap();
    killed.save("taken/mine", "user").unwrap();
    let (ids, sequence) = (killed.at("ids").unwrap(), b"user.bbolt.sequence");
    let set = killed.vfs.setxattr(ids, sequence, b"5", SetXattr::Any);
    set.unwrap();
    killed.save("ids/5", "user").unwrap();

    let ids = |keys| Node::Bucket(Tree { seq: 9, ..keys });
    let now = tree([
        ("gone", bucket([("added", value("a")), ("k", value("v"))])),
        ("ids", ids(tree([("k", value("v"))]))),
        ("old", one()),
        ("taken", one()),
    ]);
    let (mut recovered, left_out) = recover_over(&killed, &now);
    let expected = tree([
        ("gone", bucket([("added", value("a"))])),
        ("ids", ids(tree([("5", value("user")), ("k", value("v"))]))),
        ("old", one()),
        ("taken", one()),
    ]);
    expected.assert_same(&recovered.commit(), "the database");
    assert_eq!(left_out, 4);
}
