//! Hands the database over to the program that comes after an unmount.
//!
//! umount(8) and `fusermount3 -u` return before the commit, so the user's next command races with it.
//!
//! | the next command | defence |
//! | --- | --- |
//! | opens the database | a [`Lease`] delays the `open` until the commit is done |
//! | opens an etcd snapshot, which the commit replaces | the old file is [filled](fill) with the new content before the lease ends |
//! | opens an etcd snapshot for writing | the lease [ends early](Store::yield_to_writer), so that the write reaches a file with a name |
//! | opens the database, and no lease covers the commit | the journal is [kept](committed), since `gzip` deletes the file that it has read |
//! | renames it | the commit follows the file to its new path |
//!
//! While the lease is held, this process must not open the database again: it would wait for itself.

mod fill;
pub(in crate::fs) mod state;

use std::os::unix::fs::MetadataExt;
use std::sync::atomic::Ordering;
use std::time::Duration;
use std::{fs, io, thread};

use crate::bolt::{CommitError, DbFile, Error};
use crate::fs::copy::invalidate_replaced;
use crate::fs::recovery::committed;
use crate::fs::store::{CommitState, FileStamp, Store};
use crate::host::file::lease::{Lease, has_only_readers};
use crate::host::file::resolve::{file_id, is_at};
use crate::host::process::procfs;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use state::Leased;

/// The facts from before a commit that no command waits for.
pub(super) struct Unawaited {
    txid: Option<u64>,
    database_len: Option<u64>,
}

impl Store {
    /// Records that the mount has ended. An earlier rename means to keep the old state, as in
    /// `mv db db.bak`. A later one means to put the result in place.
    pub fn note_unmount(&self) {
        if self.route.writes_single_file() {
            let is_in_place = self.is_in_place(&self.written.lock()).unwrap_or(false);
            self.handover.follows_renames.store(is_in_place, Ordering::SeqCst);
        }
    }

    /// Makes other processes wait in `open` until the store is released, if edits will be committed
    /// to the database file.
    pub fn delay_readers(&self) {
        let has_bump = self.vfs.pending_revision_bump().is_some();
        if !self.route.writes_single_file() || !(has_bump || self.vfs.has_edits_since_commit()) {
            return;
        }
        let file = self.current_file();
        let mut lease = self.handover.lease.lock();
        if lease.is_some() {
            return;
        }
        *lease = Lease::take(Leased(file))
            .inspect_err(|why| log::debug!("no lease on the database: {why:?}"))
            .ok();
        drop(lease);
        // The edits may cancel out. Comparing them takes too long to come before the lease.
        if !has_bump && !self.may_have_changes() {
            self.admit_readers();
        }
    }

    /// Releases the lease of [`Self::delay_readers`], if there is one.
    pub fn admit_readers(&self) {
        *self.handover.lease.lock() = None;
    }

    /// Ends the lease if a writer waits for a file that is about to be replaced. `cp backup db` takes
    /// no lock, and would otherwise succeed in overwriting the deleted file.
    ///
    /// # Errors
    /// The writer has changed the file, which must then stay.
    pub(super) fn yield_to_writer(&self, written: &CommitState) -> Result<(), CommitError> {
        /// The time for the waiting `open` to truncate the file. The kernel does not report its end.
        const OPEN_TIME: Duration = Duration::from_millis(200);
        let has_writer =
            |lease: &mut Lease<Leased>| lease.is_contended() && !has_only_readers(lease.file());
        if self.handover.lease.lock().take_if(has_writer).is_none() {
            return Ok(());
        }
        thread::sleep(OPEN_TIME);
        let metadata = written.file_or(&self.base).file().metadata();
        let metadata = metadata.map_err(|e| Error::io("examine the database", e))?;
        if FileStamp::of(&metadata) != written.stamp {
            let what = "it was overwritten after the unmount".to_owned();
            return Err(CommitError::Changed { what });
        }
        Ok(())
    }

    /// Prepares a commit that no command waits for.
    pub(super) fn before_unawaited_commit(&self) -> Unawaited {
        self.delay_readers();
        // A reader of an output file that does not exist yet fails. A data directory is replaced as
        // a whole, and its old journal stays with the old files.
        if self.route.data_dir().is_none() && !self.lacks_output() {
            self.vfs.let_journal_outlive_commit();
        }
        Unawaited { txid: self.vfs.committed_txid(), database_len: self.database_len() }
    }

