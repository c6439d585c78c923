//! Hands the database over to the program that comes after an unmount.
//!
//! umount(8) and `fusermount3 -u` return before the commit, so the user's next command races with it.
//!
//! | the next command | defence |
//! | --- | --- |
//! | opens the database | a [`Lease`] delays the `open` until the commit is done |
//! | opens it, and no lease covers the commit | the journal is [kept](committed), since `gzip` deletes the file that it has read |
//! | renames it | the commit follows the file to its new path |
//!
//! While the lease is held, this process must not open the database again: it would wait for itself.

pub(in crate::fs) mod state;

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::Ordering;

use crate::fs::recovery::committed;
use crate::fs::recovery::journal_state::open_to_read;
use crate::fs::store::{CommitState, Store};
use crate::host::file::lease::Lease;
use crate::host::process::procfs;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use state::Leased;

/// The facts from before a commit that no command waits for.
pub(super) struct Unawaited {
    /// The journal, which the commit removes. `None` if no reader can get an old state.
    journal: Option<File>,
    txid: Option<u64>,
    database_len: Option<u64>,
}

impl Store {
    /// Records that the mount has ended. An earlier rename means to keep the old state, as in
    /// `mv db db.bak`. A later one means to put the result in place.
    pub fn note_unmount(&self) {
        if self.destination.writes_database() && self.commit_target.is_none() {
            let is_in_place = self.is_in_place(&self.written.lock()).unwrap_or(false);
            self.handover.follows_renames.store(is_in_place, Ordering::SeqCst);
        }
    }

    /// Makes other processes wait in `open` until the store is released, if edits will be committed
    /// in place. A reader that waited for a file that is replaced would get the old one.
    pub fn delay_readers(&self) {
        let has_bump = self.vfs.pending_revision_bump().is_some();
        let is_in_place = self.destination.writes_database() && !self.writes_new_file();
        if !is_in_place || !(has_bump || self.vfs.has_edits_since_commit()) {
            return;
        }
        let mut lease = self.handover.lease.lock();
        if lease.is_some() {
            return;
        }
        *lease = Lease::take(Leased(self.base.clone()))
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

    /// Prepares a commit that no command waits for.
    pub(super) fn before_unawaited_commit(&self) -> Unawaited {
        self.delay_readers();
        // A reader of an output file that does not exist yet fails. A data directory is replaced as
        // a whole, and its old journal stays with the old files.
        let has_old_state = self.commit_target.is_none() && !self.lacks_output();
        let journal = self.vfs.journal_path().filter(|_| has_old_state);
        Unawaited {
            journal: journal.and_then(|path| open_to_read(&path).ok()),
            txid: self.vfs.committed_txid(),
            database_len: self.database_len(),
        }
    }

    /// Keeps the journal of that commit if a reader may have got the old state. Returns the notes
    /// for the report.
    pub(super) fn after_unawaited_commit(&self, before: &Unawaited) -> Vec<Note> {
        if self.vfs.committed_txid() == before.txid {
            return Vec::new();
        }
        let lease = self.handover.lease.lock();
        let Some(lease) = lease.as_ref().filter(|lease| lease.has_held()) else {
            let kept = before.journal.as_ref().map(|journal| committed::keep(self, journal));
            return kept.unwrap_or_default();
        };
        // A lease does not delay `stat`.
        if lease.is_contended() && self.database_len() > before.database_len {
            let shown = self.path().maybe_quote();
            return vec![
                Note::fact(format!("{shown} has grown while a program waited to open it")),
                Note::hint("if that was BusyBox tar or cpio, its copy is truncated: run it again"),
            ];
        }
        Vec::new()
    }

    fn database_len(&self) -> Option<u64> {
        self.base.file().metadata().ok().map(|metadata| metadata.len())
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

/// Returns true if `path` names the open `file`.
fn is_at(file: &File, path: &Path) -> io::Result<bool> {
    let opened = file.metadata()?;
    match fs::symlink_metadata(path) {
        Ok(at_path) => Ok((at_path.dev(), at_path.ino()) == (opened.dev(), opened.ino())),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(e) => Err(e),
    }
}
