//! Access to compacted revisions.

use std::collections::{HashMap, HashSet};
use std::fmt;

use crate::bolt::{Error, Snapshot};

/// A source of revisions that are compacted in the database, such as the WAL next to it.
pub trait HistorySource: Send + Sync {
    /// Returns a snapshot of the database that also contains `revision`. All other pages keep their
    /// offsets. Returns `None` if the database still has the revision, or the source does not.
    ///
    /// The first call can take seconds, so the caller must not hold a lock that others need.
    ///
    /// # Errors
    /// The revision cannot be rebuilt with certainty.
    fn state(&self, revision: i64) -> Result<Option<Snapshot>, OpenError>;

    /// Returns the oldest revision that [`state`](Self::state) can rebuild. Can be equally slow.
    fn oldest(&self) -> Option<i64>;

    /// Like [`oldest`](Self::oldest), but returns only a result that was already computed.
    fn known_oldest(&self) -> Option<i64>;

    /// Returns the keys that `values` sets to a value which the same key had before. Can be as slow
    /// as [`state`](Self::state).
    fn stored_before<'k>(&self, values: &HashMap<&'k [u8], &[u8]>) -> HashSet<&'k [u8]>;
}

/// The reason why a key tree cannot be opened.
#[derive(Debug)]
pub enum OpenError {
    /// The database has no tree with this name.
    None,
    /// Too many trees are open in this mount: another one would use too much memory.
    TooMany,
    /// The revision cannot be shown, or the keys cannot be read.
    Refused {
        /// The reason.
        why: String,
        /// The damage that makes the records unreachable.
        damage: Option<Error>,
    },
}

impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            OpenError::None => "there is no such tree",
            OpenError::TooMany => "too many revisions are open; look at this one in another mount",
            OpenError::Refused { why, .. } => why,
        })
    }
}
