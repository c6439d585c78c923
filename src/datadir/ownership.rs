//! Decides whether a backup belongs to a cluster, for its records, its users and its names alike.
//!
//! The test rests on records: some agree, and none contradicts. Member IDs prove nothing, because a
//! repair changes them, and two clusters with the same names and URLs share them.
//!
//! # Invariant
//!
//! etcd never changes a record, and two histories that have diverged never meet again. So a record
//! that both sides have shows one history up to its revision. A difference before that revision is
//! corruption. A difference after the last such record is a contradiction.
//!
//! A cluster that has none of the backup's records left can still be tied to it by later writes
//! that build on the backup's keys.

mod placement;

use std::collections::{BTreeSet, HashMap};

use super::age::{PutShare, share_of_puts};
use super::audit::pages::visit_records;
use super::state::revision_before_bump;
use crate::bolt::{Map, Snapshot};
use crate::etcd::meta::{Cluster, CompactionState};
use crate::etcd::mvcc::history::{is_guess, records};
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::{KeyValue, Record};
use crate::etcd::wal::continuity::{self, Continuity, Mismatch};
use crate::etcd::wal::entry::RaftEntry;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::request::{CompareOperator, CompareTarget, Put, PutCondition, Request};
use crate::etcd::wal::requested_writes::{NO_LEASE, Write, request_of};
use crate::k8s::object;
pub use placement::{BackupPosition, Ownership};
use placement::{Evidence, Order, WalPuts};

/// The number of later writes whose values are compared with those of the backup.
const MAX_SUCCESSORS: usize = 256;
/// The number of conditional puts in a row that cannot all have failed.
const MAX_FAILED_PUTS: u64 = 8;
/// The number of puts that two histories can have in common by chance.
const MAX_CHANCE_PUTS: u64 = 8;

/// The relation between a backup and a data directory.
#[derive(Debug, Clone, Copy)]
pub struct Relation {
    /// The verdict.
    pub ownership: Ownership,
    /// The place of the backup, if it belongs to the directory.
    pub position: BackupPosition,
    /// No record on the pages contradicts the backup.
    pub fits_pages: bool,
}

/// Compares `backup` with the undamaged `databases` of one cluster, the current one first.
pub fn ownership(backup: &Snapshot, databases: &[&Snapshot]) -> Ownership {
    let mut comparison = Comparison::new(backup);
    let members = Cluster::read(backup).members;
    for &database in databases {
        let mut own_members = Cluster::read(database).members.into_iter();
        comparison.shares_member |= own_members.any(|own| members.iter().any(|m| m.id == own.id));
        for record in records(database).flatten() {
            comparison.add_record(record);
        }
    }
    comparison.verdict()
}

/// Compares `backup` with a data directory: with the records on all `pages` of its databases, used
/// or free, and with its `wal`.
///
/// A repair takes nothing from a backup that the records contradict, or whose writes the cluster
/// has abandoned. Another member counts as a backup if its raft log ends before `wal`
/// begins.
pub fn relation(backup: &Snapshot, pages: &[&Map], wal: &Wal<'_>) -> Relation {
    let cluster = Cluster::read(backup);
    let applied = cluster.consistent_index.unwrap_or(0);
    let wal = wal.continuing(applied);
    let mut comparison = Comparison::new(backup);
    comparison.shares_member = cluster.members.iter().any(|m| m.id == wal.metadata.member);
    for map in pages {
        visit_records(map, &mut |record| comparison.add_record(record));
    }
    comparison.add_requests(&wal);
    let by_records = comparison.verdict();

    let is_reached = wal.range().is_some_and(|run| run.first - 1 <= applied);
    let continuity = match Index::latest(backup) {
        Ok(_) if !is_reached && !comparison.shares_member => {
            Err(Mismatch::Members(wal.metadata.cluster))
        }
        Ok(index) => continuity::check(backup, &index, &wal),
        Err(_) => Ok(Continuity::SharesMembers),
    };
    // A backup from before the first write shares all of its writes with a whole WAL.
    let is_start = comparison.records.is_empty() && wal.begins_with_cluster();
    let (ownership, position) = match continuity {
        // The WAL has checksums, so it outweighs the pages.
        Ok(continuity) if continuity == Continuity::SharesWrites || is_start => {
            (Ownership::Own, BackupPosition::Continued(Continuity::SharesWrites))
        }
        Ok(continuity) => (by_records, BackupPosition::Continued(continuity)),
        Err(mismatch) => comparison.place(backup, by_records, mismatch, &wal),
    };
    Relation {
        ownership,
        position,
        fits_pages: matches!(by_records, Ownership::Own | Ownership::Unproved),
    }
}

