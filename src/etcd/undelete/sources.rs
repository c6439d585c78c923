//! The files that hold the history, and how the records of an older one join those of a newer one.

use std::collections::BTreeMap;

use crate::bolt::Snapshot;
use crate::etcd::meta::CompactionState;
use crate::etcd::mvcc::append::last_revision;
use crate::etcd::mvcc::history::rebuilt::is_guess;
use crate::etcd::mvcc::history::versions::records;
use crate::etcd::mvcc::record::{KeyValue, Record, Revision};
use crate::etcd::wal::history::Uncertainty;

/// A database, with the revisions that were rebuilt from its WAL.
#[derive(Clone, Copy)]
pub struct DatabaseHistory<'a> {
    /// The records.
    pub snapshot: &'a Snapshot,
    /// The gaps in the rebuilt revisions.
    pub uncertainty: Option<&'a Uncertainty>,
}

/// The sources of the history, in the order in which they supply a value.
pub struct HistorySources<'a> {
    /// The database that is edited.
    pub own: DatabaseHistory<'a>,
    /// The `member.old-DATE` directories, newest first. A commit leaves the previous WAL there.
    pub old_members: Vec<DatabaseHistory<'a>>,
    /// The argument of `--from`.
    pub backup: Option<DatabaseHistory<'a>>,
}

/// One change of a key.
#[derive(Debug, Clone, Copy)]
pub struct PastChange<'a> {
    pub revision: Revision,
    pub is_tombstone: bool,
    /// The key, and its state after the change.
    pub kv: KeyValue<'a>,
    /// The position of the source that has the change; 0 for the database that is edited.
    pub source: usize,
    /// No source has this tombstone: the key has vanished in the gap between two sources.
    pub is_inferred: bool,
}

/// The changes of each key, oldest first.
pub type Changes<'a> = BTreeMap<&'a [u8], Vec<PastChange<'a>>>;

impl PastChange<'_> {
    /// Returns true if the change is a request in the WAL that may have failed.
    pub fn is_guess(&self) -> bool {
        is_guess(self.revision)
    }
}

impl<'a> DatabaseHistory<'a> {
    /// Returns the oldest revision at which all keys are known; 0 if nothing was compacted.
    pub fn oldest(&self) -> i64 {
        CompactionState::read(self.snapshot)
            .compact_revision()
            .unwrap_or(0)
    }

    /// Returns the last revision.
    pub fn latest(&self) -> i64 {
        last_revision(self.snapshot).unwrap_or(0)
    }

    /// Returns true if no revision is missing between `older` and this source.
    pub fn continues(&self, older: &DatabaseHistory<'_>) -> bool {
        let oldest = self.oldest();
        let uncertain_run = self
            .uncertainty
            .and_then(|uncertainty| uncertainty.around(oldest));
        // The first requests of a WAL may have created any revision of their uncertain run.
        let first_revision =
            uncertain_run.map_or(oldest, |run| oldest.max(run.end().saturating_sub(1)));
        first_revision <= older.latest().saturating_add(1)
    }

    /// Reads all records, as source number `source`. Sets `is_damaged` if some cannot be read.
    pub(super) fn read(&self, source: usize, is_damaged: &mut bool) -> Changes<'a> {
        let mut changes = Changes::new();
        for record in records(self.snapshot) {
            match record {
                None => *is_damaged = true,
                // A restore with a revision bump leaves a record without a key.
                Some(record) if record.kv.key.is_empty() => {}
                Some(Record { key, kv, .. }) => {
                    changes.entry(kv.key).or_default().push(PastChange {
                        revision: key.revision,
                        is_tombstone: key.is_tombstone,
                        kv,
                        source,
                        is_inferred: false,
                    })
                }
            }
        }
        changes
    }
}

/// Returns true if `newer` continues from the state in which `older` ends, at revision `end`. After
/// the restore of a snapshot it did not: the old member then has writes that were discarded.
pub(super) fn is_same_history(newer: &Changes<'_>, older: &Changes<'_>, end: i64) -> bool {
    newer.iter().all(|(key, changes)| {
        let Some(revision) = mod_revision_at(changes, end) else {
            return true;
        };
        older
            .get(key)
            .is_some_and(|old_changes| mod_revision_at(old_changes, end) == Some(revision))
    })
}

/// Returns the revision of the value that a key with these changes has at `revision`; `None` if it
/// has no value then. Ignores guessed changes.
fn mod_revision_at(changes: &[PastChange<'_>], revision: i64) -> Option<i64> {
    let change = changes
        .iter()
        .rfind(|change| !change.is_guess() && change.revision.main <= revision)?;
    (!change.is_tombstone).then_some(change.revision.main)
}

/// Adds the records of a source that ends at revision `end` to those of the newer sources.
///
/// A record is only ever added before the first one that its key already has, so an older source
/// cannot outvote a newer one. A key that the older source ends with, and that the newer ones lack
/// or create anew, was deleted between the two, and gets a tombstone there. `uncertainty` is that
/// of the preceding source, whose WAL may have deleted a range with the key.
pub(super) fn join<'a>(
    newer: &mut Changes<'a>,
    older: Changes<'a>,
    end: i64,
    uncertainty: Option<&Uncertainty>,
) {
    for (key, mut changes) in older {
        let newer_changes = newer.entry(key).or_default();
        if let Some(first) = newer_changes.first() {
            let last = changes.last().copied();
            changes.retain(|change| change.revision < first.revision);
            // A guess has the lowest revision that it can have created, which may be far too low.
            if changes.is_empty()
                && first.is_guess()
                && first.is_tombstone
                && let Some(last) = last
                && !last.is_tombstone
            {
                let revision = Revision::first_of(first.revision.main);
                changes.push(PastChange { revision, ..last });
            }
        }
        if let Some(&last) = changes.last().filter(|last| !last.is_tombstone) {
            let range_deletion =
                uncertainty.and_then(|uncertainty| uncertainty.range_deletion(key, end));
            let revision = Revision::first_of(range_deletion.unwrap_or(end.saturating_add(1)));
            let is_recreated = |first: &PastChange<'_>| {
                revision < first.revision
                    && (first.kv.version == 1 || first.kv.create_revision > last.revision.main)
            };
            if newer_changes.first().is_none_or(is_recreated) {
                changes.push(PastChange {
                    revision,
                    is_tombstone: true,
                    kv: KeyValue::tombstone(key),
                    is_inferred: range_deletion.is_none(),
                    ..last
                });
            }
        }
        changes.append(newer_changes);
        *newer_changes = changes;
    }
}
