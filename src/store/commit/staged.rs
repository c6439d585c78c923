//! Commits the staged edits in one transaction: to the database, to a new file, or as a dry run.
//!
//! An etcd snapshot ends in a hash of everything before it. No order of writes in place would keep
//! that hash right at every moment. So the file is copied, the transaction and the new hash are
//! written to the copy, and the copy replaces the file. The mount keeps showing the old file's
//! tree.

use std::io;
use std::path::Path;
use std::thread;

use os_display::Quotable;

use crate::bolt::writer::Stats;
use crate::bolt::{
    CommitError, CommitOptions, Committed, DbFile, Disk, Error, Meta, OpenOptions, Snapshot, check,
    writer,
};
use crate::host::failure::{Failure, Result};
use crate::keyspace::tree::KeyStats;
use crate::overlay::FileSet;
use crate::panic_message;
use crate::store::commit::destination::{Destination, NewFileOption};
use crate::store::commit::dry_run::DryRunDisk;
use crate::store::commit::errors::replaced;
use crate::store::commit::notes::{self, CommitNotes, NoteCollector};
use crate::store::commit::policy::CommitPolicy;
use crate::store::copy::snapshot_hash::{self, SnapshotHash, WRONG_HASH};
use crate::store::copy::{self, Placement};
use crate::store::damage;
use crate::store::lost_writes;
use crate::store::open_store::{CommitState, FileStamp, Store};
use crate::store::proof::VerifyingDisk;
use crate::vfs::{Committing, StagedSnapshot};

/// The result of a commit.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CommitOutcome {
    /// The transaction ID.
    pub txid: u64,
    /// The number of changed keys and buckets, and the amount written.
    pub stats: Stats,
    /// Changes to an application's own key space. Their records are not counted in `stats`.
    pub keys: Option<KeyStats>,
    /// Warnings and notes for the user, such as leftovers of editors.
    pub notes: Vec<String>,
    /// The note with the command that undoes the commit, if the commit has done damage.
    pub undo: Option<String>,
    /// True for a dry run: nothing was written.
    pub dry: bool,
}

/// The purpose of writing the edits to a copy.
#[derive(Clone, Copy)]
pub(in crate::store) enum EditsInCopy<'a> {
    /// The edits are committed.
    Commit(&'a Committing<'a>),
    /// The edits stay staged. Files whose content is lost are left out and added to this set.
    Rescue(&'a FileSet),
}

impl Store {
    /// Commits the staged edits. Returns `None`, and changes no file, if there are none.
    ///
    /// # Errors
    /// The commit was refused or could not be written. The error has the cause and the next step.
    pub fn commit(&self, policy: CommitPolicy) -> Result<Option<CommitOutcome>> {
        if self.vfs.is_broken() {
            return Err(Failure::new(
                "internal error in boltfs while it served a request: the pending edits may be \
                 incomplete; please report this",
                "Nothing was written.",
            ));
        }
        // An error means damage, which the writer reports with its location.
        if self.vfs.settle().is_ok_and(|settled| settled)
            && self.vfs.pending_revision_bump().is_none()
        {
            return Ok(None);
        }
        // Edits that come from here on belong to the next commit.
        let committing = self.vfs.begin_commit();
        if let Some(refusal) = self.refusal(committing.snapshot(), policy) {
            return Err(refusal);
        }
        // The survey is only for the report, so it runs in parallel with the writer.
        let survey = || self.survey(committing.snapshot());
        thread::scope(|scope| {
            let surveyor = thread::Builder::new().spawn_scoped(scope, survey);
            let outcome = self.write(&committing);
            let CommitNotes {
                notes,
                has_damage,
                counted,
            } = match surveyor {
                Ok(surveyor) => surveyor
                    .join()
                    .unwrap_or_else(|panic| notes::failed(panic_message::of(&*panic))),
                Err(_) => survey(),
            };
            let mut outcome = outcome?;
            outcome.notes.splice(..0, notes);
            if has_damage {
                outcome.undo = self.how_to_undo();
            }
            if let Some(since_last_commit) = counted {
                // The writer counts all changes since the mount.
                outcome.stats = Stats {
                    pages_written: outcome.stats.pages_written,
                    pages_freed: outcome.stats.pages_freed,
                    bytes_written: outcome.stats.bytes_written,
                    ..since_last_commit
                };
            }
            Ok(Some(outcome))
        })
    }

