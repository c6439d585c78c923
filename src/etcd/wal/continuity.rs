//! Decides whether a WAL continues a snapshot.
//!
//! Entry indexes restart in every restored cluster, and a database does not store its cluster ID,
//! which derives from the first members' IDs. The checks are, in order:
//!
//! 1. The WAL reaches the snapshot's `consistent_index`.
//! 2. The WAL's members at that index are the snapshot's members.
//! 3. The entry at that index has the snapshot's term.
//! 4. The entries up to that index can have produced the snapshot. `etcdutl snapshot restore`
//!    reuses the IDs and restarts the terms, so the first three checks can pass for two histories.
//!
//! The checks can only refute. If none does, [`Continuity`] says how much the two have in common.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashSet};
use std::fmt;
use std::ops::RangeInclusive;

use super::alarms::may_have_refused;
use super::answer::Answer;
use super::apply::auth::{Auth, Caller};
use super::apply::rules::minor_version_of;
use super::entry::EntryData;
use super::evaluate::{KeyState, KnownOutcome, Lookup, evaluate};
use super::read::{IndexRange, Wal};
use super::request::{CompareOperator, CompareTarget, KeyRange, Operation, Put, Request, Txn};
use super::timeline::EMPTY_REVISION;
use crate::bolt::Snapshot;
use crate::etcd::meta::Cluster;
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::KeyValue;
use crate::etcd::wal::lineage::is_of_other_log;
use crate::etcd::wal::members::{self, added_member};

/// The number of most recently modified keys that are looked for in the WAL.
const RECENT_KEYS: usize = 10_000;
/// The number of range deletions after which the comparison stops. Each later key is tested against
/// all of them.
const MAX_RANGES: usize = 64;

/// The evidence that a WAL continues a snapshot, when nothing refutes that.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Continuity {
    /// The WAL holds the snapshot's last write.
    SharesWrites,
    /// Members and term agree, but the WAL holds no write from before the snapshot.
    SharesMembers,
}

/// The proof that a WAL belongs to another history than a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mismatch {
    /// The WAL ends before the snapshot's `consistent_index`.
    EndsEarlier {
        /// The last entry of the WAL.
        last: u64,
        /// The last entry of the snapshot.
        applied: u64,
    },
    /// The WAL, of the cluster with this ID, has other members. The ID is 0 if no WAL can be read.
    Members(u64),
    /// The snapshot's last entry has another term in the WAL.
    Term {
        /// The term in the snapshot.
        snapshot: u64,
        /// The term in the WAL.
        wal: u64,
    },
    /// The snapshot covers this entry, but does not reflect its write.
    Write(u64),
    /// The WAL has requests of a user whom neither it nor the snapshot adds.
    Users,
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Mismatch::EndsEarlier { last, applied } => write!(
                f,
                "the WAL ends at entry {last}, and the snapshot is at entry {applied} already"
            ),
            Mismatch::Members(0) => f.write_str("the WAL is missing or unreadable"),
            Mismatch::Members(cluster) => {
                write!(f, "the WAL belongs to cluster {cluster:x}, which has other member IDs")
            }
            Mismatch::Term { snapshot, wal } => write!(
                f,
                "the snapshot's last entry has raft term {snapshot}, but term {wal} in the WAL"
            ),
            Mismatch::Users => f.write_str("the WAL has requests of users that the snapshot lacks"),
            Mismatch::Write(entry) => write!(
                f,
                "the snapshot is newer than WAL entry {entry}, but does not match its write"
            ),
        }
    }
}

