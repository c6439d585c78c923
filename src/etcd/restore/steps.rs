//! The steps of a restore: read the source, then install it as a new `member`.

use std::path::Path;

use super::members::{Restored, refuse_earlier_ids};
use super::owner::{CreatedDirectory, advise_chown};
use super::replaced::{self, ReplacedDirectory};
use super::request::{Bump, Restore};
use super::source::{
    RestoreSource, count_members_ahead, damage_failure, is_same_path, len_without_hash, locate_wal,
};
use super::write::{Installed, Purpose, explain, write_member};
use crate::bolt::DbFile;
use crate::etcd::datadir::diagnosis::DirectoryFiles;
use crate::etcd::datadir::member::{Kept, Layout};
use crate::etcd::datadir::notices;
use crate::etcd::datadir::path::find_file;
use crate::etcd::directory::DataDir;
use crate::etcd::membership::new_cluster::NewCluster;
use crate::etcd::membership::peers::Peers;
use crate::etcd::meta::{Cluster, Member};
use crate::etcd::mvcc::append::last_revision;
use crate::etcd::open::{self, Diagnosed, Opened};
use crate::etcd::repair::plan;
use crate::etcd::repair::state::Recovered;
use crate::fs::copy;
use crate::fs::database::OpenMode;
use crate::fs::recovery::refuse_if_journal_exists;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Message;
use crate::host::terminal::progress::Progress;
use crate::host::text::quote::Quotable;

impl Restore {
    /// Restores the files of the source as they are.
    pub(super) fn run_on_files(&self) -> Result<RestoreOutcome> {
        open::require_database(&self.source, &self.wal)?;
        let path = find_file(&self.source)?;
        let target = replaced::locate(&self.directory, self.wal.dir.as_deref())?;
        let is_in_place = target.database() == path;
        let target_db = if is_in_place { None } else { self.lock_replaced(&target)? };
        let progress = Progress::shown(&path);
        let source = self.read_source(&path, &target, &progress)?;
        let source_db = source.opened.original.as_ref().unwrap_or(&source.opened.file);
        let replaced_db = if is_in_place { Some(source_db.clone()) } else { target_db };
        let is_inexact = source.is_inexact;
        let installed = self.install(&path, source, &target, replaced_db.as_ref(), &progress)?;
        Ok(RestoreOutcome { message: installed.message, is_inexact })
    }

    /// Locks the database of `target`, if there is one.
    pub(super) fn lock_replaced(&self, target: &DataDir) -> Result<Option<DbFile>> {
        let database = target.database();
        if !database.exists() {
            return Ok(None);
        }
        open::to_replace(&database, self.wait).map(Some)
    }

