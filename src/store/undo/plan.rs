//! An undo as a value: its edits for the writer, its changes for a diff, and its conflicts.
//!
//! The edits are not staged. They stream from the record to the writer.

use std::borrow::Cow;
use std::ops::RangeInclusive;

use super::delta::{BucketId, Delta, PlaceContent, PlaceId, ROOT};
use super::merge::{
    Counterpart, DeletedMoves, MergedBucket, UndoDecision, UndoDecisions, UndoSkipReason, Veto,
    merge,
};
use crate::bolt::{BucketEdit, Changes, Edit, Edits, Element, Error, Result, Snapshot, Source};
use crate::fs::overlay::diff::pending::{SequenceChange, SequenceRaises};
use crate::fs::overlay::{Change, ChangeKind, Pending, ViewOptions};
use crate::fs::vfs::BucketMove;

/// The undo of a commit, or of a range of commits, in one state of a database.
pub struct UndoPlan {
    transactions: RangeInclusive<u64>,
    delta: Delta,
    state: Snapshot,
    merged: UndoDecisions,
}

/// A change that is not taken back.
pub struct Skipped {
    /// The keys from the root down, as before the commit.
    pub path: Vec<Vec<u8>>,
    /// The change.
    pub change: SkippedChange,
    /// The reason.
    pub reason: UndoSkipReason,
}

/// The kind of a skipped change.
pub enum SkippedChange {
    /// A key or bucket was added, changed or deleted.
    Entry,
    /// The bucket was moved to this path.
    Move(Vec<Vec<u8>>),
    /// The bucket had this sequence.
    Sequence(u64),
}

impl UndoPlan {
    /// Plans the undo of `delta` in `state`.
    pub fn new(delta: Delta, state: &Snapshot, deleted_moves: DeletedMoves) -> UndoPlan {
        UndoPlan::with_progress(delta, state, deleted_moves, &|| {})
    }

    /// Like [`new`](Self::new), and calls `tick` for each of the [`Delta::place_count`] places.
    pub fn with_progress(
        delta: Delta,
        state: &Snapshot,
        deleted_moves: DeletedMoves,
        tick: &dyn Fn(),
    ) -> UndoPlan {
        let merged = merge(&delta, state, deleted_moves, &|_, _| None, tick);
        UndoPlan { transactions: delta.txid..=delta.txid, delta, state: state.clone(), merged }
    }

    /// Declares that the plan's delta has the changes of all these `transactions`.
    pub(super) fn standing_for(self, transactions: RangeInclusive<u64>) -> UndoPlan {
        UndoPlan { transactions, ..self }
    }

    /// Returns the result of a range without the changes that have a `veto`. Its steps have already
    /// judged the deleted moves.
    pub(super) fn merged_again(self, veto: Veto<'_>) -> UndoPlan {
        let merged = merge(&self.delta, &self.state, DeletedMoves::Restore, veto, &|| {});
        UndoPlan { merged, ..self }
    }

    pub(super) fn delta(&self) -> &Delta {
        &self.delta
    }

    pub(super) fn decision(&self, at: PlaceId) -> UndoDecision {
        self.merged.decisions[at]
    }

