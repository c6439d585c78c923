//! The audit of a recovered state: does any input have a live key, a value or a revision that the
//! state lacks, and that no known request explains?
//!
//! The audit takes only the live keys of the state, and reads the inputs by itself. It executes no
//! request and uses nothing of the rebuild, so it does not repeat their mistakes. It can refute a
//! state, but not prove one: a key that no input has is beyond its reach.
//!
//! | module | content |
//! | --- | --- |
//! | `pages` | the newest record of each key, on any page of the database files |
//! | `requests` | the puts and deletions that the WAL requests |
//! | [`history`] | whether a database and a WAL share one history |

pub mod history;
pub(crate) mod pages;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use crate::bolt::{Map, Snapshot};
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::meta::{Cluster, CompactionState};
use crate::etcd::mvcc::index::{Index, IndexError};
use crate::etcd::mvcc::record::{KeyValue, Record};
use crate::etcd::wal::alarms::may_have_refused;
use crate::etcd::wal::apply::auth::Auth;
use crate::etcd::wal::read::{IndexRange, Wal};
use crate::etcd::wal::requested_writes::{NO_LEASE, WalWrites, certain_puts};
use history::lacks_users;
use pages::{AuditedPages, Newest};

/// The live keys of a state.
#[derive(Debug, Clone, Default)]
pub struct LiveKeys<'a> {
    keys: HashMap<&'a [u8], KeyValue<'a>>,
    /// The current revision.
    pub revision: i64,
}

impl<'a> LiveKeys<'a> {
    /// Collects `keys`, the live keys at `revision`.
    pub fn new(keys: impl Iterator<Item = KeyValue<'a>>, revision: i64) -> LiveKeys<'a> {
        let keys = keys.map(|kv| (kv.key, kv)).collect();
        LiveKeys { keys, revision }
    }

    /// Reads the live keys of a database.
    pub fn read(state: &'a Snapshot) -> Result<LiveKeys<'a>, IndexError> {
        let index = Index::latest(state)?;
        let keys = (0..index.len()).filter_map(|position| index.get(state, position));
        Ok(LiveKeys::new(keys, index.revision()))
    }

    /// Returns the record of each key.
    pub fn by_key(&self) -> &HashMap<&'a [u8], KeyValue<'a>> {
        &self.keys
    }

    /// Returns the number of keys.
    pub fn count(&self) -> u64 {
        self.keys.len() as u64
    }

    /// Returns a checksum of the keys with their values, revisions, versions and leases.
    pub fn checksum(&self) -> u64 {
        let hash_key = |kv: &KeyValue<'_>| {
            let mut hasher = DefaultHasher::new();
            let counters = [kv.create_revision, kv.mod_revision, kv.version, kv.lease];
            (kv.key, crc32c::crc32c(kv.value), counters).hash(&mut hasher);
            hasher.finish()
        };
        self.keys.values().map(hash_key).fold(0, u64::wrapping_add)
    }
}

/// An input that can contradict a state. The database's own pages sort before all other inputs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Witness {
    /// The B+tree of the database.
    Tree,
    /// Another page of the database, or a database that the leader has sent.
    Pages,
    /// The WAL.
    Wal,
    /// The [`OtherState`] at this position.
    Other(usize),
}

/// The way in which a state differs from a witness in one key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lack {
    /// The state lacks the key.
    Key,
    /// The state has an older or a different value.
    Value,
    /// The state has the key, which the witness shows as deleted.
    Deletion,
}

/// A difference in one key that no known request explains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Loss {
    /// The difference.
    pub lack: Lack,
    /// The first input that shows the difference.
    pub witness: Witness,
}

/// The result of an audit.
#[derive(Debug, Clone, Default)]
pub struct Audit {
    /// The keys that the state lacks, or has with a wrong value.
    pub losses: BTreeMap<Vec<u8>, Loss>,
    /// The number of keys with the right value, and revisions that an input contradicts.
    pub renumbered: u64,
    /// The highest revision of an input, if that is above the state's.
    pub later_revision: Option<(Witness, i64)>,
    /// The WAL has requests of users, and the state has never had a user.
    pub lacks_users: bool,
    /// The state lacks most of the live keys of the database's B+tree.
    pub drops_most_of_tree: bool,
    /// The live keys of other states that the state lacks, and whose deletion a compaction may have
    /// erased. They do not refute the state.
    pub maybe_deleted: BTreeSet<Vec<u8>>,
}

