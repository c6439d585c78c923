//! The command that runs a plan, with every flag that it needs, and the message for each refusal.

use std::path::{Path, PathBuf};

use super::{NAME, NotReplayed, Plan, Refusal, StateSource};
use crate::etcd::datadir::notices;
use crate::etcd::directory::DataDir;
use crate::etcd::repair::ownership::Ownership;
use crate::etcd::repair::rebuild::report::{RevisionRange, Unproved, WholeState};
use crate::fs::program::wal::WalOptions;
use crate::host::failure::Failure;
use crate::host::text::plural::count;
use crate::host::text::quote::Quotable;

const SEVERAL_MEMBERS: &str = "If the other members have quorum, replace this one: `etcdctl member \
    remove`, then `etcdctl member add`. Otherwise compare them (boltfs check DIR1 DIR2 …), or \
    continue with this one alone.";

/// The arguments of a command, which the printed commands repeat.
#[derive(Debug, Clone)]
pub struct Invocation<'a> {
    /// The data directory, as given.
    pub directory: &'a Path,
    /// The options about the WAL.
    pub wal: &'a WalOptions,
    /// The options of `boltfs repair` that decide on the state, each as it is typed.
    pub options: Vec<String>,
    /// The options that name files to create, each as it is typed.
    pub files: Vec<String>,
    /// `--name` and `--peer-url`, each as it is typed.
    pub member: Vec<String>,
    /// The newest etcd snapshot among the inputs.
    pub backup: Option<Backup>,
}

/// An etcd snapshot that was given with `--from`.
#[derive(Debug, Clone)]
pub struct Backup {
    /// The path, as given.
    pub path: PathBuf,
    /// The revision.
    pub revision: i64,
}

impl<'a> Invocation<'a> {
    /// Describes a command without further options.
    pub fn new(directory: &'a Path, wal: &'a WalOptions) -> Invocation<'a> {
        Invocation {
            directory,
            wal,
            options: Vec::new(),
            files: Vec::new(),
            member: Vec::new(),
            backup: None,
        }
    }
}

impl Plan {
    /// Returns the lines with the next step. The last one ends in the command.
    pub fn next_step(&self, invocation: &Invocation<'_>) -> Vec<String> {
        let mut lines = Vec::new();
        if self.other_members > 0 {
            let members = self.other_members + 1;
            lines.push(format!("This is one of {members} members. {SEVERAL_MEMBERS}"));
        }
        if invocation.member.is_empty() {
            lines.extend(self.explain_placeholders(invocation.directory));
        }
        let database = DataDir::at(invocation.directory).database();
        lines.extend(self.offer_of_whole_state(&database, invocation));
        lines.push(self.own_step(invocation));
        lines
    }

    /// Offers a state that the cluster had, in place of a mixture. `database` is the path that the
    /// damaged directory's database has now.
    pub fn offer_of_whole_state(
        &self,
        database: &Path,
        invocation: &Invocation<'_>,
    ) -> Option<String> {
        let WholeState { snapshot, revision } = self.report.whole_state.as_ref()?;
        let command = match snapshot {
            Some(snapshot) if self.is_unproved(snapshot) => return None,
            Some(snapshot) => self.restore_command(snapshot, invocation),
            None => self.restore_command(database, invocation) + " --ignore-wal",
        };
        Some(format!(
            "For the whole state of revision {revision} instead, without any later write: {command}"
        ))
    }

