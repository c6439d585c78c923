//! Verifies that a database reflects the WAL entries that its `consistent_index` counts as applied.
//!
//! There are three proofs of damage. `revisions` needs the history after the last compaction.
//! `final_state` also covers the entries before it, but only the last request on each key and
//! lease. Both prove nothing where requests may have failed. `values` needs no outcomes.
//!
//! A missing revision may have been removed on purpose before the WAL began. It counts only if the
//! WAL has the puts of earlier revisions. Unless the WAL begins with the cluster, these must be
//! unconditional puts or conditional updates.

mod applied_state;
mod final_state;
mod records;
mod revisions;
mod values;

use super::keys::TouchedKeys;
use super::read::Wal;
use crate::etcd::mvcc::record::Record;
pub(crate) use applied_state::AppliedState;
use records::Records;
use values::{ChangedValue, find_changed};

/// Collects the records of the keys that a WAL names, and compares them with its entries.
pub(crate) struct Verifier<'a> {
    touched: TouchedKeys<'a>,
    records: Records<'a>,
    /// The revision of the last put of a key that the WAL does not name.
    last_foreign_revision: Option<i64>,
}

impl<'a> Verifier<'a> {
    /// Prepares the verification of the selected run of `wal`.
    pub fn new(wal: &Wal<'a>) -> Verifier<'a> {
        Verifier {
            touched: TouchedKeys::collect(wal, 0),
            records: Records::default(),
            last_foreign_revision: None,
        }
    }

    /// Adds the next record of the database.
    pub fn add(&mut self, record: Record<'a>) {
        if self.touched.select(&record.kv) {
            self.records.add(record);
        } else if !record.key.is_tombstone {
            self.last_foreign_revision = Some(record.key.revision.main);
        }
    }

    /// Returns the records whose values are not the ones that the WAL has put, in revision order.
    /// `applied` is `None` if records may be missing.
    pub fn changed_values(
        &self,
        wal: &Wal<'a>,
        applied: Option<&AppliedState>,
    ) -> Vec<ChangedValue> {
        find_changed(wal, &self.records, self.last_foreign_revision, applied)
    }

    /// Iterates over the stored values of a key that the WAL names.
    pub fn values(&self, key: &[u8]) -> impl Iterator<Item = &'a [u8]> {
        self.records.values(key)
    }

    /// Returns the index of an applied entry that the database contradicts.
    pub fn first_unreflected(&self, wal: &Wal<'a>, applied: &AppliedState) -> Option<u64> {
        revisions::first_unreflected(&self.records, wal, applied)
    }
}
