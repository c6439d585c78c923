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
//! | `evidence` | the comparison of a state with these, and with other databases |
//! | [`history`] | whether a database and a WAL share one history |
//! | [`ownership`] | whether a backup belongs to a cluster |

mod evidence;
pub mod history;
pub mod ownership;
mod pages;
mod requests;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};

pub use evidence::{AuditEvidence, Horizon, OtherState};

use crate::bolt::Snapshot;
use crate::etcd::mvcc::index::{Index, IndexError};
use crate::etcd::mvcc::record::KeyValue;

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
    ///
    /// # Errors
    /// As [`Index::latest`].
    pub fn read(state: &'a Snapshot) -> Result<LiveKeys<'a>, IndexError> {
        let index = Index::latest(state)?;
        let keys = (0..index.len()).filter_map(|position| index.get(state, position));
        Ok(LiveKeys::new(keys, index.revision()))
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