    /// Returns the next step for this member alone.
    fn own_step(&self, invocation: &Invocation<'_>) -> String {
        let command = self.command(invocation, |_| true);
        // The refusals are sorted, the gravest first. `next_step` covers those about members.
        let gravest = self
            .refusals
            .iter()
            .find(|refusal| !matches!(refusal, Refusal::OtherMembers | Refusal::NoMemberName));

        // Data that can still be brought back comes first.
        if let Some(Refusal::DiscardedEntries(discarded)) = gravest {
            return discarded.advice();
        }
        if let Some(Refusal::LostUsers | Refusal::LostDatabase) = gravest {
            return self.step_with_backup(invocation);
        }
        if gravest.is_none() && self.would_backup_help() {
            return format!("{}: add --from SNAPSHOT. Run: {command}", self.backup_advice());
        }

        match gravest {
            Some(Refusal::MostKeysDropped) => format!(
                "A repair drops {} keys and keeps {}. To accept that, run: {command}",
                self.dropped_keys(),
                self.keys
            ),
            Some(Refusal::DivergedInput(path)) => {
                format!("To repair without {}, run: {command}", path.maybe_quote())
            }
            Some(Refusal::UnprovedInput(path)) => format!(
                "If {} is a state that this cluster went on from, run: {command}",
                path.maybe_quote()
            ),
            Some(Refusal::UnknownPermissions) => {
                format!("To judge the WAL's writes by the last known permissions, run: {command}")
            }
            Some(Refusal::NoWalDirectory) => format!("If the WAL is lost, run: {command}"),
            Some(Refusal::V2Keys) => {
                format!("A repair drops the keys of the v2 store. To accept that, run: {command}")
            }
            _ => format!("Run: {command}"),
        }
    }

    /// Returns the step that asks for a backup, without which the plan is refused.
    pub(super) fn step_with_backup(&self, invocation: &Invocation<'_>) -> String {
        // Omit the --force that would accept lost keys: the backup should supply them.
        let command = self.command(invocation, |refusal| {
            !matches!(refusal, Refusal::LostDatabase | Refusal::MostKeysDropped)
        });
        format!("A backup is needed. Run: {command} --from SNAPSHOT")
    }

    /// Returns true if a backup can improve the state, and no input of this history was given.
    ///
    /// A backup is older than the directory. So it has no write that was lost with the end of the
    /// WAL, and nothing that an undamaged database lacks.
    pub fn would_backup_help(&self) -> bool {
        let is_of_other_history = |input: &PathBuf| {
            let mut reasons = self.not_replayed.iter();
            reasons.any(|(path, why)| path == input && matches!(why, NotReplayed::OtherHistory(_)))
        };
        self.inputs.iter().all(is_of_other_history)
            && self.source != StateSource::Database
            && self.lacks_old_data()
    }

    /// Says that a backup helps, and how recent it must be.
    pub fn backup_advice(&self) -> String {
        match self.report.missing.first() {
            Some(RevisionRange { first, .. }) => {
                format!(
                    "A backup of revision {first} or later can fill the gaps up to its revision"
                )
            }
            None => "A backup can fill the gaps".to_owned(),
        }
    }

    /// Returns true if `boltfs repair` cannot tell which member the directory is.
    pub fn lacks_member_name(&self) -> bool {
        self.refusals.iter().any(|refusal| matches!(refusal, Refusal::NoMemberName))
    }

    /// Returns the options that name the member, with placeholders, if its name is lost.
    pub fn member_placeholders(&self) -> Vec<String> {
        if !self.lacks_member_name() {
            return Vec::new();
        }
        let mut options = vec![format!("{NAME} NAME")];
        if self.members.iter().all(|member| member.name.is_empty()) {
            options.push("--peer-url URL".to_owned());
        }
        options
    }

    /// Says how to fill in the [`member_placeholders`](Self::member_placeholders) of `directory`.
    pub fn explain_placeholders(&self, directory: &Path) -> Option<String> {
        let values = match self.member_placeholders().len() {
            0 => return None,
            1 => "NAME by the --name",
            _ => "NAME and URL by the --name and peer URL",
        };
        Some(format!("Replace {values} of the etcd that ran on {}.", directory.maybe_quote()))
    }

    /// Returns the options that name the member: those of `invocation`, or else placeholders.
    fn member_options(&self, invocation: &Invocation<'_>) -> Vec<String> {
        if invocation.member.is_empty() {
            self.member_placeholders()
        } else {
            invocation.member.clone()
        }
    }

