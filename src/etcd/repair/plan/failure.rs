//! The message for each refusal of a plan: the reason, then the next step.

use std::path::Path;

use os_display::Quotable;

use super::next_step::{Backup, Invocation};
use super::{NotReplayed, Plan, Refusal};
use crate::etcd::datadir::notices;
use crate::etcd::directory::DataDir;
use crate::etcd::repair::audit::ownership::Ownership;
use crate::host::failure::Failure;
use crate::host::text::plural::count;

const RESTORED_BY_ETCDUTL: &str = "If etcdutl restored the cluster from this snapshot, repeat that \
    command with --data-dir NEW, and repair with --from NEW/member/snap/db --force instead.";

/// Returns the failure of a repair that has changed nothing, with one line for each of `lines`.
pub fn not_repaired(lines: &[String]) -> Failure {
    Failure::with_lines("not repaired. Nothing was written.", lines)
}

/// Returns the failure of a restore whose WAL cannot be replayed over the snapshot at `path`.
pub fn not_continued(path: &Path, reason: &NotReplayed) -> Failure {
    let shown = path.maybe_quote();
    let next = match reason {
        NotReplayed::OtherHistory(_) | NotReplayed::Mismatch { .. } => {
            return Failure::new(
                format!("the WAL does not continue {shown}: {reason}"),
                "If the cluster was restored or edited since, give the directory that the snapshot \
                 was taken from, perhaps a member.old-…. A salvaged database that lacks records \
                 does not match its WAL: give an older, intact snapshot. Or leave out --wal.",
            );
        }
        NotReplayed::Failed {
            revision: Some(revision),
            ..
        } => format!(
            "Stop before that entry with --revision {revision}, or give a directory whose database \
             has applied the entry: its revision tells the outcome."
        ),
        _ => "Leave out --wal to restore the snapshot alone.".to_owned(),
    };
    let what = format!("the WAL cannot be replayed over {shown}: {reason}");
    Failure::new(what, next)
}

impl Plan {
    /// Explains one of the plan's refusals.
    pub fn failure(&self, refusal: &Refusal, invocation: &Invocation<'_>) -> Failure {
        let shown = invocation.directory.maybe_quote();
        let reason = match refusal {
            Refusal::LostUsers => return not_repaired(&self.explain_lost_users(invocation)),
            Refusal::LostDatabase => return not_repaired(&self.explain_lost_database(invocation)),
            Refusal::DiscardedEntries(discarded) => {
                format!(
                    "{}. --force repairs without those entries.",
                    discarded.describe()
                )
            }
            Refusal::DivergedInput(path) => format!(
                "To drop the writes of {shown}, and go back to {}: {}",
                path.maybe_quote(),
                self.restore_command(path, invocation)
            ),
            Refusal::UnprovedInput(path) => format!(
                "{} may not belong to {shown}: {}. With it, a repair gives {}",
                path.maybe_quote(),
                Ownership::Unproved,
                self.outcome()
            ),
            Refusal::UnknownPermissions => format!(
                "etcd may have denied writes in the WAL of {shown}: the permissions of that time \
                 are unknown. By the last known ones, a repair gives {}",
                self.outcome()
            ),
            Refusal::MostKeysDropped => format!(
                "A repair of {shown} would keep {}, and drop {} that no known request has \
                 deleted. --dry-run --json lists them.",
                count(self.keys, "key"),
                self.dropped_keys()
            ),
            Refusal::OtherMembers => format!(
                "--force-new-cluster makes {shown} the only member of a new cluster, with {}",
                self.outcome()
            ),
            Refusal::NoWalDirectory => format!(
                "{shown} has no WAL directory, and etcd's last writes may be only there. If etcd \
                 runs with --wal-dir, give boltfs the same option; otherwise add --force."
            ),
            Refusal::NoMemberName => {
                format!("No file in {shown} says which member this is, or has its peer URL.")
            }
            Refusal::V2Keys => format!(
                "{}. {}",
                notices::v2_keys(invocation.directory, self.v2_keys),
                notices::SAVE_V2_KEYS
            ),
        };
        let mut lines = vec![reason];
        lines.extend(self.notes_on_inputs().into_iter().take(1));
        if let Refusal::DivergedInput(_) = refusal {
            lines.reverse();
        }
        lines.extend(self.next_step(invocation));
        not_repaired(&lines)
    }

    fn explain_lost_users(&self, invocation: &Invocation<'_>) -> Vec<String> {
        let shown = invocation.directory.maybe_quote();
        let reason = format!(
            "The users and roles of {shown} are lost, and authentication may have been enabled. A \
             repair never disables it."
        );
        let Some(backup) = &invocation.backup else {
            return vec![reason, self.step_with_backup(invocation)];
        };
        let get_command = invocation.wal.command("etcd get", invocation.directory);
        let why = match self.why_not_replayed(&backup.path) {
            Some(why @ NotReplayed::OtherHistory(_)) => why.to_string(),
            _ => "only a snapshot with authentication enabled does".to_owned(),
        };
        vec![
            reason,
            format!("{} does not supply them: {why}.", backup.path.maybe_quote()),
            format!(
                "Without one, save the {} left: {get_command}",
                count(self.keys, "key")
            ),
        ]
    }

    fn explain_lost_database(&self, invocation: &Invocation<'_>) -> Vec<String> {
        let mut lines = vec![format!(
            "The database of {} is lost, and the WAL does not begin with the cluster, so most \
             keys would be missing. To start etcd with the {} left, add --force.",
            invocation.directory.maybe_quote(),
            count(self.keys, "key")
        )];
        let Some(backup) = &invocation.backup else {
            lines.push(self.step_with_backup(invocation));
            return lines;
        };
        lines.extend(self.explain_unused_backup(backup, invocation));
        lines.push(format!(
            "A later snapshot loses less. Without one, go back to revision {}: {}",
            backup.revision,
            self.restore_command(&backup.path, invocation)
        ));
        lines
    }

    fn why_not_replayed(&self, input: &Path) -> Option<&NotReplayed> {
        let found = self.not_replayed.iter().find(|(path, _)| path == input);
        found.map(|(_, reason)| reason)
    }

    /// Says why the WAL was not replayed over `backup`.
    fn explain_unused_backup(&self, backup: &Backup, invocation: &Invocation<'_>) -> Vec<String> {
        let Some(reason) = self.why_not_replayed(&backup.path) else {
            return Vec::new();
        };
        let shown = backup.path.maybe_quote();
        if !matches!(reason, NotReplayed::Mismatch { is_restored, .. } if *is_restored) {
            return vec![format!("The WAL does not continue {shown}: {reason}.")];
        }
        let mut lines = vec![format!(
            "The WAL does not continue {shown}, which is from before the last repair or restore, \
             or of another cluster."
        )];
        // boltfs keeps the `member` that it replaces; etcdutl writes a new directory.
        if DataDir::at(invocation.directory)
            .other_generations()
            .is_empty()
        {
            lines.push(RESTORED_BY_ETCDUTL.to_owned());
        }
        lines
    }
}
