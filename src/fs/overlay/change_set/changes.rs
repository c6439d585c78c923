//! Builds the change set of a commit: the staged tree as bucket edits in key order.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::HashSet;
use std::ops::Bound;
use std::rc::Rc;

use super::stored_value::{BaseElement, StagedDir, StoreRules, StoredEntry};
use crate::bolt::page::BUCKET_FLAG;
use crate::bolt::{BucketEdit, Changes, Edit, Edits, Element, Result, Source};
use crate::fs::overlay::ino::Ino;
use crate::fs::overlay::ino_map::InoSet;
use crate::fs::overlay::merged::Merged;
use crate::fs::overlay::staged::{Entry, NodeKind};
use crate::fs::program::Program;
use crate::fs::program::tree::Appended;
use crate::guard::rules;
use crate::value::warning::Warning;

/// Returns all staged edits as one change set against the base. Nothing is copied: the edits are
/// generated lazily as the writer requests them.
///
/// `appended` has the records for the edits in a key tree.
pub fn changes<'a>(
    tree: Merged<'a>,
    rules: StoreRules<'a>,
    appended: Option<&'a dyn Appended>,
) -> Result<Changes<'a>> {
    let changed_dirs = Rc::new(find_changed_dirs(tree, rules)?);
    let walk = Walk { tree, rules, changed_dirs };
    let mut edits = walk.edits(Ino::ROOT);
    if let Some(appended) = appended {
        edits = merge_edits(edits, appended.edits());
    }
    Ok(Changes { edits, moved: moved_bucket_offsets(tree) })
}

/// Merges two streams of edits of one bucket in key order. If both streams edit the same key, that
/// key is a nested bucket. Its edits are merged in turn.
fn merge_edits<'a>(one: Edits<'a>, other: Edits<'a>) -> Edits<'a> {
    let mut one = one.peekable();
    let mut other = other.peekable();
    Box::new(std::iter::from_fn(move || {
        let order = match (one.peek(), other.peek()) {
            (Some(Ok((a, _))), Some(Ok((b, _)))) => a.cmp(b),
            // An error is passed on at once, and a stream that has ended yields to the other.
            (Some(Err(_)), _) | (_, None) => Ordering::Less,
            (_, Some(_)) => Ordering::Greater,
        };
        match order {
            Ordering::Less => one.next(),
            Ordering::Greater => other.next(),
            Ordering::Equal => match (one.next()?, other.next()?) {
                (Ok((key, Edit::Bucket(a))), Ok((_, Edit::Bucket(b)))) => {
                    let edits = merge_edits(a.edits, b.edits);
                    Some(Ok((key, Edit::Bucket(BucketEdit { edits, ..a }))))
                }
                (edit, _) => Some(edit),
            },
        }
    }))
}

/// The effect of a staged entry on its base bucket.
enum EntryEffect<'a> {
    /// The database already has the same content.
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

/// Determines the effect of the staged `entry` at `key` of `dir`.
fn classify_entry<'a>(dir: &StagedDir<'a>, key: &[u8], entry: Entry) -> Result<EntryEffect<'a>> {
    let Entry::Node { ino, .. } = entry else {
        // There is a whiteout only where the base has the key.
        return Ok(EntryEffect::Deleted);
    };
    let base_element = dir.base_element(key, Some(entry), &mut BaseElement::default())?;
    Ok(match dir.stored_node(key, ino, base_element)? {
        // The file was left out, but the key that it replaced is still deleted.
        StoredEntry::Nothing if base_element.is_some() => EntryEffect::Deleted,
        StoredEntry::Nothing => EntryEffect::Nothing,
        StoredEntry::Value(stored) => match base_element {
            Some(e) if !e.is_bucket() && e.value == &*stored.bytes => EntryEffect::Nothing,
            _ => EntryEffect::Value(stored.bytes),
        },
        StoredEntry::Bucket(ino) => match dir.tree.base.element(ino)? {
            Some(_) if dir.tree.is_at_origin(ino) => EntryEffect::SameBucket(ino),
            Some(element) => EntryEffect::MovedBucket(ino, element),
            None => EntryEffect::NewBucket(ino),
        },
    })
}

/// Returns the element offsets of the base buckets that were moved.
fn moved_bucket_offsets(tree: Merged<'_>) -> HashSet<u64> {
    let mut offsets = HashSet::new();
    for (ino, node) in tree.staged.nodes() {
        let is_bucket = node.kind == NodeKind::Directory && !ino.is_in_key_tree();
        if is_bucket
            && let Some((_, offset)) = ino.element()
            && !tree.is_at_origin(ino)
            && tree.is_linked(ino)
        {
            offsets.insert(offset);
        }
    }
    offsets
}

/// Returns the staged sequence number of a bucket, if it differs from the base's.
pub(in crate::fs::overlay) fn new_sequence(tree: Merged<'_>, ino: Ino) -> Result<Option<u64>> {
    let staged = tree.staged.node(ino).and_then(|node| node.sequence());
    let base = tree.base.dir(ino)?.map(|dir| dir.bucket.sequence());
    Ok(staged.filter(|&sequence| sequence != base.unwrap_or(0)))
}