    /// Returns `wal` with `--include-uncommitted` if the plan has skipped requests. Their clients
    /// may have had an answer.
    pub fn wal_options_with_uncommitted(&self, wal: &WalOptions) -> WalOptions {
        let has_skipped =
            self.report.unproved.iter().any(|doubt| matches!(doubt, Unproved::Uncommitted { .. }));
        wal.keeping_skipped(has_skipped)
    }

    /// Returns the `boltfs repair` command with the flags that override the accepted refusals.
    pub fn command(
        &self,
        invocation: &Invocation<'_>,
        is_accepted: fn(&Refusal) -> bool,
    ) -> String {
        let mut flags: Vec<_> = self
            .refusals
            .iter()
            .filter(|refusal| is_accepted(refusal))
            .filter_map(Refusal::flag)
            .collect();
        flags.sort_unstable();
        flags.dedup();
        flags
            .retain(|&flag| flag != NAME && invocation.options.iter().all(|option| option != flag));
        let member = self.member_options(invocation);
        let options = invocation.options.iter().chain(&invocation.files).map(String::as_str);
        let options = options.chain(flags).chain(member.iter().map(String::as_str));

        let wal = self.wal_options_with_uncommitted(invocation.wal);
        let mut command = wal.command("repair", invocation.directory);
        for option in options {
            command.push(' ');
            command.push_str(option);
        }
        command
    }

    /// Returns the `boltfs etcd restore` command that replaces the directory by `source`.
    pub(super) fn restore_command(&self, source: &Path, invocation: &Invocation<'_>) -> String {
        let source = source.maybe_quote();
        let shown = invocation.directory.maybe_quote();
        let mut command = format!("boltfs etcd restore {source} {shown}");
        if let Some(dir) = &invocation.wal.dir {
            command.push_str(&format!(" --wal-dir {}", dir.maybe_quote()));
        }
        let needs_force = self
            .refusals
            .iter()
            .any(|refusal| matches!(refusal, Refusal::NoWalDirectory | Refusal::V2Keys));
        if needs_force {
            command.push_str(" --force");
        }
        let mut member = self.member_options(invocation);
        // A snapshot lists all members, and does not say which one the directory is.
        let own = self.members.iter().find(|own| own.id == self.member_id && !own.name.is_empty());
        if let Some(own) = own.filter(|_| member.is_empty() && self.other_members > 0) {
            member.push(format!("{NAME} {}", own.name.maybe_quote()));
        }
        member.insert(0, command);
        member.join(" ")
    }
}

// The message for each refusal of a plan: the reason, then the next step.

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
        NotReplayed::Failed { revision: Some(revision), .. } => format!(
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
                format!("{}. --force repairs without those entries.", discarded.describe())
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
            format!("Without one, save the {} left: {get_command}", count(self.keys, "key")),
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
        if self.is_foreign(&backup.path) {
            lines.extend(self.notes_on_inputs().into_iter().take(1));
            lines.push(self.step_with_backup(invocation));
            return lines;
        }
        lines.extend(self.explain_unused_backup(backup, invocation));
        let condition = if self.is_unproved(&backup.path) {
            "and if this one is the cluster's own, "
        } else {
            ""
        };
        lines.push(format!(
            "A later snapshot loses less. Without one, {condition}go back to revision {}: {}",
            backup.revision,
            self.restore_command(&backup.path, invocation)
        ));
        lines
    }

    /// Returns true if `input` belongs to another cluster. No printed command names such an input.
    pub fn is_foreign(&self, input: &Path) -> bool {
        self.why_not_replayed(input) == Some(&NotReplayed::OtherHistory(Ownership::Foreign))
    }

    /// Returns true if nothing ties `input` to the directory.
    pub fn is_unproved(&self, input: &Path) -> bool {
        let mut refusals = self.refusals.iter();
        refusals.any(|refusal| matches!(refusal, Refusal::UnprovedInput(path) if path == input))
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
        if DataDir::at(invocation.directory).other_generations().is_empty() {
            lines.push(RESTORED_BY_ETCDUTL.to_owned());
        }
        lines
    }
}
