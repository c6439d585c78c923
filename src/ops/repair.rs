//! Repairs an etcd data directory: recovers its last state, and restores a new `member` from it.

use std::path::{Path, PathBuf};

use os_display::Quotable;

use super::restore::{Bump, MemberOptions, Restore, data_dir_at};
use crate::datadir::diagnosis::DirectoryFiles;
use crate::datadir::member::backups_of;
use crate::datadir::recovered::Recovered;
use crate::datadir::recovery::{RecoveryOptions, recover};
use crate::etcd::meta::Cluster;
use crate::etcd::rebuild::report::Unproved;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging::say;
use crate::host::terminal::message::Message;
use crate::host::terminal::progress::Progress;
use crate::open::{self, Access, Options, WalMode, verify_etcd};
use crate::store::commit::destination::NewFileOption;
use crate::store::{copy, database};

/// The parameters of `boltfs repair` for a data directory.
#[derive(Debug, Clone)]
pub struct DirectoryRepair {
    /// The data directory, as given.
    pub directory: PathBuf,
    /// A new data directory to create instead of replacing `member`.
    pub output: Option<PathBuf>,
    /// A new file for a copy of the damaged database.
    pub backup: Option<PathBuf>,
    /// An older etcd snapshot.
    pub from: Option<PathBuf>,
    /// Make this member of several the only one.
    pub force_new_cluster: bool,
    /// Go on although the database, WAL entries or the v2 keys are lost, or the WAL is not found.
    pub force: bool,
    /// Stop before anything is written.
    pub dry_run: bool,
    /// The WAL and lock options.
    pub options: Options,
}

/// The outcome of a repair.
pub struct Repaired {
    /// The faults, the source of the state, and everything that is not proved.
    pub account: Vec<String>,
    /// The report on the new `member`.
    pub message: Message,
    /// The state is provably the last one that etcd had.
    pub is_exact: bool,
}

impl DirectoryRepair {
    /// Repairs the directory. Returns `None` if it is no data directory, or needs no new `member`.
    ///
    /// # Errors
    /// The directory is unchanged, unless the message says otherwise.
    pub fn run(&self) -> Result<Option<Repaired>> {
        let Some(directory) = open::whole_directory(&self.directory, &self.options) else {
            return Ok(None);
        };
        let is_replaced = self.output.is_none() && !self.dry_run;
        let files = open::directory_files(directory, is_replaced, &self.options)?;
        let (mut wal, progress) = (files.read_wal()?, Progress::shown(&self.directory));
        let diagnosis = files.diagnose(&mut wal, &progress);
        let is_split = self.force_new_cluster && diagnosis.members.iter().count() > 1;
        if diagnosis.faults.is_empty() && !is_split {
            return self.finish_undamaged(&files).map(|()| None);
        }
        self.refuse_existing_output()?;
        if let Some(discarded) = diagnosis.discarded.as_ref().filter(|_| !self.force) {
            let next = format!(
                "Nothing was written; --force repairs without those entries. {}",
                discarded.advice
            );
            return Err(Failure::new(discarded.cause.trim_end_matches('.'), next));
        }
        let backup = self
            .from
            .as_deref()
            .map(|path| self.open_snapshot(path))
            .transpose()?;
        // The result is copied into the new `member`, so it is built on the same disk.
        let place = self
            .output
            .clone()
            .unwrap_or(files.directory.member().to_owned());
        let options = RecoveryOptions {
            backup: backup.as_ref(),
            include_uncommitted: self.options.wal.include_uncommitted,
            place: (!self.dry_run).then_some(&place),
        };
        let mut recovered = recover((&files, &diagnosis), &mut wal, options, &progress)?;
        self.refuse_losses(&files, &recovered)?;
        let others = recovered.other_members();
        if others > 0 {
            let members = others as u64;
            recovered
                .report
                .unproved
                .push(Unproved::OtherMembers { members });
        }
        let is_exact = recovered.report.is_exact();
        let mut account: Vec<_> = diagnosis
            .faults
            .iter()
            .map(|fault| fault.cause.clone())
            .collect();
        account.extend(recovered.describe(usize::MAX));
        account.push(self.verdict(&recovered));
        if let (Some(path), Some(file), false) = (&self.backup, &files.database, self.dry_run) {
            copy::unchanged(file, path, NewFileOption::Backup, &progress)?;
        }
        let v2_keys = files.directory.count_v2_keys(&wal);
        let mut message = self
            .restore(is_exact)
            .run_recovered(&files, recovered, v2_keys)?;
        if !self.dry_run {
            message.text.insert_str(0, "repaired: ");
        }
        Ok(Some(Repaired {
            account,
            message,
            is_exact,
        }))
    }

    /// Corrects the owners of a directory that needs no new `member`.
    fn finish_undamaged(&self, files: &DirectoryFiles) -> Result<()> {
        self.refuse_unused_snapshot(files)?;
        if self.output.is_none()
            && let Some(note) = files.directory.repair_access(self.dry_run)?
        {
            say(&note);
        }
        Ok(())
    }