impl Audit {
    /// Returns the number of contradictions in keys and users.
    pub fn contradictions(&self) -> u64 {
        self.losses.len() as u64 + u64::from(self.lacks_users)
    }

    /// Returns true if no input contradicts the state.
    pub fn is_clean(&self) -> bool {
        self.contradictions() == 0 && self.renumbered == 0 && self.later_revision.is_none()
    }

    /// Adds the findings of `other`, an audit of the same state against the files of `witness`.
    pub fn add(&mut self, other: &Audit, witness: Witness) {
        for (key, loss) in &other.losses {
            self.losses.entry(key.clone()).or_insert(Loss { witness, ..*loss });
        }
        self.renumbered = self.renumbered.max(other.renumbered);
        let later_revision = other.later_revision.map(|(_, revision)| (witness, revision));
        self.later_revision = self.later_revision.or(later_revision);
        self.lacks_users |= other.lacks_users;
        self.drops_most_of_tree |= other.drops_most_of_tree;
    }

    /// Returns true if the state differs from the directory's own database.
    pub fn is_refuted_by_pages(&self) -> bool {
        let witnesses = self.losses.values().map(|loss| loss.witness);
        let later = self.later_revision.map(|(witness, _)| witness);
        let mut witnesses = witnesses.chain(later);
        self.renumbered > 0 || witnesses.any(|witness| witness <= Witness::Pages)
    }
}

/// Returns the highest revision of a record on any page of `database`, or 0.
pub fn last_revision_on_pages(database: &crate::bolt::Map) -> i64 {
    pages::AuditedPages::read(database, &[], i64::MAX).revision
}

// Compares a state with all inputs of a recovery.
//
// A witness shows that a key had some record at some revision. In the witness's own history, a
// later state has that record, or a later one, or the key was deleted in between. A deletion
// leaves a tombstone until the next compaction, and a request until the WAL is purged. So a
// missing key is lost unless one of the two is found, or both can be gone.

/// An etcd snapshot, or the state of another member.
#[derive(Clone)]
pub struct OtherState<'a> {
    /// The database.
    pub database: &'a Snapshot,
    /// The cluster had exactly these keys at the database's revision.
    pub is_true: bool,
    /// The WAL provably has every request since this state.
    pub is_continued: bool,
    /// The keys that have the guessed outcome of a request.
    pub guessed: HashSet<&'a [u8]>,
}

/// The end of a state that leaves out later writes, or that has records beyond the WAL.
#[derive(Debug, Clone, Copy)]
pub struct Horizon {
    /// The revision of the state.
    pub revision: i64,
    /// The raft index of the last entry that the state reflects.
    pub entry: u64,
    /// The revision after that entry.
    pub wal_revision: i64,
}

/// The content of all inputs.
pub struct AuditEvidence<'a> {
    database: &'a Map,
    received: Vec<&'a Map>,
    horizon: Option<Horizon>,
    wal: Wal<'a>,
    pages: AuditedPages<'a>,
    requests: WalWrites<'a>,
    others: Vec<Other<'a>>,
    /// The revision of the newest tombstone of each key in the other states.
    tombstones: HashMap<&'a [u8], i64>,
    /// The highest compact revision that any input shows. No later tombstone was erased.
    compacted: i64,
}

/// An [`OtherState`] with its live keys.
struct Other<'a> {
    state: OtherState<'a>,
    live: LiveKeys<'a>,
}

impl<'a> Other<'a> {
    fn read(state: OtherState<'a>) -> Other<'a> {
        let live = LiveKeys::read(state.database).unwrap_or_default();
        Other { state, live }
    }

    /// Returns true if this state must have a record at the revision of `record`, and has none. The
    /// state was then salvaged or edited.
    fn has_hole_at(&self, Record { key, kv }: Record<'_>) -> bool {
        let database = self.state.database;
        let Ok(Some(records)) = bucket(database, KEY_BUCKET) else {
            return false;
        };
        // A compaction that removes a record leaves no older one of the same key.
        let may_be_compacted = key.revision.main <= CompactionState::read(database).revision()
            && !self.live.keys.contains_key(kv.key);
        !may_be_compacted && matches!(records.get(&key.to_bytes()), Ok(None))
    }

    /// Returns this state without the keys that were written after `revision`.
    fn up_to(&self, revision: i64) -> Other<'a> {
        if self.live.revision <= revision {
            return Other { state: self.state.clone(), live: self.live.clone() };
        }
        // A later state has the same record of each key that was not written since. It lacks the
        // other keys of that time, so it is no longer a true state.
        let keys = self.live.keys.values().copied().filter(|kv| kv.mod_revision <= revision);
        Other {
            state: OtherState { is_true: false, ..self.state.clone() },
            live: LiveKeys::new(keys, revision),
        }
    }
}

