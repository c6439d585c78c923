//! Compares two states of the tree key by key, and reports each difference as added, changed,
//! deleted or moved.

use super::pending::{Change, Each, Kind, Pending, Selection};
use crate::bolt::Result;
use crate::keyspace::Program;
use crate::overlay::base::key_sample::KeySample;
use crate::overlay::commit::changes::new_sequence;
use crate::overlay::commit::startup_check::{refusal, refusal_of_none};
use crate::overlay::commit::stored_value::{BaseElement, StagedDir, StoreRules, StoredEntry};
use crate::overlay::form::remarks;
use crate::overlay::ino::Ino;
use crate::overlay::key_tree::key_changes::compare_keys;
use crate::overlay::merged::Merged;
use crate::overlay::staged::{Entry, Staged};
use crate::programs;
use crate::view::ids::check_new_key;
use crate::view::leftover::is_leftover;
use crate::view::name;
use crate::view::remark::{IntendedKey, Remark};
use crate::view::text::Stored;
use std::borrow::Cow;
use std::cell::OnceCell;
use std::cmp::Ordering;
use std::iter::Peekable;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

const CONTINUE: ControlFlow<()> = ControlFlow::Continue(());

/// Passes the differences between `old` and `new`, which share a base, to `each` in tree order,
/// until it returns [`ControlFlow::Break`].
///
/// # Errors
/// Damage in an edited part of the database.
pub fn compare(
    old: Merged<'_>,
    new: Merged<'_>,
    rules: StoreRules<'_>,
    selection: Selection,
    each: &mut Each<'_>,
) -> Result<()> {
    let program = programs::of(new.base.snapshot());
    let mut path: Vec<Vec<u8>> = Vec::new();
    // An explicit stack, since deeply nested buckets would overflow the call stack. A directory is
    // freed when its last entry is reached.
    let mut stack = vec![Some(Box::new(DirPair::new(old, new, Ino::ROOT, rules)?))];
    while let Some(top) = stack.last_mut() {
        let next = top.as_mut().and_then(|pair| pair.entries.next());
        let (Some(pair), Some(entries)) = (top.as_mut(), next) else {
            stack.pop();
            path.pop();
            continue;
        };
        path.push(entries.key.to_vec());
        let is_deletion = entries.new == Some(Entry::Whiteout);
        if is_deletion
            && selection == Selection::WithoutDeletions
            && program.is_none_or(|program| refusal_of_none(program, &path).is_none())
        {
            path.pop();
            continue;
        }
        let mut with_refusals = |mut change: Change<'_>| {
            let refusal = program.and_then(|program| refused(program, &change, new));
            change.pending.remarks.extend(refusal);
            each(change)
        };
        let (below, flow) = pair.compare(&entries, &path, &mut with_refusals)?;
        if flow.is_break() {
            break;
        }
        match below {
            Some(ino) if ino.tree().is_some() => {
                if compare_keys(old, new, rules, selection, each)?.is_break() {
                    break;
                }
                path.pop();
            }
            Some(ino) => {
                if pair.entries.peek().is_none() {
                    *top = None;
                }
                stack.push(Some(Box::new(DirPair::new(old, new, ino, rules)?)));
            }
            None => drop(path.pop()),
        }
    }
    Ok(())
}

/// Returns the reason why `program` would not start after this change to the tree `new`.
fn refused(program: &dyn Program, change: &Change<'_>, new: Merged<'_>) -> Option<Remark> {
    let pending = &change.pending;
    let gone = match &pending.from {
        Some(from) => Some(&from[..]),
        None => (pending.kind == Kind::Deleted).then_some(&*pending.path),
    };
    // Another bucket may have replaced it.
    let is_gone = |path: &&[Vec<u8>]| {
        let entry = path
            .first()
            .and_then(|key| new.staged.entry(Ino::ROOT, key));
        entry == Some(Entry::Whiteout)
    };
    if let Some(remark) = gone
        .filter(is_gone)
        .and_then(|path| refusal_of_none(program, path))
    {
        return Some(remark);
    }
    // Of a bucket that stays, only the sequence number changes.
    let comes = match pending.kind {
        Kind::Deleted => false,
        Kind::Changed => !pending.bucket,
        Kind::Added | Kind::Moved => true,
    };
    comes.then(|| refusal(program, &pending.path, change.new))?
}

/// A key at which something is staged in either of two trees.
struct EntryPair<'a> {
    key: Cow<'a, [u8]>,
    old: Option<Entry>,
    new: Option<Entry>,
}

