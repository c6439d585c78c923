//! Decides which changes of a commit are taken back: a three-way merge with the current state.
//!
//! Each place is judged by itself, and the changes that depend on a conflict are then left out too.
//! This keeps an invariant: a value disappears only if the commit has stored that very value, and
//! if it cannot be a moved value whose old key is not restored. Likewise, a deleted key comes back
//! only if it cannot be a moved value that a later transaction has deleted.

use std::collections::HashSet;

use super::delta::{BucketId, ChangedPlace, Delta, PlaceContent, PlaceId, ROOT};
use super::format::entry_size;
use crate::bolt::{Bucket, BucketRef, Element, Result, Snapshot};
use crate::fs::journal::{BucketMark, whole_mark};

/// The reason why a change is not taken back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UndoSkipReason {
    /// A later transaction has changed the same entry.
    Changed,
    /// A later transaction has deleted a bucket above the entry.
    BucketGone,
    /// The bucket to remove has later writes.
    NotEmpty,
    /// The change belongs to a move or a bucket that has a conflict.
    Dependent,
    /// The key may be the last holder of a moved value.
    HoldsMovedValue,
    /// The key may have been moved, and a later transaction has deleted it at its new place.
    MovedValueDeleted,
    /// The database cannot be read or edited here.
    Damaged,
}

/// The decision for one place, or for one sequence.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum UndoDecision {
    /// The database needs no edit here.
    Unchanged,
    Restore,
    Skip(UndoSkipReason),
}

/// The counterpart in the database of a bucket of the record.
#[derive(Clone, Copy)]
pub(super) enum Counterpart {
    /// This bucket, whose element is at `offset`.
    Stored {
        at: BucketRef,
        offset: u64,
    },
    /// None, because the undo creates the bucket.
    New,
    Gone,
    Damaged,
}

/// The outcome for one bucket.
#[derive(Clone, Copy)]
pub(super) struct MergedBucket {
    pub counterpart: Counterpart,
    /// The sequence before the commit, if it matters, and the decision on it.
    pub sequence: Option<(u64, UndoDecision)>,
    /// The undo changes the sequence, or an entry at any depth.
    pub has_edits: bool,
    /// Nothing in the bucket is taken back.
    is_blocked: bool,
}

/// The outcome of a merge, with the indexes of its [`Delta`].
pub(super) struct UndoDecisions {
    pub decisions: Vec<UndoDecision>,
    pub buckets: Vec<MergedBucket>,
    /// The database has all changes as the commit has left them.
    pub is_exact: bool,
    /// An estimate of the size of the undo's own record, in bytes.
    pub record_size: u64,
}

/// The treatment of a key that may have been moved, and was deleted at its new place. Two unrelated
/// keys with one value look like a move, too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeletedMoves {
    /// The old key is a conflict.
    Conflict,
    /// The old key is restored, as with `--force`.
    Restore,
}

/// A function that returns a reason from outside the commit not to restore a place.
pub(super) type Veto<'a> = &'a dyn Fn(&Delta, PlaceId) -> Option<UndoSkipReason>;

/// Merges the inverse of `delta` into `state`. A change with a `veto` is a conflict like any other.
/// Calls `tick` for each place.
pub(super) fn merge(
    delta: &Delta,
    state: &Snapshot,
    deleted_moves: DeletedMoves,
    veto: Veto<'_>,
    tick: &dyn Fn(),
) -> UndoDecisions {
    let counterpart = Counterpart::New;
    let bucket = MergedBucket { counterpart, sequence: None, has_edits: false, is_blocked: false };
    let mut merge = Merge {
        delta,
        state,
        result: UndoDecisions {
            decisions: vec![UndoDecision::Unchanged; delta.places.len()],
            buckets: vec![bucket; delta.buckets.len()],
            is_exact: true,
            record_size: 0,
        },
        sound_pages: HashSet::new(),
        todo: Vec::new(),
        deleted_values: HashSet::new(),
    };
    merge.find_buckets();
    let places = delta.top_down.iter().flat_map(|&id| delta.places_of(id));
    for at in places.filter(|&at| delta.places[at].is_changed()) {
        tick();
        let decision = match merge.decide(&delta.places[at]) {
            Ok(UndoDecision::Restore) => {
                veto(delta, at).map_or(UndoDecision::Restore, UndoDecision::Skip)
            }
            Ok(decision) => decision,
            Err(_) => UndoDecision::Skip(UndoSkipReason::Damaged),
        };
        merge.result.decisions[at] = decision;
        merge.result.is_exact &= decision == UndoDecision::Restore;
        if let UndoDecision::Skip(_) = decision {
            merge.todo.push(at);
        }
    }
    if deleted_moves == DeletedMoves::Conflict && !merge.deleted_values.is_empty() {
        merge.skip_sources_of_deleted_values();
    }
    if !merge.todo.is_empty() {
        merge.skip_dependents();
    }
    for &id in delta.top_down.iter().rev() {
        merge.finish_bucket(id);
    }
    merge.result
}

