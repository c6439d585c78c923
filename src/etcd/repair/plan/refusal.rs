//! The reasons not to write a recovered state.

use std::path::PathBuf;

use crate::etcd::datadir::broken_segment::Discarded;

const FORCE: &str = "--force";
const FORCE_NEW_CLUSTER: &str = "--force-new-cluster";

/// The flags of `boltfs repair` that override refusals.
#[derive(Debug, Clone, Copy)]
pub struct Overrides {
    /// `--force`
    pub force: bool,
    /// `--force-new-cluster`
    pub force_new_cluster: bool,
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
    NoMemberName,
    /// The keys of the v2 store would be lost.
    V2Keys,
}

impl Refusal {
    /// Returns the flag of `boltfs repair` that overrides the refusal, if there is one.
    pub fn flag(&self) -> Option<&'static str> {
        match self {
            Refusal::LostUsers | Refusal::NoMemberName => None,
            Refusal::OtherMembers => Some(FORCE_NEW_CLUSTER),
            _ => Some(FORCE),
        }
    }

    /// Returns true if none of the `flags` overrides the refusal.
    pub fn applies_despite(&self, flags: Overrides) -> bool {
        match self.flag() {
            Some(FORCE) => !flags.force,
            Some(_) => !flags.force_new_cluster,
            None => true,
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
