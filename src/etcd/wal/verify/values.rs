//! Finds values that have changed on the disk, by comparing them with the puts of the WAL.
//!
//! A record that a request of the WAL created has the value of one of its puts, whatever the
//! outcome of all other requests was. So no request needs to be evaluated. The records are matched
//! with puts from the newest backwards, each with the latest put that is left, which never fails
//! for an intact record of the WAL's time. A record without a match is changed or is older than the
//! WAL. It counts as changed if a put has its key and length, and one of these rules out its age:
//!
//! 1. The WAL begins with the cluster, and has a put for every record.
//! 2. `WITNESSES` earlier records are *witnesses*: each has the value of exactly one put, which
//!    is unconditional or names the key's revision. An older record matches only by a failed
//!    repetition of its request. Clients repeat "create if missing", but rarely such a put.
//! 3. The put cannot have failed, and no record has its value.
//!
//! For example, the only put of `k` in the WAL is unconditional, is applied, and has the value `abc`.
//! The only record of `k` has `abd`. By rule 3, that record has changed.

use std::cell::Cell;
use std::collections::HashMap;

use super::applied_state::AppliedState;
use super::records::Records;
use crate::etcd::mvcc::record::{Record, RecordKey};
use crate::etcd::wal::entry::EntryData;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::request::{CompareOperator, CompareTarget, Operation, Request, Txn};

/// The number of witnesses after which every record counts as created by the WAL.
const WITNESSES: usize = 3;
/// The number of times, on average, that the search may compare each put. Many records of one key
/// without a match would otherwise take quadratic time.
const VISITS_PER_PUT: usize = 64;

/// A record whose value is not the one that etcd wrote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChangedValue {
    pub record: RecordKey,
    /// The last entry that can have written the record.
    pub entry: u64,
}

/// A put of the WAL.
#[derive(Clone, Copy)]
struct Attempt<'a> {
    /// The raft index.
    index: u64,
    value: &'a [u8],
    /// A record with this value is a witness, if no other put has the value.
    can_witness: bool,
    /// Only an alarm or a missing permission makes the put fail.
    is_unconditional: bool,
}

/// The puts of the selected run of a WAL.
#[derive(Default)]
struct Attempts<'a> {
    /// By key and length of the value, in raft order.
    by_length: HashMap<(&'a [u8], usize), Vec<Attempt<'a>>>,
    /// The indexes of the puts with `ignore_value`, by key.
    ignoring_value: HashMap<&'a [u8], Vec<u64>>,
    /// The indexes of the entries that raise or disarm an alarm.
    alarms: Vec<u64>,
    switches_auth: bool,
    /// The first put was applied to an empty etcd.
    starts_empty: bool,
    visits_left: Cell<usize>,
}

/// A record, and the latest put of its key and length that can have created it.
struct Match<'a> {
    record: Record<'a>,
    attempt: Attempt<'a>,
    /// A later put with `ignore_value` may have created the record, and copied the value.
    may_be_copy: bool,
}

impl Match<'_> {
    fn is_equal(&self) -> bool {
        self.record.kv.value == self.attempt.value
    }

    /// Returns the lowest revision at which the value can have been written.
    fn written_from(&self) -> i64 {
        if self.may_be_copy {
            self.record.kv.create_revision
        } else {
            self.record.key.revision.main
        }
    }
}