struct Merge<'a> {
    delta: &'a Delta,
    state: &'a Snapshot,
    result: UndoDecisions,
    /// The pages that are known to be sorted, which the writer requires.
    sound_pages: HashSet<u64>,
    /// The skipped places whose dependents are not skipped yet.
    todo: Vec<PlaceId>,
    /// The [`fingerprint`]s of the values that the commit has stored, and whose keys are gone.
    deleted_values: HashSet<u64>,
}

impl<'a> Merge<'a> {
    fn bucket(&mut self, id: BucketId) -> &mut MergedBucket {
        &mut self.result.buckets[id as usize]
    }

    fn stored(&self, id: BucketId) -> Option<Bucket<'a>> {
        match self.result.buckets[id as usize].counterpart {
            Counterpart::Stored { at, .. } => Some(self.state.bucket(at)),
            _ => None,
        }
    }

    /// Returns the entry that the database has at `place`.
    fn current(&mut self, place: &ChangedPlace) -> Result<Option<Element<'a>>> {
        let Some(parent) = self.stored(place.parent) else {
            return Ok(None);
        };
        let key = self.delta.bytes(place.key);
        let verified = parent.verify_path(key, |page| !self.sound_pages.insert(page));
        verified.inspect_err(|_| self.sound_pages.clear())?;
        parent.get(key)
    }

    /// Looks up each bucket where the commit has left it.
    fn find_buckets(&mut self) {
        let delta = self.delta;
        self.bucket(ROOT).counterpart =
            Counterpart::Stored { at: self.state.root_ref(), offset: 0 };
        for (id, bucket) in (0..).zip(&delta.buckets) {
            if let Some(at) = bucket.after {
                self.bucket(id).counterpart = self.bucket_at(&delta.places[at]);
            }
        }
    }

    fn bucket_at(&mut self, place: &ChangedPlace) -> Counterpart {
        match (self.bucket(place.parent).counterpart, self.current(place)) {
            (Counterpart::Damaged, _) | (_, Err(_)) => Counterpart::Damaged,
            (_, Ok(Some(element))) if element.is_bucket() => {
                let stored = |at| Counterpart::Stored { at, offset: element.offset };
                self.state.bucket_ref(&element).map_or(Counterpart::Damaged, stored)
            }
            _ => Counterpart::Gone,
        }
    }

    /// Decides the change at `place` by itself. The home of its bucket is already decided.
    fn decide(&mut self, place: &ChangedPlace) -> Result<UndoDecision> {
        let delta = self.delta;
        let current = self.current(place)?;
        let value = current.filter(|element| !element.is_bucket()).map(|element| element.value);
        let is_bucket = current.is_some() && value.is_none();
        let parent = self.bucket(place.parent).counterpart;
        if matches!(parent, Counterpart::Damaged) {
            return Ok(UndoDecision::Skip(UndoSkipReason::Damaged));
        }
        if let (PlaceContent::Value(mark), None) = (place.after, value) {
            self.deleted_values.insert(fingerprint(delta, place, mark));
        }
        match (parent, place.before) {
            (_, PlaceContent::Absent) if current.is_none() => return Ok(UndoDecision::Unchanged),
            (_, PlaceContent::Value(old)) if value == Some(delta.bytes(old)) => {
                return Ok(UndoDecision::Unchanged);
            }
            (Counterpart::Gone, _) => return Ok(UndoDecision::Skip(UndoSkipReason::BucketGone)),
            _ => {}
        }
        let is_as_committed = match place.after {
            PlaceContent::Absent => current.is_none(),
            PlaceContent::Value(mark) => value.map(whole_mark) == Some(mark),
            // The content of a moved bucket is compared at its old place.
            PlaceContent::Bucket(id) if delta.bucket(id).is_moved() => is_bucket,
            PlaceContent::Bucket(id) if is_bucket && self.has_later_writes(id)? => {
                return Ok(UndoDecision::Skip(UndoSkipReason::NotEmpty));
            }
            PlaceContent::Bucket(_) => is_bucket,
        };
        // A bucket does not build on the entry that it replaces, so that entry may be gone.
        let has_room = is_as_committed || current.is_none();
        let can_restore = match place.before {
            PlaceContent::Bucket(id) if delta.bucket(id).is_moved() => {
                has_room && self.fits_mark(id)?
            }
            PlaceContent::Bucket(id) if !has_room && is_bucket => {
                // The deleted bucket was created again. Its old entries go into the new one.
                self.bucket(id).counterpart = self.bucket_at(place);
                return Ok(UndoDecision::Unchanged);
            }
            PlaceContent::Bucket(_) => has_room,
            PlaceContent::Absent | PlaceContent::Value(_) => is_as_committed,
        };
        if !can_restore {
            return Ok(UndoDecision::Skip(UndoSkipReason::Changed));
        }
        let key = delta.bytes(place.key);
        self.result.record_size += entry_size(key, value, place.before.is_value());
        Ok(UndoDecision::Restore)
    }

    /// Returns true if the bucket `id` exists, and has its recorded fingerprint.
    fn fits_mark(&self, id: BucketId) -> Result<bool> {
        let pair = self.delta.bucket(id).mark.zip(self.stored(id));
        pair.map_or(Ok(false), |(mark, stored)| mark.matches(stored))
    }

    /// Returns true if the created bucket `id` has another sequence, or has gained an entry.
    fn has_later_writes(&self, id: BucketId) -> Result<bool> {
        let delta = self.delta;
        let mut known = delta.places[delta.places_of(id)].iter();
        // Both are in key order.
        for element in self.stored(id).iter().flat_map(Bucket::iter) {
            let key = element?.key;
            if !known.any(|place| delta.bytes(place.key) == key) {
                return Ok(true);
            }
        }
        Ok(!self.fits_mark(id)?)
    }

    fn skip(&mut self, at: PlaceId, reason: UndoSkipReason) {
        if self.result.decisions[at] == UndoDecision::Restore {
            self.result.decisions[at] = UndoDecision::Skip(reason);
            self.todo.push(at);
        }
    }

    /// Skips each deleted key whose value the commit has stored under a key that is gone since.
    fn skip_sources_of_deleted_values(&mut self) {
        let delta = self.delta;
        for (at, place) in delta.places.iter().enumerate() {
            // A move deletes its source.
            if place.after.is_value() {
                continue;
            }
            if old_fingerprint(delta, at).is_some_and(|it| self.deleted_values.contains(&it)) {
                self.skip(at, UndoSkipReason::MovedValueDeleted);
            }
        }
    }

    /// Skips all changes that depend on those in `todo`. A place is queued at most once.
    fn skip_dependents(&mut self) {
        let delta = self.delta;
        let mut created = Holders::among(delta, |place| !place.before.is_value());
        let mut overwritten = Holders::among(delta, |place| place.before.is_value());
        while let Some(at) = self.todo.pop() {
            let place = &delta.places[at];
            // A move is taken back at both of its ends, or at neither.
            let new_place = place.before.bucket().and_then(|id| delta.bucket(id).after);
            let old_place = place.after.bucket().and_then(|id| delta.bucket(id).before);
            for end in [new_place, old_place].into_iter().flatten() {
                self.skip(end, UndoSkipReason::Dependent);
            }
            if place.before != PlaceContent::Absent {
                self.block_buckets_at(at);
            }
            // A move of a key creates its target, or deletes its source.
            if let Some(value) = old_fingerprint(delta, at) {
                let mut holders = created.take(value);
                if !place.after.is_value() {
                    holders.extend(overwritten.take(value));
                }
                for holder in holders {
                    self.skip(holder, UndoSkipReason::HoldsMovedValue);
                }
            }
            // The entry stays, so its bucket cannot be removed.
            let parent = delta.bucket(place.parent);
            if let Some(home) = parent.after.filter(|_| parent.is_created()) {
                self.skip(home, UndoSkipReason::NotEmpty);
            }
        }
    }

    /// Skips all changes below the buckets whose home is `at`.
    fn block_buckets_at(&mut self, at: PlaceId) {
        let delta = self.delta;
        let mut buckets: Vec<_> = delta.buckets_at(at).into_iter().flatten().collect();
        while let Some(id) = buckets.pop() {
            if std::mem::replace(&mut self.bucket(id).is_blocked, true) {
                continue;
            }
            for at in delta.places_of(id) {
                self.skip(at, UndoSkipReason::Dependent);
                buckets.extend(delta.buckets_at(at).into_iter().flatten());
            }
        }
    }

    /// Decides the sequence of the bucket `id`, and passes its edits up. Its children are finished.
    fn finish_bucket(&mut self, id: BucketId) {
        let delta = self.delta;
        let sequence = match delta.bucket(id).old_sequence {
            Some(old) => Some((old, self.decide_sequence(id, old))),
            None => self.sequence_for_restored_ids(id).map(|old| (old, UndoDecision::Restore)),
        };
        let has_edits = self.bucket(id).has_edits
            || matches!(sequence, Some((_, UndoDecision::Restore)))
            || self.result.decisions[delta.places_of(id)].contains(&UndoDecision::Restore);
        *self.bucket(id) = MergedBucket { sequence, has_edits, ..*self.bucket(id) };
        if let Some(home) = delta.bucket(id).home() {
            self.bucket(delta.places[home].parent).has_edits |= has_edits;
        }
    }

    /// Decides whether the bucket `id` gets back the sequence `old`, which the commit has changed.
    ///
    /// A sequence is lowered only if the bucket is still as the commit has left it.
    fn decide_sequence(&mut self, id: BucketId, old: u64) -> UndoDecision {
        let MergedBucket { counterpart, is_blocked, .. } = *self.bucket(id);
        let is_as_committed =
            matches!(counterpart, Counterpart::New) || self.fits_mark(id).unwrap_or(false);
        self.result.is_exact &= is_as_committed;
        let current = match counterpart {
            _ if is_blocked => return UndoDecision::Skip(UndoSkipReason::Dependent),
            Counterpart::Gone => return UndoDecision::Skip(UndoSkipReason::BucketGone),
            Counterpart::Damaged => return UndoDecision::Skip(UndoSkipReason::Damaged),
            Counterpart::New => 0,
            Counterpart::Stored { at, .. } => at.sequence,
        };
        // Raising a sequence loses nothing. Lowering it makes the application reuse IDs, so none of
        // these may stay in use.
        let decisions = &self.result.decisions[self.delta.places_of(id)];
        let keeps_entry =
            decisions.iter().any(|decision| matches!(decision, UndoDecision::Skip(_)));
        if current == old {
            UndoDecision::Unchanged
        } else if current < old || (is_as_committed && !keeps_entry) {
            UndoDecision::Restore
        } else {
            UndoDecision::Skip(UndoSkipReason::Changed)
        }
    }

    /// Returns the sequence that the commit has left alone in the bucket `id`, if it is lower now
    /// and the bucket gets a deleted entry back.
    fn sequence_for_restored_ids(&self, id: BucketId) -> Option<u64> {
        let BucketMark::Sequence(old) = self.delta.bucket(id).mark? else {
            return None;
        };
        let comes_back = |at: PlaceId| {
            self.result.decisions[at] == UndoDecision::Restore
                && self.delta.places[at].after == PlaceContent::Absent
        };
        (self.stored(id)?.sequence() < old && self.delta.places_of(id).any(comes_back))
            .then_some(old)
    }
}

