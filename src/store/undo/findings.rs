//! Finds the conflicts of a range that none of its steps can see.
//!
//! A step knows only its own commit. Two examples show what it misses:
//!
//! - Commit 1 deletes `bob`, commit 2 stores him again, and the application deletes him. The step
//!   for commit 2 finds its change already undone. The step for commit 1 takes the absence for its
//!   own, and brings `bob` back.
//! - Commit 1 copies `old` to `new`, commit 2 deletes `old`, and the application writes `old`. With
//!   `--partial`, the step for commit 2 cannot restore the value, and the step for commit 1 deletes
//!   its only copy.
//!
//! Each step therefore adds to the [`Findings`], and these veto changes of the combined result.
//! Paths and values are kept as fingerprints, so the memory does not depend on their size.

use std::cell::OnceCell;
use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use super::delta::{Delta, PlaceContent, PlaceId};
use super::directory::RecordFile;
use super::merge::{UndoDecision, UndoSkipReason, fingerprint, new_fingerprint, old_fingerprint};
use super::plan::{SkippedChange, UndoPlan};
use crate::fs::journal::whole_mark;

/// The treatment of a later write that an older commit of a range takes for its own change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MistakenWrites {
    /// A change of the written entry is a conflict.
    Keep,
    /// The older commits are undone over the write, as with `--force`.
    Overwrite,
}

/// The entry at a path. All buckets are alike, because their keys are compared one by one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Entry {
    Absent,
    /// A value with this fingerprint.
    Value(u64),
    Bucket,
}

/// The facts that the steps of a range have found.
pub struct Findings<'a> {
    mistaken_writes: MistakenWrites,
    /// The paths at which a step has found a later write, each with the entry that it has found.
    later_writes: HashMap<u64, Entry>,
    /// The old paths of the buckets that a step could not move back. Such a path is empty because
    /// of the move, not because of a later write.
    moved_away: HashSet<u64>,
    /// The old values that a step could not restore.
    unrestored: HashMap<u64, UnrestoredValue>,
    /// The usable records of the commits after the range.
    later_records: Vec<&'a RecordFile>,
    /// The paths that `later_records` have changed. Few ranges need them.
    later_paths: OnceCell<HashSet<u64>>,
}

#[derive(Default)]
struct UnrestoredValue {
    /// A commit has deleted a key with this value, and not only overwritten it.
    is_deleted: bool,
    /// The number of keys with this value that the result adds, less those that it removes.
    gained_copies: i64,
}

impl<'a> Findings<'a> {
    /// Starts without findings. `later_records` are the usable records after the range.
    pub fn new(later_records: Vec<&'a RecordFile>, mistaken_writes: MistakenWrites) -> Self {
        Findings {
            mistaken_writes,
            later_writes: HashMap::new(),
            moved_away: HashSet::new(),
            unrestored: HashMap::new(),
            later_records,
            later_paths: OnceCell::new(),
        }
    }

    /// Adds the findings of `step`. The steps must come newest first.
    pub fn add(&mut self, step: &UndoPlan) {
        if step.is_exact() {
            return;
        }
        let delta = step.delta();
        let notes_writes =
            self.mistaken_writes == MistakenWrites::Keep && !self.is_undone_by_hand(step);
        for at in delta.changed_places() {
            if notes_writes && let Some(entry) = later_write(step, at) {
                self.note_later_write(&delta.path(at), entry);
            }
            if let UndoDecision::Skip(_) = step.decision(at) {
                self.note_unrestored(delta, at);
            }
        }
        let moves = step.conflicts().filter(|it| matches!(it.change, SkippedChange::Move(_)));
        self.moved_away.extend(moves.map(|conflict| path_fingerprint(&conflict.path)));
    }

    /// Returns true if the user has reversed the commit of `step`, for example with `boltfs undo`.
    /// The application leaves no records, so recorded changes are not its writes.
    fn is_undone_by_hand(&self, step: &UndoPlan) -> bool {
        !step.has_effect()
            && changed_paths(step.delta()).all(|path| self.later_paths().contains(&path))
    }

    fn later_paths(&self) -> &HashSet<u64> {
        self.later_paths.get_or_init(|| {
            let mut paths = HashSet::new();
            for delta in self.later_records.iter().copied().filter_map(Delta::read) {
                paths.extend(changed_paths(&delta));
            }
            paths
        })
    }

