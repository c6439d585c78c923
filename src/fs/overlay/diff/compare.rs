//! Compares two states of the tree key by key, and reports each difference as added, changed,
//! deleted or moved. The comparison warns of nothing: a `Review` does so afterwards.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::iter::Peekable;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

use super::pending::{
    Change, ChangeFilter, ChangeKind, ChangeVisitor, Pending, SequenceChange, SequenceRaises,
};
use super::sequence::{INITIAL_SEQUENCE, sequence};
use crate::bolt::Result;
use crate::fs::overlay::change_set::stored_value::{
    BaseElement, StagedDir, StoreRules, StoredEntry,
};
use crate::fs::overlay::ino::Ino;
use crate::fs::overlay::key_tree::key_changes::compare_keys;
use crate::fs::overlay::merged::Merged;
use crate::fs::overlay::staged::{Entry, NodeKind, Staged};

/// The step between a difference and its report.
pub(super) trait Review<'a> {
    /// The facts that the review keeps about one directory.
    type Facts: Default;

    /// Returns true if the staged `entry` at `path` in `dir` is no bucket, and is known to get no warning.
    fn can_skip(&self, facts: &Self::Facts, dir: Ino, path: &[Vec<u8>], entry: Entry) -> bool;

    /// Adds the warnings on `change`. Returns the facts about a new bucket.
    fn review(
        &self,
        facts: &Self::Facts,
        key: &KeyPair<'a, '_>,
        change: &mut Change<'_>,
    ) -> Result<Option<Self::Facts>>;
}

/// The review that adds nothing.
struct NoReview;

impl<'a> Review<'a> for NoReview {
    type Facts = ();

    fn can_skip(&self, (): &(), _: Ino, _: &[Vec<u8>], _: Entry) -> bool {
        false
    }

    fn review(&self, (): &(), _: &KeyPair<'a, '_>, _: &mut Change<'_>) -> Result<Option<()>> {
        Ok(None)
    }
}

/// Passes the differences between `old` and `new`, which share a base, to `each` in tree order,
/// until it returns `ControlFlow::Break`. Changes in buckets have no warnings.
pub fn compare(
    old: Merged<'_>,
    new: Merged<'_>,
    rules: StoreRules<'_>,
    each: &mut ChangeVisitor<'_>,
) -> Result<()> {
    compare_with(old, new, rules, ChangeFilter::All, &NoReview, each)
}

/// A directory whose entries are being compared.
struct OpenDir<'a, Facts> {
    pair: DirPair<'a>,
    facts: Facts,
    /// The number of keys in the directory's path.
    depth: usize,
}

impl<'a, Facts> OpenDir<'a, Facts> {
    fn new(pair: DirPair<'a>, facts: Facts, depth: usize) -> Box<Self> {
        Box::new(OpenDir { pair, facts, depth })
    }
}

/// A directory that is opened after all entries of its parent.
struct DeferredDir<Facts> {
    ino: Ino,
    key: Vec<u8>,
    facts: Facts,
    /// The number of keys in the parent's path.
    parent_depth: usize,
}

/// Like [`compare`], for the changes of `selection`, each after its `review`.
pub(super) fn compare_with<'a, R: Review<'a>>(
    old: Merged<'a>,
    new: Merged<'a>,
    rules: StoreRules<'a>,
    selection: ChangeFilter,
    review: &R,
    each: &mut ChangeVisitor<'_>,
) -> Result<()> {
    // The keys from the root to the current entry. Each directory on the stack is above that
    // entry, so the directory's own path is `path[..depth]`.
    let mut path: Vec<Vec<u8>> = Vec::new();
    // An explicit stack, since deeply nested buckets would overflow the call stack.
    let root = DirPair::new(old, new, Ino::ROOT, rules)?;
    let mut stack = vec![OpenDir::new(root, R::Facts::default(), 0)];
    // For a diff: the directories in the open one, and a stack of those in finished ones.
    let mut nested: Vec<DeferredDir<R::Facts>> = Vec::new();
    let mut deferred = Vec::new();

    while let Some(open) = stack.last_mut() {
        let OpenDir { pair, facts, depth } = &mut **open;
        let Some(entries) = pair.entries.next() else {
            stack.pop();
            deferred.extend(nested.drain(..).rev());
            if let Some(DeferredDir { ino, key, facts, parent_depth }) = deferred.pop() {
                path.truncate(parent_depth);
                path.push(key);
                stack.push(OpenDir::new(DirPair::new(old, new, ino, rules)?, facts, path.len()));
            }
            continue;
        };
        path.truncate(*depth);
        path.push(entries.key.to_vec());
        // A deletion costs a lookup in the base, which most commits do not need.
        if selection == ChangeFilter::WithoutDeletions
            && entries.new.is_some_and(|entry| review.can_skip(facts, pair.dir, &path, entry))
        {
            continue;
        }
        if entries.old == entries.new && pair.is_same_content(entries.new) {
            continue;
        }

        let mut base_element = BaseElement::default();
        // The new tree goes first. An entry that was edited in place leads to its base element
        // without a lookup, and the old tree then reuses that element.
        let new_entry = pair.new.stored(&entries.key, entries.new, &mut base_element)?;
        let old_entry = pair.old.stored(&entries.key, entries.old, &mut base_element)?;
        let key = KeyPair {
            dirs: pair,
            path: &path,
            staged: entries.new,
            old: &old_entry,
            new: &new_entry,
        };
        let mut inner_facts = None;
        if let Some(mut deletion) = key.deletion() {
            review.review(facts, &key, &mut deletion)?;
            if each(key.with_sequences(deletion, selection)).is_break() {
                break;
            }
        }
        if let Some(mut change) = key.new_state()? {
            inner_facts = review.review(facts, &key, &mut change)?;
            if each(key.with_sequences(change, selection)).is_break() {
                break;
            }
        }

        let StoredEntry::Bucket(inner) = new_entry else {
            continue;
        };
        if inner.tree().is_some() {
            if compare_keys(old, new, rules, selection, each)? == ControlFlow::Break(()) {
                break;
            }
            continue;
        }
        let facts = inner_facts.unwrap_or_default();
        if selection == ChangeFilter::ForDiff {
            let key = entries.key.into_owned();
            nested.push(DeferredDir { ino: inner, key, facts, parent_depth: *depth });
            continue;
        }
        // Free a finished directory before descending, so that deep nesting takes little memory.
        if pair.entries.peek().is_none() {
            stack.pop();
        }
        stack.push(OpenDir::new(DirPair::new(old, new, inner, rules)?, facts, path.len()));
    }
    Ok(())
}