    /// Returns the entry that the database has at `at`, before the undo.
    pub(super) fn current(&self, at: PlaceId) -> Result<Option<Element<'_>>> {
        let place = &self.delta.places[at];
        match self.bucket(place.parent).counterpart {
            Counterpart::Stored { at, .. } => {
                self.state.bucket(at).get(self.delta.bytes(place.key))
            }
            _ => Ok(None),
        }
    }

    /// Returns the first and the last transaction that is undone.
    pub fn transactions(&self) -> RangeInclusive<u64> {
        self.transactions.clone()
    }

    /// Returns the transaction of the plan's record.
    pub fn txid(&self) -> u64 {
        self.delta.txid
    }

    /// Returns true if the database has all changes as the commit has left them.
    pub fn is_exact(&self) -> bool {
        self.merged.is_exact
    }

    /// Returns true if the undo changes the database.
    pub fn has_effect(&self) -> bool {
        self.bucket(ROOT).has_edits
    }

    /// Returns the number of entries and sequences that the undo changes.
    pub fn change_count(&self) -> u64 {
        let entries = self.merged.decisions.iter().filter(|&&it| it == UndoDecision::Restore);
        let sequences = self.delta.top_down.iter().filter_map(|&id| self.new_sequence(id));
        (entries.count() + sequences.count()) as u64
    }

    /// Returns the total size in bytes of the keys and values that the undo writes.
    pub(in crate::store) fn bytes_to_write(&self) -> u64 {
        let mut total = 0;
        for (at, place) in self.delta.places.iter().enumerate() {
            if let PlaceContent::Value(old) = place.before
                && self.is_restored(at)
            {
                total += self.delta.bytes(place.key).len() + self.delta.bytes(old).len();
            }
        }
        total as u64
    }

    pub(super) fn record_size(&self) -> u64 {
        self.merged.record_size
    }

    fn bucket(&self, id: BucketId) -> &MergedBucket {
        &self.merged.buckets[id as usize]
    }

    fn is_restored(&self, at: PlaceId) -> bool {
        self.merged.decisions[at] == UndoDecision::Restore
    }

    fn new_sequence(&self, id: BucketId) -> Option<u64> {
        let (old, decision) = self.bucket(id).sequence?;
        (decision == UndoDecision::Restore).then_some(old)
    }

    /// Iterates over the places in the order of their paths. `inner` selects the buckets to enter.
    fn walk(
        &self,
        inner: impl Fn(PlaceId) -> [Option<BucketId>; 2],
    ) -> impl Iterator<Item = PlaceId> {
        let mut stack = vec![self.delta.places_of(ROOT)];
        std::iter::from_fn(move || {
            loop {
                if let Some(at) = stack.last_mut()?.next() {
                    let buckets = inner(at).into_iter().flatten();
                    stack.extend(buckets.map(|id| self.delta.places_of(id)));
                    return Some(at);
                }
                stack.pop();
            }
        })
    }

    /// Iterates over the conflicts. A move is listed once, at its old place.
    pub fn conflicts(&self) -> impl Iterator<Item = Skipped> {
        let delta = &self.delta;
        let places = self.walk(|at| delta.buckets_at(at)).take_while(|_| !self.is_exact());
        places.filter_map(move |at| {
            let UndoDecision::Skip(reason) = self.merged.decisions[at] else {
                return None;
            };
            let change = match (delta.places[at].before, delta.places[at].after) {
                (PlaceContent::Absent, PlaceContent::Bucket(id)) if delta.bucket(id).is_moved() => {
                    return None;
                }
                (PlaceContent::Bucket(id), _) => {
                    delta.moved_to(id).map_or(SkippedChange::Entry, SkippedChange::Move)
                }
                _ => SkippedChange::Entry,
            };
            Some(Skipped { path: delta.path(at), change, reason })
        })
    }

    /// Iterates over the sequences that are not set back. They are no conflicts.
    pub fn kept_sequences(&self) -> impl Iterator<Item = Skipped> {
        self.delta.top_down.iter().filter_map(|&id| {
            let (old, UndoDecision::Skip(reason)) = self.bucket(id).sequence? else {
                return None;
            };
            let path = self.delta.path(self.delta.bucket(id).before?);
            Some(Skipped { path, change: SkippedChange::Sequence(old), reason })
        })
    }

    /// Iterates over the buckets that are moved back, with their old places.
    fn moved_back(&self) -> impl Iterator<Item = (BucketId, PlaceId)> {
        let moved = (0..).zip(&self.delta.buckets).filter(|(_, bucket)| bucket.is_moved());
        moved.filter_map(|(id, bucket)| {
            Some((id, bucket.before.filter(|&at| self.is_restored(at))?))
        })
    }

    pub(super) fn moved_buckets(&self) -> Vec<BucketMove> {
        let paths =
            |(id, at)| Some(BucketMove { from: self.delta.moved_to(id)?, to: self.delta.path(at) });
        self.moved_back().filter_map(paths).collect()
    }

    fn element_offset(&self, id: BucketId) -> Option<u64> {
        match self.bucket(id).counterpart {
            Counterpart::Stored { offset, .. } => Some(offset),
            _ => None,
        }
    }

    /// Returns the bucket that is at `at` after the undo, if the undo puts it there or edits it.
    fn edited_bucket(&self, at: PlaceId) -> Option<BucketId> {
        if self.is_restored(at) {
            return self.delta.places[at].before.bucket();
        }
        self.delta.buckets_at(at).into_iter().flatten().find(|&id| self.bucket(id).has_edits)
    }

    /// Returns the input of the commit.
    pub fn changes(&self) -> Changes<'_> {
        let moved = self.moved_back().filter_map(|(id, _)| self.element_offset(id)).collect();
        Changes { edits: self.edits(ROOT), moved }
    }

    /// Fails if zeros were read in place of bytes of the record. Call this before the meta page.
    pub(in crate::store) fn verify_record(&self) -> Result<()> {
        if self.delta.record.has_lost_any() {
            return Err(Error::other("not all of the undo record can be read"));
        }
        Ok(())
    }

    fn edits(&self, id: BucketId) -> Edits<'_> {
        Box::new(self.delta.places_of(id).filter_map(move |at| {
            let place = &self.delta.places[at];
            let edit = match (self.edited_bucket(at), place.before) {
                (Some(id), _) => self.bucket_edit(at, id),
                (None, _) if !self.is_restored(at) => return None,
                (None, PlaceContent::Value(old)) => Ok(Edit::Put(self.delta.bytes(old).into())),
                (None, _) => Ok(Edit::Delete),
            };
            Some(edit.map(|edit| (self.delta.bytes(place.key).into(), edit)))
        }))
    }

    fn bucket_edit(&self, at: PlaceId, id: BucketId) -> Result<Edit<'_>> {
        let source = match self.element_offset(id) {
            Some(offset) if self.is_restored(at) => Source::Moved(self.state.element_at(offset)?),
            Some(_) => Source::Existing,
            None => Source::New,
        };
        let (sequence, edits) = (self.new_sequence(id), self.edits(id));
        Ok(Edit::Bucket(BucketEdit { source, sequence, edits }))
    }

    /// Calls `each` with the changes that the undo makes, as a mount lists its pending changes.
    pub fn for_each_change(
        &self,
        view: &ViewOptions,
        each: &mut dyn FnMut(Change<'_>),
    ) -> Result<()> {
        for at in self.walk(|at| [self.edited_bucket(at), None]) {
            let path = self.delta.path(at);
            let pending = Pending {
                kind: ChangeKind::Deleted,
                path: Cow::Borrowed(&path),
                bucket: true,
                old_len: None,
                new_len: None,
                warnings: Vec::new(),
                from: None,
                sequence: None,
                raises: SequenceRaises::default(),
                view,
            };
            if self.is_restored(at) {
                if let [_, Some(_created)] = self.delta.buckets_at(at) {
                    each(Change::of(pending.clone()));
                }
                self.value_change(at, pending.clone())?.into_iter().for_each(&mut *each);
            }
            self.bucket_change(at, pending).into_iter().for_each(&mut *each);
        }
        self.verify_record()
    }

    fn value_change<'a>(&'a self, at: PlaceId, pending: Pending<'a>) -> Result<Option<Change<'a>>> {
        let place = &self.delta.places[at];
        let old = match self.bucket(place.parent).counterpart {
            Counterpart::Stored { at, .. } if place.after.is_value() => {
                self.state.bucket(at).value(self.delta.bytes(place.key))?
            }
            _ => None,
        };
        let (kind, new) = match (old, place.before) {
            (None, PlaceContent::Value(new)) => (ChangeKind::Added, Some(self.delta.bytes(new))),
            (Some(_), PlaceContent::Value(new)) => {
                (ChangeKind::Changed, Some(self.delta.bytes(new)))
            }
            (Some(_), _) => (ChangeKind::Deleted, None),
            (None, _) => return Ok(None),
        };
        let [old_len, new_len] = [old, new].map(|value| value.map(|value| value.len() as u64));
        let pending = Pending { kind, bucket: false, old_len, new_len, ..pending };
        Ok(Some(Change { old, new, ..Change::of(pending) }))
    }

    fn bucket_change<'a>(&self, at: PlaceId, pending: Pending<'a>) -> Option<Change<'a>> {
        let id = self.edited_bucket(at)?;
        let is_restored = self.is_restored(at);
        let (kind, current) = match self.bucket(id).counterpart {
            Counterpart::Stored { at, .. } if is_restored => (ChangeKind::Moved, at.sequence),
            Counterpart::Stored { at, .. } => (ChangeKind::Changed, at.sequence),
            _ => (ChangeKind::Added, 0),
        };
        let sequence = self.new_sequence(id).map(|new| SequenceChange { old: current, new });
        let pending = Pending { kind, sequence, from: self.delta.moved_to(id), ..pending };
        (is_restored || sequence.is_some()).then(|| Change::of(pending))
    }
}
