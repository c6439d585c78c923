//! The plan for a damaged data directory: the state that can be recovered, everything that this
//! state loses or leaves in doubt, and the reasons not to write it.
//!
//! `check` prints the plan, and `repair`, `etcd restore` and `salvage` run it.

mod loss;
mod next_step;
mod text;

use std::path::PathBuf;

use serde_json::{Value, json};

use super::audit::{Audit, Lack};
use super::ownership::Ownership;
use super::rebuild::report::{Cut, KeyDoubt, RebuildReport, Unproved};
use crate::datadir::broken_segment::Discarded;
use crate::datadir::startup::Fault;
use crate::datadir::unproved_end::UnprovedEnd;
use crate::etcd::cluster::endangered::EndangeredVolumes;
use crate::etcd::meta::Member;
use crate::etcd::wal::continuity::Mismatch;
use crate::guard::{Consent, Rule, rules};
use crate::host::text::visible::key;
pub use next_step::{
    Backup, Invocation, MemberName, hint_to_compare_members, hint_to_replace_member, not_continued,
    not_repaired,
};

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
    /// The state of an input that is ahead of the directory, or less damaged.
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
    /// The database has applied entries that `etcd --force-new-cluster` has cut from the WAL.
    AppliedCut,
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
            Unproved::OlderSnapshot { .. }
            | Unproved::OlderDatabase { .. }
            | Unproved::LostLastPages { .. } => Exactness::Mixture,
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
    /// The directory has at least one WAL segment.
    pub has_wal: bool,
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
    /// The PersistentVolumes that Kubernetes would erase.
    pub volumes: EndangeredVolumes,
    /// The last requests of the WAL, if they are not known to be committed.
    pub unproved_end: Option<UnprovedEnd>,
    /// The writes that `etcd --force-new-cluster` has dropped, each as "put /key".
    pub dropped_writes: Vec<String>,
    /// The data directories whose writes were compared.
    pub compared: Vec<PathBuf>,
    /// These may be one side of a split cluster, whose other sides have writes of their own.
    pub may_be_side: bool,
    /// A revision above the state's that clients may have seen.
    pub served: Option<ServedRevision>,
    /// The highest revision that any input or clients are known to have had.
    pub highest_revision: i64,
    /// The paths of the inputs, by their position in the audit.
    pub inputs: Vec<PathBuf>,
    /// The path of the database, if that is a backup from another raft log, and so among the inputs.
    pub copied_backup: Option<PathBuf>,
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
        } else if self.served.is_some() || !self.dropped_writes.is_empty() {
            Exactness::LastOfMember
        } else {
            Exactness::Exact
        };
        by_audit.min(Exactness::of(&self.report))
    }

    /// Returns true for [`Exactness::Exact`], unless keys of the v2 store are dropped.
    pub fn is_exact(&self) -> bool {
        self.exactness() == Exactness::Exact && self.v2_keys == 0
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
            || self.report.doubtful.iter().any(|(_, doubt)| *doubt != KeyDoubt::Outcome)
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

// The reasons not to write a recovered state.

const FORCE: &str = "--force";
const FORCE_NEW_CLUSTER: &str = "--force-new-cluster";
const NAME: &str = "--name";

/// The flags of `boltfs repair` that override refusals.
#[derive(Debug, Clone, Copy)]
pub struct Overrides {
    /// `--force`
    pub consent: Consent,
    /// `--force-new-cluster`
    pub force_new_cluster: bool,
    /// `--name`
    pub name: bool,
}

/// A reason not to write a recovered state.
#[derive(Debug, Clone)]
pub enum Refusal {
    /// etcd has cut committed entries from the WAL, and a copy of the segment still has them.
    DiscardedEntries(Discarded),
    /// Authentication may have been enabled, and its users and roles are lost.
    LostUsers,
    /// The database is lost, and the WAL does not begin with the cluster.
    LostDatabase,
    /// This input shares the directory's old records, and contradicts its new ones.
    DivergedInput(PathBuf),
    /// Nothing ties this input to the directory.
    UnprovedInput(PathBuf),
    /// etcd may have denied writes in the WAL, and the permissions of their time are lost.
    UnknownPermissions,
    /// Most of the keys that were found would be dropped.
    MostKeysDropped,
    /// The result is a one-member cluster, and there are other members.
    OtherMembers,
    /// The WAL directory is missing, and may be elsewhere.
    NoWalDirectory,
    /// No member has a name, or the WAL does not show which of several is this one.
    ///
    /// The repair then needs `--name`, and also `--peer-url` if no file has the peer
    /// URL.
    NoMemberName,
    /// The keys of the v2 store would be lost.
    V2Keys,
}

impl Refusal {
    /// Returns the rule of a refusal that `--force` overrides.
    fn rule(&self) -> Option<&'static Rule> {
        match self {
            Refusal::LostDatabase | Refusal::MostKeysDropped => Some(rules::LOST_DATABASE),
            Refusal::DiscardedEntries(_) | Refusal::UnknownPermissions => {
                Some(rules::LOST_WAL_ENTRIES)
            }
            Refusal::DivergedInput(_) | Refusal::UnprovedInput(_) => Some(rules::FOREIGN_INPUT),
            Refusal::NoWalDirectory => Some(rules::MISSING_WAL),
            Refusal::V2Keys => Some(rules::LOST_V2_KEYS),
            Refusal::LostUsers | Refusal::NoMemberName | Refusal::OtherMembers => None,
        }
    }

    /// Returns the flag of `boltfs repair` that overrides the refusal, if there is one.
    pub fn flag(&self) -> Option<&'static str> {
        match self {
            Refusal::NoMemberName => Some(NAME),
            Refusal::OtherMembers => Some(FORCE_NEW_CLUSTER),
            _ => self.rule().map(|_| FORCE),
        }
    }

    /// Returns true if none of the `flags` overrides the refusal.
    pub fn applies_despite(&self, flags: Overrides) -> bool {
        match self {
            Refusal::NoMemberName => !flags.name,
            Refusal::OtherMembers => !flags.force_new_cluster,
            _ => !self.rule().is_some_and(|rule| flags.consent.overrides(rule)),
        }
    }

    /// Returns the name in JSON output.
    pub fn name(&self) -> &'static str {
        match self {
            Refusal::DiscardedEntries(_) => "discarded_entries",
            Refusal::LostUsers => "lost_users",
            Refusal::LostDatabase => "lost_database",
            Refusal::DivergedInput(_) => "diverged_input",
            Refusal::UnprovedInput(_) => "unproved_input",
            Refusal::UnknownPermissions => "unknown_permissions",
            Refusal::MostKeysDropped => "most_keys_dropped",
            Refusal::OtherMembers => "other_members",
            Refusal::NoWalDirectory => "no_wal_directory",
            Refusal::NoMemberName => "no_member_name",
            Refusal::V2Keys => "v2_keys",
        }
    }
}

