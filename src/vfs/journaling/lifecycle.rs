//! Creates the journal, makes it durable, and removes it.
//!
//! Invariants:
//! 1. Every edit is journaled before it is acknowledged. If no file can be created, the journal is
//!    in memory; the next edit and the next `fsync` retry creating the file, which then holds all
//!    edits.
//! 2. [`Vfs::sync`] succeeds only if all acknowledged edits are on the disk.
//! 3. After a failed sync nothing in that file can be trusted, since the kernel may drop pages that
//!    never reached the disk. The whole journal is written to a new file, which replaces the old.

use os_display::Quotable;
use rustix::io::Errno;

use super::journal_file::{ActiveJournal, JournalFile};
use crate::bolt::{self, Meta};
use crate::journal::{Journal, Need, Op, Origin};
use crate::overlay::Staged;
use crate::vfs::{Error, JournalStorage, Result, Resumed, Vfs};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

/// The state in which a later mount would find the journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JournalState {
    /// There is none on the disk.
    None,
    /// Complete and durable.
    Safe,
    /// Modified or truncated by another process.
    Damaged,
    /// The disk fails to read it or to make it durable.
    Unknown,
}

impl Vfs {
    /// Returns the journal header for the database state `meta` and this mount's view options.
    pub fn origin(&self, meta: &Meta) -> Origin {
        Origin {
            objects: self.options.view.objects as u8 | self.encrypts_mark(),
            values_json: self.options.view.shows_json(),
            bump: match self.bump() {
                // Later states already include the bump.
                Some(by) if meta.txid == self.snapshot().meta().txid => by.unsigned_abs(),
                _ => 0,
            },
            ..Origin::of(meta, self.options.view.raw)
        }
    }

    /// Journals all further edits in `place`.
    pub fn keep_journal(&self, place: Box<dyn JournalStorage>, resumed: Option<Resumed>) {
        let origin = Some(self.origin(self.snapshot().meta()));
        let mut journaled = ActiveJournal {
            place: Some(Arc::new(JournalFile::new(place))),
            origin,
            ..ActiveJournal::default()
        };
        if let Some(Resumed { journal, replayed }) = resumed {
            journaled.recovered = Some(journal.end());
            journaled.journal = Some(journal);
            journaled.dirs = replayed
                .dirs
                .into_iter()
                .map(|(number, ino)| (ino, number))
                .collect();
        }
        *self.journal.lock() = journaled;
    }

    /// Returns true if a journal should be on disk but is not.
    pub(in crate::vfs) fn lacks_journal(&self) -> bool {
        let journaled = self.journal.lock();
        journaled.place.is_some() && (journaled.journal.is_none() || journaled.in_memory)
    }

    /// Starts a journal, or moves it from memory to disk, and waits for the disk. The caller holds
    /// the edit lock.
    ///
    /// # Errors
    /// [`Error::Journal`]: the edit that needs the journal must fail.
    pub(in crate::vfs) fn begin_journal(&self, need: Need) -> Result<()> {
        match self.journal_to_disk() {
            Ok(()) => Ok(()),
            // A full disk is temporary, and edits held only in memory are at risk, so refuse.
            // Accept a removal: it can free space, and losing it only brings the removed data back.
            Err(e) if is_full(&e) && need == Need::Takes => Err(Error::Journal(e)),
            Err(e) => {
                let mut journaled = self.journal.lock();
                if journaled.journal.is_none() {
                    let Some(origin) = journaled.origin else {
                        return Err(Error::Journal(e));
                    };
                    journaled.journal = Some(Journal::in_memory(origin).map_err(Error::Journal)?);
                    journaled.in_memory = true;
                }
                journaled.warn_in_memory(&e);
                Ok(())
            }
        }
    }