    fn write(&self, committing: &Committing<'_>) -> Result<CommitOutcome> {
        let mut written = self.written.lock();
        if let Some(failure) = &written.unknown {
            return Err(failure.clone());
        }
        self.verify_undisturbed(&written)?;
        let mut notes = Vec::new();
        if let Some(file) = self.destination.backup()
            && !written.backed_up
        {
            copy::unchanged(&self.base, file, NewFileOption::Backup, &self.progress)?;
            written.backed_up = true;
            notes.push(format!(
                "the database as it was before is kept in {}",
                file.maybe_quote()
            ));
        }
        let done = self.write_to_destination(&mut written, committing);
        // A commit that failed may have written, too.
        if let Ok(metadata) = written.file_or(&self.base).file().metadata() {
            written.stamp = FileStamp::of(&metadata);
        }
        let done = done.map_err(|e| {
            let failure = self.not_committed(&e);
            if let CommitError::Unknown { txid, shows, .. } = e
                && shows.is_none_or(|shown| shown == txid)
            {
                // If the commit is found to be in the database, everything in the journal counts as
                // committed. So no more edits may follow.
                committing.stop_edits();
                written.unknown = Some(failure.clone());
            }
            failure
        })?;
        notes.extend(self.notes_on(&done, written.prior.is_none()));
        let dry = self.destination == Destination::DryRun;
        if !dry {
            notes.extend(self.notes_on_result(&written, &done));
            notes.extend(
                self.commit_target
                    .iter()
                    .flat_map(|commit_target| commit_target.notes()),
            );
        }
        let keys = self.vfs.key_stats();
        let mut stats = done.stats;
        if let Some(keys) = keys {
            stats.keys_added = stats.keys_added.saturating_sub(keys.elements_added);
            stats.keys_changed = stats.keys_changed.saturating_sub(keys.elements_changed);
        }
        if written.prior.is_none() && keys.is_some() && self.commit_target.is_none() {
            notes.extend(notes::one_of_several(self.vfs.members()));
        }
        let outcome = CommitOutcome {
            txid: done.meta.txid,
            stats,
            keys,
            notes,
            undo: None,
            dry,
        };
        if !dry {
            written.prior = Some(done);
        }
        Ok(outcome)
    }

    fn write_to_destination(
        &self,
        written: &mut CommitState,
        committing: &Committing<'_>,
    ) -> Result<Committed, CommitError> {
        if self.destination == Destination::DryRun {
            return self.dry_run(written);
        }
        if !self.writes_new_file() {
            return self.write_in_place(written, committing);
        }
        if let Some(commit_target) = &self.commit_target {
            let (done, file) = commit_target.write(self, written, committing)?;
            written.file = Some(file);
            return Ok(done);
        }
        let placement = if self.destination.writes_database() || written.file.is_some() {
            Placement::OverSource
        } else {
            Placement::NewName
        };
        let edits = EditsInCopy::Commit(committing);
        let (done, file) = self.write_copy(written, self.target(), placement, edits)?;
        written.file = Some(file);
        Ok(done)
    }

    /// Returns the notes on a transaction that do not concern its edits. `is_first`: this mount has
    /// not committed before.
    fn notes_on(&self, done: &Committed, is_first: bool) -> Vec<String> {
        let mut notes = Vec::new();
        let base = self.vfs.snapshot();
        if let Some(newer) = base.newer().filter(|_| is_first) {
            notes.push(format!(
                "the commit starts from transaction {} (meta page {}), and gives up transaction \
                 {}, which was newer",
                base.meta().txid,
                base.slot(),
                newer.txid
            ));
        }
        // The freelist of an older state is never used, so errors in it do not matter.
        if done.freelist_abandoned && base.newer().is_none() {
            notes.push(
                "the stored freelist was wrong and was dropped; bbolt rebuilds it when it opens \
                 the database"
                    .to_owned(),
            );
        }
        notes.extend(notes::unlisted_pages(done.pages_unlisted));
        if self.writes_new_file() && self.trailer() == SnapshotHash::Wrong {
            notes.push(format!(
                "{WRONG_HASH}, and is left out: restore needs --skip-hash-check, and `boltfs \
                 check` or a comparison must show whether the values are right"
            ));
        }
        notes
    }