/// A live key of a witness.
#[derive(Clone, Copy)]
struct WitnessedKey<'a> {
    kv: KeyValue<'a>,
    /// The last revision at which the key is known to have had this record.
    live_until: i64,
    witness: Witness,
    /// The WAL has every request since then.
    is_continued: bool,
}

impl<'a> AuditEvidence<'a> {
    /// Reads the bytes of `database` and of the `received` databases, `wal`, and the `others`.
    pub fn read(
        database: &'a Map,
        received: &[&'a Map],
        wal: &Wal<'a>,
        others: &[OtherState<'a>],
    ) -> AuditEvidence<'a> {
        let pages = AuditedPages::read(database, received, i64::MAX);
        let requests = WalWrites::read(wal);
        let mut compacted = pages.compacted.max(requests.compacted);
        let mut tombstones = HashMap::new();
        let others: Vec<_> = others.iter().cloned().map(Other::read).collect();
        for other in others.iter().filter(|other| other.live.revision > 0) {
            compacted = compacted.max(CompactionState::read(other.state.database).revision());
            let records = bucket(other.state.database, KEY_BUCKET).ok().flatten();
            let records = records
                .iter()
                .flat_map(|records| records.iter().flatten())
                .filter_map(|element| Record::read(&element).ok());
            for Record { key, kv } in records.filter(|record| record.key.is_tombstone) {
                let newest = tombstones.entry(kv.key).or_insert(0);
                *newest = key.revision.main.max(*newest);
            }
        }
        AuditEvidence {
            database,
            received: received.to_vec(),
            horizon: None,
            wal: wal.continuing(u64::MAX),
            others,
            pages,
            requests,
            tombstones,
            compacted,
        }
    }

    /// Returns the evidence of the time up to `horizon`.
    #[must_use]
    pub fn up_to(&self, horizon: Horizon) -> AuditEvidence<'a> {
        let earlier = |other: &Other<'a>| other.up_to(horizon.revision);
        AuditEvidence {
            database: self.database,
            received: self.received.clone(),
            horizon: Some(horizon),
            wal: self.wal.continuing(horizon.entry),
            pages: AuditedPages::read(self.database, &self.received, horizon.revision),
            requests: WalWrites::read(&self.wal),
            others: self.others.iter().map(earlier).collect(),
            tombstones: self.tombstones.clone(),
            compacted: self.compacted,
        }
    }

    /// Returns the highest revision that a page or another state has.
    pub fn revision(&self) -> i64 {
        self.revisions().map(|(_, revision)| revision).max().unwrap_or(0)
    }

    fn revisions(&self) -> impl Iterator<Item = (Witness, i64)> {
        self.others
            .iter()
            .enumerate()
            .map(|(at, other)| (Witness::Other(at), other.live.revision))
            .chain([(Witness::Pages, self.pages.revision)])
    }

    /// Audits the state with the keys `live`. `database` has its other buckets.
    pub fn audit(&self, live: &LiveKeys<'_>, database: &Snapshot) -> Audit {
        let cluster = Cluster::read(database);
        let applied = cluster.consistent_index.unwrap_or(0);
        let later_revisions = self.revisions().filter(|&(_, revision)| revision > live.revision);
        let mut comparison = Comparison {
            evidence: self,
            live,
            has_all_requests: self.has_all_requests(live, applied),
            audit: Audit {
                later_revision: later_revisions.max_by_key(|&(_, revision)| revision),
                lacks_users: lacks_users(database, applied, &self.wal),
                ..Audit::default()
            },
        };
        comparison.compare_pages();
        // The last writes of a state that is ahead of the WAL are unknown.
        let reaches_state = self.wal.range().is_some_and(|run| applied <= run.last);
        let last_index = match self.horizon {
            Some(horizon) => Some(horizon.entry),
            None => reaches_state.then(|| applied.max(self.wal.hard_state.commit)),
        };
        // Under an alarm, any put may have been refused.
        if let Some(last_index) = last_index
            && !may_have_refused(&cluster, &self.wal)
        {
            comparison.compare_wal(certain_puts(&self.wal, last_index, &Auth::read(database)));
        }
        for (at, other) in self.others.iter().enumerate() {
            let is_continued = other.state.is_continued && reaches_state;
            comparison.compare_other(Witness::Other(at), other, is_continued, applied);
        }
        comparison.audit
    }

