//! Commits what is staged, and reports what is pending. Both work on a [`StagedSnapshot`].

use super::edit_lock::LongEditGuard;
use super::{Result, Vfs};
use crate::bolt::writer::{Committed, Stats};
use crate::bolt::{self, Changes, Disk, Snapshot};
use crate::journal;
use crate::keyspace::OpenError;
use crate::keyspace::tree::KeyStats;
use crate::overlay::{
    self, Change, Content, FileSet, Ino, LastCommit, Selection, Staged, StoreRules,
};
use std::ops::ControlFlow;
use std::sync::Arc;

/// What was staged, and what the last commit had left, at one moment.
pub struct StagedSnapshot {
    pub(super) staged: Arc<Staged>,
    pub(super) last: Arc<LastCommit>,
    /// This mount has committed nothing before.
    is_first: bool,
}

/// A commit that has the turn. Edits wait until it is dropped; readers do not.
pub struct Committing<'a> {
    vfs: &'a Vfs,
    _long: LongEditGuard<'a>,
    moment: StagedSnapshot,
}

impl Committing<'_> {
    /// What is committed.
    pub fn moment(&self) -> &StagedSnapshot {
        &self.moment
    }

    /// Takes no more edits from here on, not even those that wait.
    pub fn seal(&self) {
        self.vfs.turns.seal(false);
    }

    /// Does what [`Vfs::commit`] does. To be called once.
    ///
    /// # Errors
    /// As there.
    pub fn commit<D: Disk + ?Sized, E: From<bolt::Error>>(
        &self,
        disk: &D,
        commit: impl for<'a> FnOnce(&'a D, &'a Snapshot, Changes<'a>) -> Result<Committed, E>,
    ) -> Result<Committed, E> {
        let vfs = self.vfs;
        let StagedSnapshot { staged, last, .. } = &self.moment;
        let appended = overlay::appended(vfs.merged(staged), vfs.rules(last))?;
        let changes = overlay::changes(vfs.merged(staged), vfs.rules(last), appended.as_deref())?;
        let done = commit(disk, vfs.snapshot(), changes)?;
        *vfs.key_stats.lock() = appended
            .as_ref()
            .and_then(|appended| appended.since(last.appended()));
        let staged = &vfs.align_with_commit(staged, appended.as_deref());
        vfs.end_journal(Some(&done.meta), staged);
        let now = LastCommit::new(Arc::clone(staged), appended, &done, disk).unwrap_or_else(|e| {
            log::error!(
                "what was committed cannot be read back ({e}): no more edits are taken; unmount, \
                 and see `boltfs check`"
            );
            self.seal();
            LastCommit::unreadable(Arc::clone(staged))
        });
        *vfs.committed.write() = Arc::new(now);
        Ok(done)
    }
}

impl Drop for Committing<'_> {
    fn drop(&mut self) {
        // What is committed is not asked for again.
        self.vfs.saved.clear();
    }
}