/// Returns the keys of `dir` that are staged in either tree, in order.
fn entries<'a>(old: &'a Staged, new: &'a Staged, dir: Ino) -> impl Iterator<Item = EntryPair<'a>> {
    let of = |staged: &'a Staged| staged.entries(dir, Bound::Unbounded).peekable();
    let (mut a, mut b) = (of(old), of(new));
    std::iter::from_fn(move || {
        let order = match (a.peek(), b.peek()) {
            (Some((x, _)), Some((y, _))) => x.cmp(y),
            (Some(_), None) => Ordering::Less,
            (None, _) => Ordering::Greater,
        };
        let old = a.next_if(|_| order.is_le());
        let new = b.next_if(|_| order.is_ge());
        let entry = |side: &Option<(_, Entry)>| side.as_ref().map(|&(_, entry)| entry);
        Some(EntryPair {
            old: entry(&old),
            new: entry(&new),
            key: old.or(new)?.0,
        })
    })
}

/// One directory of both trees.
struct DirPair<'a> {
    old: StagedDir<'a>,
    new: StagedDir<'a>,
    dir: Ino,
    /// Keys of the old directory and the sequence of the new one, read for the first new key.
    ids: OnceCell<(KeySample, u64)>,
    entries: Peekable<Box<dyn Iterator<Item = EntryPair<'a>> + 'a>>,
}