    /// Makes `target` a data directory with the state `source`, which was read from `path`.
    /// The caller holds the lock of `replaced_db`.
    pub(super) fn install(
        &self,
        path: &Path,
        mut source: RestoreSource,
        target: &DataDir,
        replaced_db: Option<&DbFile>,
        progress: &Progress,
    ) -> Result<Installed> {
        let layout = Layout::of(target)?;
        let replaced = ReplacedDirectory::read(target);
        self.refuse_losses(target, replaced.v2_keys)?;

        let state = &source.opened.snapshot;
        let revision = last_revision(state).map_err(|e| damage_failure(path, &e))?;
        let mut old_cluster = Cluster::read(state);
        old_cluster.members = source.members.take().unwrap_or(old_cluster.members);
        let restored = Restored {
            source: &old_cluster,
            revision,
            bump: self.bump(&replaced, revision, source.served_revision),
        };
        let cluster = self.members.new_cluster(path, &restored, source.member_id)?;
        if !self.force {
            open::refuse_untested(path, state)?;
            refuse_earlier_ids(&cluster, &old_cluster.members, &replaced.member_ids)?;
        }
        let split_members = split_members(&old_cluster, &cluster, &source);
        let is_restore = source.purpose == Purpose::Restore;
        if is_restore {
            notices::warn_of_split(&self.source, split_members.len());
        }
        let is_in_place = source.origin.as_ref().is_some_and(|dir| dir.member() == target.member());
        let is_foreign = !is_in_place && self.warn_if_foreign(target, state);
        let members_ahead = members_ahead(&old_cluster, &source);
        // `check` of several members takes no --wal-dir.
        let origin = source.origin.as_ref().filter(|dir| dir.wal() == dir.member().join("wal"));
        let origin = origin.map(DataDir::root);
        let mut notes = std::mem::take(&mut source.notes);
        notes.extend(notes_on_revision(&restored, &replaced, &cluster, self.bump));
        let alarm = notices::alarms(state);
        // The revisions of two clusters cannot be compared.
        let later_writes = if is_foreign { None } else { self.warn_of_later_writes(target, state) };
        let mut installed = Installed::new(&cluster, split_members, layout, notes);
        installed.warn(alarm);
        let shown = target.root().maybe_quote();
        let identity = notices::identity(&cluster);
        if self.dry_run {
            installed.message.text =
                format!("dry run: {shown} would be the data directory of {identity}");
            installed.warn(notices::members_ahead(members_ahead, origin));
            return Ok(installed);
        }

        let layout = &installed.layout;
        let _created = CreatedDirectory::for_member(&layout.member, &source)?;
        let new_state = source.new_state(restored.bump);
        let kept =
            write_member(&new_state, layout, replaced_db, &cluster, progress).map_err(explain)?;
        installed.message.text = format!("{shown} is the data directory of {identity}");
        let notes = &mut installed.message.notes;
        if is_restore {
            let member_count = split_members.len();
            notes.extend(
                notices::after_replacement(layout, &kept, member_count).into_iter().map(Into::into),
            );
        }
        notes.extend(self.note_on_later_writes(later_writes, &kept).map(Into::into));
        let old_files = origin.filter(|_| !is_in_place).or(kept.member.as_deref());
        installed.warn(notices::members_ahead(members_ahead, old_files));
        repair_access(target, &mut installed);
        if !is_in_place && !replaced.has_run {
            advise_chown(target, &source, &mut installed);
        }
        if is_restore {
            let step = next_step(&installed.layout, &kept);
            installed.message.notes.push(step.into());
        }
        installed.kept = kept;
        Ok(installed)
    }

    /// Refuses to replace `target` if that would lose data, or be undone by etcd's next start.
    fn refuse_losses(&self, target: &DataDir, v2_keys: u64) -> Result<()> {
        self.refuse_v2_keys(target, v2_keys)?;
        if self.force {
            return Ok(());
        }
        refuse_if_journal_exists(&target.database())?;
        target.refuse_debian_parent()?;
        if self.wal.dir.is_none() && target.snap().exists() && !target.has_wal() {
            return Err(Failure::new(
                format!(
                    "{} has no WAL. If etcd runs with --wal-dir, it would replay the old WAL over \
                     the restored data",
                    target.member().maybe_quote()
                ),
                "Give boltfs the same --wal-dir DIR. If etcd runs without that option, add \
                 --force.",
            ));
        }
        Ok(())
    }

    pub(super) fn refuse_v2_keys(&self, directory: &DataDir, count: u64) -> Result<()> {
        if count > 0 && !self.force {
            return Err(notices::refuse_to_drop_v2_keys(directory.member(), count));
        }
        Ok(())
    }

    fn bump(
        &self,
        replaced: &ReplacedDirectory,
        revision: i64,
        served_revision: i64,
    ) -> Option<i64> {
        match self.bump {
            Bump::Keep => None,
            Bump::Automatic => Some(replaced.bump_after(revision, served_revision)),
            Bump::By(by) => Some(by),
        }
    }
}

/// Returns the members of the `old` cluster if the restore splits one member off it; else none.
/// With several members in `--initial-cluster`, the operator rebuilds all of them.
fn split_members<'a>(old: &'a Cluster, new: &NewCluster, source: &RestoreSource) -> &'a [Member] {
    let is_split = new.members().len() == 1 && !source.is_alone;
    if is_split { &old.members } else { &[] }
}