/// Returns the directories that differ from the base at any depth.
fn find_changed_dirs(tree: Merged<'_>, rules: StoreRules<'_>) -> Result<InoSet> {
    let mut changed_dirs = InoSet::default();
    let dirs_with_sequence =
        tree.staged.nodes().filter(|(_, node)| node.sequence().is_some()).map(|(ino, _)| ino);
    let mut dirs: Vec<_> = tree.staged.dirs().chain(dirs_with_sequence).collect();
    // In this order, the pages and the staged entries are read sequentially.
    dirs.sort_unstable();
    dirs.dedup();
    for dir in dirs.into_iter().filter(|dir| !dir.is_in_key_tree()) {
        let mut at = dir;
        if differs_from_base(tree, dir, rules)? {
            // Marks all directories above, up to the first that is marked already.
            while changed_dirs.insert(at) {
                match tree.place(at) {
                    Some((parent, _)) => at = parent,
                    None => break,
                }
            }
        }
    }
    Ok(changed_dirs)
}

/// Returns true if `dir` itself differs from the base, ignoring its subdirectories.
fn differs_from_base(tree: Merged<'_>, dir: Ino, rules: StoreRules<'_>) -> Result<bool> {
    if new_sequence(tree, dir)?.is_some() {
        return Ok(true);
    }
    let staged = StagedDir::new(tree, dir, rules)?;
    for (key, entry) in tree.staged.entries(dir, Bound::Unbounded) {
        match classify_entry(&staged, &key, entry)? {
            EntryEffect::Nothing | EntryEffect::SameBucket(_) => {}
            EntryEffect::Deleted
            | EntryEffect::Value(_)
            | EntryEffect::MovedBucket(..)
            | EntryEffect::NewBucket(_) => {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// The tree traversal that generates the edits.
#[derive(Clone)]
struct Walk<'a> {
    tree: Merged<'a>,
    rules: StoreRules<'a>,
    changed_dirs: Rc<InoSet>,
}

impl<'a> Walk<'a> {
    fn edits(self, dir: Ino) -> Edits<'a> {
        let entries = self.tree.staged.entries(dir, Bound::Unbounded);
        let dir = match StagedDir::new(self.tree, dir, self.rules) {
            Ok(dir) => dir,
            Err(e) => return Box::new(std::iter::once(Err(e))),
        };
        Box::new(entries.filter_map(move |(key, entry)| match self.edit(&dir, &key, entry) {
            Ok(Some(edit)) => Some(Ok((key, edit))),
            Ok(None) => None,
            Err(e) => Some(Err(e)),
        }))
    }

    /// Returns the edit for the staged `entry`; `None` if the database needs none.
    fn edit(&self, dir: &StagedDir<'a>, key: &[u8], entry: Entry) -> Result<Option<Edit<'a>>> {
        let (ino, source) = match classify_entry(dir, key, entry)? {
            EntryEffect::Nothing => return Ok(None),
            EntryEffect::Deleted => return Ok(Some(Edit::Delete)),
            EntryEffect::Value(bytes) => return Ok(Some(Edit::Put(bytes))),
            EntryEffect::SameBucket(ino) if !self.changed_dirs.contains(&ino) => return Ok(None),
            EntryEffect::SameBucket(ino) => (ino, Source::Existing),
            EntryEffect::MovedBucket(ino, element) => (ino, Source::Moved(element)),
            EntryEffect::NewBucket(ino) => (ino, Source::New),
        };
        let sequence = new_sequence(self.tree, ino)?;
        let edits = self.clone().edits(ino);
        Ok(Some(Edit::Bucket(BucketEdit { source, sequence, edits })))
    }
}

// Detects edits that would keep the application from starting.

/// Returns the reason why `program` would not start with the entry at `path`. `value` is `None` for
/// a bucket.
pub(in crate::fs::overlay) fn startup_refusal(
    program: &dyn Program,
    path: &[Vec<u8>],
    value: Option<&[u8]>,
) -> Option<Warning> {
    let [bucket, key] = path else {
        return None;
    };
    let element = Element {
        flags: if value.is_some() { 0 } else { BUCKET_FLAG },
        key,
        value: value.unwrap_or_default(),
        offset: 0,
        value_offset: 0,
    };
    let why = program.refusal(bucket, &element)?;
    let title = program.title();
    Some(Warning::Refused(
        rules::UNREADABLE_BY_CLUSTER,
        format!("{title} does not start with it: {why}"),
    ))
}

/// Returns the reason why `program` would not start without the entry at `path`.
pub(in crate::fs::overlay) fn refusal_of_deletion(
    program: &dyn Program,
    path: &[Vec<u8>],
) -> Option<Warning> {
    let is_needed = matches!(path, [bucket] if program.needs_bucket(bucket));
    is_needed.then(|| {
        let title = program.title();
        Warning::Refused(
            rules::UNREADABLE_BY_CLUSTER,
            format!("{title} does not start without this bucket"),
        )
    })
}
