//! The inputs of a recovery other than the directory's own files: etcd snapshots, and the data
//! directories of other members.

use std::path::PathBuf;

use super::plan::Plan;
use crate::bolt::{DbFile, Snapshot};
use crate::datadir::quorum::RaftLog;

/// A snapshot, or the recovered state of another member.
#[derive(Clone)]
pub struct Input {
    /// The path, as given.
    pub path: PathBuf,
    /// The file of `state`.
    pub file: DbFile,
    /// The state.
    pub state: Snapshot,
    /// The member, if the input is a data directory.
    pub member: Option<OtherMember>,
}

impl Input {
    /// Returns true if the cluster provably had this state: the input is a snapshot, or the plan
    /// for its directory says so.
    pub fn is_true_state(&self) -> bool {
        let member = self.member.as_ref();
        member.is_none_or(|member| member.plan.is_true_state())
    }
}

/// The data directory of another member.
#[derive(Clone)]
pub struct OtherMember {
    /// The plan for that directory: by itself, or with its WAL replayed over another input.
    pub plan: Plan,
    /// The outline of its WAL.
    pub log: RaftLog,
}