/// Returns the number of members of the `old` cluster that may have writes which `source` lacks.
fn members_ahead(old: &Cluster, source: &RestoreSource) -> usize {
    match (source.members_ahead, source.member_id) {
        (Some(count), _) => count,
        (None, Some(id)) => Peers::of(&old.members, id).possibly_ahead().count(),
        // Only a WAL shows that a member never started: etcd 3.5 may not store a joiner's name.
        (None, None) => {
            old.members.iter().filter(|member| !member.is_learner).count().saturating_sub(1)
        }
    }
}

/// Corrects owners and modes in `target`. The new `member` is in place, so a failure is a warning.
fn repair_access(target: &DataDir, installed: &mut Installed) {
    match target.repair_access() {
        Ok(None) => {}
        Ok(Some(note)) => installed.message.notes.push(note.into()),
        Err(failure) => installed.warn(Some(failure.to_string())),
    }
}

fn notes_on_revision(
    restored: &Restored<'_>,
    replaced: &ReplacedDirectory,
    cluster: &NewCluster,
    bump: Bump,
) -> Vec<String> {
    let is_automatic = bump == Bump::Automatic;
    let revision = restored.revision.saturating_add(restored.bump.unwrap_or(0));
    let mut notes = Vec::new();
    if restored.bump.is_some() {
        notes.push(format!(
            "the revision is raised to {revision}, and older ones are marked as compacted, so that \
             clients list again"
        ));
    }
    match replaced.revision {
        Some(old_revision) if old_revision > revision => notes.push(format!(
            "the revision goes back from {old_revision} to {revision}: restart every client"
        )),
        None if replaced.has_run && is_automatic => notes.push(format!(
            "the revision of the replaced database cannot be read. If clients saw revisions above \
             {revision}, run boltfs etcd restore with a greater --bump-revision"
        )),
        _ => {}
    }
    if cluster.members().len() > 1 {
        let option = restored
            .bump
            .map_or("--keep-revisions".to_owned(), |by| format!("--bump-revision {by}"));
        notes.push(format!(
            "restore the other members from the same source, with {option}: each must print the \
             same cluster ID. If they print different options, restore all with the greatest"
        ));
    }
    notes
}

fn next_step(layout: &Layout, kept: &Kept) -> String {
    let start = match (&layout.separate_wal, &kept.member) {
        (None, None) => {
            "if etcd runs with --wal-dir, restore again with that option. Otherwise start etcd"
        }
        _ => "start etcd with its usual flags",
    };
    format!("{start}, then restart kube-apiserver: its watch cache is stale")
}

// Chooses the state to restore: the source as it is, or the state that is recovered from a damaged
// data directory.

/// The outcome of a restore.
pub struct RestoreOutcome {
    /// The report on the new data directory.
    pub message: Message,
    /// Writes may be lost: the files are damaged, or other members may be ahead of `--wal`.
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
        if let Some(Diagnosed { files, damage: Some(recovered) }) = self.diagnose_source(&target)? {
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
        let mut options =
            open::Options { wait: self.wait, wal: self.wal.clone(), ..open::Options::default() };
        options.wal.dir = self.wal_dir_of_source(&source_dir, target);
        let source_dir = source_dir.with_wal_dir(options.wal.dir.as_deref());
        let temporary_file = copy::temporary();
        let mode = if is_in_place && !self.dry_run { OpenMode::Write } else { OpenMode::Read };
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
        let target_db = if is_in_place { None } else { self.lock_replaced(&target)? };
        let replaced_db = if is_in_place { files.database.as_ref() } else { target_db.as_ref() };
        let source = RestoreSource {
            is_alone: plan.other_members == 0,
            member_id: Some(plan.member_id),
            origin: Some(files.directory.clone()),
            members_ahead: Some(count_members_ahead(plan)),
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
        let mut message = self.run_recovered(files, &recovered, Purpose::Restore)?.message;
        let source = plan.describe_source();
        let note = format!("{shown} is damaged; the state comes from {source}");
        message.notes.insert(0, note.into());
        let is_inexact = self.old_wal.is_some() && count_members_ahead(plan) > 0;
        Ok(RestoreOutcome { message, is_inexact })
    }
}
