//! The model of an undo: a three-way merge of trees, entry by entry.

use std::collections::BTreeSet;

use crate::common::tree::{Node, Tree};

/// The names that lead from the root to a key or bucket.
pub type Path = Vec<Vec<u8>>;

/// The effect of a commit.
#[derive(Clone)]
pub struct Change {
    pub before: Tree,
    pub after: Tree,
    pub moved: Option<Move>,
}

impl Change {
    /// Returns a change of `before` that has no effect yet.
    pub fn starting_at(before: &Tree) -> Change {
        Change { before: before.clone(), after: before.clone(), moved: None }
    }

    /// Returns true if `now` has each changed entry and sequence as the commit has left it.
    pub fn is_part_of(&self, now: &Tree) -> bool {
        let Change { before, after, .. } = self;
        paths([before, after])
            .iter()
            .all(|path| agree(before, after, path) || agree(now, after, path))
    }
}

/// The move of a bucket.
#[derive(Clone)]
pub struct Move {
    pub from: Path,
    pub to: Path,
}

/// The expected effect of undoing a [`Change`].
pub struct Revert {
    /// The content in which everything but the conflicts is undone.
    pub result: Tree,
    /// The entries that cannot be undone without the loss of a later write.
    pub conflicts: Vec<Path>,
    /// The buckets that one side has created, deleted or moved, and the other has written to. An
    /// undo may treat each as a whole, and so see a conflict where no single entry has one.
    pub contested: Vec<Path>,
    /// The move, if the bucket has been written since.
    pub blocked_move: Option<Move>,
    /// The number of sequences that stay because their bucket has been written since.
    pub kept_sequences: usize,
    /// The number of sequences that are raised although their bucket has been written since.
    pub raised_sequences: usize,
}

impl Revert {
    /// Merges the inverse of `change` into `now`.
    pub fn new(change: &Change, now: &Tree) -> Revert {
        let Change { before, after, moved } = change;
        let mut revert = Revert {
            result: Tree::default(),
            conflicts: Vec::new(),
            contested: Vec::new(),
            blocked_move: None,
            kept_sequences: 0,
            raised_sequences: 0,
        };
        revert.result = revert.merge_entries(&[], [before, after, now]);
        for source in sources_of_deleted_values(change, now) {
            if node(&revert.result, &source).is_some() {
                // The buckets around the key may come back without it, or stay away.
                let outermost = (1..=source.len()).map(|len| source[..len].to_vec());
                revert.contested.extend(outermost.filter(|path| now.bucket(path).is_none()));
                set(&mut revert.result, &source, node(now, &source).cloned());
                revert.conflicts.push(source);
            }
        }
        if let Some(Move { from, to }) = moved {
            let is_as_in = |tree, path: &Path| node(now, path) == node(tree, path);
            let has_parent = now.bucket(&from[..from.len() - 1]).is_some();
            if !(is_as_in(after, from) && is_as_in(after, to) && has_parent) {
                revert.contested.extend([from.clone(), to.clone()]);
            }
            let mut inside = paths([after, now]).into_iter().filter(|path| path.starts_with(to));
            if !is_as_in(before, from) && inside.any(|p| entry(after, &p) != entry(now, &p)) {
                revert.conflicts.push(to.clone());
                revert.blocked_move = moved.clone();
            }
        }
        revert
    }

    fn merge_entries(&mut self, path: &[Vec<u8>], trees: [&Tree; 3]) -> Tree {
        let names: BTreeSet<_> = trees.iter().flat_map(|tree| tree.nodes.keys()).collect();
        let merged = names.into_iter().filter_map(|name| {
            let node = self.merge(child(path, name), trees.map(|tree| tree.nodes.get(name)))?;
            Some((name.clone(), node))
        });
        Tree { seq: trees[2].seq, nodes: merged.collect() }
    }