/// Returns the UID of a Kubernetes object.
fn uid(value: &[u8]) -> Option<String> {
    let uid = object::read(value)?.text_at(&["metadata", "uid"]).to_owned();
    (!uid.is_empty()).then_some(uid)
}

/// A later write to a key that is live in the backup.
struct Successor<'a> {
    old_value: &'a [u8],
    new_value: &'a [u8],
    /// The write also names a revision of the backup's record.
    has_revision: bool,
}

/// The records of a backup, and the findings about them.
#[derive(Default)]
struct Comparison<'a> {
    /// In revision order.
    records: Vec<Record<'a>>,
    live: HashMap<&'a [u8], KeyValue<'a>>,
    revision: i64,
    compacted: i64,
    shares_member: bool,
    /// The revisions of the puts that both sides have.
    agreed: BTreeSet<i64>,
    /// The revisions, with the cluster's keys, at which the two sides differ.
    differences: BTreeSet<(i64, &'a [u8])>,
    /// The highest revision with a difference that one corrupted value cannot explain.
    last_conflict: i64,
    /// The highest revisions at which a client's compare fits the backup, and does not.
    last_fitting_compare: i64,
    last_unfitting_compare: i64,
    successors: Vec<Successor<'a>>,
    /// The highest revision of a record of the cluster.
    cluster_revision: i64,
}

impl<'a> Comparison<'a> {
    fn new(backup: &'a Snapshot) -> Comparison<'a> {
        let records: Vec<_> = records(backup).flatten().collect();
        let mut live = HashMap::new();
        for Record { key, kv } in &records {
            if key.is_tombstone {
                live.remove(kv.key);
            } else {
                live.insert(kv.key, *kv);
            }
        }
        let compacted = CompactionState::read(backup).revision();
        let last = records.last().map_or(0, |last| last.key.revision.main);
        Comparison {
            records,
            live,
            revision: last.max(compacted),
            compacted,
            ..Comparison::default()
        }
    }

    /// Returns the backup's record of `key` in the transaction `revision`.
    fn record_at(&self, revision: i64, key: &[u8]) -> Option<&Record<'a>> {
        let is_earlier = |record: &Record<'_>| record.key.revision.main < revision;
        let later = &self.records[self.records.partition_point(is_earlier)..];
        let end = later.partition_point(|record| record.key.revision.main <= revision);
        // A deletion of a range can have any number of records, and etcd sorts them by key.
        let transaction = &later[..end];
        match transaction.binary_search_by_key(&key, |record| record.kv.key) {
            Ok(at) => transaction.get(at),
            Err(_) => transaction.iter().find(|record| record.kv.key == key),
        }
    }

    /// Returns true if the backup, which has no record of `key` at `revision`, proves that the key
    /// was not written then.
    fn excludes_write(&self, revision: i64, key: &[u8]) -> bool {
        let is_older = |kv: &KeyValue<'_>| kv.mod_revision < revision;
        revision > self.compacted || self.live.get(key).is_some_and(is_older)
    }

    /// Compares one record of the cluster.
    fn add_record(&mut self, Record { key, kv }: Record<'a>) {
        let revision = key.revision.main;
        if is_guess(key.revision) {
            return self.add_successor(kv.key, kv.value, false);
        }
        self.cluster_revision = self.cluster_revision.max(revision);
        if kv.key.is_empty() {
            // The placeholder of a revision bump: the cluster never had the skipped revisions.
            let restored = revision_before_bump(&Record { key, kv });
            if self.revision < revision && (1..self.revision).contains(&restored) {
                self.add_conflict(restored + 1, kv.key);
            }
            return;
        }
        if revision > self.revision {
            return self.add_later_record(kv);
        }
        match self.record_at(revision, kv.key) {
            Some(own) if own.key.is_tombstone && key.is_tombstone => {}
            Some(own) if own.key.is_tombstone == key.is_tombstone && own.kv.value == kv.value => {
                self.agreed.insert(revision);
            }
            Some(_) => {
                self.differences.insert((revision, kv.key));
            }
            None if self.excludes_write(revision, kv.key) => self.add_conflict(revision, kv.key),
            None => {}
        }
    }

    fn add_conflict(&mut self, revision: i64, key: &'a [u8]) {
        self.differences.insert((revision, key));
        self.last_conflict = self.last_conflict.max(revision);
    }

    /// Compares a record from after the backup. A key that was created by then was live then.
    fn add_later_record(&mut self, kv: KeyValue<'a>) {
        if !(1..=self.revision).contains(&kv.create_revision) {
            return self.add_successor(kv.key, kv.value, false);
        }
        // A record that was rebuilt from the WAL has version 0 if its version is unknown.
        let may_follow = |old: &KeyValue<'_>| kv.version == 0 || old.version < kv.version;
        match self.live.get(kv.key) {
            Some(old) if old.create_revision == kv.create_revision && may_follow(old) => {
                self.add_successor(kv.key, kv.value, true);
            }
            _ => {
                self.differences.insert((self.revision, kv.key));
            }
        }
    }

