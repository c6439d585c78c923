//! The errors of a WAL replay.

use super::rules::Ambiguity;
use crate::etcd::mvcc::index::IndexError;
use crate::etcd::wal::request::RequestError;

/// An error from replaying a WAL.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// The keys of the database cannot be indexed.
    #[error(transparent)]
    Index(IndexError),
    /// Bucket `key` has damaged places.
    #[error("bucket `key` is corrupted (damaged places: {0})")]
    Damaged(u64),
    /// The `consistent_index` is damaged, so the entries that the database lacks are unknown.
    #[error("consistent_index in bucket `meta` is corrupted")]
    DamagedIndex,
    /// Entries between the database and the WAL are missing.
    #[error("the database ends at entry {ends}, and the WAL begins at entry {begins}")]
    Gap {
        /// The last entry that the database holds.
        ends: u64,
        /// The first entry of the WAL.
        begins: u64,
    },
    /// An entry cannot be parsed.
    #[error("WAL entry {0} cannot be read: {1}")]
    Entry(u64, RequestError),
    /// An entry is not supported; the text completes "WAL entry N".
    #[error("WAL entry {0} {1}")]
    Unknown(u64, &'static str),
    /// etcd may have applied or refused an entry, and the revisions of later writes depend on it.
    #[error("{0}")]
    Ambiguous(Ambiguity),
    /// The revision would overflow.
    #[error("there are no revisions left above the last one")]
    Exhausted,
}
