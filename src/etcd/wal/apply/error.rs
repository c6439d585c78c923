//! The errors of a WAL replay.

use std::fmt;

use super::rules::Ambiguity;
use crate::etcd::mvcc::index::IndexError;
use crate::etcd::wal::request::RequestError;

/// Why a WAL cannot be replayed.
#[derive(Debug)]
pub enum ReplayError {
    /// The keys of the database cannot be indexed.
    Index(IndexError),
    /// Bucket `key` has damaged places.
    Damaged(u64),
    /// Entries between the database and the WAL are missing.
    Gap {
        /// The last entry that the database holds.
        ends: u64,
        /// The first entry of the WAL.
        begins: u64,
    },
    /// An entry cannot be parsed.
    Entry(u64, RequestError),
    /// An entry is not supported; the text completes "WAL entry N".
    Unknown(u64, &'static str),
    /// etcd may have applied or refused an entry, and the revisions of later writes depend on it.
    Ambiguous(Ambiguity),
    /// The revision would overflow.
    Exhausted,
}

impl fmt::Display for ReplayError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ReplayError::Index(e) => e.fmt(f),
            ReplayError::Damaged(count) => write!(f, "bucket `key` has {count} damaged places"),
            ReplayError::Gap { ends, begins } => write!(
                f,
                "the database ends at entry {ends}, and the WAL begins at entry {begins}"
            ),
            ReplayError::Entry(index, e) => write!(f, "WAL entry {index} cannot be read: {e}"),
            ReplayError::Unknown(index, what) => write!(f, "WAL entry {index} {what}"),
            ReplayError::Ambiguous(ambiguity) => ambiguity.fmt(f),
            ReplayError::Exhausted => f.write_str("there are no revisions left above the last one"),
        }
    }
}

impl std::error::Error for ReplayError {}
