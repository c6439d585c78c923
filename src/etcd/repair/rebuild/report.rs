//! The account of a rebuilt state: where its keys come from, and everything that is not proved.

use std::path::PathBuf;

pub use super::ranges::RevisionRange;
pub use super::unproved::Unproved;

/// The reason why a key may be wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyDoubt {
    /// The outcome of a request was guessed.
    #[error("a request in the WAL may have had another outcome")]
    Outcome,
    /// The record lies only on a free page.
    #[error("found only on a free page, and may have been deleted")]
    FreePage,
    /// Only a snapshot has the record.
    #[error("only the snapshot has this value, and it may have been changed or deleted since")]
    Snapshot,
    /// The record seems to have been compacted.
    #[error("left out: probably deleted, but no deletion was found")]
    LeftOut,
    /// An overflow page of the value may be stale.
    #[error("a part of the value may be damaged")]
    Value,
    /// The WAL and the B+tree disagree.
    #[error("the pages contradict the WAL, whose state was taken")]
    Contradiction,
}

/// The last write of a key after a [`Cut`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fragment {
    /// The key.
    pub key: Vec<u8>,
    /// The revision of the put; `None` for a deletion.
    pub revision: Option<i64>,
}

/// The writes after a state that stops before the first lost revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cut {
    /// The number of later revisions that are known to have existed.
    pub lost_writes: u64,
    /// The later revisions that no file has.
    pub holes: Vec<RevisionRange>,
    /// The later writes that survive, in key order.
    pub fragments: Vec<Fragment>,
    /// The ends of the holes are upper bounds, and the revisions of the fragments are estimates.
    pub is_estimated: bool,
}

/// A file with a whole state that the cluster had before a gap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WholeState {
    /// The snapshot; `None` for the directory's own database.
    pub snapshot: Option<PathBuf>,
    /// The revision of the state.
    pub revision: i64,
}

/// The account of a rebuild from pages.
#[derive(Debug, Clone, Default)]
pub struct RebuildReport {
    /// The number of live keys whose state comes from a request of the WAL.
    pub from_wal: u64,
    /// The number of live keys whose state comes from a page.
    pub from_pages: u64,
    /// The keys that may be wrong, in key order.
    pub doubtful: Vec<(Vec<u8>, KeyDoubt)>,
    /// The revisions that neither a page nor the WAL covers.
    pub missing: Vec<RevisionRange>,
    /// The later writes, if the state stops before a hole.
    pub cut: Option<Cut>,
    /// The revision that the cluster has provably reached, if that of the state is a higher estimate.
    pub min_revision: Option<i64>,
    /// The snapshot that has supplied old records.
    pub base: Option<PathBuf>,
    /// The alternative to a mixture.
    pub whole_state: Option<WholeState>,
    /// The other reasons why the state is not provably exact.
    pub unproved: Vec<Unproved>,
    /// The keys that are known to be deleted, in key order.
    pub deleted: Vec<Vec<u8>>,
    /// No root bucket was found, and the pages lack most of the revisions before the WAL.
    pub lacks_database: bool,
    /// Authentication may have been enabled, and its buckets are lost.
    pub has_lost_auth: bool,
}

impl RebuildReport {
    /// Returns true if no branch page shows that the leaves of many keys are in use.
    pub fn has_unlinked_keys(&self) -> bool {
        self.unproved
            .iter()
            .any(|doubt| matches!(doubt, Unproved::UnlinkedKeys { .. }))
    }

    /// Returns true if the state is provably the one that etcd had.
    pub fn is_exact(&self) -> bool {
        self.doubtful.is_empty() && self.missing.is_empty() && self.unproved.is_empty()
    }
}