/// Identifies the value with `mark` at `place`. Empty values are all alike, so the key stands in.
pub(super) fn fingerprint(delta: &Delta, place: &ChangedPlace, mark: u64) -> u64 {
    if mark == whole_mark(&[]) { !whole_mark(delta.bytes(place.key)) } else { mark }
}

/// Returns the [`fingerprint`] of the value that `at` had before the commit, if it had one.
pub(super) fn old_fingerprint(delta: &Delta, at: PlaceId) -> Option<u64> {
    let place = &delta.places[at];
    let PlaceContent::Value(old) = place.before else {
        return None;
    };
    Some(fingerprint(delta, place, whole_mark(delta.bytes(old))))
}

/// Returns the [`fingerprint`] of the value that the commit has stored at `at`, if any.
pub(super) fn new_fingerprint(delta: &Delta, at: PlaceId) -> Option<u64> {
    let place = &delta.places[at];
    let PlaceContent::Value(mark) = place.after else {
        return None;
    };
    Some(fingerprint(delta, place, mark))
}

/// Places at which the commit has stored a value, ordered by its [`fingerprint`].
struct Holders(Vec<(u64, Option<PlaceId>)>);

impl Holders {
    fn among(delta: &Delta, is_wanted: fn(&ChangedPlace) -> bool) -> Holders {
        let wanted = delta.changed_places().filter(|&at| is_wanted(&delta.places[at]));
        let mut holders: Vec<_> =
            wanted.filter_map(|at| Some((new_fingerprint(delta, at)?, Some(at)))).collect();
        holders.sort_unstable();
        Holders(holders)
    }

    /// Removes and returns the places with the fingerprint `value`.
    fn take(&mut self, value: u64) -> Vec<PlaceId> {
        let first = self.0.partition_point(|&(other, _)| other < value);
        let equal = self.0[first..].iter_mut().take_while(|(other, _)| *other == value);
        equal.map_while(|(_, at)| at.take()).collect()
    }
}
