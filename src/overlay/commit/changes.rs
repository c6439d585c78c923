//! The change set that a commit takes: what is staged, as edits of buckets in key order.

use super::stored_value::{BaseElement, StagedDir, StoreRules, StoredEntry};
use crate::bolt::{BucketEdit, Changes, Edit, Edits, Element, Result, Source};
use crate::keyspace::tree::Earlier;
use crate::overlay::ino::Ino;
use crate::overlay::merged::Merged;
use crate::overlay::staged::{Entry, Kind};
use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::HashSet;
use std::ops::Bound;
use std::rc::Rc;

/// All that is staged, to be written over the base in one commit. Nothing is copied: the edits
/// are made one by one as the writer asks for them.
///
/// `appended` is what they come to in a tree of keys.
///
/// # Errors
/// Damage of the base where something is staged.
pub fn changes<'a>(
    tree: Merged<'a>,
    rules: StoreRules<'a>,
    appended: Earlier<'a>,
) -> Result<Changes<'a>> {
    let changed = Rc::new(changed_dirs(tree, rules)?);
    let edits = Walk {
        tree,
        rules,
        changed,
    }
    .edits(Ino::ROOT);
    Ok(Changes {
        edits: match appended {
            Some(appended) => both(edits, appended.edits()),
            None => edits,
        },
        moved: moved(tree),
    })
}

/// Two streams of edits of one bucket, in the order of keys. Where both edit a key it is a bucket,
/// of which they edit different keys.
fn both<'a>(one: Edits<'a>, other: Edits<'a>) -> Edits<'a> {
    let (mut one, mut other) = (one.peekable(), other.peekable());
    Box::new(std::iter::from_fn(move || {
        let order = match (one.peek(), other.peek()) {
            (Some(Ok((a, _))), Some(Ok((b, _)))) => a.cmp(b),
            (Some(Err(_)), _) | (_, None) => Ordering::Less,
            (_, Some(_)) => Ordering::Greater,
        };
        match order {
            Ordering::Less => one.next(),
            Ordering::Greater => other.next(),
            Ordering::Equal => match (one.next()?, other.next()?) {
                (Ok((key, Edit::Bucket(a))), Ok((_, Edit::Bucket(b)))) => {
                    let edits = both(a.edits, b.edits);
                    Some(Ok((key, Edit::Bucket(BucketEdit { edits, ..a }))))
                }
                (edit, _) => Some(edit),
            },
        }
    }))
}

/// What a staged entry changes in the bucket of the base that it stands in.
enum Change<'a> {
    /// Nothing: the database has the same already.
    Nothing,
    /// The key or bucket is deleted.
    Deleted,
    /// The key has this value now.
    Value(Cow<'a, [u8]>),
    /// The bucket of the base at this key, possibly changed inside.
    SameBucket(Ino),
    /// Another bucket of the base was moved here.
    MovedBucket(Ino, Element<'a>),
    /// A bucket that this mount created.
    NewBucket(Ino),
}

/// What the staged `entry` at `key` of `dir` changes there.
///
/// # Errors
/// Damage of the base at this key.
fn change<'a>(dir: &StagedDir<'a>, key: &[u8], entry: Entry) -> Result<Change<'a>> {
    let Entry::Node { ino, .. } = entry else {
        // There is a whiteout only where the base has the key.
        return Ok(Change::Deleted);
    };
    let there = dir.base_element(key, Some(entry), &mut BaseElement::default())?;
    Ok(match dir.stored_node(key, ino, there)? {
        // The file was left out. What it has replaced is deleted all the same.
        StoredEntry::Nothing if there.is_some() => Change::Deleted,
        StoredEntry::Nothing => Change::Nothing,
        StoredEntry::Value(stored) => match there {
            Some(e) if !e.is_bucket() && e.value == &*stored.bytes => Change::Nothing,
            _ => Change::Value(stored.bytes),
        },
        StoredEntry::Bucket(ino) => match dir.tree.base.element(ino)? {
            Some(_) if dir.tree.is_at_origin(ino) => Change::SameBucket(ino),
            Some(element) => Change::MovedBucket(ino, element),
            None => Change::NewBucket(ino),
        },
    })
}