    /// Ensures that a journal with all edits is on disk. The caller holds the edit lock.
    fn journal_to_disk(&self) -> io::Result<()> {
        let (site, origin, moved) = {
            let journaled = self.journal.lock();
            let moved = journaled.out_of_memory();
            if journaled.journal.is_some() && moved.is_none() {
                return Ok(());
            }
            (journaled.place.clone(), journaled.origin, moved)
        };
        let (Some(site), Some(origin)) = (site, origin) else {
            return Ok(());
        };
        let begun = site.start(origin, moved)?;
        let mut journaled = self.journal.lock();
        if let Some(journal) = begun {
            journaled.journal = Some(journal);
        }
        journaled.note_on_disk();
        Ok(())
    }

    /// Makes every edit that was acknowledged durable.
    ///
    /// # Errors
    /// [`Error::Journal`]: the edits since the last successful sync may not be on disk.
    pub fn sync(&self) -> Result<()> {
        // Edits and lookups go on while this waits for the disk.
        if self.sync_file().is_ok() {
            return Ok(());
        }
        let _long = self.edit_lock.take_long();
        self.rewrite_journal().map_err(Error::Journal)
    }

    /// Syncs the file of the journal.
    ///
    /// # Errors
    /// The I/O error; `None` if there is no file.
    fn sync_file(&self) -> std::result::Result<(), Option<io::Error>> {
        let syncing = {
            let journaled = self.journal.lock();
            match &journaled.journal {
                None => return Ok(()),
                Some(_) if journaled.in_memory => return Err(None),
                Some(journal) => journal.syncing(),
            }
        };
        syncing.sync().map_err(Some)
    }

    /// Makes the journal durable by rewriting it to a new file. The caller holds the edit lock.
    fn rewrite_journal(&self) -> io::Result<()> {
        let (site, mover) = {
            let journaled = self.journal.lock();
            match (&journaled.place, &journaled.journal) {
                (Some(site), Some(journal)) if !journaled.in_memory => {
                    (Arc::clone(site), journal.mover())
                }
                _ => {
                    drop(journaled);
                    // fsync has no error for "not allowed".
                    let on_disk = self.journal_to_disk();
                    return on_disk.map_err(|_| Errno::IO.into());
                }
            }
        };
        site.renew(mover)?;
        log::warn!(
            "the disk failed to sync {}; the journal was rewritten to a new file, which took its \
             place",
            site.path.maybe_quote()
        );
        Ok(())
    }

    /// Records in the journal that the state `meta`, which includes all edits, is about to become
    /// visible. `bytes` identifies that state by file offsets and the [`journal::mark`] of the data
    /// at each. The writer must call this before it writes the meta page, so that a later mount can
    /// determine whether the journal's edits are committed. No edit may be in progress.
    ///
    /// # Errors
    /// [`bolt::Error::Io`]: the commit must not go on.
    pub fn committing(&self, meta: &Meta, bytes: &[(u64, u64)]) -> bolt::Result<()> {
        let commit = Op::Commit {
            txid: meta.txid,
            checksum: meta.checksum(),
        };
        let unwritten = |e| bolt::Error::io("write the journal", e);
        {
            let mut journaled = self.journal.lock();
            let in_memory = journaled.in_memory;
            match &mut journaled.journal {
                Some(journal) if !in_memory => {
                    journal.append_commit(commit, bytes).map_err(unwritten)?
                }
                // No later mount will find this journal.
                _ => return Ok(()),
            }
        }
        match self.sync_file() {
            Ok(()) => Ok(()),
            Err(_) => self.rewrite_journal().map_err(unwritten),
        }
    }