    fn note_later_write(&mut self, path: &[Vec<u8>], entry: Entry) {
        let is_moved_away = !self.moved_away.is_empty()
            && (1..=path.len()).any(|n| self.moved_away.contains(&path_fingerprint(&path[..n])));
        if !is_moved_away {
            // The note of a newer step stays: it has seen the latest write.
            self.later_writes.entry(path_fingerprint(path)).or_insert(entry);
        }
    }

    fn note_unrestored(&mut self, delta: &Delta, at: PlaceId) {
        if let Some(value) = old_fingerprint(delta, at) {
            self.unrestored.entry(value).or_default().is_deleted |=
                !delta.places[at].after.is_value();
        }
    }

    /// Returns the `result` of all steps without the changes that the findings veto, and without
    /// those that depend on them. These are the conflicts of the returned plan.
    pub fn check(mut self, result: UndoPlan) -> UndoPlan {
        if self.later_writes.is_empty() && self.unrestored.is_empty() {
            return result;
        }
        if !self.unrestored.is_empty() {
            self.count_copies(result.delta());
        }
        result.merged_again(&|delta, at| {
            if self.overwrites_later_write(delta, at) {
                Some(UndoSkipReason::Changed)
            } else if self.removes_moved_value(delta, at) {
                Some(UndoSkipReason::HoldsMovedValue)
            } else {
                None
            }
        })
    }

    /// Counts how many copies of each unrestored value the undo of `result` adds and removes.
    fn count_copies(&mut self, result: &Delta) {
        for at in result.changed_places() {
            let added = old_fingerprint(result, at);
            if let Some(value) = added.and_then(|it| self.unrestored.get_mut(&it)) {
                value.gained_copies += 1;
            }
            let removed = new_fingerprint(result, at);
            if let Some(value) = removed.and_then(|it| self.unrestored.get_mut(&it)) {
                value.gained_copies -= 1;
            }
        }
    }

    fn overwrites_later_write(&self, result: &Delta, at: PlaceId) -> bool {
        let found = self.later_writes.get(&path_fingerprint(&result.path(at)));
        found.is_some_and(|&found| found != old_entry(result, at))
    }

    fn removes_moved_value(&self, result: &Delta, at: PlaceId) -> bool {
        let Some(value) = new_fingerprint(result, at).and_then(|it| self.unrestored.get(&it))
        else {
            return false;
        };
        // A move of a key creates its target, or deletes its source.
        let may_be_moved = !result.places[at].before.is_value() || value.is_deleted;
        may_be_moved && value.gained_copies < 0
    }
}

/// Returns the entry at `at` if `step` shows that a later write has left it there.
///
/// A key with a conflict counts too. Its step keeps the write, but with `--partial` the older steps
/// go on, and one of them may find the key as its own commit has left it. The conflict of a bucket
/// says nothing about the entry at its path, because it may concern the other end of a move.
fn later_write(step: &UndoPlan, at: PlaceId) -> Option<Entry> {
    let delta = step.delta();
    let place = &delta.places[at];
    let is_key = place.before.bucket().is_none() && place.after.bucket().is_none();
    match step.decision(at) {
        UndoDecision::Unchanged => Some(old_entry(delta, at)),
        UndoDecision::Skip(UndoSkipReason::Changed | UndoSkipReason::BucketGone) if is_key => {
            Some(match step.current(at).ok()? {
                None => Entry::Absent,
                Some(element) if element.is_bucket() => Entry::Bucket,
                Some(element) => Entry::Value(fingerprint(delta, place, whole_mark(element.value))),
            })
        }
        UndoDecision::Skip(_) | UndoDecision::Restore => None,
    }
}

/// Iterates over the fingerprints of the paths that `delta` has changed.
fn changed_paths(delta: &Delta) -> impl Iterator<Item = u64> {
    delta.changed_places().map(|at| path_fingerprint(&delta.path(at)))
}

fn path_fingerprint(path: &[Vec<u8>]) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(path)
}

/// Returns the entry that the undo of `delta` leaves at `at`.
fn old_entry(delta: &Delta, at: PlaceId) -> Entry {
    if let PlaceContent::Bucket(_) = delta.places[at].before {
        return Entry::Bucket;
    }
    old_fingerprint(delta, at).map_or(Entry::Absent, Entry::Value)
}