/// Returns the changed values of `records`, in revision order. `last_foreign_revision` belongs to
/// the last put whose key the WAL does not name. `applied` is `None` if records may be missing.
///
/// The module's comment has the three rules. As an example of rule 2, the records of revisions 101,
/// 102 and 103 are witnesses. The record of `k` at revision 110 has `abd`, and the only put of `k`
/// has `abc`. The WAL reaches back to the witnesses, so it has the put of revision 110, and the
/// value has changed. This conclusion is wrong if all four records are older than the WAL, and the
/// puts that match the witnesses are failed repetitions of earlier requests.
pub fn find_changed<'a>(
    wal: &Wal<'a>,
    records: &Records<'a>,
    last_foreign_revision: Option<i64>,
    applied: Option<&AppliedState>,
) -> Vec<ChangedValue> {
    let attempts = Attempts::read(wal);
    let (mut matches, has_matched_all) =
        attempts.match_backwards(records.all(), last_foreign_revision);
    if matches.iter().all(Match::is_equal) {
        return Vec::new();
    }
    matches.reverse();
    let witnesses = attempts.first_witnesses(&matches, applied);

    let mut changed = Vec::new();
    for matched in matches.iter().filter(|matched| !matched.is_equal()) {
        let is_written_by_wal = if attempts.starts_empty && has_matched_all {
            // Rule 1: no record is older than the WAL.
            true
        } else if let Some(last_witness) = witnesses.get(WITNESSES - 1)
            && last_witness.record.key.revision.main < matched.written_from()
        {
            // Rule 2: the value is newer than records that the WAL has created.
            true
        } else if let Some(applied) = applied {
            // Rule 3: the put has created a record, and no record has its value.
            attempts.has_succeeded(matched, applied, &witnesses)
                && attempts.is_value_missing(matched, records)
        } else {
            // Rule 3 does not apply, because the record of the put may be among the missing ones.
            false
        };
        if is_written_by_wal {
            changed.push(ChangedValue { record: matched.record.key, entry: matched.attempt.index });
        }
    }
    changed
}