    /// Removes the journal of that commit if every reader gets the new state, and otherwise keeps it.
    /// Returns the notes for the report.
    pub(super) fn after_unawaited_commit(&self, before: &Unawaited) -> Vec<Note> {
        if self.vfs.committed_txid() == before.txid {
            return Vec::new();
        }
        let current = self.current_file();
        let is_resized = self.database_len() != before.database_len;
        let lease = self.handover.lease.lock();
        let is_covered = |lease: &&Lease<Leased>| {
            self.serve_readers(lease, &current)
                .inspect_err(|e| log::debug!("the replaced file keeps its old state: {e}"))
                .unwrap_or(false)
        };
        let Some(lease) = lease.as_ref().filter(is_covered) else {
            let kept = self.vfs.journal_path().map(|journal| committed::keep(self, &journal));
            return kept.unwrap_or_default();
        };
        self.vfs.drop_journal();
        // A lease does not delay `stat`.
        if lease.is_contended() && is_resized {
            let shown = self.path().maybe_quote();
            return vec![
                Note::warning(format!(
                    "{shown} has changed its size while a program waited to open it"
                )),
                Note::hint(
                    "if that was git add, BusyBox tar or cpio, its copy is truncated: run it again",
                ),
            ];
        }
        Vec::new()
    }

    /// Fills the leased file if `current` has replaced it. Returns true if every process that has
    /// tried to open the leased file gets the content of `current`, or has failed.
    fn serve_readers(&self, lease: &Lease<Leased>, current: &DbFile) -> io::Result<bool> {
        let Leased(leased) = lease.file();
        let metadata = leased.file().metadata()?;
        let is_replaced = file_id(&metadata) != file_id(&current.file().metadata()?);
        if !is_replaced || !lease.is_contended() {
            return Ok(lease.has_held());
        }
        // Another hard link keeps the old content, and a writer must find an invalid file. After
        // the lease, a reader is under way, and would get a mixture with a wrong hash.
        let may_fill =
            || metadata.nlink() == 0 && has_only_readers(leased.file()) && lease.has_held();
        let page_size = self.vfs.snapshot().meta().page_size;
        let filled = may_fill().then(|| fill::fill(leased, current, page_size as usize));
        // A writer may have looked up the path before the replacement, and reached the lease now.
        invalidate_replaced(leased.file(), page_size)?;
        Ok(filled.transpose()?.is_some() && may_fill())
    }

    /// Returns the file with the last commit. Each commit to an etcd snapshot creates a new one.
    fn current_file(&self) -> DbFile {
        self.written.lock().file_or(&self.base).clone()
    }

    fn database_len(&self) -> Option<u64> {
        self.current_file().file().metadata().ok().map(|metadata| metadata.len())
    }

    /// Returns true if the file with the last commit is at its path, which is the new one after a
    /// [rename](Self::follow_rename).
    fn is_in_place(&self, written: &CommitState) -> io::Result<bool> {
        let file = self.file_at_path(written);
        match self.handover.new_path() {
            Some(path) => is_at(file.file(), path),
            None => file.is_in_place(),
        }
    }

    /// Returns true if the database is at its path, or at the one that it was renamed to after the
    /// unmount.
    ///
    /// # Errors
    /// The file cannot be examined.
    pub(super) fn find_database(&self, written: &CommitState) -> io::Result<bool> {
        Ok(self.is_in_place(written)? || self.follow_rename(written))
    }

    /// Adopts the new path of a database that was renamed after the unmount. Returns true if the
    /// path has changed. A deleted file has no path.
    pub(super) fn follow_rename(&self, written: &CommitState) -> bool {
        if !self.handover.follows_renames.load(Ordering::SeqCst) {
            return false;
        }
        if self.is_in_place(written).unwrap_or(true) {
            return false;
        }
        let file = self.file_at_path(written).file();
        let Ok(path) = fs::read_link(procfs::path_of_descriptor(file)) else {
            return false;
        };
        if !is_at(file, &path).unwrap_or(false) {
            return false;
        }
        self.handover.renames.push(path);
        true
    }

    /// Returns the note on a rename that the commit has followed.
    pub(super) fn note_on_rename(&self) -> Option<Note> {
        let new = self.handover.new_path()?.maybe_quote();
        let old = self.base.path().maybe_quote();
        Some(Note::fact(format!("{old} was renamed to {new} after the unmount")))
    }
}
