//! Decides which edits of etcd's own buckets change what clients see of their keys.
//!
//! | entry | effect on the keys |
//! | --- | --- |
//! | an MVCC record | their values or their history |
//! | the lease of a live key | their expiry |
//! | a compaction revision | the revisions that can be read |
//! | the consistent index | WAL entries are skipped, or applied twice |
//!
//! Members, alarms, authentication and unused leases affect no key.

use std::cell::OnceCell;
use std::collections::HashSet;

use super::buckets::{ALL_BUCKETS, KEY_BUCKET, LEASE_BUCKET, META_BUCKET};
use super::meta::{CONSISTENT_INDEX, FINISHED, SCHEDULED};
use super::mvcc::index::Index;
use super::mvcc::record::RecordKey;
use crate::bolt::Snapshot;
use crate::fs::program::RawEdits;

/// The judge of raw edits to one state of a database.
pub struct EtcdRawEdits<'a> {
    snapshot: &'a Snapshot,
    /// The leases of live keys; `None` if damage hides them. Read for the first edited lease.
    used_leases: OnceCell<Option<HashSet<i64>>>,
}

impl<'a> EtcdRawEdits<'a> {
    /// Creates the judge, without reading `snapshot`.
    pub fn new(snapshot: &'a Snapshot) -> Self {
        EtcdRawEdits { snapshot, used_leases: OnceCell::new() }
    }

    fn used_leases(&self) -> Option<&HashSet<i64>> {
        let read = || {
            let index = Index::latest(self.snapshot).ok()?;
            Some(index.iter(self.snapshot).map(|kv| kv.lease).filter(|&id| id != 0).collect())
        };
        self.used_leases.get_or_init(read).as_ref()
    }

    /// Returns true if a live key may have the lease that is stored at `key`, or else any lease.
    fn is_lease_used(&self, key: Option<&[u8]>) -> bool {
        let Some(key) = key else {
            return self.used_leases().is_none_or(|used| !used.is_empty());
        };
        let id = key.try_into().map(i64::from_be_bytes);
        id.is_ok_and(|id| self.used_leases().is_none_or(|used| used.contains(&id)))
    }
}

impl RawEdits for EtcdRawEdits<'_> {
    fn effect(&self, path: &[Vec<u8>]) -> Option<&'static str> {
        let (bucket, key) = match path {
            [bucket] => (bucket.as_slice(), None),
            [bucket, key] => (bucket.as_slice(), Some(key.as_slice())),
            _ => return None,
        };
        match (bucket, key) {
            // A stray entry is no revision of any key, and its removal is a repair.
            (KEY_BUCKET, _) if key.is_none_or(|key| RecordKey::from_bytes(key).is_ok()) => {
                Some("rewrites history; discard it, and edit the key in .etcd/ instead")
            }
            (LEASE_BUCKET, _) if self.is_lease_used(key) => {
                Some("changes whether and when etcd's keys expire")
            }
            (META_BUCKET, Some(FINISHED | SCHEDULED)) => {
                Some("changes which revisions etcd serves")
            }
            (META_BUCKET, None | Some(CONSISTENT_INDEX)) => {
                Some("etcd may skip writes in its WAL or apply them twice")
            }
            _ => None,
        }
    }

    fn is_foreign_bucket(&self, name: &[u8]) -> bool {
        !ALL_BUCKETS.contains(&name)
    }
}