/// A key at which something is staged in either of two trees.
struct EntryPair<'a> {
    key: Cow<'a, [u8]>,
    old: Option<Entry>,
    new: Option<Entry>,
}

/// Returns the keys of `dir` that are staged in either tree, in order.
fn entries<'a>(old: &'a Staged, new: &'a Staged, dir: Ino) -> impl Iterator<Item = EntryPair<'a>> {
    let entries_of = |staged: &'a Staged| staged.entries(dir, Bound::Unbounded).peekable();
    let mut old_entries = entries_of(old);
    let mut new_entries = entries_of(new);
    std::iter::from_fn(move || {
        let order = match (old_entries.peek(), new_entries.peek()) {
            (Some((x, _)), Some((y, _))) => x.cmp(y),
            (Some(_), None) => Ordering::Less,
            (None, _) => Ordering::Greater,
        };
        match order {
            Ordering::Less => {
                let (key, old) = old_entries.next()?;
                Some(EntryPair { key, old: Some(old), new: None })
            }
            Ordering::Greater => {
                let (key, new) = new_entries.next()?;
                Some(EntryPair { key, old: None, new: Some(new) })
            }
            Ordering::Equal => {
                let (key, old) = old_entries.next()?;
                let (_, new) = new_entries.next()?;
                Some(EntryPair { key, old: Some(old), new: Some(new) })
            }
        }
    })
}

/// One directory of both trees.
pub(super) struct DirPair<'a> {
    pub old: StagedDir<'a>,
    pub new: StagedDir<'a>,
    pub dir: Ino,
    entries: Peekable<Box<dyn Iterator<Item = EntryPair<'a>> + 'a>>,
}

impl<'a> DirPair<'a> {
    /// Opens the directory in both trees.
    fn new(
        old: Merged<'a>,
        new: Merged<'a>,
        dir: Ino,
        rules: StoreRules<'a>,
    ) -> Result<DirPair<'a>> {
        let entries: Box<dyn Iterator<Item = _>> = Box::new(entries(old.staged, new.staged, dir));
        Ok(DirPair {
            old: StagedDir::new(old, dir, rules)?,
            new: StagedDir::new(new, dir, rules)?,
            dir,
            entries: entries.peekable(),
        })
    }

    /// Returns true if the entry is a file with the same content in both trees. Its stored value is
    /// then unchanged, so nothing has to be read.
    fn is_same_content(&self, entry: Option<Entry>) -> bool {
        let Some(Entry::Node { ino, .. }) = entry else {
            return false;
        };
        let content = |tree: &Merged<'a>| tree.staged.node(ino)?.content.as_ref();
        let contents = (content(&self.old.tree), content(&self.new.tree));
        matches!(contents, (Some(a), Some(b)) if Arc::ptr_eq(a, b))
    }
}

/// One key of both trees.
pub(super) struct KeyPair<'a, 'b> {
    /// The parent directory.
    pub dirs: &'b DirPair<'a>,
    pub path: &'b [Vec<u8>],
    /// The staged entry in the new tree.
    pub staged: Option<Entry>,
    /// The entry in the old tree.
    pub old: &'b StoredEntry<'a>,
    /// The entry in the new tree.
    pub new: &'b StoredEntry<'a>,
}