    /// Returns a note if the commit has left the database empty, or unusable for its application.
    fn notes_on_result(&self, written: &CommitState, done: &Committed) -> Option<String> {
        let map = written.file_or(&self.base).map().ok()?;
        let now = Snapshot::open(map, OpenOptions::default()).ok()?;
        let before = self.vfs.snapshot();
        let is_empty = |snapshot: &Snapshot| snapshot.root().iter().next().is_none();
        if self.destination.writes_database() && is_empty(&now) && !is_empty(before) {
            let how = self.back_to(1 - done.slot.min(1));
            return Some(format!("the database is now empty. To undo that, {how}"));
        }
        notes::startup_error(before, &now)
    }

    fn write_in_place(
        &self,
        written: &CommitState,
        committing: &Committing<'_>,
    ) -> Result<Committed, CommitError> {
        let prior = written.prior.as_ref();
        self.write_verified(&self.base, prior, |disk, options| {
            let note = |meta: &Meta| {
                let doing = "write to the database";
                if !self.base.is_in_place().map_err(|e| Error::io(doing, e))? {
                    let what = "it was moved or replaced meanwhile";
                    return Err(Error::io(doing, io::Error::other(what)));
                }
                options.before_meta.map_or(Ok(()), |note| note(meta))
            };
            let options = CommitOptions {
                before_meta: Some(&note),
                ..options
            };
            committing.commit(disk, |disk, base, changes| {
                writer::commit(disk, base, prior, changes, &options)
            })
        })
    }

    /// Runs all steps of a commit without modifying the file.
    fn dry_run(&self, written: &CommitState) -> Result<Committed, CommitError> {
        let dry = DryRunDisk::new(&self.base)
            .map_err(|e| CommitError::NotCommitted(Error::io("read the database", e)))?;
        let options = CommitOptions::proven_by(self.check());
        self.vfs.copy(&dry, None, |disk, base, changes| {
            writer::commit(disk, base, written.prior.as_ref(), changes, &options)
        })
    }

    /// Creates a file at `path`: a copy of the last committed state, with the edits.
    pub(in crate::store) fn write_copy(
        &self,
        written: &CommitState,
        path: &Path,
        placement: Placement,
        edits: EditsInCopy<'_>,
    ) -> Result<(Committed, DbFile), CommitError> {
        let source = written.file_or(&self.base);
        let mounted = self.vfs.snapshot().file_len();
        let new = copy::start(source, path, mounted, &self.progress)?;
        let copy = new.file.clone();
        let put = |done: Committed| {
            let trailer = self.trailer();
            new.finish(
                source.file(),
                &done.meta,
                trailer,
                placement,
                &self.progress,
            )?;
            Ok(done)
        };
        let prior = written.prior.as_ref();
        let done = self.write_verified(&copy, prior, |disk, options| match edits {
            EditsInCopy::Commit(committing) => committing.commit(disk, |disk, base, changes| {
                let done = writer::commit(disk, base, prior, changes, &options);
                done.map_err(copy::abandoned).and_then(put)
            }),
            EditsInCopy::Rescue(lost) => {
                let options = CommitOptions {
                    before_meta: None,
                    ..options
                };
                self.vfs.copy(disk, Some(lost), |disk, base, changes| {
                    let done = writer::commit(disk, base, prior, changes, &options);
                    done.map_err(copy::abandoned).and_then(put)
                })
            }
        })?;
        Ok((done, copy))
    }

    /// Returns true if `--output` was given and no commit has created the file.
    pub fn lacks_output(&self) -> bool {
        self.destination.output().is_some() && self.written.lock().file.is_none()
    }

    /// Writes the mounted state to the file of `--output`, for a mount that had nothing to commit.
    ///
    /// # Errors
    /// The database was modified by another process, or the file cannot be created.
    pub fn copy_unchanged(&self) -> Result<()> {
        let committing = self.vfs.begin_commit();
        let written = self.written.lock();
        self.verify_undisturbed(&written)?;
        if self.vfs.snapshot().newer().is_none() {
            let (base, target) = (&self.base, self.target());
            return copy::unchanged(base, target, NewFileOption::Output, &self.progress);
        }
        // A plain copy would show the newer state.
        let edits = EditsInCopy::Commit(&committing);
        match self.write_copy(&written, self.target(), Placement::NewName, edits) {
            Ok(_) => Ok(()),
            Err(e) => Err(self.not_committed(&e)),
        }
    }