    fn add_successor(&mut self, key: &[u8], new_value: &'a [u8], has_revision: bool) {
        let limit = MAX_SUCCESSORS * if has_revision { 2 } else { 1 };
        if let Some(old) = self.live.get(key)
            && self.successors.len() < limit
        {
            self.successors.push(Successor { old_value: old.value, new_value, has_revision });
        }
    }

    /// Compares the requests of `wal`. A compare-and-swap names the revision of a record that its
    /// client has read.
    fn add_requests(&mut self, wal: &Wal<'a>) {
        let mut updates = 0;
        for entry in wal.all_entries() {
            let Some(write) = Write::of(entry) else {
                continue;
            };
            let mut read_key = None;
            if let Some((_, Request::Transaction(txn))) = request_of(entry)
                && let [compare] = txn.comparisons[..]
                && compare.operator == CompareOperator::Equal
                && let CompareTarget::Modified(revision) = compare.with
                && (1..=self.revision).contains(&revision)
            {
                let key = compare.keys.key;
                // An update keeps the UID of the object that the key had at that revision.
                if let Some(old) = self.live.get(key).filter(|old| old.create_revision <= revision)
                    && let Some(put) = write.puts.iter().find(|put| put.key == key)
                    && updates < MAX_SUCCESSORS
                {
                    updates += 1;
                    if uid(old.value).zip(uid(put.value)).is_some_and(|(old, new)| old != new) {
                        self.differences.insert((revision, key));
                    }
                }
                if self.record_at(revision, key).is_some() {
                    self.last_fitting_compare = self.last_fitting_compare.max(revision);
                    read_key = Some(key);
                } else if self.excludes_write(revision, key) {
                    self.last_unfitting_compare = self.last_unfitting_compare.max(revision);
                }
            }
            for put in write.puts {
                self.add_successor(put.key, put.value, read_key == Some(put.key));
            }
        }
    }

    /// Returns true if a later write builds on the backup. Kubernetes objects must have the same
    /// UID. The name of a key alone is too little, and counts only with a common member ID.
    fn has_successor(&self) -> bool {
        let mut has_other_uid = false;
        let mut has_tie = false;
        for successor in &self.successors {
            match uid(successor.old_value).zip(uid(successor.new_value)) {
                Some((old, new)) if old == new => return true,
                Some(_) => has_other_uid = true,
                None => has_tie |= successor.has_revision || self.shares_member,
            }
        }
        has_tie && !has_other_uid
    }

    fn verdict(&self) -> Ownership {
        let last_agreed = self.agreed.last().copied().unwrap_or(0);
        let is_later = |&&(revision, _): &&(i64, _)| revision > last_agreed;
        let contradictions = self.differences.iter().filter(is_later).count();
        // Corruption is rare. Among more differences, the agreements are coincidence.
        if self.differences.len() - contradictions > self.agreed.len() {
            return Ownership::Foreign;
        }
        if contradictions > 1 || self.last_conflict > last_agreed {
            return if self.agreed.is_empty() { Ownership::Foreign } else { Ownership::Diverged };
        }
        // One value may be corrupted, and a client may be mistaken, so these prove nothing.
        let is_doubted = contradictions == 1
            || self.last_unfitting_compare > last_agreed.max(self.last_fitting_compare);
        if !is_doubted && (last_agreed > 0 || self.has_successor()) {
            Ownership::Own
        } else {
            Ownership::Unproved
        }
    }

    /// Places a backup that `wal` does not continue. It either has the writes of `wal`, or is older
    /// than all of them.
    fn place(
        &self,
        backup: &Snapshot,
        by_records: Ownership,
        mismatch: Mismatch,
        wal: &Wal<'_>,
    ) -> (Ownership, BackupPosition) {
        let puts = self.find_puts(wal);
        let has_other_ids = matches!(mismatch, Mismatch::Members(_)) && wal.last_entry().is_some();
        let is_passed = self.cluster_revision >= self.revision;
        let may_be_earlier = is_passed || has_other_ids || wal.is_restored();
        let may_be_later = matches!(mismatch, Mismatch::EndsEarlier { .. } | Mismatch::Members(_));
        let order = match (may_be_earlier, may_be_later) {
            (true, true) if wal.range().is_some() => Order::Either,
            (_, true) => Order::Later,
            (true, false) => Order::Earlier,
            (false, false) => Order::Neither,
        };
        let mut wal_puts = self.classify(&puts, order);
        if order == Order::Either && self.has_only_repeated_values(backup, wal_puts, wal) {
            wal_puts = WalPuts::Lacking;
        }
        let evidence = Evidence {
            by_records,
            order,
            puts: wal_puts,
            is_compacted: self.compacted > 0,
            is_seen: is_passed || self.last_fitting_compare == self.revision,
            has_common_write: puts.found > 0 || !self.agreed.is_empty(),
        };
        evidence.place(mismatch)
    }

