//! The part of the model test that drives transaction objects. Handles and iterators stay open
//! while their buckets are edited, deleted and created again.

use std::borrow::Cow;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::ops::RangeBounds;
use std::path::Path;

use boltfs::bolt::{Db, EditError, Error, ReadBucket, Result, WriteBucket, WriteTransaction};

use super::{random_edit, random_name};
use crate::common::Oracle;
use crate::common::oracle::Range;
use crate::common::rng::Rng;
use crate::common::tree::{Edit, Node, Tree};

/// How often the cases reached each comparison.
#[derive(Default)]
pub struct Counts {
    /// Edits through a handle that was opened for an earlier edit.
    pub kept: usize,
    /// Uses of a handle whose bucket is deleted.
    pub deleted: usize,
    /// Keys that the open iterators returned.
    pub steps: usize,
}

type Item<'tx> = Result<(Cow<'tx, [u8]>, Option<Cow<'tx, [u8]>>)>;
type Bounds = (Bound<Vec<u8>>, Bound<Vec<u8>>);

/// An open bucket with an open iterator.
struct Handle<'tx> {
    path: Vec<Vec<u8>>,
    bucket: WriteBucket<'tx>,
    is_deleted: bool,
    items: Box<dyn DoubleEndedIterator<Item = Item<'tx>> + 'tx>,
    /// The keys that `items` has not passed yet.
    remaining: Bounds,
}

fn random_bounds(rng: &mut Rng) -> Bounds {
    let mut bound = || match rng.below(4) {
        0 => Included(random_name(rng)),
        1 => Excluded(random_name(rng)),
        _ => Unbounded,
    };
    (bound(), bound())
}

impl<'tx> Handle<'tx> {
    fn open(tx: &'tx WriteTransaction<'_>, path: &[Vec<u8>], rng: &mut Rng) -> Handle<'tx> {
        let bucket = path.iter().try_fold(tx.root(), |bucket, name| bucket.open_bucket(name));
        let bucket = bucket.expect("the model has this bucket");
        let remaining = random_bounds(rng);
        let items = Box::new(bucket.range(remaining.clone()));
        Handle { path: path.to_vec(), bucket, is_deleted: false, items, remaining }
    }

    /// Reads one key, and takes one step from either end. Compares both with `model`.
    fn compare(&mut self, model: &Tree, rng: &mut Rng, counts: &mut Counts) {
        let key = random_name(rng);
        if self.is_deleted {
            let refused = self.bucket.put(key, "lost");
            assert!(matches!(refused, Err(Error::Edit { why: EditError::NoBucket, .. })));
            counts.deleted += 1;
            return;
        }
        assert_eq!(self.bucket.get(&key).unwrap().as_deref(), model.value(&self.path, &key));

        let names = model.bucket(&self.path).unwrap().nodes.keys();
        let mut names = names.filter(|name| self.remaining.contains(*name));
        let is_forward = rng.one_in(2);
        let (found, expected) = if is_forward {
            (self.items.next(), names.next())
        } else {
            (self.items.next_back(), names.next_back())
        };
        let found = found.transpose().unwrap();
        assert_eq!(
            found.as_ref().map(|(key, value)| (&key[..], value.as_deref())),
            expected.map(|key| (&key[..], model.value(&self.path, key))),
            "{:?} in {:?}",
            self.remaining,
            self.path
        );
        if let Some(key) = expected {
            let end = if is_forward { &mut self.remaining.0 } else { &mut self.remaining.1 };
            *end = Excluded(key.clone());
            counts.steps += 1;
        } else {
            self.remaining = random_bounds(rng);
            self.items = Box::new(self.bucket.range(self.remaining.clone()));
        }
    }
}

/// Returns the path of the bucket on which `edit` is called.
fn receiver(edit: &Edit) -> &[Vec<u8>] {
    match edit {
        Edit::Put { path, .. } | Edit::Delete { path, .. } | Edit::SetSequence { path, .. } => path,
        Edit::CreateBucket { path } | Edit::DeleteBucket { path } => &path[..path.len() - 1],
    }
}

