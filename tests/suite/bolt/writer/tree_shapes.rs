//! The writer on all valid tree shapes: leaves with one small key, branches with two children, and
//! overflow pages next to them. bbolt sometimes writes such trees, but our writer never does.

use crate::common::build::{Build, Item as Element, paged, plain};
use crate::common::commits::{Leaks, assert_content, findings};
use crate::common::disk::MemDisk;
use crate::common::rng::{Rng, seeded};
use crate::common::staged::{Item, Staged};
use crate::common::tree::{Node, Tree};
use boltfs::bolt::{CommitOptions, commit};

/// Builds a B+tree of random shape over `elements`, and returns its root page.
fn build_tree(build: &mut Build, rng: &mut Rng, elements: &[Element]) -> u64 {
    let widest = rng.range(1, 9);
    let fanout = rng.range(2, 6);
    let mut level: Vec<(Vec<u8>, u64)> = Vec::new();
    let mut rest = elements;
    while !rest.is_empty() {
        let (leaf, tail) = rest.split_at(rng.range(1, widest).min(rest.len()));
        level.push((leaf[0].key.clone(), build.leaf(leaf)));
        rest = tail;
    }
    while level.len() > 1 {
        let mut above = Vec::new();
        let mut rest = &level[..];
        while !rest.is_empty() {
            // Each branch gets at least two children, also the last one.
            let mut take = rng.range(2, fanout).min(rest.len());
            if rest.len() - take == 1 {
                take += 1;
            }
            let (children, tail) = rest.split_at(take);
            let entries: Vec<_> = children.iter().map(|(key, pgid)| (&key[..], *pgid)).collect();
            above.push((children[0].0.clone(), build.branch(&entries)));
            rest = tail;
        }
        level = above;
    }
    let (_, root) = level[0];
    root
}

fn random_database(rng: &mut Rng) -> (Vec<u8>, Tree) {
    let page_size = *rng.pick(&[512, 512, 1024, 4096]);
    let mut build = Build::new(page_size);
    let mut bucket = Tree::default();
    let longest_key = *rng.pick(&[6, 40, 200]);
    let longest_value = *rng.pick(&[1, 50, 300, 3000]);
    for n in 0..rng.range(2, 300) {
        let mut key = format!("{n:05}").into_bytes();
        key.resize(rng.range(5, longest_key), b'.');
        let size = rng.below(longest_value + 1);
        bucket.nodes.insert(key, Node::Value(rng.bytes(size)));
    }
    let elements: Vec<_> = bucket
        .nodes
        .iter()
        .map(|(key, node)| match node {
            Node::Value(value) => plain(key, value),
            Node::Bucket(_) => unreachable!(),
        })
        .collect();
    let root = build_tree(&mut build, rng, &elements);
    build.root = build.leaf(&[paged(b"b", root)]);
    build.list(&[]);
    let mut tree = Tree::default();
    tree.nodes.insert(b"b".to_vec(), Node::Bucket(bucket));
    (build.file(), tree)
}

#[test]
fn any_sound_tree_can_be_edited() {
    seeded(0xf885_b589_6e21, 200, |_, rng| {
        let (file, tree) = random_database(rng);
        let base = MemDisk::new(file.clone()).snapshot();
        assert_content(&base, &tree, Leaks::Forbidden);
        let free = findings(&base).0.free;
        let Node::Bucket(bucket) = &tree.nodes[&b"b"[..]] else { unreachable!() };
        let keys: Vec<_> = bucket.nodes.keys().cloned().collect();
        for _ in 0..20 {
            let disk = MemDisk::new(file.clone());
            let mut staged = Staged::new(&tree, vec![]);
            let bucket = staged.bucket_mut(&[b"b".to_vec()]);
            for _ in 0..rng.range(1, 4) {
                let from = rng.below(keys.len());
                let max_count = if rng.one_in(2) { 3 } else { keys.len() };
                let to = (from + rng.below(max_count + 1)).min(keys.len());
                for key in &keys[from..to] {
                    match rng.below(8) {
                        0 => {}
                        1 => {
                            let size = rng.below(600);
                            bucket.nodes.insert(key.clone(), Item::Value(rng.bytes(size)));
                        }
                        _ => {
                            bucket.nodes.remove(key);
                        }
                    }
                }
            }
            for _ in 0..rng.below(4) {
                let mut key = rng.pick(&keys).clone();
                key.push(b'+');
                bucket.nodes.insert(key, Item::Value(vec![b'v'; rng.below(30)]));
            }
            let options = CommitOptions {
                free: free.as_ref().filter(|_| !rng.one_in(4)),
                ..CommitOptions::default()
            };
            let leaks = Leaks::expected_with(&options);
            commit(&disk, &base, None, staged.changes(&base, &tree), &options)
                .unwrap_or_else(|e| panic!("commit: {e}"));
            assert_content(&disk.snapshot(), &staged.tree(), leaks);
        }
    });
}
