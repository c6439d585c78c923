//! The reasons not to write a recovered state.

use std::path::Path;

use os_display::Quotable;

use super::Plan;
use crate::datadir::broken_segment::Discarded;
use crate::datadir::notices;
use crate::host::failure::Failure;
use crate::keyspace::wal::WalOptions;

const FORCE: &str = "--force";
const FORCE_NEW_CLUSTER: &str = "--force-new-cluster";

/// A reason not to write a recovered state.
#[derive(Debug, Clone)]
pub enum Refusal {
    /// etcd has cut committed entries from the WAL, and a copy of the segment still has them.
    DiscardedEntries(Discarded),
    /// Authentication may have been enabled, and its users and roles are lost.
    LostUsers,
    /// The database is lost, and the WAL does not begin with the cluster.
    LostDatabase,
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

    /// Returns true if `--force` and `--force-new-cluster`, as far as given, leave the refusal.
    pub fn stands(&self, force: bool, force_new_cluster: bool) -> bool {
        match self.flag() {
            Some(FORCE) => !force,
            Some(_) => !force_new_cluster,
            None => true,
        }
    }

    /// Returns the name in JSON output.
    pub fn name(&self) -> &'static str {
        match self {
            Refusal::DiscardedEntries(_) => "discarded_entries",
            Refusal::LostUsers => "lost_users",
            Refusal::LostDatabase => "lost_database",
            Refusal::MostKeysDropped => "most_keys_dropped",
            Refusal::OtherMembers => "other_members",
            Refusal::NoWalDirectory => "no_wal_directory",
            Refusal::NoMemberName => "no_member_name",
            Refusal::V2Keys => "v2_keys",
        }
    }
}

impl Plan {
    /// Explains one of the plan's refusals. `given` and `wal` name the directory.
    pub fn failure(&self, refusal: &Refusal, given: &Path, wal: &WalOptions) -> Failure {
        let shown = given.maybe_quote();
        let look = format!(
            "To see the keys that are left: boltfs etcd get {shown} {}-o keys",
            wal.typed()
        );
        let notes = String::from_iter(self.notes_on_inputs().map(|note| note + " "));
        let snapshot = if self.inputs.is_empty() {
            "a snapshot"
        } else {
            "another snapshot"
        };
        let (what, next) = match refusal {
            Refusal::DiscardedEntries(discarded) => (
                discarded.what(),
                format!(
                    "--force repairs without those entries. {}",
                    discarded.advice()
                ),
            ),
            Refusal::LostUsers => (
                format!(
                    "authentication may have been enabled in {shown}, and its users and roles \
                     are lost"
                ),
                format!("{notes}Give {snapshot} that has them: --from SNAPSHOT. {look}"),
            ),
            Refusal::LostDatabase => (
                format!(
                    "the database of {shown} is lost, and the WAL does not begin with the \
                     cluster, so most keys would be missing"
                ),
                format!(
                    "{notes}Give {snapshot} that the WAL reaches back to: --from SNAPSHOT; or \
                     restore an older one with boltfs etcd restore. To start etcd with the keys \
                     that are left, add --force. {look}"
                ),
            ),
            Refusal::MostKeysDropped => (
                format!(
                    "a repair of {shown} would keep {} keys, and drop {} that no known request \
                     has deleted",
                    self.keys,
                    self.dropped_keys()
                ),
                format!("{notes}--force drops them; with --dry-run, it only lists them."),
            ),
            Refusal::OtherMembers => (
                format!(
                    "{shown} is one of {} members, and a repair makes it the only member of a \
                     new cluster",
                    self.other_members + 1
                ),
                format!(
                    "If the others have quorum, replace this member instead: `etcdctl member \
                     remove`, then `etcdctl member add`. If they do not, compare the members with \
                     `boltfs check DIR1 DIR2 …`. --force-new-cluster continues with this one \
                     alone.\n{}",
                    self.own_step(given, wal)
                ),
            ),
            _ => return self.failure_of_files(refusal, given, wal),
        };
        Failure::new(what, format!("Nothing was written. {next}"))
    }

    /// Explains a refusal that does not concern the keys of the state.
    fn failure_of_files(&self, refusal: &Refusal, given: &Path, wal: &WalOptions) -> Failure {
        let shown = given.maybe_quote();
        match refusal {
            Refusal::NoWalDirectory => Failure::new(
                format!("{shown} has no WAL directory, and etcd's last writes may be only there"),
                "If etcd runs with --wal-dir, give boltfs the same option. If the WAL is lost, \
                 add --force.",
            ),
            Refusal::NoMemberName => Failure::new(
                format!("the name of the member in {shown} is lost"),
                format!("Run: {}", self.naming_command(given, wal)),
            ),
            _ => notices::refuse_to_drop_v2_keys(given, self.v2_keys),
        }
    }
}