impl<'a> Attempts<'a> {
    fn read(wal: &Wal<'a>) -> Attempts<'a> {
        let skipped = wal.last_unverifiable(u64::MAX);
        let is_first_run = wal.range().is_some_and(|run| run.first == 1);
        let mut attempts = Attempts {
            starts_empty: wal.begins_with_cluster() && is_first_run && skipped == 0,
            ..Attempts::default()
        };
        for entry in wal.after(skipped) {
            let EntryData::Request(data) = entry.content else {
                continue;
            };
            let index = entry.index;
            match Request::read_or_unknown(data) {
                Request::Alarm { .. } => attempts.alarms.push(index),
                Request::Auth(change) => attempts.switches_auth |= change.is_switch(),
                // An unknown request may have written any value.
                Request::Other(_) => {
                    attempts.by_length.clear();
                    attempts.starts_empty = false;
                }
                Request::Nothing
                | Request::V2 { .. }
                | Request::Compact(_)
                | Request::Grant { .. }
                | Request::Revoke(_)
                | Request::ClusterVersion(_)
                | Request::Member(_)
                | Request::Checkpoint(_) => {}
                request @ (Request::Put(_) | Request::Delete(_) | Request::Transaction(_)) => {
                    if let Some(txn) = request.into_txn() {
                        attempts.add(index, &txn);
                    }
                }
            }
        }
        attempts
    }

    fn add(&mut self, index: u64, txn: &Txn<'a>) {
        let can_witness = txn.comparisons.iter().all(|compare| {
            compare.operator == CompareOperator::Equal
                && matches!(compare.with, CompareTarget::Modified(1..))
        });
        let is_plain = txn.comparisons.is_empty()
            && txn.failure.is_empty()
            && matches!(txn.success[..], [Operation::Put(_)]);
        txn.visit(&mut |operation| match operation {
            Operation::Put(put) if put.ignore_value => {
                self.ignoring_value.entry(put.key).or_default().push(index);
            }
            Operation::Put(put) => {
                self.by_length.entry((put.key, put.value.len())).or_default().push(Attempt {
                    index,
                    value: put.value,
                    can_witness,
                    is_unconditional: is_plain && put.lease == 0 && !put.ignore_lease,
                });
                *self.visits_left.get_mut() += VISITS_PER_PUT;
            }
            _ => {}
        });
    }

    /// Spends one visit. Returns false if none is left (see [`VISITS_PER_PUT`]).
    fn try_visit(&self) -> bool {
        let left = self.visits_left.get();
        self.visits_left.set(left.saturating_sub(1));
        left > 0
    }

    fn with_same_length(&self, record: &Record<'a>) -> &[Attempt<'a>] {
        self.by_length.get(&(record.kv.key, record.kv.value.len())).map_or(&[], Vec::as_slice)
    }

    /// Matches `records` with puts, newest first, and stops at a record that no put can have
    /// created. Returns the matches, and whether every record was reached.
    fn match_backwards(
        &self,
        records: &[Record<'a>],
        last_foreign_revision: Option<i64>,
    ) -> (Vec<Match<'a>>, bool) {
        let mut matches = Vec::new();
        // The entry and the revision of the last match. One entry creates one revision.
        let mut matched_index = u64::MAX;
        let mut matched_revision = i64::MAX;
        for &record in records.iter().rev().filter(|stored| !stored.key.is_tombstone) {
            let main = record.key.revision.main;
            if last_foreign_revision.is_some_and(|foreign| main <= foreign) {
                return (matches, false);
            }
            let is_available = |index: u64| {
                index < matched_index || index == matched_index && main == matched_revision
            };
            let attempts =
                leading(self.with_same_length(&record), |attempt| is_available(attempt.index));
            let equal_attempt = attempts
                .iter()
                .rev()
                .take_while(|_| self.try_visit())
                .find(|attempt| attempt.value == record.kv.value);
            // The raft index of the last put with `ignore_value`, which copies the previous value.
            let copying_index = self
                .ignoring_value
                .get(record.kv.key)
                .and_then(|indexes| leading(indexes, |&index| is_available(index)).last().copied());
            let attempt = equal_attempt.or(attempts.last());
            let is_cut_short = equal_attempt.is_none() && self.visits_left.get() == 0;
            if is_cut_short || attempt.is_none() && copying_index.is_none() {
                return (matches, false);
            }
            // The later of the two puts leaves the most entries for the older records.
            if let Some(index) = attempt.map(|attempt| attempt.index).max(copying_index) {
                matched_index = index;
                matched_revision = main;
            }
            if let Some(&attempt) = attempt {
                matches.push(Match { record, attempt, may_be_copy: copying_index.is_some() });
            }
        }
        (matches, last_foreign_revision.is_none())
    }

    /// Returns true if the put of `matched` was applied, and cannot have failed.
    fn has_succeeded(
        &self,
        matched: &Match<'a>,
        applied: &AppliedState,
        witnesses: &[&Match<'a>],
    ) -> bool {
        if applied.auth.is_enabled || self.switches_auth {
            return false;
        }
        let attempt = matched.attempt;
        // A put that has succeeded under the same alarms shows that none was active.
        let period = |index| self.alarms.partition_point(|&alarm| alarm < index);
        let is_witnessed = witnesses.len() == WITNESSES
            && witnesses
                .iter()
                .all(|witness| period(witness.attempt.index) == period(attempt.index));
        let had_no_alarm = self.alarms.is_empty() && !applied.has_alarm || is_witnessed;
        had_no_alarm && attempt.is_unconditional && attempt.index <= applied.index
    }

    /// Returns true if the record of `matched` is no copy, and no record has the value of its put.
    fn is_value_missing(&self, matched: &Match<'a>, records: &Records<'a>) -> bool {
        !matched.may_be_copy
            && records
                .values(matched.record.kv.key)
                .all(|value| self.try_visit() && value != matched.attempt.value)
    }

    /// Returns the first witnesses among `matches`, at most [`WITNESSES`].
    fn first_witnesses<'m>(
        &self,
        matches: &'m [Match<'a>],
        applied: Option<&AppliedState>,
    ) -> Vec<&'m Match<'a>> {
        matches
            .iter()
            // A put that the database has not applied cannot have created one of its records.
            .filter(|matched| applied.is_none_or(|state| matched.attempt.index <= state.index))
            .filter(|matched| self.is_witness(matched))
            .take(WITNESSES)
            .collect()
    }

    fn is_witness(&self, matched: &Match<'a>) -> bool {
        let is_no_rival = |other: &Attempt<'a>| {
            other.index == matched.attempt.index || other.value != matched.attempt.value
        };
        let mut candidates = self.with_same_length(&matched.record).iter();
        matched.is_equal()
            && matched.attempt.can_witness
            && !matched.may_be_copy
            && candidates.all(|other| self.try_visit() && is_no_rival(other))
    }
}

/// Returns the `items` for which `is_before` holds, which must all come first.
fn leading<T>(items: &[T], is_before: impl FnMut(&T) -> bool) -> &[T] {
    let (before, _) = items.split_at(items.partition_point(is_before));
    before
}