/// The base buckets that were moved to another place, by the offset of their element.
fn moved(tree: Merged<'_>) -> HashSet<u64> {
    let of_base = tree.staged.nodes().filter_map(|(ino, node)| {
        let is_bucket = node.kind == Kind::Directory && !ino.is_in_tree();
        let (_, offset) = ino.element().filter(|_| is_bucket)?;
        Some((ino, offset))
    });
    of_base
        .filter(|&(ino, _)| !tree.is_at_origin(ino) && tree.is_linked(ino))
        .map(|(_, offset)| offset)
        .collect()
}

/// The sequence number staged for a bucket, if it differs from the base's.
pub(in crate::overlay) fn new_sequence(tree: Merged<'_>, ino: Ino) -> Result<Option<u64>> {
    let staged = tree.staged.node(ino).and_then(|node| node.sequence);
    let base = tree.base.dir(ino)?.map(|dir| dir.bucket.sequence());
    Ok(staged.filter(|&sequence| sequence != base.unwrap_or(0)))
}

/// The directories in which something differs from the base, at any depth below.
fn changed_dirs(tree: Merged<'_>, rules: StoreRules<'_>) -> Result<HashSet<Ino>> {
    let mut changed = HashSet::new();
    let numbered = tree.staged.nodes().filter(|(_, n)| n.sequence.is_some());
    let dirs = tree.staged.dirs().chain(numbered.map(|(ino, _)| ino));
    for dir in dirs.filter(|dir| !dir.is_in_tree()) {
        let mut at = dir;
        if differs(tree, dir, rules)? {
            // Marks all directories above, up to the first that is marked already.
            while changed.insert(at) {
                match tree.place(at) {
                    Some((parent, _)) => at = parent,
                    None => break,
                }
            }
        }
    }
    Ok(changed)
}

/// Something differs from the base in `dir` itself.
fn differs(tree: Merged<'_>, dir: Ino, rules: StoreRules<'_>) -> Result<bool> {
    if new_sequence(tree, dir)?.is_some() {
        return Ok(true);
    }
    let staged = StagedDir::new(tree, dir, rules)?;
    for (key, entry) in tree.staged.entries(dir, Bound::Unbounded) {
        match change(&staged, &key, entry)? {
            Change::Nothing | Change::SameBucket(_) => {}
            Change::Deleted | Change::Value(_) | Change::MovedBucket(..) | Change::NewBucket(_) => {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// The descent that makes the edits.
#[derive(Clone)]
struct Walk<'a> {
    tree: Merged<'a>,
    rules: StoreRules<'a>,
    changed: Rc<HashSet<Ino>>,
}

impl<'a> Walk<'a> {
    fn edits(self, dir: Ino) -> Edits<'a> {
        let entries = self.tree.staged.entries(dir, Bound::Unbounded);
        let dir = match StagedDir::new(self.tree, dir, self.rules) {
            Ok(dir) => dir,
            Err(e) => return Box::new(std::iter::once(Err(e))),
        };
        Box::new(entries.filter_map(move |(key, entry)| {
            let edit = self.edit(&dir, &key, entry);
            edit.map(|edit| Some((key, edit?))).transpose()
        }))
    }

    fn edit(&self, dir: &StagedDir<'a>, key: &[u8], entry: Entry) -> Result<Option<Edit<'a>>> {
        let (ino, source) = match change(dir, key, entry)? {
            Change::Nothing => return Ok(None),
            Change::Deleted => return Ok(Some(Edit::Delete)),
            Change::Value(bytes) => return Ok(Some(Edit::Put(bytes))),
            Change::SameBucket(ino) if !self.changed.contains(&ino) => return Ok(None),
            Change::SameBucket(ino) => (ino, Source::Existing),
            Change::MovedBucket(ino, element) => (ino, Source::Moved(element)),
            Change::NewBucket(ino) => (ino, Source::New),
        };
        let sequence = new_sequence(self.tree, ino)?;
        let edits = self.clone().edits(ino);
        Ok(Some(Edit::Bucket(BucketEdit {
            source,
            sequence,
            edits,
        })))
    }
}
