//! The report of a repair: a few lines for the terminal, and a file with the lists, the details
//! and the way back.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};

use super::plan::{Invocation, MAX_LINES, Plan};
use crate::etcd::datadir::notices;
use crate::etcd::directory::DataDir;
use crate::etcd::meta::Member;
use crate::etcd::restore::Installed;
use crate::fs::program::wal::WalOptions;
use crate::host::file::new_file::{NewFile, PutError, Replace};
use crate::host::file::side_file::backup_name;
use crate::host::text::quote::Quotable;
use crate::host::text::visible::{line, visible};

/// The report on a repair that was run, or would be without `--dry-run`.
#[derive(Debug, Default)]
pub struct RepairReport {
    /// The lines for the terminal.
    pub summary: Vec<String>,
    /// The identity of the new member, and all notes on it.
    pub notes: Vec<String>,
    /// The file with the whole report, if it was written.
    pub file: Option<PathBuf>,
    /// The replaced `member`.
    pub old_member: Option<PathBuf>,
    /// The command that undoes the repair.
    pub way_back: Option<String>,
}

/// A repair that was not refused.
pub(crate) struct Reporter<'a> {
    pub plan: &'a Plan,
    pub installed: &'a Installed,
    pub invocation: &'a Invocation<'a>,
    /// The new data directory, if the damaged one is not replaced.
    pub output: Option<&'a Path>,
}

