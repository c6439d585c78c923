//! The options of a recovery.

use std::path::Path;

use crate::etcd::repair::input::Input;

/// The options of a recovery.
#[derive(Clone, Copy, Default)]
pub struct PlannerOptions<'o> {
    /// Snapshots, and other members.
    pub inputs: &'o [Input],
    /// Also apply the entries that are not known to be committed.
    pub include_uncommitted: bool,
    /// Keep the writes after a lost revision, although the cluster never had that state.
    pub keep_later: bool,
    /// The place for an unnamed file with the result. With `None` only the plan is needed: a state
    /// from pages then lacks its keys.
    pub place: Option<&'o Path>,
}

/// The state that a recovery looks for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    /// The last state, from the best source.
    Best,
    /// The only input with the WAL, even if the directory has later writes.
    Replay {
        /// The revision at which the replay stops.
        revision: Option<i64>,
    },
}