    /// Runs `commit` on `file` through the verifying disk, [`VerifyingDisk`]. `prior` is this mount's last
    /// commit to the file. The options that `commit` receives let the writer reuse free pages.
    ///
    /// # Errors
    /// `commit` fails, or the new state does not pass verification.
    pub fn write_verified<T>(
        &self,
        file: &DbFile,
        prior: Option<&Committed>,
        commit: impl FnOnce(&VerifyingDisk<'_>, CommitOptions<'_>) -> Result<T, CommitError>,
    ) -> Result<T, CommitError> {
        // This reads the whole file, however large. Only a full walk shows that no damaged page
        // refers to a page that the writer would take for free.
        let report = self.check();
        let (file, base) = (self.with_progress(file), self.vfs.snapshot());
        let disk = VerifyingDisk::mounted(&file, base, report, prior, &self.progress);
        let note = |meta: &Meta| self.vfs.committing(meta, &disk.new_bytes(meta)?);
        let options = CommitOptions {
            before_meta: Some(&note),
            ..CommitOptions::proven_by(report)
        };
        disk.explain_refusal(commit(&disk, options))
    }

    /// Returns the findings of a check of the mounted state. The first call reads all of it, and
    /// warns of damage.
    pub fn check(&self) -> &check::Report {
        let base = self.vfs.snapshot();
        let report = self.base_check.get_or_init(|| {
            lost_writes::before_commit(base, snapshot_hash::check(base, &self.progress))
        });
        damage::warn(&self.vfs, self.path(), report);
        report
    }

    /// Collects the warnings for the report. After the first commit of a mount, also counts the
    /// changes since the last one.
    fn survey(&self, staged: &StagedSnapshot) -> CommitNotes {
        let mut survey = NoteCollector::with_damage(&self.known_damage.lock());
        let counted = self
            .vfs
            .survey_at(staged, &mut |change| survey.add(&change.pending));
        let mut surveyed = survey.finish(&self.vfs.options().about, self.live_mount_point());
        match counted {
            Ok(counted) => surveyed.counted = counted,
            Err(e) => surveyed.notes.extend(notes::failed(&e.to_string()).notes),
        }
        surveyed
    }

    /// Returns the note on how to undo the last commit; `None` after a dry run.
    fn how_to_undo(&self) -> Option<String> {
        if let Some(commit_target) = &self.commit_target {
            return commit_target.undo();
        }
        let slot = self.written.lock().prior.as_ref()?.slot;
        let how = self.back_to(1 - slot.min(1));
        Some(format!("to undo this commit, {how}"))
    }

    /// Returns the end of a sentence with the command that rolls back to the meta page `slot`.
    fn back_to(&self, slot: u8) -> String {
        // A mount holds the lock. Its later edits must not be committed over that meta page.
        let unmount = self.live_mount_point().map_or(String::new(), |point| {
            format!("boltfs umount --discard {}; ", point.maybe_quote())
        });
        let file = self.target().maybe_quote();
        format!("before anything else is committed: {unmount}boltfs repair {file} --meta {slot}")
    }

    /// Verifies that the file is still at its path, and that no other process has written to it.
    ///
    /// The modification time decides. A program that writes as bbolt does also changes a meta page,
    /// which the writer would see. But a write into the middle of the file leaves no other trace
    /// than the time. So a mere `touch` is refused as well. That loses no edit: the next mount can
    /// recover them, because the meta pages are the same.
    fn verify_undisturbed(&self, written: &CommitState) -> Result<()> {
        let file = written.file_or(&self.base);
        let placed = self.placed(written);
        let gone = |e: io::Error| {
            let what = format!("{} is no longer accessible: {e}", file.path().maybe_quote());
            Failure::new(what, "Its disk fails. Nothing was written.")
        };
        let must_stay = self.destination.writes_database() || written.file.is_some();
        if must_stay && !placed.is_in_place().map_err(gone)? {
            return Err(replaced(file.path()));
        }
        let was = written.stamp;
        let is = FileStamp::of(&file.file().metadata().map_err(gone)?);
        let cut = match written.file {
            None => self.vfs.snapshot().map().cut(),
            Some(_) => None,
        };
        let cut = cut.unwrap_or(is.len);
        let what = match cut.min(is.len) {
            len if len < was.len => format!("it was truncated from {} to {len} bytes", was.len),
            _ if is != was => {
                "its size or modification time has changed since boltfs last used it".to_owned()
            }
            _ => return Ok(()),
        };
        Err(self.not_committed(&CommitError::Changed { what }))
    }
}
