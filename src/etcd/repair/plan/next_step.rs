//! The command that runs a plan. It has every flag that the plan needs, so it runs as printed.

use std::path::{Path, PathBuf};

use os_display::Quotable;

use super::{Plan, Refusal, StateSource};
use crate::etcd::directory::DataDir;
use crate::etcd::repair::rebuild::report::{RevisionRange, Unproved, WholeState};
use crate::fs::program::wal::WalOptions;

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
            lines.push(format!(
                "This is one of {members} members. {SEVERAL_MEMBERS}"
            ));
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
        // The refusals are sorted, the gravest first. `next_step` covers the other members.
        let gravest = self
            .refusals
            .iter()
            .find(|refusal| !matches!(refusal, Refusal::OtherMembers));

        // Data that can still be brought back comes first.
        if let Some(Refusal::DiscardedEntries(discarded)) = gravest {
            return discarded.advice();
        }
        if let Some(Refusal::LostUsers | Refusal::LostDatabase) = gravest {
            return self.step_with_backup(invocation);
        }
        // No flag overrides this refusal, so `command` would fail.
        if self.lacks_member_name() {
            return format!(
                "The member's name is lost. With that of etcd's --name, run: {}",
                self.restore_with_name_command(invocation.directory, invocation.wal)
            );
        }
        if gravest.is_none() && self.would_backup_help() {
            return format!(
                "{}: add --from SNAPSHOT. Run: {command}",
                self.backup_advice()
            );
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

    /// Returns true if a backup can improve the state, and no input was given.
    ///
    /// A backup is older than the directory. So it has no write that was lost with the end of the
    /// WAL, and nothing that an undamaged database lacks.
    pub fn would_backup_help(&self) -> bool {
        self.inputs.is_empty() && self.source != StateSource::Database && self.lacks_old_data()
    }

    /// Says that a backup helps, and how recent it must be.
    pub fn backup_advice(&self) -> String {
        match self.report.missing.first() {
            Some(RevisionRange { first, .. }) => {
                format!("A backup of revision {first} or later can fill the gaps")
            }
            None => "A backup can fill the gaps".to_owned(),
        }
    }

    /// Returns true if `boltfs repair` cannot tell which member the directory is.
    pub fn lacks_member_name(&self) -> bool {
        self.refusals
            .iter()
            .any(|refusal| matches!(refusal, Refusal::NoMemberName))
    }

    /// Returns `wal` with `--include-uncommitted` if the plan has skipped requests. Their clients
    /// may have had an answer.
    pub fn wal_options_with_uncommitted(&self, wal: &WalOptions) -> WalOptions {
        let has_skipped = self
            .report
            .unproved
            .iter()
            .any(|doubt| matches!(doubt, Unproved::Uncommitted { .. }));
        WalOptions {
            include_uncommitted: wal.include_uncommitted || has_skipped,
            ..wal.clone()
        }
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
        flags.retain(|flag| invocation.options.iter().all(|option| option != flag));
        let options = invocation
            .options
            .iter()
            .chain(&invocation.files)
            .map(String::as_str)
            .chain(flags);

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
        command
    }

    /// Returns the commands that replace a repair if the member's name is lost. The user fills in
    /// NAME, and URL if no member has a name.
    pub fn restore_with_name_command(&self, directory: &Path, wal: &WalOptions) -> String {
        // `salvage` exits with 1 for an inexact state, so the restore is run regardless of that
        // status. The file name must be unused, or a failed salvage would restore an older file.
        let salvaged_file = (1..)
            .map(|number| PathBuf::from(format!("saved-{number}.db")))
            .find(|name| name.symlink_metadata().is_err())
            .unwrap_or_default();
        let salvage = self
            .wal_options_with_uncommitted(wal)
            .command("salvage", directory);
        let restore = self.restore_command(&salvaged_file, &Invocation::new(directory, wal));
        let url = if self.other_members == 0 {
            " --peer-url URL"
        } else {
            ""
        };
        format!(
            "{salvage} {}; {restore} --name NAME{url}",
            salvaged_file.display()
        )
    }
}