    /// Returns true if the WAL can be the whole history of the state with the keys `live`, whose
    /// last entry is `applied`. etcd also starts a WAL at entry 1 beside an existing database.
    fn has_all_requests(&self, live: &LiveKeys<'_>, applied: u64) -> bool {
        let is_whole = |run: IndexRange| run.first == 1 && applied <= run.last;
        // An empty etcd is at revision 1, and each write adds at most 1.
        let max_revision = self.requests.writes.saturating_add(1);
        self.wal.begins_with_cluster()
            && self.wal.forced_cuts().is_empty()
            && self.wal.range().is_some_and(is_whole)
            && live.revision <= max_revision
    }
}

/// One audit in progress.
struct Comparison<'c, 'a> {
    evidence: &'c AuditEvidence<'a>,
    live: &'c LiveKeys<'c>,
    has_all_requests: bool,
    audit: Audit,
}

impl Comparison<'_, '_> {
    /// Records a loss. The first witness of a key is kept.
    fn record_loss(&mut self, key: &[u8], lack: Lack, witness: Witness) {
        self.audit.losses.entry(key.to_vec()).or_insert(Loss { lack, witness });
    }

    /// Compares the newest record of each key on any page with the state.
    fn compare_pages(&mut self) {
        let pages = &self.evidence.pages;
        let mut tree_keys: u64 = 0;
        let mut lost_tree_keys = 0;
        for (&key, newest) in &pages.newest {
            let revision = newest.record.key.revision.main;
            // The B+tree shows that the record was still live at the tree's revision. A free page
            // shows only that the record was written.
            let (witness, live_until) = if newest.is_in_tree {
                (Witness::Tree, pages.tree_revision)
            } else {
                (Witness::Pages, revision)
            };
            let audited_kv = self.live.keys.get(key);
            if newest.record.key.is_tombstone {
                if audited_kv.is_some_and(|audited_kv| audited_kv.mod_revision < revision) {
                    self.record_loss(key, Lack::Deletion, witness);
                }
                continue;
            }
            if !self.is_outvoted(newest, audited_kv) {
                self.compare_key(WitnessedKey {
                    kv: newest.record.kv,
                    live_until,
                    witness,
                    is_continued: false,
                });
            }
            if newest.is_in_tree {
                tree_keys += 1;
                lost_tree_keys +=
                    u64::from(audited_kv.is_none() && self.audit.losses.contains_key(key));
            }
        }
        self.audit.drops_most_of_tree = lost_tree_keys > tree_keys / 2;
    }