/// Checks that `wal` continues `base`. `index` is the latest index of `base`. A gap between the two
/// is left to the replay, which reports it.
pub fn check(base: &Snapshot, index: &Index, wal: &Wal<'_>) -> Result<Continuity, Mismatch> {
    let cluster = Cluster::read(base);
    let applied = cluster.consistent_index.unwrap_or(0);
    let IndexRange { first, last } = wal.range().unwrap_or_default();
    if first > applied.saturating_add(1) {
        return Ok(Continuity::SharesMembers);
    }
    if !has_same_members(&cluster, wal, applied) || is_of_other_log(&cluster, wal) {
        return Err(Mismatch::Members(wal.metadata.cluster));
    }
    if last < applied {
        return Err(Mismatch::EndsEarlier { last, applied });
    }
    // etcd 3.4 does not update a term that it finds in the database.
    let has_term = minor_version_of(&cluster).is_some_and(|minor| minor >= 5);
    if let (Some(snapshot), Some(wal)) = (cluster.term, wal.term(applied))
        && has_term
        && snapshot != wal
    {
        return Err(Mismatch::Term { snapshot, wal });
    }
    if Auth::read(base).is_unused() && has_earlier_user(wal, applied) {
        return Err(Mismatch::Users);
    }
    Walk::new(base, index, &cluster, wal).run(wal, first..=applied)
}

/// Returns true if a request after `applied` has a user who was not added after `applied`.
fn has_earlier_user(wal: &Wal<'_>, applied: u64) -> bool {
    let requests = wal.after(applied).filter_map(|entry| match entry.content {
        EntryData::Request(data) => Some(data),
        EntryData::ConfChange(_) => None,
    });
    requests
        .take_while(|data| !matches!(Request::read(data), Ok(Request::Auth(_))))
        .any(|data| Caller::read(data).suggests_auth())
}

fn has_same_members(cluster: &Cluster, wal: &Wal<'_>, applied: u64) -> bool {
    // The database of etcd 3.4 can lack members that have not started, and it can hold membership
    // changes after its `consistent_index`. So one common member suffices.
    let is_known = |id| cluster.members.iter().any(|member| member.id == id);
    if cluster.members.is_empty() || is_known(wal.metadata.member) {
        return true;
    }
    match members::members_from_wal(wal, applied, minor_version_of(cluster)) {
        Some(members) => members.iter().any(|member| is_known(member.id)),
        // The member has joined after the snapshot.
        None => wal.after(applied).any(|entry| {
            matches!(entry.content, EntryData::ConfChange(data)
                if added_member(data) == Some(wal.metadata.member))
        }),
    }
}

/// A walk from the snapshot's last entry backwards. In the snapshot's own history:
///
/// 1. A put that certainly succeeded left the live value, unless a later entry touches the key.
/// 2. If n entries certainly wrote, the walk has seen a put of each key of the last n revisions.
///
/// **Invariant.** A key that no entry seen so far touches has the state that it has in the
/// snapshot, unless a revocation has deleted it. `revision` falls only for an entry that certainly
/// wrote, so it stays an upper bound. A violation of either rule therefore proves another history.
struct Walk<'a> {
    base: &'a Snapshot,
    index: &'a Index,
    auth: Auth,
    /// An alarm or earlier permissions can have refused any write from here on.
    can_refuse_all: bool,
    /// An entry seen so far revokes a lease.
    has_revocation: bool,
    /// The keys and ranges that the entries seen so far may have changed.
    put_keys: HashSet<&'a [u8]>,
    deleted_keys: HashSet<&'a [u8]>,
    deleted_ranges: Vec<KeyRange<'a>>,
    /// The revision before the entries seen so far is at most this.
    revision: i64,
    /// The `mod_revision` and the name of the most recently modified live keys, the newest last.
    recent_keys: Vec<(i64, &'a [u8])>,
}