fn apply(bucket: WriteBucket<'_>, edit: &Edit) -> Result<()> {
    match edit {
        Edit::Put { key, value, .. } => bucket.put(key, value),
        Edit::Delete { key, .. } => bucket.delete(key),
        Edit::CreateBucket { path } => bucket.create_bucket(path.last().unwrap()).map(drop),
        Edit::DeleteBucket { path } => bucket.delete_bucket(path.last().unwrap()),
        Edit::SetSequence { seq, .. } => bucket.set_sequence(*seq),
    }
}

/// Makes the same random edits in `tx` and in `model`.
pub fn edit(tx: &WriteTransaction<'_>, model: &mut Tree, rng: &mut Rng, counts: &mut Counts) {
    let mut handles: Vec<Handle<'_>> = Vec::new();
    for _ in 0..rng.range(1, 80) {
        let deleted = handles.iter().find(|handle| handle.is_deleted).map(|handle| &handle.path);
        let edit = match deleted {
            Some(path) if rng.one_in(8) && model.bucket(&path[..path.len() - 1]).is_some() => {
                Edit::CreateBucket { path: path.clone() }
            }
            _ => random_edit(rng, model),
        };
        let path = receiver(&edit);
        let kept = handles.iter().position(|handle| !handle.is_deleted && handle.path == path);
        let kept = kept.filter(|_| !rng.one_in(4));
        counts.kept += usize::from(kept.is_some());
        let index = kept.unwrap_or_else(|| {
            handles.push(Handle::open(tx, path, rng));
            handles.len() - 1
        });
        let ours = apply(handles[index].bucket, &edit);
        let expected = model.apply(&edit);
        assert_eq!(ours.is_ok(), expected.is_ok(), "{edit:?}: {ours:?} {expected:?}");
        for handle in &mut handles {
            handle.is_deleted |= model.bucket(&handle.path).is_none();
            if rng.one_in(4) {
                handle.compare(model, rng, counts);
            }
        }
    }
    model.assert_same(&read_uncommitted(tx.root()), "begin_write");
}

/// Returns the content that a write transaction sees.
fn read_uncommitted(bucket: WriteBucket<'_>) -> Tree {
    let nodes = bucket.iter().map(|item| match item.unwrap() {
        (key, Some(value)) => (key.to_vec(), Node::Value(value.to_vec())),
        (name, None) => {
            (name.to_vec(), Node::Bucket(read_uncommitted(bucket.open_bucket(name).unwrap())))
        }
    });
    Tree { seq: bucket.sequence().unwrap(), nodes: nodes.collect() }
}

/// Returns the content that a read transaction sees.
pub fn read(bucket: ReadBucket<'_>) -> Tree {
    let nodes = bucket.iter().map(|item| {
        let (key, value) = item.unwrap();
        assert_eq!(bucket.get(key).unwrap(), value);
        let node = match value {
            Some(value) => Node::Value(value.to_vec()),
            None => Node::Bucket(read(bucket.open_bucket(key).unwrap())),
        };
        (key.to_vec(), node)
    });
    Tree { seq: bucket.sequence(), nodes: nodes.collect() }
}

/// Compares a random range of each top-level bucket with the keys that bbolt's cursor finds.
pub fn compare_ranges(oracle: &Oracle, file: &Path, model: &Tree, rng: &mut Rng) {
    let db = Db::open_read_only(file).unwrap();
    for name in model.nodes.keys() {
        let [from, to] = [(); 2].map(|()| rng.one_in(2).then(|| random_name(rng)));
        let range = Range { from, to, reverse: rng.one_in(2), limit: None };
        let bounds = [&range.from, &range.to].map(|key| key.as_ref().map_or(Unbounded, Included));
        let bucket = db.begin_read().unwrap().open_bucket(name).unwrap();
        let keys = bucket.range((bounds[0], bounds[1])).map(|item| item.unwrap().0);
        let keys: Vec<_> = if range.reverse { keys.rev().collect() } else { keys.collect() };
        assert_eq!(keys, oracle.range(file, name, &range).unwrap(), "{range:?}");
    }
}