impl Vfs {
    /// Begins a commit of what is staged now. Edits wait for its end, and go to a new journal.
    pub fn begin_commit(&self) -> Committing<'_> {
        let _long = self.turns.take_long();
        Committing {
            vfs: self,
            _long,
            moment: self.moment(),
        }
    }

    /// Hands the change set to `commit`. Edits wait meanwhile. If `commit` succeeds, what was
    /// staged is no longer pending. The change set is always relative to the mounted snapshot, so
    /// the next one contains this one.
    ///
    /// `commit` also gets `disk` and the snapshot, since it needs them as long as the changes.
    ///
    /// # Errors
    /// That of `commit`, or damage of the base where something is staged.
    pub fn commit<D: Disk + ?Sized, E: From<bolt::Error>>(
        &self,
        disk: &D,
        commit: impl for<'a> FnOnce(&'a D, &'a Snapshot, Changes<'a>) -> Result<Committed, E>,
    ) -> Result<Committed, E> {
        self.begin_commit().commit(disk, commit)
    }

    /// Hands the change set to `write`, which writes it to another file. It stays pending. If
    /// `left_out` is given, files whose content the journal has lost keep their old value and are
    /// added to it.
    ///
    /// # Errors
    /// That of `write`, or damage of the base where something is staged.
    pub fn copy<D: ?Sized, E: From<bolt::Error>>(
        &self,
        disk: &D,
        left_out: Option<&FileSet>,
        write: impl for<'a> FnOnce(&'a D, &'a Snapshot, Changes<'a>) -> Result<Committed, E>,
    ) -> Result<Committed, E> {
        let StagedSnapshot { staged, last, .. } = self.moment();
        let rules = StoreRules {
            left_out,
            ..self.rules(&last)
        };
        let appended = overlay::appended(self.merged(&staged), rules)?;
        let changes = overlay::changes(self.merged(&staged), rules, appended.as_deref())?;
        let done = write(disk, self.snapshot(), changes)?;
        *self.key_stats.lock() = appended
            .as_ref()
            .and_then(|appended| appended.since(last.appended()));
        Ok(done)
    }

    /// What the last commit, or copy, has changed in a tree of keys.
    pub fn key_stats(&self) -> Option<KeyStats> {
        *self.key_stats.lock()
    }

    /// Calls `each` with every change since the last commit that `selection` includes.
    ///
    /// # Errors
    /// Damage of the base where something is staged.
    pub fn pending(
        &self,
        selection: Selection,
        each: &mut dyn FnMut(Change<'_>),
    ) -> Result<(), bolt::Error> {
        self.pending_at(&self.moment(), selection, each)
    }

    fn differences(
        &self,
        last: &LastCommit,
        staged: &Arc<Staged>,
        selection: Selection,
        each: &mut dyn FnMut(Change<'_>) -> ControlFlow<()>,
    ) -> Result<(), bolt::Error> {
        if Arc::ptr_eq(last.staged(), staged) {
            return Ok(()); // no edit came since
        }
        let losses = self.snapshot().map().losses();
        let (old, new) = (self.merged(last.staged()), self.merged(staged));
        overlay::compare(old, new, self.rules(last), selection, each)?;
        if self.snapshot().map().has_lost_since(losses) {
            Err(bolt::Error::lost())
        } else {
            Ok(())
        }
    }

    /// What is staged now, with what the last commit has left.
    pub fn moment(&self) -> StagedSnapshot {
        let is_first = self.committed_txid().is_none();
        let (staged, last) = self.staged.keep_with(|| Arc::clone(&self.committed.read()));
        StagedSnapshot {
            staged,
            last,
            is_first,
        }
    }

    /// Like [`pending`](Self::pending), for what was staged at `moment`. It does not wait for edits
    /// and commits, and they do not wait for it.
    ///
    /// # Errors
    /// As there.
    pub fn pending_at(
        &self,
        moment: &StagedSnapshot,
        selection: Selection,
        each: &mut dyn FnMut(Change<'_>),
    ) -> Result<(), bolt::Error> {
        self.differences(&moment.last, &moment.staged, selection, &mut |change| {
            each(change);
            ControlFlow::Continue(())
        })
    }

    /// Calls `each` with everything that a commit of this moment stores. Deletions are left out,
    /// unless this mount has committed before: then `each` gets all changes since.
    ///
    /// # Returns
    /// The number of changes. `None` for the first commit, for which the writer counts them.
    ///
    /// # Errors
    /// As [`pending_at`](Self::pending_at).
    pub fn survey_at(
        &self,
        moment: &StagedSnapshot,
        each: &mut dyn FnMut(Change<'_>),
    ) -> Result<Option<Stats>, bolt::Error> {
        if moment.is_first {
            return self
                .pending_at(moment, Selection::WithoutDeletions, each)
                .map(|()| None);
        }
        let mut stats = Stats::default();
        let (old, new) = (
            self.merged(moment.last.staged()),
            self.merged(&moment.staged),
        );
        self.pending_at(moment, Selection::All, &mut |change| {
            overlay::count(&mut stats, old, new, &change);
            each(change);
        })?;
        Ok(Some(stats))
    }

    /// Number of changes since the last commit.
    ///
    /// # Errors
    /// Damage of the base where something is staged.
    pub fn pending_count(&self) -> Result<u64, bolt::Error> {
        let mut count = 0;
        self.pending(Selection::All, &mut |_| count += 1)?;
        Ok(count)
    }

    /// Like [`pending_count`](Self::pending_count), if it can be found quickly. Returns `None` if
    /// too much would have to be read back from the journal, or if reading fails.
    pub fn pending_count_at_hand(&self) -> Option<u64> {
        /// Bytes that can be read without a noticeable wait.
        const MOST: usize = 64 << 20;
        let to_read = self.new_bytes(|content| content.in_memory().is_none());
        (to_read <= MOST).then(|| self.pending_count().ok())?
    }

    /// Number of bytes that the values have which the next commit writes.
    pub fn bytes_to_write(&self) -> u64 {
        self.new_bytes(|_| true) as u64
    }

    /// Length of the staged contents for which `counts` says so, without those that were committed
    /// and not written to since.
    fn new_bytes(&self, counts: impl Fn(&Content) -> bool) -> usize {
        let StagedSnapshot { staged, last, .. } = self.moment();
        let was = |ino| last.staged().node(ino)?.content.as_ref();
        let new = staged.nodes().filter_map(|(ino, node)| {
            let content = node.content.as_ref()?;
            let is_same = was(ino).is_some_and(|was| Arc::ptr_eq(was, content));
            (!is_same && counts(content)).then(|| content.len())
        });
        new.sum()
    }

    /// How many revisions the next commit leaves out, so that it has something to do even if
    /// nothing is pending.
    pub fn has_to_bump(&self) -> Option<i64> {
        self.bump().filter(|_| self.committed_txid().is_none())
    }

    /// How many revisions the first commit of this mount leaves out.
    pub(super) fn bump(&self) -> Option<i64> {
        self.options
            .view
            .bump
            .or(self.recovered_bump.get().copied())
    }

    /// Leaves `by` revisions out at the first commit, unless this mount was told a number itself.
    ///
    /// # Returns
    /// Whether it was not.
    ///
    /// # Errors
    /// The keys cannot be opened.
    pub fn recover_bump(&self, by: i64) -> Result<bool, OpenError> {
        if by == 0 || self.options.view.bump.is_some() {
            return Ok(false);
        }
        self.open_keys()?;
        Ok(self.recovered_bump.set(by).is_ok())
    }

    /// Removes the journal if nothing is pending, because the staged edits have cancelled each
    /// other out. The staged tree then counts as committed: it has the values of the database,
    /// though its files may be other ones than the last commit has seen.
    ///
    /// # Returns
    /// Whether nothing is pending.
    ///
    /// # Errors
    /// Damage of the base where something is staged.
    pub fn settle(&self) -> Result<bool, bolt::Error> {
        // No edit may come between the comparison and the removal.
        let _long = self.turns.take_long();
        let StagedSnapshot { staged, last, .. } = self.moment();
        let mut none = true;
        self.differences(&last, &staged, Selection::All, &mut |_| {
            none = false;
            ControlFlow::Break(())
        })?;
        if none {
            let staged = self.align_with_commit(&staged, last.appended());
            self.end_journal(None, &staged);
            if !Arc::ptr_eq(&staged, last.staged()) {
                *self.committed.write() = Arc::new(last.with_staged(staged));
            }
        }
        Ok(none)
    }

    /// What [`journal::mark`] says of the value that the last commit, or the base, has for the file
    /// `ino`. `None` if it has none, or if damage hides it.
    pub(super) fn stored_mark(&self, ino: Ino) -> Option<u64> {
        let last = Arc::clone(&self.committed.read());
        match last.value_of(&self.base, ino).ok()? {
            Some(value) => Some(journal::mark(&value)),
            None => {
                let element = self.base.element(ino).ok()??;
                (!element.is_bucket()).then(|| journal::mark(element.value))
            }
        }
    }

    pub(super) fn rules<'a>(&'a self, last_commit: &'a LastCommit) -> StoreRules<'a> {
        StoreRules {
            last_commit,
            bump: self.bump(),
            saved: &self.saved,
            left_out: None,
        }
    }
}
