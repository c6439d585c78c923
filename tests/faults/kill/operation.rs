//! Random system calls, and their effect on the model.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::common::{Node, Rng, Tree};

/// A system call that changes the tree. Each is a single FUSE request, and therefore atomic.
#[derive(Debug, Clone)]
pub enum Op {
    Create(PathBuf),
    Mkdir(PathBuf),
    Unlink(PathBuf),
    Rmdir(PathBuf),
    Rename(PathBuf, PathBuf),
    Write(PathBuf, u64, Vec<u8>),
    Truncate(PathBuf, u64),
}

fn path_keys(path: &Path) -> Vec<Vec<u8>> {
    path.iter().map(|name| name.as_encoded_bytes().to_vec()).collect()
}

/// Splits a path into its bucket and its key.
fn split(path: &Path) -> (Vec<Vec<u8>>, Vec<u8>) {
    let mut keys = path_keys(path);
    let key = keys.pop().expect("a path has a name");
    (keys, key)
}

fn take(tree: &mut Tree, path: &Path) -> Node {
    let (bucket, key) = split(path);
    let bucket = tree.bucket_mut(&bucket).unwrap();
    bucket.nodes.remove(&key).unwrap()
}

fn put(tree: &mut Tree, path: &Path, node: Node) {
    let (bucket, key) = split(path);
    let bucket = tree.bucket_mut(&bucket).unwrap();
    bucket.nodes.insert(key, node);
}

fn value_mut<'a>(tree: &'a mut Tree, path: &Path) -> &'a mut Vec<u8> {
    let (bucket, key) = split(path);
    let bucket = tree.bucket_mut(&bucket).unwrap();
    match bucket.nodes.get_mut(&key) {
        Some(Node::Value(value)) => value,
        other => panic!("{path:?} is {other:?}"),
    }
}

impl Op {
    /// Applies the operation to the model.
    pub fn apply(&self, tree: &mut Tree) {
        match self {
            Op::Create(path) => put(tree, path, Node::Value(Vec::new())),
            Op::Mkdir(path) => put(tree, path, Node::Bucket(Tree::default())),
            Op::Unlink(path) | Op::Rmdir(path) => {
                take(tree, path);
            }
            Op::Rename(from, to) => {
                let node = take(tree, from);
                put(tree, to, node);
            }
            Op::Write(path, offset, data) => {
                let value = value_mut(tree, path);
                let start = *offset as usize;
                value.resize(value.len().max(start + data.len()), 0);
                value[start..start + data.len()].copy_from_slice(data);
            }
            Op::Truncate(path, size) => value_mut(tree, path).resize(*size as usize, 0),
        }
    }

    /// Makes the system call in the mount at `root`.
    pub fn run(&self, root: &Path) -> io::Result<()> {
        match self {
            Op::Create(path) => {
                OpenOptions::new().write(true).create_new(true).open(root.join(path)).map(drop)
            }
            Op::Mkdir(path) => fs::create_dir(root.join(path)),
            Op::Unlink(path) => fs::remove_file(root.join(path)),
            Op::Rmdir(path) => fs::remove_dir(root.join(path)),
            Op::Rename(from, to) => fs::rename(root.join(from), root.join(to)),
            Op::Write(path, offset, data) => {
                let file = OpenOptions::new().write(true).open(root.join(path))?;
                let written = file.write_at(data, *offset)?;
                assert_eq!(written, data.len());
                Ok(())
            }
            Op::Truncate(path, size) => {
                OpenOptions::new().write(true).open(root.join(path))?.set_len(*size)
            }
        }
    }
}

/// Returns the paths of all buckets, and of all keys.
fn bucket_and_key_paths(tree: &Tree) -> (Vec<PathBuf>, Vec<PathBuf>) {
    let mut buckets = Vec::new();
    let mut keys = Vec::new();
    let mut rest = vec![(PathBuf::new(), tree)];
    while let Some((path, tree)) = rest.pop() {
        for (key, node) in &tree.nodes {
            let path = path.join(std::str::from_utf8(key).expect("names here are text"));
            match node {
                Node::Value(_) => keys.push(path),
                Node::Bucket(sub) => {
                    buckets.push(path.clone());
                    rest.push((path, sub));
                }
            }
        }
    }
    (buckets, keys)
}

/// Returns a random operation that is valid on `tree`.
pub fn random_op(rng: &mut Rng, tree: &Tree, serial: &mut u32) -> Op {
    let (buckets, keys) = bucket_and_key_paths(tree);
    *serial += 1;
    let new_path_in = |bucket: &Path| bucket.join(format!("n{serial}"));
    loop {
        let bucket = (!buckets.is_empty()).then(|| rng.pick(&buckets).clone());
        let key = (!keys.is_empty()).then(|| rng.pick(&keys).clone());
        return match (rng.below(12), bucket, key) {
            (0..=2, Some(bucket), _) => Op::Create(new_path_in(&bucket)),
            (3, Some(bucket), _) if bucket.iter().count() < 4 => Op::Mkdir(new_path_in(&bucket)),
            (3, None, _) => Op::Mkdir(new_path_in(Path::new(""))),
            (4, _, Some(key)) => Op::Unlink(key),
            (5, Some(bucket), _) => match tree.bucket(&self::path_keys(&bucket)) {
                Some(content) if content.nodes.is_empty() => Op::Rmdir(bucket),
                _ => continue,
            },
            (6, Some(bucket), Some(key)) => Op::Rename(key, new_path_in(&bucket)),
            (7, Some(bucket), _) => {
                let target = rng.pick(&buckets).clone();
                if target.starts_with(&bucket) {
                    continue;
                }
                Op::Rename(bucket, new_path_in(&target))
            }
            (8, _, Some(key)) => Op::Rename(key, rng.pick(&keys).clone()),
            (9, _, Some(key)) => Op::Truncate(key, rng.below(6000) as u64),
            (10.., _, Some(key)) => {
                // A write within one page becomes a single FUSE request.
                let page = rng.below(3) * 4096;
                let start = rng.below(4000);
                let len = rng.range(1, 4096 - start);
                Op::Write(key, (page + start) as u64, rng.bytes(len))
            }
            _ => continue,
        };
    }
}