    /// Returns true if the page with `newest` is damaged or stale. That is assumed if another copy
    /// of the record, or a true state, agrees with `audited_kv`, the audited state of the key.
    ///
    /// A snapshot may have been salvaged or edited, and then lacks records that no client has
    /// deleted. So a missing key or an older revision outvotes neither a record of the B+tree, nor
    /// one at whose revision the snapshot has a hole.
    ///
    /// Example: the tree has revision 75 of a key, and a salvaged snapshot of revision 90 has only
    /// revision 15. A state that is built on the snapshot has lost that value.
    fn is_outvoted(&self, newest: &Newest<'_>, audited_kv: Option<&KeyValue<'_>>) -> bool {
        let Record { key, kv } = newest.record;
        let is_lacking = audited_kv.is_none_or(|it| it.mod_revision < key.revision.main);
        if is_lacking && newest.is_in_tree {
            return false;
        }
        let revisions = kv.mod_revision..=self.live.revision;
        let mut others = self.evidence.others.iter();
        let is_copy = |audited_kv: &KeyValue<'_>| {
            audited_kv.mod_revision == kv.mod_revision
                && newest.other_values.contains(&audited_kv.value)
        };
        audited_kv.is_some_and(is_copy)
            || others.any(|other| {
                other.state.is_true
                    && revisions.contains(&other.live.revision)
                    && other.live.keys.get(kv.key) == audited_kv
                    && !(is_lacking && other.has_hole_at(newest.record))
            })
    }

    /// Compares the last puts that cannot have failed with the state.
    fn compare_wal(&mut self, puts: HashMap<&[u8], &[u8]>) {
        let wal_revision = self.evidence.horizon.map_or(i64::MAX, |horizon| horizon.wal_revision);
        for (key, value) in puts {
            let on_page = self.evidence.pages.newest.get(key);
            // A write after the end of the WAL has replaced the put.
            if on_page.is_some_and(|newest| newest.record.key.revision.main > wal_revision) {
                continue;
            }
            match self.live.keys.get(key) {
                Some(audited_kv) if audited_kv.value != value => {
                    self.record_loss(key, Lack::Value, Witness::Wal)
                }
                None if !self.evidence.requests.may_delete(key, NO_LEASE) => {
                    self.record_loss(key, Lack::Key, Witness::Wal);
                }
                _ => {}
            }
        }
    }

    /// Compares the live keys of a snapshot or of another member with the state, whose last entry is
    /// `applied`.
    fn compare_other(
        &mut self,
        witness: Witness,
        Other { state: other, live: other_keys }: &Other<'_>,
        is_continued: bool,
        applied: u64,
    ) {
        // A guess at the outcome of a request cannot refute the value of a state that has that
        // request too.
        let has_requests = Cluster::read(other.database).consistent_index <= Some(applied);
        for &kv in other_keys.keys.values() {
            if has_requests && other.guessed.contains(kv.key) && self.live.keys.contains_key(kv.key)
            {
                continue;
            }
            self.compare_key(WitnessedKey {
                kv,
                live_until: other_keys.revision,
                witness,
                is_continued,
            });
        }
        if !other.is_true {
            return;
        }
        // A key that is live now and was created by then was live then, too.
        for audited_kv in self.live.keys.values() {
            if audited_kv.create_revision <= other_keys.revision
                && !other_keys.keys.contains_key(audited_kv.key)
            {
                self.record_loss(audited_kv.key, Lack::Deletion, witness);
            }
        }
    }

    /// Compares one live key of a witness with the state.
    fn compare_key(&mut self, witnessed: WitnessedKey<'_>) {
        let WitnessedKey { kv, witness, .. } = witnessed;
        let Some(audited_kv) = self.live.keys.get(kv.key) else {
            return self.check_absent_key(witnessed);
        };
        let is_intact = |kv: &KeyValue<'_>| self.evidence.requests.has_put(kv.key, kv.value);
        if audited_kv.mod_revision > kv.mod_revision {
            // Unless the key was deleted in between, each put has raised its version.
            let is_same_key = audited_kv.create_revision <= kv.mod_revision;
            let follows =
                audited_kv.create_revision == kv.create_revision && audited_kv.version > kv.version;
            self.audit.renumbered += u64::from(is_same_key && !follows);
        } else if audited_kv.value == kv.value {
            self.audit.renumbered += u64::from(*audited_kv != kv);
        } else if audited_kv.mod_revision < kv.mod_revision || !is_intact(audited_kv) {
            // If two values have the same revision, the state's is right only if the WAL has it.
            self.record_loss(kv.key, Lack::Value, witness);
        }
    }

    /// Decides whether a live key of a witness, which the state lacks, was deleted or lost.
    fn check_absent_key(&mut self, witnessed: WitnessedKey<'_>) {
        let evidence = self.evidence;
        let kv = witnessed.kv;
        let page_tombstone = evidence
            .pages
            .newest
            .get(kv.key)
            .map(|newest| newest.record.key)
            .filter(|key| key.is_tombstone)
            .map(|key| key.revision.main);
        let other_tombstone = evidence.tombstones.get(kv.key).copied();
        let is_after_record = |at: i64| kv.mod_revision < at && at <= self.live.revision;
        let is_deleted = page_tombstone.is_some_and(is_after_record)
            || other_tombstone.is_some_and(is_after_record)
            || kv.mod_revision < self.live.revision
                && evidence.requests.may_delete(kv.key, kv.lease);
        if is_deleted {
            return;
        }
        // No trace of a deletion was found. It can still have happened if a later compaction has
        // erased the tombstone, and the WAL does not reach back to the request.
        let may_be_erased = witnessed.live_until < evidence.compacted.min(self.live.revision);
        if !may_be_erased || self.has_all_requests || witnessed.is_continued {
            self.record_loss(kv.key, Lack::Key, witnessed.witness);
        } else if matches!(witnessed.witness, Witness::Other(_)) {
            self.audit.maybe_deleted.insert(kv.key.to_vec());
        }
    }
}
