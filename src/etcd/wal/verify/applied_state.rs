//! The state of a database that is compared with the WAL.

use std::collections::HashSet;

use crate::etcd::wal::apply::auth::Auth;

/// The state of a database.
pub(crate) struct AppliedState {
    /// The `consistent_index`.
    pub index: u64,
    /// The current revision.
    pub revision: i64,
    /// The compact revision, or 0.
    pub compacted: i64,
    /// The lease IDs.
    pub leases: HashSet<i64>,
    /// The users and roles.
    pub auth: Auth,
    /// An alarm is or was active, so etcd may have refused any request.
    pub has_alarm: bool,
}