    fn refuse_existing_output(&self) -> Result<()> {
        match &self.output {
            Some(output) if data_dir_at(output).member().exists() || output.is_file() => {
                let what = format!("the output {} exists", output.maybe_quote());
                Err(Failure::new(what, "Give a new directory."))
            }
            _ => Ok(()),
        }
    }

    /// Refuses `--from` for a sound directory that an earlier repair may have left incomplete.
    fn refuse_unused_snapshot(&self, files: &DirectoryFiles) -> Result<()> {
        let Some(from) = &self.from else {
            return Ok(());
        };
        let (shown, from) = (self.directory.maybe_quote(), from.maybe_quote());
        let what = format!("{shown} is not damaged, so {from} is not used");
        let Some(old) = backups_of(files.directory.member()).pop() else {
            log::warn!("{what}");
            return Ok(());
        };
        let next = format!(
            "To repeat an earlier repair with it: boltfs repair {} --from {from} --output NEWDIR",
            old.maybe_quote()
        );
        Err(Failure::new(what, next))
    }

    fn open_snapshot(&self, given: &Path) -> Result<(crate::bolt::DbFile, crate::bolt::Snapshot)> {
        let path = database::find(given, false)?;
        let options = Options {
            wait: self.options.wait,
            ..Options::default()
        };
        let opened = open::open(&path, Access::Copy, WalMode::Given, &options)?;
        verify_etcd(&path, &opened.snapshot)?;
        self.restore(false)
            .check(&path, &opened.snapshot, &Progress::shown(&path))?;
        Ok((opened.file, opened.snapshot))
    }

    fn restore(&self, is_exact: bool) -> Restore {
        let mut wal = self.options.wal.clone();
        // The output gets a WAL of its own.
        wal.dir.take_if(|_| self.output.is_some());
        Restore {
            source: self.directory.clone(),
            directory: self.output.clone().unwrap_or(self.directory.clone()),
            members: MemberOptions::default(),
            bump: if is_exact {
                Bump::Keep
            } else {
                Bump::Automatic
            },
            skip_hash_check: false,
            log: None,
            revision: None,
            wal,
            force: self.force,
            dry_run: self.dry_run,
            wait: self.options.wait,
        }
    }

    fn refuse_losses(&self, files: &DirectoryFiles, recovered: &Recovered) -> Result<()> {
        let shown = self.directory.maybe_quote();
        let look = format!("To see the keys that are left: boltfs etcd get {shown} -o keys");
        let notes = String::from_iter(recovered.notes.iter().map(|note| format!("{note} ")));
        if recovered.report.has_lost_auth {
            return Err(Failure::new(
                format!(
                    "authentication may have been enabled in {shown}, and its users and roles \
                     are lost"
                ),
                format!(
                    "Nothing was written. {notes}Give a snapshot that has them: --from SNAPSHOT. \
                     {look}"
                ),
            ));
        }
        if recovered.report.lacks_database && !self.force {
            return Err(Failure::new(
                format!(
                    "the database of {shown} is lost, and the WAL does not begin with the \
                     cluster, so most keys would be missing"
                ),
                format!(
                    "Nothing was written. {notes}Give a snapshot that the WAL reaches back to: \
                     --from SNAPSHOT; or restore an older one with boltfs etcd restore. To start \
                     etcd with the keys that are left, add --force. {look}"
                ),
            ));
        }
        if recovered.other_members() > 0 && !self.force_new_cluster {
            return Err(Failure::new(
                format!(
                    "{shown} is one of {} members, and a repair makes it the only member of a \
                     new cluster",
                    recovered.other_members() + 1
                ),
                "Nothing was written. If the others have quorum, replace this member instead: \
                 `etcdctl member remove`, then `etcdctl member add`. If they do not, compare the \
                 members with `boltfs check DIR1 DIR2 …`, and add --force-new-cluster.",
            ));
        }
        if files.wal.is_none() && !self.force {
            return Err(Failure::new(
                format!("{shown} has no WAL directory, and etcd's last writes may be only there"),
                "If etcd runs with --wal-dir, give boltfs the same option. If the WAL is lost, \
                 add --force.",
            ));
        }
        if Cluster::read(&recovered.snapshot)
            .members
            .iter()
            .all(|member| member.name.is_empty())
        {
            return Err(Failure::new(
                format!("the name and the peer URL of the member in {shown} are lost"),
                format!(
                    "Run: boltfs salvage {shown} saved.db, then boltfs etcd restore saved.db \
                     {shown} --name NAME --peer-url URL"
                ),
            ));
        }
        Ok(())
    }

    fn verdict(&self, recovered: &Recovered) -> String {
        match (recovered.report.is_exact(), &self.from) {
            (true, _) => "Nothing is lost: the result is exact.".to_owned(),
            (false, Some(from)) if !recovered.offered.is_empty() => format!(
                "The result is not provably exact. The keys that only the snapshot has are not \
                 merged, because they may have been deleted. Read them with: boltfs etcd get {} \
                 KEY",
                from.maybe_quote()
            ),
            (false, _) => "The result is not provably exact: see the lines above.".to_owned(),
        }
    }
}
