//! The message for each refusal of a plan.

use std::path::Path;

use os_display::Quotable;

use super::{Plan, Refusal};
use crate::datadir::notices;
use crate::host::failure::Failure;
use crate::keyspace::wal::WalOptions;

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