impl<'b> KeyPair<'_, 'b> {
    /// Returns the last key of the path.
    pub fn key(&self) -> &'b [u8] {
        self.path.last().map_or(&[], Vec::as_slice)
    }

    fn pending(&self, kind: ChangeKind, node: NodeKind) -> Pending<'b> {
        Pending {
            kind,
            path: Cow::Borrowed(self.path),
            bucket: node == NodeKind::Directory,
            old_len: None,
            new_len: None,
            warnings: Vec::new(),
            from: None,
            sequence: None,
            raises: SequenceRaises::default(),
            view: self.dirs.new.tree.base.view(),
        }
    }

    /// Returns the change of a key from the value `old` to `new`.
    fn value_change(
        &self,
        kind: ChangeKind,
        old: Option<&'b [u8]>,
        new: Option<&'b [u8]>,
    ) -> Change<'b> {
        let pending = Pending {
            old_len: old.map(|value| value.len() as u64),
            new_len: new.map(|value| value.len() as u64),
            ..self.pending(kind, NodeKind::File)
        };
        Change { old, new, ..Change::of(pending) }
    }

    /// Adds the sequences to the `change` of a bucket, if `selection` needs them.
    fn with_sequences(&self, change: Change<'b>, selection: ChangeFilter) -> Change<'b> {
        let ino = match (change.deleted_bucket, self.new) {
            _ if selection != ChangeFilter::ForDiff || !change.pending.bucket => return change,
            (Some(ino), _) | (None, &StoredEntry::Bucket(ino)) => ino,
            _ => return change,
        };
        let sequences = [self.dirs.old.tree, self.dirs.new.tree].map(|it| sequence(it, ino).ok());
        Change { sequences, ..change }
    }

    /// Returns the deletion of the old entry, unless the new entry continues it.
    fn deletion(&self) -> Option<Change<'b>> {
        match (self.old, self.new) {
            (StoredEntry::Nothing, _) | (StoredEntry::Value(_), StoredEntry::Value(_)) => None,
            (StoredEntry::Value(old), _) => {
                Some(self.value_change(ChangeKind::Deleted, Some(&old.bytes), None))
            }
            (StoredEntry::Bucket(old), StoredEntry::Bucket(new)) if old == new => None,
            // A moved bucket is reported at its destination.
            (StoredEntry::Bucket(ino), _) if self.dirs.new.tree.is_linked(*ino) => None,
            (StoredEntry::Bucket(ino), _) => Some(Change {
                deleted_bucket: Some(*ino),
                ..Change::of(self.pending(ChangeKind::Deleted, NodeKind::Directory))
            }),
        }
    }

    /// Returns the change that leads to the new entry, if there is one and it differs.
    fn new_state(&self) -> Result<Option<Change<'b>>> {
        Ok(match (self.old, self.new) {
            (_, StoredEntry::Nothing) => None,
            (StoredEntry::Value(old), StoredEntry::Value(new)) if old.bytes == new.bytes => None,
            (StoredEntry::Value(old), StoredEntry::Value(new)) => {
                Some(self.value_change(ChangeKind::Changed, Some(&old.bytes), Some(&new.bytes)))
            }
            (_, StoredEntry::Value(new)) => {
                Some(self.value_change(ChangeKind::Added, None, Some(&new.bytes)))
            }
            (StoredEntry::Bucket(old), StoredEntry::Bucket(new)) if old == new => {
                self.new_sequence(*new)?.map(Change::of)
            }
            (_, StoredEntry::Bucket(new)) => Some(Change::of(self.new_bucket(*new)?)),
        })
    }

    /// Returns the change of the sequence of a bucket that stays.
    fn new_sequence(&self, ino: Ino) -> Result<Option<Pending<'b>>> {
        let old = sequence(self.dirs.old.tree, ino)?;
        let new = sequence(self.dirs.new.tree, ino)?;
        Ok(sequence_change(old, new).map(|change| Pending {
            sequence: Some(change),
            ..self.pending(ChangeKind::Changed, NodeKind::Directory)
        }))
    }

    /// Returns the change for the bucket `ino`, which was moved here or created.
    fn new_bucket(&self, ino: Ino) -> Result<Pending<'b>> {
        let old = self.dirs.old.tree;
        let new_sequence = sequence(self.dirs.new.tree, ino)?;
        if old.kind(ino)?.is_none() || !old.is_linked(ino) {
            return Ok(Pending {
                sequence: sequence_change(INITIAL_SEQUENCE, new_sequence),
                ..self.pending(ChangeKind::Added, NodeKind::Directory)
            });
        }
        let from = old.path(ino).unwrap_or_default();
        Ok(Pending {
            from: Some(from.into_iter().map(Cow::into_owned).collect()),
            sequence: sequence_change(sequence(old, ino)?, new_sequence),
            ..self.pending(ChangeKind::Moved, NodeKind::Directory)
        })
    }
}

/// Returns the old and the new sequence of a bucket, if they differ.
fn sequence_change(old: u64, new: u64) -> Option<SequenceChange> {
    (old != new).then_some(SequenceChange { old, new })
}