impl Reporter<'_> {
    /// Returns the report of `--dry-run`.
    pub fn dry_run_report(&self) -> RepairReport {
        let outcome = self.plan.outcome();
        let head = format!("Dry run; nothing was written. A repair gives {outcome}");
        let mut tail = self.installed.warnings.clone();
        let database = DataDir::at(self.invocation.directory).database();
        tail.extend(self.plan.offer_of_whole_state(&database, self.invocation));
        if self.plan.would_backup_help() {
            tail.push(format!("{}: add --from SNAPSHOT.", self.plan.backup_advice()));
        }
        tail.push(format!("Run: {}", self.plan.command(self.invocation, |_| true)));
        RepairReport {
            summary: self.summary(head, tail, "--json"),
            notes: self.notes(),
            ..RepairReport::default()
        }
    }

    /// Writes the report file next to `member`, and returns the report. The repair is done, so a
    /// failure is only reported.
    pub fn save(&self) -> RepairReport {
        let Installed { layout, kept, .. } = self.installed;
        let way_back = notices::way_back(layout, kept);
        let head = format!("Repaired: {}", self.plan.outcome());
        let steps = self.next_steps();
        let path = self.report_path();
        let written = write_report_file(&path, &self.report_text(&head, &steps), &layout.member);
        let shown = path.maybe_quote();
        let mut tail = self.installed.warnings.clone();
        tail.push(match (&written, &way_back) {
            (Ok(()), Some(_)) => format!("The details, and how to go back: {shown}"),
            (Ok(()), None) => format!("The details: {shown}"),
            (Err(e), None) => format!("{shown} cannot be written ({}).", e.kind()),
            (Err(e), Some(command)) => {
                format!("{shown} cannot be written ({}). To go back: {command}", e.kind())
            }
        });
        tail.extend(steps);
        RepairReport {
            summary: self.summary(head, tail, "the details"),
            notes: self.notes(),
            file: written.ok().map(|()| path),
            old_member: kept.member.clone(),
            way_back,
        }
    }

    /// Puts as many findings between `head` and `tail` as fit on the screen. `full_list` names
    /// the place that has all of them.
    fn summary(&self, head: String, tail: Vec<String>, full_list: &str) -> Vec<String> {
        /// One line for `head`, and one for a warning that a lower module may have logged.
        const RESERVED_LINES: usize = 2;
        let free_lines = MAX_LINES.saturating_sub(tail.len() + RESERVED_LINES);
        [vec![head], self.plan.findings(free_lines, full_list), tail].concat()
    }

    fn notes(&self) -> Vec<String> {
        let message = &self.installed.message;
        std::iter::once(message.text.clone())
            .chain(message.notes.iter().map(ToString::to_string))
            .collect()
    }

    fn next_steps(&self) -> Vec<String> {
        let layout = &self.installed.layout;
        let flags = match (self.output, &self.invocation.wal.dir) {
            (Some(new), None) => format!("with --data-dir {}", new.maybe_quote()),
            (Some(new), Some(_)) => {
                format!("with --data-dir {} and no --wal-dir", new.maybe_quote())
            }
            (None, _) if layout.separate_wal.is_some() && layout.wal_link.is_none() => {
                "with its usual flags, including --wal-dir".to_owned()
            }
            (None, _) => "with its usual flags".to_owned(),
        };
        let mut steps = Vec::new();
        if self.plan.would_backup_help() {
            let command = self.repeat_command("--from SNAPSHOT");
            steps.push(format!("{}, before etcd starts: {command}", self.plan.backup_advice()));
        }
        steps.extend(self.offer_of_whole_state());
        steps.push(format!("Next: start etcd {flags}, then restart kube-apiserver."));
        if let Some(step) = rejoin_step(&self.installed.left_out) {
            steps.push(step);
        }
        steps
    }

    /// Offers to replace the new `member` by a state that the cluster had.
    fn offer_of_whole_state(&self) -> Option<String> {
        let no_options = WalOptions::default();
        let (source, invocation) = match self.output {
            Some(new) => {
                let member = self.invocation.member.clone();
                (
                    self.invocation.directory,
                    Invocation { member, ..Invocation::new(new, &no_options) },
                )
            }
            None => (self.installed.kept.member.as_deref()?, self.invocation.clone()),
        };
        let database = DataDir::at(source).database();
        self.plan.offer_of_whole_state(&database, &invocation)
    }

    /// Returns the command that repairs the damaged files again, with `option`.
    fn repeat_command(&self, option: &str) -> String {
        let mut invocation = self.invocation.clone();
        let mut wal = self.invocation.wal.clone();
        if let Some(old_member) = &self.installed.kept.member {
            // The old `member` links to its own WAL.
            wal.dir = None;
            invocation.directory = old_member;
            invocation.wal = &wal;
        }
        invocation.files.clear();
        let command = self.plan.command(&invocation, |_| true);
        format!("{command} {option} --output NEWDIR")
    }

    /// Returns `repair-DATE.txt`, with the date of `member.old-DATE`. The name must not match
    /// `member.old-*`, with which scripts find the old directory.
    fn report_path(&self) -> PathBuf {
        let member = &self.installed.layout.member;
        let old_member = self.installed.kept.member.clone().unwrap_or_else(|| backup_name(member));
        let name = old_member.file_name().unwrap_or_default().to_string_lossy();
        let date = name.rsplit(".old-").next().unwrap_or_default();
        let names = (1..).map(|number| match number {
            1 => format!("repair-{date}.txt"),
            number => format!("repair-{date}.{number}.txt"),
        });
        names
            .map(|name| member.with_file_name(name))
            .find(|path| path.symlink_metadata().is_err())
            .unwrap_or_default()
    }

    fn report_text(&self, head: &str, steps: &[String]) -> String {
        let Installed { layout, kept, .. } = self.installed;
        let faults = self.plan.faults.iter().map(|fault| fault.cause.clone());
        let mut member = self.notes();
        member.extend(notices::kept_state(layout, kept));
        let mut state = self.plan.describe(usize::MAX);
        state.extend(self.plan.advice_on_offered_keys());
        let cut = self.plan.report.cut.as_ref();
        if cut.is_some_and(|cut| !cut.fragments.is_empty()) {
            let command = self.repeat_command("--keep-later");
            state.push(format!("To keep the later writes, in a mixture: {command}"));
        }
        let sections = [
            ("Next steps", steps.to_vec()),
            ("The damage", faults.collect()),
            ("The new member, and how to go back", member),
            ("The state", state),
        ];
        let mut text = format!("{head}\n");
        for (title, lines) in sections.iter().filter(|(_, lines)| !lines.is_empty()) {
            text.push_str(&format!("\n# {title}\n{}\n", lines.join("\n")));
        }
        visible(&text).into_owned()
    }
}

/// Returns the step with which the `others` join the new cluster, if there are any.
fn rejoin_step(others: &[Member]) -> Option<String> {
    let first = others.first()?;
    let names: Vec<_> = others.iter().map(|member| line(&member.name)).collect();
    Some(format!(
        "This is now the only member. On each other one ({}), stop etcd and move the data \
         directory and any --wal-dir away. Then add them one by one: etcdctl member add {} \
         --peer-urls={}",
        names.join(", "),
        first.name.maybe_quote(),
        first.peer_urls.join(",").maybe_quote()
    ))
}

/// Writes a new file. The report names keys, so only the owner of `member` can read it.
fn write_report_file(path: &Path, text: &str, member: &Path) -> io::Result<()> {
    let new = NewFile::start(path)?;
    new.file().write_all(text.as_bytes())?;
    let owner = fs::metadata(member)?;
    if let Err(e) = fchown(new.file(), Some(owner.uid()), Some(owner.gid())) {
        log::debug!("{} keeps its owner: {e}", path.maybe_quote());
    }
    new.put(Replace::Nothing).map_err(|e| match e {
        PutError::NotNamed(e) | PutError::NotDurable(e) => e,
    })
}
