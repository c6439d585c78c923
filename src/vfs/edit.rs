//! An edit takes three steps. Their types keep them in order.
//!
//! 1. [`Plan`]: everything that can fail, and everything that has to be read, copied or allocated.
//!    Readers see no change yet, so the edit can end at any point.
//! 2. [`Plan::record`]: the operation is appended to the journal, if there is one.
//! 3. [`Applied`], which only `record` makes: the tree changes in memory. Nothing can fail any
//!    more.

use super::copy_up::CopyUp;
use super::edit_lock::EditGuard;
use super::journaling::append::Names;
use super::shared_tree::{OwnTree, Reading};
use super::{Error, Result, Vfs};
use crate::journal::{ContentReader, Need, Op};
use crate::overlay::{Content, Ino, Kind, Staged};
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

/// An edit that has the turn and has changed nothing yet.
pub(super) struct Plan<'a> {
    vfs: &'a Vfs,
    turn: EditGuard<'a>,
    /// How often the map had lost bytes when the edit began.
    losses: usize,
    need: Need,
}

/// An edit that is recorded. It gives access to the tree, to change it.
pub(super) struct Applied<'a> {
    staged: OwnTree<'a>,
    /// Where the journal has it: what reads it back, and where it ends there. `None` if there is no
    /// journal.
    pub at: Option<(Arc<ContentReader>, u64)>,
    _turn: EditGuard<'a>,
}

impl Vfs {
    /// Begins an edit.
    ///
    /// # Errors
    /// [`Error::ReadOnly`], [`Error::Sealed`], [`Error::Lost`] and, on a thread that is
    /// [answering](super::answering), [`Error::Busy`].
    pub(super) fn plan(&self) -> Result<Plan<'_>> {
        if self.options.view.read_only {
            return Err(Error::ReadOnly);
        }
        let turn = self.turns.take()?;
        // A database that was cut takes no commit any more.
        if self.snapshot().map().cut().is_some() {
            return Err(Error::Lost);
        }
        // A plan prepares content in the tree, which must be its own then.
        if self.staged.is_kept() {
            drop(self.staged.own());
        }
        Ok(Plan {
            vfs: self,
            losses: self.snapshot().map().losses(),
            turn,
            need: Need::Takes,
        })
    }
}

impl<'a> Plan<'a> {
    /// An edit that removes something: a full disk takes it, too.
    pub fn freeing(self) -> Plan<'a> {
        let need = Need::Frees;
        Plan { need, ..self }
    }

    /// The current tree. To be released before the edit is recorded.
    pub fn tree(&self) -> Reading {
        self.vfs.read_staged()
    }

    /// Begins the journal if there should be one. After that it is known whether the edit will be
    /// in a journal.
    ///
    /// # Errors
    /// [`Error::Journal`], and [`Error::Busy`] on a thread that is [answering](super::answering).
    pub fn begin_journal(self) -> Result<Plan<'a>> {
        let (vfs, need) = (self.vfs, self.need);
        if vfs.lacks_journal() {
            Ok(self.while_long(|| vfs.begin_journal(need))?.0)
        } else {
            Ok(self)
        }
    }

    /// Runs a step that can wait for a disk. No other edit comes between, and no lock is held.
    ///
    /// # Errors
    /// That of `step`, and [`Error::Busy`] on a thread that is [answering](super::answering).
    pub fn while_long<T>(self, step: impl FnOnce() -> Result<T>) -> Result<(Plan<'a>, T)> {
        let (turn, done) = self.turn.while_long(step)?;
        Ok((Plan { turn, ..self }, done))
    }

    /// Appends operations to the journal, all or none, and goes on to the last step. `ops` is
    /// called only if there is a journal.
    ///
    /// # Errors
    /// [`Error::Journal`]; [`Error::Lost`] if the database has lost bytes since the edit began, so
    /// that what was read may be wrong; and as [`begin_journal`](Self::begin_journal).
    pub fn record<'o, Ops: IntoIterator<Item = Op<'o>>>(
        self,
        ops: impl FnOnce(&mut Names<'_>) -> Ops,
    ) -> Result<Applied<'a>> {
        let plan = self.begin_journal()?;
        let at = plan.append(ops)?;
        Ok(plan.apply(at))
    }

    /// Like [`record`](Self::record), for attributes: a database does not store them, so no journal
    /// has them.
    ///
    /// # Errors
    /// [`Error::Lost`], as there.
    pub fn record_nothing(self) -> Result<Applied<'a>> {
        self.verify_steady()?;
        Ok(self.apply(None))
    }

    /// Like [`record`](Self::record), for operations that change nothing but tell the journal what
    /// is there.
    ///
    /// # Errors
    /// As there.
    pub fn record_known<'o, Ops: IntoIterator<Item = Op<'o>>>(
        self,
        ops: impl FnOnce(&mut Names<'_>) -> Ops,
    ) -> Result<Plan<'a>> {
        let plan = self.begin_journal()?;
        plan.append(ops)?;
        Ok(plan)
    }

    fn append<'o, Ops: IntoIterator<Item = Op<'o>>>(
        &self,
        ops: impl FnOnce(&mut Names<'_>) -> Ops,
    ) -> Result<Option<(Arc<ContentReader>, u64)>> {
        let steady = || self.verify_steady();
        self.vfs.append_to_journal(self.need, ops, steady)
    }

    fn verify_steady(&self) -> Result<()> {
        if self.vfs.snapshot().map().has_lost_since(self.losses) {
            Err(Error::Lost)
        } else {
            Ok(())
        }
    }

    fn apply(self, at: Option<(Arc<ContentReader>, u64)>) -> Applied<'a> {
        Applied {
            staged: self.vfs.staged.own(),
            at,
            _turn: self.turn,
        }
    }

    /// Calls `prepare` with the content that is staged for the file `ino`. `prepare` may allocate
    /// memory for it, and must change nothing that readers can see. Returns `None` if nothing is
    /// staged, or the content is shared.
    pub fn prepare<T>(&self, ino: Ino, prepare: impl FnOnce(&mut Content) -> T) -> Option<T> {
        let mut staged = self.vfs.staged.own();
        Arc::get_mut(staged.content_mut(ino)?).map(prepare)
    }
}

impl Deref for Applied<'_> {
    type Target = Staged;

    fn deref(&self) -> &Staged {
        &self.staged
    }
}

impl DerefMut for Applied<'_> {
    fn deref_mut(&mut self) -> &mut Staged {
        &mut self.staged
    }
}

impl Applied<'_> {
    /// Gives nodes of the base an entry in their directories, from the top down.
    pub fn enter(&mut self, entering: Vec<CopyUp>) {
        for CopyUp {
            dir,
            key,
            ino,
            in_base,
        } in entering
        {
            // A rename enters two paths, which share their upper part.
            if self.entry(dir, &key).is_none() {
                self.set(dir, key, ino, in_base);
            }
        }
    }

    /// Replaces the content that is staged for the file `ino`.
    pub fn set_content(&mut self, ino: Ino, content: Content) {
        self.node_mut(ino, Kind::File).content = Some(Arc::new(content));
    }
}