// A plan as JSON, for `check --json`, `repair --json` and `salvage --report`.

impl Plan {
    /// Returns the whole plan.
    pub fn json(&self) -> Value {
        let (source, input) = match &self.source {
            StateSource::Database => ("database", None),
            StateSource::Received => ("received_database", None),
            StateSource::WalAlone => ("wal", None),
            StateSource::Backup(path) => ("input_and_wal", Some(path)),
            StateSource::NewestTree => ("newest_tree", None),
            StateSource::ContradictedDatabase => ("contradicted_database", None),
            StateSource::Pages => ("pages", self.report.base.as_ref()),
            StateSource::Input(path) => ("input", Some(path)),
        };
        let losses = self.audit.losses.iter().map(|(name, loss)| {
            let lacks = match loss.lack {
                Lack::Key => "key",
                Lack::Value => "value",
                Lack::Deletion => "deletion",
            };
            json!({"key": key(name), "lacks": lacks, "why": self.explain_loss(loss)})
        });
        let missing = self
            .report
            .missing
            .iter()
            .map(|range| json!({"first": range.first, "last": range.last}));
        let doubtful = self
            .report
            .doubtful
            .iter()
            .map(|(name, why)| json!({"key": key(name), "why": why.to_string()}));
        let refusals = self
            .refusals
            .iter()
            .map(|refusal| json!({"reason": refusal.name(), "flag": refusal.flag()}));
        json!({
            "is_exact": self.is_exact(),
            "summary": self.summary(),
            "faults": self.faults.iter().map(|fault| &fault.cause).collect::<Vec<_>>(),
            "source": source,
            "input": input.map(|path| path.to_string_lossy()),
            "keys": self.keys,
            "revision": self.proved_revision(),
            "is_revision_lower_bound": self.report.min_revision.is_some(),
            "raft_index": self.index,
            "losses": losses.collect::<Vec<_>>(),
            "missing_revisions": missing.collect::<Vec<_>>(),
            "is_mixture": self.exactness() == Exactness::Mixture,
            "later_writes": self.report.cut.as_ref().map(later_writes),
            "doubtful_keys": doubtful.collect::<Vec<_>>(),
            "only_in_inputs": self.offered_keys().into_iter().map(key).collect::<Vec<_>>(),
            "volumes_without_claim": Vec::from_iter(self.volumes.names()),
            "unproved_end": self.unproved_end.iter().flat_map(UnprovedEnd::lines).collect::<Vec<_>>(),
            "dropped_writes": self.dropped_writes,
            "doubts": self.doubts(),
            "refusals": refusals.collect::<Vec<_>>(),
        })
    }
}

fn later_writes(cut: &Cut) -> Value {
    let holes = cut.holes.iter().map(|range| json!({"first": range.first, "last": range.last}));
    let fragments = cut
        .fragments
        .iter()
        .map(|fragment| json!({"key": key(&fragment.key), "revision": fragment.revision}));
    json!({
        "lost": cut.lost_writes,
        "is_estimated": cut.is_estimated,
        "missing_revisions": holes.collect::<Vec<_>>(),
        "fragments": fragments.collect::<Vec<_>>(),
    })
}