    fn merge(&mut self, path: Path, nodes: [Option<&Node>; 3]) -> Option<Node> {
        let [before, after, now] = nodes;
        if before == after || now == before {
            return now.cloned();
        }
        if now == after {
            return before.cloned();
        }
        let empty = Tree::default();
        match nodes.map(as_bucket) {
            [Some(old), Some(new), Some(current)] => {
                let mut merged = self.merge_entries(&path, [old, new, current]);
                if old.seq != new.seq || brings_back([new, current, &merged]) {
                    merged.seq = merged.seq.max(old.seq);
                }
                self.kept_sequences += usize::from(old.seq != new.seq && merged.seq > old.seq);
                self.raised_sequences += usize::from(merged.seq > current.seq);
                Some(Node::Bucket(merged))
            }
            // The commit created the bucket, which can go only if no later entry remains in it.
            [None, Some(new), Some(current)] => {
                self.contested.push(path.clone());
                let rest = self.merge_entries(&path, [&empty, new, current]);
                if rest.nodes.is_empty() {
                    return before.cloned();
                }
                self.conflicts.push(path);
                Some(Node::Bucket(rest))
            }
            // The commit deleted the bucket, and a later one created it again.
            [Some(old), None, Some(current)] => {
                self.contested.push(path.clone());
                let seq = current.seq.max(old.seq);
                self.raised_sequences += usize::from(seq > current.seq);
                Some(Node::Bucket(Tree {
                    seq,
                    ..self.merge_entries(&path, [old, &empty, current])
                }))
            }
            // The bucket is gone, so nothing can be restored in it.
            [Some(old), Some(new), None] => {
                if paths([old]).iter().any(|inner| entry(old, inner) != entry(new, inner)) {
                    self.conflicts.push(path.clone());
                }
                self.contested.push(path);
                now.cloned()
            }
            // A key has replaced a bucket or the reverse, and was deleted since: half is undone.
            [Some(_), None, None] | [None, Some(_), None] if now.is_none() => {
                self.contested.push(path);
                before.cloned()
            }
            _ => {
                self.conflicts.push(path);
                now.cloned()
            }
        }
    }

    /// Asserts that `found` is a correct result of `--partial` on `now`. An entry of a contested
    /// bucket may stay as it is, and so may a key that can hold a moved value, with the buckets
    /// above it. The content of a moved bucket must remain in one of its places.
    pub fn assert_partial(&self, change: &Change, now: &Tree, found: &Tree) {
        let holders = holders_of_moved_values(change, found);
        for path in paths([&self.result, now, found]) {
            let is_as_in = |tree| agree(found, tree, &path);
            // A bucket cannot come back while a holder is in its place.
            let is_tied_to = |other: &Path| path.starts_with(other) || other.starts_with(&path);
            let may_stay = self.contested.iter().chain(&holders).any(is_tied_to);
            let is_correct = is_as_in(&self.result) || (may_stay && is_as_in(now));
            assert!(is_correct, "wrong after --partial: {}", text(&path));
            if let [Some(old), Some(current), Some(result)] =
                [&change.before, now, found].map(|tree| tree.bucket(&path))
                && brings_back([change.after.bucket(&path).unwrap_or(current), current, result])
            {
                assert!(result.seq >= old.seq, "the sequence of {} is too low", text(&path));
            }
        }
        let Some(Move { from, to }) = &change.moved else { return };
        for inner in paths(change.before.bucket(from)) {
            let [old, new] = [from, to].map(|bucket| [&bucket[..], &inner].concat());
            let moved = entry(&change.before, &old);
            let is_kept = entry(found, &old) == moved || entry(found, &new) == moved;
            assert!(is_kept || entry(now, &new) != moved, "--partial lost {}", text(&new));
        }
    }
}

/// Returns the keys that `change` has deleted, and whose value it has stored under a key that `now`
/// lacks. The keys of a moved bucket are left out.
fn sources_of_deleted_values(Change { before, after, moved }: &Change, now: &Tree) -> Vec<Path> {
    let is_key = |tree, path: &Path| matches!(node(tree, path), Some(Node::Value(_)));
    let is_in_move = |path: &Path| {
        moved.as_ref().is_some_and(|it| path.starts_with(&it.from) || path.starts_with(&it.to))
    };
    let mut targets = paths([after]);
    targets.retain(|it| !is_key(now, it) && !is_in_move(it) && node(before, it) != node(after, it));
    let is_move = |source: &Path, target: &Path| {
        let is_empty = entry(before, source) == Some(Entry::Value(b""));
        node(before, source) == node(after, target) && (!is_empty || source.last() == target.last())
    };
    let mut sources = paths([before]);
    sources.retain(|it| is_key(before, it) && !is_key(after, it) && !is_key(now, it));
    sources.retain(|it| !is_in_move(it) && targets.iter().any(|target| is_move(it, target)));
    sources.into_iter().collect()
}