    /// Returns true if the `puts` that `backup` shares with `wal` would make it the later state, but
    /// are too few to show that.
    ///
    /// Example: a cluster was restored from the backup, and its new WAL has 32 puts. The backup has
    /// the values of the last 12, which are settings that the application has put again. The answer
    /// is wrong for a backup from after a further restore that has overwritten and compacted the
    /// other 20, if no page is left to show that.
    fn has_only_repeated_values(&self, backup: &Snapshot, puts: WalPuts, wal: &Wal<'_>) -> bool {
        let counts_as_later = match puts {
            WalPuts::Proved | WalPuts::Found => true,
            WalPuts::Partly => self.compacted > 0,
            WalPuts::Unknown | WalPuts::Lacking => false,
        };
        if !counts_as_later {
            return false;
        }
        if wal.begins_with_cluster() {
            // No backup is older than this WAL.
            return false;
        }
        if (1..self.compacted).contains(&self.cluster_revision) {
            // The backup has compacted every revision of the pages, and so may lack most puts.
            return false;
        }
        match share_of_puts(backup, wal) {
            PutShare::Most => false,
            // A backup with the WAL's member is usually of the same raft log, so it takes a proof
            // to overrule its later raft index.
            PutShare::Few => !self.shares_member,
            PutShare::EndsEarly => true,
        }
    }

    fn classify(&self, puts: &FoundPuts, order: Order) -> WalPuts {
        let lacks_end = puts.lacks_certain_put || puts.missed_at_end >= MAX_FAILED_PUTS;
        // An earlier backup can have a put of the WAL only by chance.
        if order == Order::Earlier || lacks_end || self.compacted == 0 && puts.found < puts.missed {
            let are_shared = puts.found > puts.missed.min(MAX_CHANCE_PUTS);
            return if are_shared { WalPuts::Partly } else { WalPuts::Lacking };
        }
        match puts.found {
            0 => WalPuts::Unknown,
            found if found > MAX_CHANCE_PUTS && self.differences.is_empty() => WalPuts::Proved,
            _ => WalPuts::Found,
        }
    }

    /// Looks for the committed puts of `wal` among the records of the backup.
    fn find_puts(&self, wal: &Wal<'_>) -> FoundPuts {
        let records = self.records.iter();
        // The records are in revision order, so each value keeps its last revision.
        let revisions: HashMap<_, _> =
            records.map(|own| ((own.kv.key, own.kv.value), own.key.revision.main)).collect();
        let mut puts = FoundPuts::default();
        for entry in wal.all_entries().filter(|entry| entry.index <= wal.hard_state.commit) {
            let Some((put, condition)) = first_put(entry) else {
                continue;
            };
            if let Some(&revision) = revisions.get(&(put.key, put.value))
                && condition.allows(revision)
            {
                puts.found += 1;
                puts.missed_at_end = 0;
                puts.lacks_certain_put = false;
            } else if self.compacted == 0
                || put.lease == NO_LEASE && !self.live.contains_key(put.key)
            {
                puts.lacks_certain_put |= matches!(request_of(entry), Some((_, Request::Put(_))));
                puts.missed += 1;
                puts.missed_at_end += 1;
            }
        }
        puts
    }
}

/// Returns the first put in the request of `entry`, with its condition.
fn first_put(entry: RaftEntry<'_>) -> Option<(Put<'_>, PutCondition)> {
    let (_, request) = request_of(entry)?;
    let mut first = None;
    request.into_txn()?.visit_puts(&mut |put, condition| {
        first.get_or_insert((put, condition));
    });
    first
}

/// The numbers of a WAL's puts that a backup has, and lacks. A put that a compaction can have
/// removed, after an update or the end of its lease, counts as neither.
#[derive(Default)]
struct FoundPuts {
    found: u64,
    missed: u64,
    /// The missed puts after the last found one.
    missed_at_end: u64,
    /// One of those has no condition, and so cannot have failed.
    lacks_certain_put: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_record_of_unknown_version_is_no_contradiction() {
        let old =
            KeyValue { key: b"/lease", create_revision: 2, version: 5, ..KeyValue::default() };
        for (version, contradicts) in [(0, false), (5, true), (6, false)] {
            let live = HashMap::from([(old.key, old)]);
            let mut comparison = Comparison { live, revision: 9, ..Comparison::default() };
            comparison.add_later_record(KeyValue { version, ..old });
            assert_eq!(!comparison.differences.is_empty(), contradicts, "{version}");
        }
    }
}
