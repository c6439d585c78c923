//! The plan for a damaged data directory: the state that can be recovered, everything that this
//! state loses or leaves in doubt, and the reasons not to write it.
//!
//! `check` prints the plan, and `repair`, `etcd restore` and `salvage` run it.

mod failure;
mod json;
mod next_step;
mod refusal;
mod summary;
mod text;

use std::path::PathBuf;

use super::audit::ownership::Ownership;
use super::audit::{Audit, Lack};
use super::rebuild::report::{KeyDoubt, RebuildReport, Unproved};
use crate::etcd::meta::Member;
use crate::etcd::startup::Fault;
use crate::etcd::wal::continuity::Mismatch;
pub use failure::{not_continued, not_repaired};
pub use next_step::{Backup, Invocation};
pub use refusal::{Overrides, Refusal};
pub use summary::{MAX_LINES, fit};

/// The origin of a recovered state. Except for `Pages` and `Input`, the WAL is replayed on top.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StateSource {
    /// The database that etcd starts with.
    Database,
    /// A database that the leader has sent.
    Received,
    /// An empty database.
    WalAlone,
    /// The state of an input.
    Backup(PathBuf),
    /// The newest B+tree in the database, if the tree is intact but the reference to its root is
    /// lost.
    NewestTree,
    /// The database, although it does not reflect the entries that it counts as applied.
    ContradictedDatabase,
    /// The records of all pages, joined with the WAL. The state has no history.
    Pages,
    /// The state of an input that is ahead of the directory.
    Input(PathBuf),
}

/// The reason why the WAL was not replayed over an input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NotReplayed {
    /// Records of the directory contradict the input, so nothing is taken from it.
    OtherHistory(Ownership),
    /// The WAL ends before the damaged database does.
    WalEndsEarly,
    /// The input has no place in the raft log of the WAL.
    Mismatch {
        /// The proof.
        mismatch: Mismatch,
        /// The WAL begins with a restore.
        is_restored: bool,
    },
    /// A later entry is missing.
    Gap,
    /// An entry cannot be replayed exactly.
    Failed {
        /// The error of the replay.
        why: String,
        /// The revision before the entry, if only its outcome is unknown.
        revision: Option<i64>,
    },
}

/// A revision that clients may have seen in another `member` of the same data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServedRevision {
    /// The `member` directory, which a repair or a restore has written or replaced.
    pub member: PathBuf,
    /// The revision of its database.
    pub revision: i64,
}

/// How much is proved about a recovered state, from the least to the most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exactness {
    /// The state has later writes without some earlier ones.
    Mixture,
    /// No earlier write is known to be missing, but the cluster may never have had the state.
    Unproved,
    /// The cluster had the state, and only later writes may be lost.
    TrueState,
    /// The state is the last one of this member.
    LastOfMember,
    /// The state is the last one of the cluster.
    Exact,
}

impl Exactness {
    /// Returns the most that the doubts of a source allow.
    pub fn of(report: &RebuildReport) -> Exactness {
        let by_keys = if !report.missing.is_empty() || report.lacks_database {
            Exactness::Mixture
        } else if !report.doubtful.is_empty() || report.has_lost_auth {
            Exactness::Unproved
        } else {
            Exactness::Exact
        };
        let by_doubts = report.unproved.iter().map(|doubt| match doubt {
            Unproved::OlderSnapshot { .. } | Unproved::OlderDatabase { .. } => Exactness::Mixture,
            Unproved::Uncommitted { .. }
            | Unproved::LostWalEnd { .. }
            | Unproved::AfterSnapshot { .. } => Exactness::TrueState,
            Unproved::OtherMembers { .. } => Exactness::LastOfMember,
            _ => Exactness::Unproved,
        });
        by_doubts.fold(by_keys, Exactness::min)
    }

    /// Returns true if the state may lack writes that this member had.
    pub fn may_lack_writes(self) -> bool {
        self < Exactness::LastOfMember
    }
}

/// The plan for one data directory.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The faults of the directory, in the order in which etcd meets them.
    pub faults: Vec<Fault>,
    /// The database that etcd starts with is undamaged.
    pub has_sound_database: bool,
    /// The origin of the state.
    pub source: StateSource,
    /// The number of live keys.
    pub keys: u64,
    /// The revision, before it is raised. After a gap it is an estimate, which no report shows.
    pub revision: i64,
    /// The raft index of the last entry that the state reflects.
    pub index: u64,
    /// The ID of the directory's member; 0 if it is lost.
    pub member_id: u64,
    /// The members: those of the state or, if it has lost them, those of another file.
    pub members: Vec<Member>,
    /// The number of other voting members that have ever started.
    pub other_members: usize,
    /// The number of keys in the v2 store, which a new `member` lacks.
    pub v2_keys: u64,
    /// The doubts that the source leaves.
    pub report: RebuildReport,
    /// The losses that the inputs prove.
    pub audit: Audit,
    /// A revision above the state's that clients may have seen.
    pub served: Option<ServedRevision>,
    /// The highest revision that any input or clients are known to have had.
    pub highest_revision: i64,
    /// The paths of the inputs, by their position in the audit.
    pub inputs: Vec<PathBuf>,
    /// The inputs over which the WAL was not replayed.
    pub not_replayed: Vec<(PathBuf, NotReplayed)>,
    /// The reasons not to write the state, the gravest first.
    pub refusals: Vec<Refusal>,
}

impl Plan {
    /// Returns how much is proved about the state: the least that its doubts and its audit allow.
    pub fn exactness(&self) -> Exactness {
        let by_audit = if !self.audit.losses.is_empty() {
            Exactness::Mixture
        } else if !self.audit.is_clean() {
            Exactness::Unproved
        } else if self.served.is_some() {
            Exactness::LastOfMember
        } else {
            Exactness::Exact
        };
        by_audit.min(Exactness::of(&self.report))
    }

    /// Returns true for [`Exactness::Exact`].
    pub fn is_exact(&self) -> bool {
        self.exactness() == Exactness::Exact
    }

    /// Returns true from [`Exactness::LastOfMember`] on.
    pub fn is_complete(&self) -> bool {
        self.exactness() >= Exactness::LastOfMember
    }

    /// Returns true from [`Exactness::TrueState`] on.
    pub fn is_true_state(&self) -> bool {
        self.exactness() >= Exactness::TrueState
    }

    /// Returns the highest revision up to the state's that the cluster has provably reached.
    pub fn proved_revision(&self) -> i64 {
        self.report.min_revision.unwrap_or(self.revision)
    }

    /// Returns true if older data is missing or doubtful, which a snapshot could supply.
    pub fn lacks_old_data(&self) -> bool {
        self.exactness() == Exactness::Mixture
            || self.report.has_lost_auth
            || self
                .report
                .doubtful
                .iter()
                .any(|(_, doubt)| *doubt != KeyDoubt::Outcome)
    }

    /// Returns the number of keys that were found, and are neither kept nor known to be deleted.
    pub fn dropped_keys(&self) -> u64 {
        let losses = &self.audit.losses;
        let lost = losses.values().filter(|loss| loss.lack == Lack::Key);
        let left_out = self
            .report
            .doubtful
            .iter()
            .filter(|(key, doubt)| *doubt == KeyDoubt::LeftOut && !losses.contains_key(key));
        (lost.count() + left_out.count()) as u64
    }
}