    /// Removes the journal after its edits were committed as the state with `meta`, or dropped.
    /// Later edits start from `staged`.
    pub(in crate::vfs) fn end_journal(&self, meta: Option<&Meta>, staged: &Staged) {
        let (journal, site) = {
            let mut journaled = self.journal.lock();
            if let Some(meta) = meta {
                journaled.origin = Some(self.origin(meta));
                journaled.committed = Some(meta.txid);
            }
            journaled.dirs.clear();
            journaled.recovered = None;
            let files = staged.nodes().filter(|(_, node)| node.content.is_some());
            journaled.older = files.map(|(ino, _)| ino).collect();
            let site = journaled.place.clone().filter(|_| !journaled.in_memory);
            journaled.in_memory = false;
            (journaled.journal.take(), site)
        };
        let Some(journal) = journal else {
            return;
        };
        if let Some(site) = site
            && let Err(e) = site.place.lock().remove()
        {
            log::warn!("the journal cannot be removed ({e}); its edits are done with");
        }
        journal.finish();
    }

    /// Removes the journal, which drops its edits.
    pub fn drop_journal(&self) {
        self.end_journal(None, &self.read_staged());
    }

    /// Returns true if the journal has edits recovered from an earlier mount.
    pub fn has_recovered(&self) -> bool {
        self.journal.lock().recovered.is_some()
    }

    /// Drops the edits of this mount from the journal, and keeps the replayed ones of an earlier
    /// mount. No edit may follow.
    ///
    /// # Returns
    /// The path of the journal; `None` if it has no such edits, or they are committed or dropped.
    ///
    /// # Errors
    /// An I/O error. The journal may then still hold all edits.
    pub fn keep_recovered(&self) -> io::Result<Option<PathBuf>> {
        let (syncing, path) = {
            let mut journaled = self.journal.lock();
            let ActiveJournal {
                place: Some(place),
                journal: Some(journal),
                recovered: Some(end),
                ..
            } = &mut *journaled
            else {
                return Ok(None);
            };
            (journal.shorten(*end)?, place.path.clone())
        };
        syncing.sync()?;
        Ok(Some(path))
    }

    /// Closes the journal at the end of a mount. The file stays where it is, for the next mount.
    pub fn close_journal(&self) {
        if let Some(journal) = self.journal.lock().journal.take() {
            journal.content_reader().close();
        }
    }

    /// Checks whether a later mount would find every uncommitted edit in the journal, even after a
    /// power failure. Reads the whole journal and syncs it.
    pub fn journal_state(&self) -> JournalState {
        let expected = {
            let journaled = self.journal.lock();
            let on_disk = journaled.journal.as_ref().filter(|_| !journaled.in_memory);
            on_disk.map(Journal::expected)
        };
        match expected.map(|expected| expected.is_whole()) {
            None => JournalState::None,
            Some(Ok(false)) => JournalState::Damaged,
            Some(Ok(true)) if self.sync().is_ok() => JournalState::Safe,
            Some(Ok(true) | Err(_)) => JournalState::Unknown,
        }
    }

    /// Returns true if the journal is [safe](JournalState::Safe).
    pub fn has_safe_journal(&self) -> bool {
        self.journal_state() == JournalState::Safe
    }

    /// Returns true if a journal on disk has all edits since the last commit.
    pub fn has_journal(&self) -> bool {
        let journaled = self.journal.lock();
        journaled.journal.is_some() && !journaled.in_memory
    }

    /// Returns the ID of the last transaction that this mount committed.
    pub fn committed_txid(&self) -> Option<u64> {
        self.journal.lock().committed
    }

    /// Returns the path of the journal while it is on disk.
    pub fn journal_path(&self) -> Option<PathBuf> {
        let journaled = self.journal.lock();
        let place = journaled.place.as_ref()?;
        journaled
            .journal
            .as_ref()
            .filter(|_| !journaled.in_memory)?;
        Some(place.path.clone())
    }
}

/// Returns true if the disk or memory is full, or a quota or resource limit is reached.
fn is_full(e: &io::Error) -> bool {
    use io::ErrorKind::{FileTooLarge, OutOfMemory, QuotaExceeded, StorageFull};
    matches!(
        e.kind(),
        StorageFull | QuotaExceeded | FileTooLarge | OutOfMemory
    ) || matches!(Errno::from_io_error(e), Some(Errno::MFILE | Errno::NFILE))
}
