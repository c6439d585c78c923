//! Chooses the state to restore: the source as it is, or the state that is recovered from a damaged
//! data directory.

use std::path::Path;

use os_display::Quotable;

use super::installed::{Installed, Purpose};
use super::replaced;
use super::request::Restore;
use super::source::{RestoreSource, is_same_path, len_without_hash, locate_wal};
use crate::etcd::datadir::diagnosis::DirectoryFiles;
use crate::etcd::directory::DataDir;
use crate::etcd::open::{self, Diagnosed, Opened};
use crate::etcd::repair::plan;
use crate::etcd::repair::state::Recovered;
use crate::fs::copy;
use crate::fs::database::OpenMode;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Message;
use crate::host::terminal::progress::Progress;

/// The outcome of a restore.
pub struct RestoreOutcome {
    /// The report on the new data directory.
    pub message: Message,
    /// The source or the directory of `--wal` is damaged, and writes may be lost.
    pub is_inexact: bool,
}

impl Restore {
    /// Makes the data directory.
    ///
    /// # Errors
    /// The data directory is unchanged, unless the message says otherwise.
    pub fn run(&self) -> Result<RestoreOutcome> {
        let target = replaced::locate(&self.directory, self.wal.dir.as_deref())?;
        let mut is_inexact = false;
        if let Some(Diagnosed {
            files,
            damage: Some(recovered),
        }) = self.diagnose_source(&target)?
        {
            let plan = &recovered.plan;
            let directory = &files.directory;
            let is_own_wal = |old_wal: &Path| {
                locate_wal(old_wal, &target)
                    .is_ok_and(|old_wal| is_same_path(old_wal.member(), directory.member()))
            };
            let is_last_state =
                self.revision.is_none() && self.old_wal.as_deref().is_none_or(is_own_wal);
            if is_last_state && plan.source != plan::StateSource::Database {
                return self.run_on_damaged(&files, recovered);
            }
            if !plan.has_sound_database && !self.force {
                return Err(open::refusal(plan, directory));
            }
            open::warn_of_damage(plan, directory);
            is_inexact = is_last_state && plan.exactness().may_lack_writes() && !self.force;
        }
        let mut outcome = self.run_on_files()?;
        outcome.is_inexact |= is_inexact;
        Ok(outcome)
    }

    /// Diagnoses the source, if that is in a data directory whose WAL is not ignored.
    fn diagnose_source(&self, target: &DataDir) -> Result<Option<Diagnosed>> {
        let source_dir = DataDir::of_database(&open::find(&self.source, &self.wal)?);
        if self.wal.ignore {
            return Ok(None);
        }
        let Some(source_dir) = source_dir else {
            return Ok(None);
        };
        let is_in_place = source_dir.member() == target.member();
        let mut options = open::Options {
            wait: self.wait,
            wal: self.wal.clone(),
            ..open::Options::default()
        };
        options.wal.dir = self.wal_dir_of_source(&source_dir, target);
        let source_dir = source_dir.with_wal_dir(options.wal.dir.as_deref());
        let temporary_file = copy::temporary();
        let mode = if is_in_place && !self.dry_run {
            OpenMode::Write
        } else {
            OpenMode::Read
        };
        Diagnosed::of(source_dir, mode, Some(&temporary_file), &options).map(Some)
    }

    /// Makes the data directory from `recovered`, the last state of `files`.
    ///
    /// # Errors
    /// As [`run`](Self::run).
    pub fn run_recovered(
        &self,
        files: &DirectoryFiles,
        recovered: &Recovered,
        purpose: Purpose,
    ) -> Result<Installed> {
        let plan = &recovered.plan;
        let target = replaced::locate(&self.directory, self.wal.dir.as_deref())?;
        self.refuse_v2_keys(&files.directory, plan.v2_keys)?;
        let is_in_place = target.member() == files.directory.member();
        let target_db = if is_in_place {
            None
        } else {
            self.lock_replaced(&target)?
        };
        let replaced_db = if is_in_place {
            files.database.as_ref()
        } else {
            target_db.as_ref()
        };
        if !is_in_place && !self.dry_run {
            replaced::create_like(target.root(), files.directory.member());
        }
        let source = RestoreSource {
            is_alone: plan.other_members == 0,
            member_id: Some(plan.member_id),
            opened: Opened::alone(recovered.file.clone(), recovered.snapshot.clone()),
            len_without_hash: len_without_hash(&recovered.snapshot),
            notes: Vec::new(),
            checksum: Some(recovered.checksum),
            served_revision: replaced::served_by_source(&files.directory, plan),
            members: Some(plan.members.clone()),
            purpose,
            is_inexact: false,
        };
        let progress = Progress::shown(&self.source);
        self.install(&self.source, source, &target, replaced_db, &progress)
    }

    /// Restores the state of a damaged data directory, if the state is provably its last one.
    fn run_on_damaged(
        &self,
        files: &DirectoryFiles,
        recovered: Recovered,
    ) -> Result<RestoreOutcome> {
        let shown = self.source.maybe_quote();
        let plan = &recovered.plan;
        if plan.exactness().may_lack_writes() {
            let check = format!("boltfs check {}", files.directory.arguments());
            return Err(Failure::new(
                format!("{shown} is damaged, and its last state cannot be recovered exactly"),
                format!("See what can be saved: {check}"),
            ));
        }
        let mut message = self
            .run_recovered(files, &recovered, Purpose::Restore)?
            .message;
        let source = plan.describe_source();
        let note = format!("{shown} is damaged; the state comes from {source}");
        message.notes.insert(0, note);
        Ok(RestoreOutcome {
            message,
            is_inexact: false,
        })
    }
}
