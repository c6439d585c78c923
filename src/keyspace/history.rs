//! Revisions that a database has dropped.

use super::OpenError;
use crate::bolt::Snapshot;

/// What lies beside a database and tells of revisions that are compacted in it.
pub trait HistorySource: Send + Sync {
    /// The database with `revision`, which it is without here; `None` if it has that revision
    /// itself, or nothing tells of it. All other pages lie where they do in the database.
    ///
    /// The first call can take seconds: no lock that others need may be held.
    ///
    /// # Errors
    /// It is not certain what was there.
    fn state(&self, revision: i64) -> Result<Option<Snapshot>, OpenError>;

    /// The oldest revision that [`state`](Self::state) returns; `None` if there is none. Can take
    /// as long.
    fn oldest(&self) -> Option<i64>;

    /// As [`oldest`](Self::oldest), if that was found out before.
    fn known_oldest(&self) -> Option<i64>;
}