/// Returns true if `result` has an entry that was missing both after the commit and before the undo.
fn brings_back([after, now, result]: [&Tree; 3]) -> bool {
    result.nodes.keys().any(|name| [after, now].iter().all(|tree| !tree.nodes.contains_key(name)))
}

/// Returns the keys that `change` has given the old value of a key that `found` has not restored, if
/// it has created the former or deleted the latter. A bucket that has replaced a key stands for
/// its content.
fn holders_of_moved_values(Change { before, after, .. }: &Change, found: &Tree) -> Vec<Path> {
    let is_key = |tree, path: &Path| matches!(node(tree, path), Some(Node::Value(_)));
    let is_changed = |path: &Path| node(before, path) != node(after, path);
    let mut sources = paths([before]);
    sources
        .retain(|it| is_key(before, it) && is_changed(it) && node(found, it) != node(before, it));
    let holders = paths([after]).into_iter().filter(is_changed).filter(|holder| {
        sources.iter().any(|source| {
            node(after, holder) == node(before, source)
                && (!is_key(before, holder) || !is_key(after, source))
        })
    });
    let outermost = |holder: Path| {
        let mut above = (1..holder.len()).map(|len| holder[..len].to_vec());
        above.find(|path| is_key(before, path)).unwrap_or(holder)
    };
    holders.map(outermost).collect()
}

/// A node without the content and the sequence of a bucket.
#[derive(PartialEq)]
enum Entry<'a> {
    Value(&'a [u8]),
    Bucket,
}

fn entry<'a>(tree: &'a Tree, path: &[Vec<u8>]) -> Option<Entry<'a>> {
    node(tree, path).map(|node| match node {
        Node::Value(value) => Entry::Value(value),
        Node::Bucket(_) => Entry::Bucket,
    })
}

/// Returns true if both trees have the same entry at `path`, with the same sequence.
fn agree(one: &Tree, other: &Tree, path: &[Vec<u8>]) -> bool {
    let sequence = |tree: &Tree| tree.bucket(path).map(|bucket| bucket.seq);
    entry(one, path) == entry(other, path) && sequence(one) == sequence(other)
}

fn as_bucket(node: Option<&Node>) -> Option<&Tree> {
    if let Some(Node::Bucket(tree)) = node { Some(tree) } else { None }
}

pub fn node<'a>(tree: &'a Tree, path: &[Vec<u8>]) -> Option<&'a Node> {
    let (name, parent) = path.split_last()?;
    tree.bucket(parent)?.nodes.get(name)
}

/// Replaces or removes the node at `path`, whose parent must exist. Returns the former node.
pub fn set(tree: &mut Tree, path: &[Vec<u8>], node: Option<Node>) -> Option<Node> {
    let (name, parent) = path.split_last().unwrap();
    let nodes = &mut tree.bucket_mut(parent).unwrap().nodes;
    match node {
        Some(node) => nodes.insert(name.clone(), node),
        None => nodes.remove(name),
    }
}

/// Returns the paths of all keys and buckets that any of `trees` has.
pub fn paths<'a>(trees: impl IntoIterator<Item = &'a Tree>) -> BTreeSet<Path> {
    let mut all = BTreeSet::new();
    for (name, node) in trees.into_iter().flat_map(|tree| &tree.nodes) {
        let top = vec![name.clone()];
        all.extend(paths(as_bucket(Some(node))).iter().map(|inner| [&top[..], inner].concat()));
        all.insert(top);
    }
    all
}

pub fn child(path: &[Vec<u8>], name: &[u8]) -> Path {
    [path, &[name.to_vec()]].concat()
}

/// Returns `path` as boltfs prints it. The generated names need no encoding.
pub fn text(path: &[Vec<u8>]) -> String {
    String::from_utf8(path.join(&b'/')).unwrap()
}