impl<'a> Walk<'a> {
    fn new(base: &'a Snapshot, index: &'a Index, cluster: &Cluster, wal: &Wal<'a>) -> Walk<'a> {
        let mut recent_keys = BinaryHeap::new();
        for kv in index.iter(base) {
            recent_keys.push(Reverse((kv.mod_revision, kv.key)));
            if recent_keys.len() > RECENT_KEYS {
                recent_keys.pop();
            }
        }
        let recent_keys = recent_keys.into_sorted_vec().into_iter().rev();
        // etcd 3.4 disarms an alarm without advancing `consistent_index`.
        let is_disarmed = wal.after(cluster.consistent_index.unwrap_or(0)).any(|entry| {
            matches!(entry.content, EntryData::Request(data)
                if matches!(Request::read(data), Ok(Request::Alarm { on: false, .. })))
        });
        let is_before_3_5 = minor_version_of(cluster).is_none_or(|minor| minor < 5);
        Walk {
            base,
            index,
            auth: Auth::read(base),
            can_refuse_all: may_have_refused(cluster, wal) || is_before_3_5 && is_disarmed,
            has_revocation: false,
            put_keys: HashSet::new(),
            deleted_keys: HashSet::new(),
            deleted_ranges: Vec::new(),
            revision: index.revision(),
            recent_keys: recent_keys.map(|Reverse(key)| key).collect(),
        }
    }

    fn run(mut self, wal: &Wal<'a>, indexes: RangeInclusive<u64>) -> Result<Continuity, Mismatch> {
        let newest = self.recent_keys.last().and_then(|&(_, key)| self.live_record(key));
        // The WAL has a put that can have created the newest live key.
        let mut has_newest_put = false;
        // The last entry that tries to update a live key.
        let mut last_update_index = None;
        let last_cut_off = wal.last_cut_off(*indexes.end());
        for entry in indexes.rev().filter_map(|index| wal.entry(index)) {
            // An entry that was cut off can have undone any earlier write.
            self.can_refuse_all |= entry.index <= last_cut_off;
            let EntryData::Request(data) = entry.content else {
                continue;
            };
            let Some(transaction) = self.read_txn(data) else {
                continue;
            };
            let mut puts = Vec::new();
            let mut has_deletion = false;
            transaction.visit(&mut |operation| match operation {
                Operation::Put(put) => puts.push(*put),
                other => has_deletion |= matches!(other, Operation::Delete(_)),
            });
            if let Some(newest) = newest {
                transaction.visit_puts(&mut |put, condition| {
                    has_newest_put |=
                        may_have_produced(&put, &newest) && condition.allows(newest.mod_revision);
                });
            }
            // Beyond the limit the walk refutes nothing, and only looks for the newest key.
            if self.deleted_ranges.len() > MAX_RANGES {
                if has_newest_put {
                    break;
                }
                continue;
            }
            let has_written = self.has_written(data, &transaction);
            if !self.can_refuse_all && !puts.is_empty() && self.is_update(&transaction) {
                last_update_index = last_update_index.or(Some(entry.index));
            }
            // The first rule. A Txn with a deletion may have written by that alone.
            if has_written && !has_deletion && !self.has_left_a_value(&puts) {
                return Err(Mismatch::Write(entry.index));
            }
            self.note_changes(&transaction);
            // The second rule.
            if has_written && !self.step_back() {
                return Err(Mismatch::Write(entry.index));
            }
        }
        if has_newest_put {
            return Ok(Continuity::SharesWrites);
        }
        match last_update_index {
            // Clients retry a failed update. If the newest key is older than the WAL, no update of
            // a live key has ever succeeded.
            Some(entry) => Err(Mismatch::Write(entry)),
            None => Ok(Continuity::SharesMembers),
        }
    }

    /// Returns a request that can change keys, in the form of a transaction. Notes the effect that
    /// any other request has on the walk.
    fn read_txn(&mut self, data: &'a [u8]) -> Option<Txn<'a>> {
        match Request::read_or_unknown(data) {
            Request::Alarm { .. } | Request::Auth(_) | Request::Other(_) => {
                self.can_refuse_all = true;
                None
            }
            Request::Revoke(_) => {
                self.has_revocation = true;
                None
            }
            request @ (Request::Put(_) | Request::Delete(_) | Request::Transaction(_)) => {
                request.into_txn()
            }
            Request::Nothing
            | Request::V2 { .. }
            | Request::Compact(_)
            | Request::Grant { .. }
            | Request::ClusterVersion(_)
            | Request::Member(_)
            | Request::Checkpoint(_) => None,
        }
    }

    fn live_record(&self, key: &[u8]) -> Option<KeyValue<'a>> {
        let position = self.index.find(self.base, key).ok()?;
        self.index.get(self.base, position)
    }

    fn is_touched(&self, key: &[u8]) -> bool {
        self.put_keys.contains(key)
            || self.deleted_keys.contains(key)
            || self.deleted_ranges.iter().any(|range| range.contains(key))
    }

    /// Returns true if an entry certainly created a revision. Suppose that it wrote nothing: then
    /// it saw the untouched keys as the snapshot has them. If it writes in that state, the
    /// supposition is false.
    fn has_written(&self, data: &[u8], transaction: &Txn<'a>) -> bool {
        let evaluation = evaluate(transaction, self, KnownOutcome::default());
        !self.can_refuse_all
            && evaluation.writes(self) == Answer::Yes
            && self.auth.permits_request(data)
    }

    /// Returns true if the transaction is a compare-and-swap of a live key, as Kubernetes writes.
    fn is_update(&self, transaction: &Txn<'a>) -> bool {
        let [compare] = transaction.comparisons[..] else {
            return false;
        };
        compare.operator == CompareOperator::Equal
            && matches!(compare.with, CompareTarget::Modified(1..))
            && self.live_record(compare.keys.key).is_some()
    }

    /// Returns true if the snapshot is compatible with the success of one of these puts.
    fn has_left_a_value(&self, puts: &[Put<'a>]) -> bool {
        puts.iter().any(|put| {
            let may_have_expired = put.lease != 0 || put.ignore_lease;
            let is_live = self.live_record(put.key).is_some_and(|kv| may_have_produced(put, &kv));
            may_have_expired || is_live || self.is_touched(put.key)
        })
    }

    /// Marks the keys of both branches as touched.
    fn note_changes(&mut self, transaction: &Txn<'a>) {
        transaction.visit(&mut |operation| match operation {
            Operation::Put(put) => {
                self.put_keys.insert(put.key);
            }
            Operation::Delete(KeyRange { key, end: [] }) => {
                self.deleted_keys.insert(key);
            }
            Operation::Delete(range) if !self.deleted_ranges.contains(range) => {
                self.deleted_ranges.push(*range)
            }
            _ => {}
        });
    }

    /// Accounts for one revision. Returns false if the snapshot has a key of that revision which no
    /// entry seen so far puts.
    fn step_back(&mut self) -> bool {
        self.revision = self.revision.saturating_sub(1);
        while let Some((_, key)) =
            self.recent_keys.pop_if(|(modified, _)| *modified > self.revision)
        {
            if !self.put_keys.contains(key) {
                return false;
            }
        }
        self.revision >= EMPTY_REVISION
    }
}

/// The keys before an entry, if that entry has written nothing.
impl<'a> Lookup<'a> for Walk<'a> {
    fn states(&self, range: KeyRange<'a>) -> impl Iterator<Item = KeyState<'a>> {
        let live = self.live_record(range.key);
        // A revoked lease can have deleted the key since.
        let may_have_expired = live.is_none() && self.has_revocation;
        let is_known = range.end.is_empty() && !self.is_touched(range.key) && !may_have_expired;
        std::iter::once(if is_known { KeyState::of(live) } else { KeyState::Unknown })
    }
}

/// Returns true if `put` can have produced `kv`.
fn may_have_produced(put: &Put<'_>, kv: &KeyValue<'_>) -> bool {
    put.key == kv.key && (put.ignore_value || put.value == kv.value)
}
