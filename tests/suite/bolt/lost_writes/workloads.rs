//! Transactions as applications commit them, recorded from the real bbolt.
//!
//! bbolt writes sibling buckets in the order of a Go map. Each transaction here changes a single
//! chain of nested buckets, so that a seed always gives the same pages.

use std::fs;

use crate::common::{Edit, Node, Options, Oracle, Rng, TempDir, Tree};

pub const PAGE: usize = 1024;

/// The kind of application.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Workload {
    /// A bucket for each object, four levels deep, as containerd has them.
    Objects,
    /// A log with consecutive IDs that is sometimes truncated at its start.
    RaftLog,
    /// Documents of several pages that are rewritten in place.
    Documents,
}

/// One committed transaction.
pub struct Commit {
    pub content: Tree,
    pub file: Vec<u8>,
}

/// Lets bbolt commit `count` transactions of `workload`.
pub fn record(workload: Workload, options: Options, count: usize, rng: &mut Rng) -> Vec<Commit> {
    let directory = TempDir::new("workload");
    let path = directory.join("db");
    let options = Options { page_size: Some(PAGE as u32), no_sync: true, ..options };
    let mut content = Tree::default();
    let commit = |number| {
        let edits = match workload {
            Workload::Objects => object_edits(&content, number, rng),
            Workload::RaftLog => raft_log_edits(&content, rng),
            Workload::Documents => document_edits(&content, number, rng),
        };
        for edit in &edits {
            content.apply(edit).unwrap();
        }
        Oracle::shared().edit(&path, &[edits], options).unwrap();
        Commit { content: content.clone(), file: fs::read(&path).unwrap() }
    };
    (0..count).map(commit).collect()
}

fn random_text(len: usize, rng: &mut Rng) -> Vec<u8> {
    (0..len).map(|_| b'a' + rng.below(26) as u8).collect()
}

fn path(names: &[&str]) -> Vec<Vec<u8>> {
    names.iter().map(|name| name.as_bytes().to_vec()).collect()
}

fn put(path: &[Vec<u8>], key: &[u8], value: Vec<u8>) -> Edit {
    Edit::Put { path: path.to_vec(), key: key.to_vec(), value }
}

/// Returns the edits that create the missing buckets on `path`, and the names in the last one.
fn ensure_bucket(content: &Tree, path: &[Vec<u8>]) -> (Vec<Edit>, Vec<Vec<u8>>) {
    let missing = (1..=path.len()).filter(|&len| content.bucket(&path[..len]).is_none());
    let edits = missing.map(|len| Edit::CreateBucket { path: path[..len].to_vec() });
    let names = content.bucket(path).into_iter().flat_map(|b| b.nodes.keys());
    (edits.collect(), names.cloned().collect())
}

fn object_edits(content: &Tree, number: usize, rng: &mut Rng) -> Vec<Edit> {
    let namespace = *rng.pick(&["moby", "k8s.io"]);
    let kind = *rng.pick(&["containers", "images", "snapshots"]);
    let parent = path(&["v1", namespace, kind]);
    let (mut edits, ids) = ensure_bucket(content, &parent);
    let is_new = ids.len() < 2 || rng.one_in(2);
    let id = if is_new { random_text(24, rng) } else { rng.pick(&ids).clone() };
    let object = [parent, vec![id]].concat();
    if !is_new && rng.one_in(5) {
        return vec![Edit::DeleteBucket { path: object }];
    }
    if is_new {
        edits.push(Edit::CreateBucket { path: object.clone() });
        edits.push(put(&object, b"spec", random_text(rng.range(100, 1800), rng)));
    }
    edits.push(put(&object, b"updatedat", number.to_string().into()));
    edits
}

fn raft_log_edits(content: &Tree, rng: &mut Rng) -> Vec<Edit> {
    let logs = path(&["logs"]);
    let (mut edits, ids) = ensure_bucket(content, &logs);
    if ids.len() > 150 && rng.one_in(15) {
        let old = ids.into_iter().take(40);
        let delete = |key| Edit::Delete { path: logs.clone(), key };
        return old.map(delete).collect();
    }
    let last = ids.last().map(|id| id[..].try_into().unwrap());
    let last = last.map_or(0, u64::from_be_bytes);
    for id in last + 1..=last + rng.range(1, 5) as u64 {
        edits.push(put(&logs, &id.to_be_bytes(), random_text(rng.range(30, 150), rng)));
    }
    edits
}

fn document_edits(content: &Tree, number: usize, rng: &mut Rng) -> Vec<Edit> {
    let bucket = path(&["documents"]);
    let (mut edits, names) = ensure_bucket(content, &bucket);
    let name = if names.is_empty() || rng.one_in(2) {
        random_text(12, rng)
    } else {
        rng.pick(&names).clone()
    };
    let body = random_text(rng.range(100, 3500), rng);
    edits.push(put(&bucket, &name, [format!("{number} ").into(), body].concat()));
    edits
}

/// Returns the number of entries that only one of the trees has, or has with another value.
pub fn distance(a: &Tree, b: &Tree) -> usize {
    let size = |node: &Node| match node {
        Node::Value(_) => 1,
        Node::Bucket(tree) => 1 + distance(tree, &Tree::default()),
    };
    let only_in_b = b.nodes.iter().filter(|(name, _)| !a.nodes.contains_key(*name));
    let differences_in_a = a.nodes.iter().map(|(name, node)| match (node, b.nodes.get(name)) {
        (Node::Bucket(a), Some(Node::Bucket(b))) => distance(a, b),
        (node, other) if other == Some(node) => 0,
        (node, _) => size(node),
    });
    differences_in_a.chain(only_in_b.map(|(_, node)| size(node))).sum()
}