impl<'a> DirPair<'a> {
    fn new(
        old: Merged<'a>,
        new: Merged<'a>,
        dir: Ino,
        rules: StoreRules<'a>,
    ) -> Result<DirPair<'a>> {
        Ok(DirPair {
            old: StagedDir::new(old, dir, rules)?,
            new: StagedDir::new(new, dir, rules)?,
            dir,
            ids: OnceCell::new(),
            entries: (Box::new(entries(old.staged, new.staged, dir))
                as Box<dyn Iterator<Item = _>>)
                .peekable(),
        })
    }

    /// Returns the warning about a new key, or a new `bucket`, that conflicts with the IDs here.
    fn check_new_key(&self, path: &[Vec<u8>], bucket: bool) -> Option<Remark> {
        let (key, parents) = path.split_last()?;
        let (sample, sequence) = self.ids.get_or_init(|| {
            let sequence = sequence(self.new.tree, self.dir).unwrap_or(0);
            (KeySample::of(self.old.tree, self.dir), sequence)
        });
        check_new_key(key, sample.keys(bucket), *sequence, |id| {
            let key = id.to_be_bytes();
            let keys = [parents, &[key.to_vec()]].concat();
            IntendedKey {
                id,
                path: name::path(keys.iter().map(Vec::as_slice)),
                exists: !matches!(self.new.tree.find(self.dir, &key), Ok(None)),
            }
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

    /// Compares what is stored at one key.
    ///
    /// # Returns
    /// The bucket to descend into, if any, and whether to continue.
    fn compare(
        &self,
        entries: &EntryPair<'_>,
        path: &[Vec<u8>],
        each: &mut Each<'_>,
    ) -> Result<(Option<Ino>, ControlFlow<()>)> {
        if entries.old == entries.new && self.is_same_content(entries.new) {
            return Ok((None, CONTINUE));
        }
        let mut known = BaseElement::default();
        // In this order: an element that was edited in place need not be looked up again.
        let new = self.new.stored(&entries.key, entries.new, &mut known)?;
        let old = self.old.stored(&entries.key, entries.old, &mut known)?;
        let key = KeyPair {
            dirs: self,
            trees: [self.old.tree, self.new.tree],
            path,
            old: &old,
        };
        match (&old, &new) {
            (StoredEntry::Bucket(a), StoredEntry::Bucket(b)) if a == b => {
                Ok((Some(*b), key.same_bucket(*b, each)?))
            }
            (_, StoredEntry::Bucket(new)) => {
                let mut flow = key.gone(each);
                if flow.is_continue() {
                    flow = key.bucket_added(*new, each)?;
                }
                Ok((Some(*new).filter(|_| flow.is_continue()), flow))
            }
            (_, StoredEntry::Value(new)) => Ok((None, key.value(new, each))),
            (_, StoredEntry::Nothing) => Ok((None, key.gone(each))),
        }
    }
}

/// One key of both trees.
struct KeyPair<'a, 'b> {
    /// The parent directory.
    dirs: &'b DirPair<'a>,
    /// The old and the new tree.
    trees: [Merged<'a>; 2],
    path: &'b [Vec<u8>],
    /// The entry in the old tree.
    old: &'b StoredEntry<'a>,
}

impl<'b> KeyPair<'_, 'b> {
    fn pending(&self, kind: Kind, bucket: bool) -> Pending<'b> {
        let view = self.trees[1].base.view();
        let is_new = matches!(kind, Kind::Added | Kind::Moved);
        let is_free = matches!(self.old, StoredEntry::Nothing);
        let key = self.path.last().map_or(&[][..], |key| key);
        let remark = match is_new && is_free {
            true if is_leftover(key, view.names) => Some(Remark::Leftover),
            true => self.dirs.check_new_key(self.path, bucket),
            false => None,
        };
        Pending {
            kind,
            path: Cow::Borrowed(self.path),
            bucket,
            old_len: self.old_value().map(|value| value.len() as u64),
            new_len: None,
            remarks: Vec::from_iter(remark),
            from: None,
            sequence: None,
            view,
        }
    }

    fn old_value(&self) -> Option<&'b [u8]> {
        match self.old {
            StoredEntry::Value(stored) => Some(&stored.bytes),
            StoredEntry::Nothing | StoredEntry::Bucket(_) => None,
        }
    }

    /// Reports the deletion of the old entry.
    fn gone(&self, each: &mut Each<'_>) -> ControlFlow<()> {
        match self.old {
            StoredEntry::Value(stored) => each(Change {
                old: Some(&stored.bytes),
                ..Change::of(self.pending(Kind::Deleted, false))
            }),
            StoredEntry::Bucket(ino) => self.bucket_gone(*ino, each),
            StoredEntry::Nothing => CONTINUE,
        }
    }

    /// Reports the deletion of a bucket. A moved bucket is reported at its destination instead.
    fn bucket_gone(&self, ino: Ino, each: &mut Each<'_>) -> ControlFlow<()> {
        if self.trees[1].is_linked(ino) {
            return CONTINUE;
        }
        each(Change {
            gone: Some(ino),
            ..Change::of(self.pending(Kind::Deleted, true))
        })
    }

    /// Reports the new value, if it differs from the old one.
    fn value(&self, new: &Stored<'_>, each: &mut Each<'_>) -> ControlFlow<()> {
        if let StoredEntry::Bucket(ino) = self.old {
            self.bucket_gone(*ino, each)?;
        }
        let old = self.old_value();
        if old == Some(&*new.bytes) {
            return CONTINUE;
        }
        let kind = match old {
            Some(_) => Kind::Changed,
            None => Kind::Added,
        };
        let mut pending = Pending {
            new_len: Some(new.bytes.len() as u64),
            ..self.pending(kind, false)
        };
        // A leftover file should be deleted, so its content needs no warning.
        if !pending.remarks.contains(&Remark::Leftover) {
            pending.remarks.extend(remarks(old, &new.bytes, new.note));
            let key = self.path.last().map_or(&[][..], |key| key);
            if old.is_none() && pending.remarks.contains(&Remark::EndsInNewline) {
                let is_odd = self.dirs.new.is_newline_odd(key, &new.bytes);
                pending
                    .remarks
                    .retain(|r| is_odd || *r != Remark::EndsInNewline);
            }
        }
        each(Change {
            old,
            new: Some(&new.bytes),
            ..Change::of(pending)
        })
    }

    /// Reports a new sequence number of a bucket that stays.
    fn same_bucket(&self, ino: Ino, each: &mut Each<'_>) -> Result<ControlFlow<()>> {
        let [old, new] = self.trees;
        let Some(sequences) = different([sequence(old, ino)?, sequence(new, ino)?]) else {
            return Ok(CONTINUE);
        };
        Ok(each(Change::of(Pending {
            sequence: Some(sequences),
            ..self.pending(Kind::Changed, true)
        })))
    }

    /// Reports that the bucket `ino` is new here.
    fn bucket_added(&self, ino: Ino, each: &mut Each<'_>) -> Result<ControlFlow<()>> {
        let [old, new] = self.trees;
        let now = sequence(new, ino)?;
        let pending = if old.kind(ino)?.is_some() && old.is_linked(ino) {
            let from = old.path(ino).unwrap_or_default();
            Pending {
                from: Some(from.into_iter().map(Cow::into_owned).collect()),
                sequence: different([sequence(old, ino)?, now]),
                ..self.pending(Kind::Moved, true)
            }
        } else {
            let mut pending = self.pending(Kind::Added, true);
            if let StoredEntry::Bucket(gone) = self.old {
                let was = sequence(old, *gone)?;
                pending
                    .remarks
                    .extend((was > now).then_some(Remark::SequenceLost(was)));
            }
            Pending {
                sequence: different([0, now]),
                ..pending
            }
        };
        Ok(each(Change::of(Pending {
            old_len: None,
            ..pending
        })))
    }
}

/// Returns the sequence number of a bucket.
fn sequence(tree: Merged<'_>, ino: Ino) -> Result<u64> {
    let base = || Ok(tree.base.dir(ino)?.map_or(0, |dir| dir.bucket.sequence()));
    new_sequence(tree, ino)?.map_or_else(base, Ok)
}

fn different(sequences: [u64; 2]) -> Option<[u64; 2]> {
    (sequences[0] != sequences[1]).then_some(sequences)
}
