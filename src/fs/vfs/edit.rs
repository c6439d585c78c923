//! An edit takes three steps. Their types keep them in order.
//!
//! 1. [`EditPlan`]: everything that can fail, and everything that has to be read, copied or
//!    allocated. Readers see no change yet, so the edit can end at any point.
//! 2. [`EditPlan::record`]: the operation is appended to the journal, if there is one.
//! 3. [`Applied`], which only `record` creates: the tree changes in memory. Nothing can fail any
//!    more.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use super::journaling::append::{Names, RecordEnd};
use super::state::{EditGuard, TreeRef, TreeWriteGuard};
use super::{Error, Result, Vfs};
use crate::bolt::{self, Damage};
use crate::fs::journal::{Op, SpaceEffect};
use crate::fs::overlay::{Content, Ino, Key, NodeKind, Staged};

/// An edit that holds the edit lock and has changed nothing yet.
pub(super) struct EditPlan<'a> {
    vfs: &'a Vfs,
    guard: EditGuard<'a>,
    /// The memory map's loss counter when the edit began.
    losses: usize,
    effect: SpaceEffect,
}

/// An edit that is journaled. Gives mutable access to the tree.
pub(super) struct Applied<'a> {
    staged: TreeWriteGuard<'a>,
    /// The end of the edit's record. `None` without a journal.
    pub record_end: Option<RecordEnd>,
    _guard: EditGuard<'a>,
}

impl Vfs {
    /// Begins an edit.
    ///
    /// # Errors
    /// [`Error::ReadOnly`], [`Error::EditsStopped`], [`Error::Lost`] and, on a thread that
    /// [must not block](super::without_blocking), [`Error::Busy`].
    pub(super) fn plan(&self) -> Result<EditPlan<'_>> {
        if self.options.view.read_only {
            return Err(Error::ReadOnly);
        }
        let guard = self.edit_lock.take()?;
        // A database that has lost its end cannot be committed to.
        if self.snapshot().map().has_lost_end() {
            return Err(Error::Lost);
        }
        // A plan prepares content in the tree, so a shared tree is replaced by a copy now.
        if self.staged.is_kept() {
            drop(self.staged.make_mut());
        }
        Ok(EditPlan {
            vfs: self,
            losses: self.snapshot().map().losses(),
            guard,
            effect: SpaceEffect::MayGrow,
        })
    }
}

impl<'a> EditPlan<'a> {
    /// Marks the edit as a removal, which is accepted even on a full disk.
    pub fn for_removal(self) -> EditPlan<'a> {
        EditPlan { effect: SpaceEffect::Frees, ..self }
    }

    /// Returns the current tree. Release it before the edit is recorded.
    pub fn tree(&self) -> TreeRef {
        self.vfs.read_staged()
    }

    /// Starts the journal if one is needed. Afterwards it is known whether the edit will be
    /// journaled.
    ///
    /// # Errors
    /// [`Error::Journal`], and [`Error::Busy`] on a thread that
    /// [must not block](super::without_blocking).
    pub fn begin_journal(self) -> Result<EditPlan<'a>> {
        let EditPlan { vfs, effect, .. } = self;
        if vfs.lacks_journal() {
            let (plan, ()) = self.run_slow_step(|| vfs.begin_journal(effect))?;
            Ok(plan)
        } else {
            Ok(self)
        }
    }

    /// Runs a step that can wait for a disk. No other edit comes between, and no lock is held.
    ///
    /// # Errors
    /// The error of `step`, and [`Error::Busy`] on a thread that
    /// [must not block](super::without_blocking).
    pub fn run_slow_step<T>(self, step: impl FnOnce() -> Result<T>) -> Result<(EditPlan<'a>, T)> {
        let (guard, output) = self.guard.run_slow_step(step)?;
        Ok((EditPlan { guard, ..self }, output))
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
        let record_end = plan.append(ops)?;
        Ok(plan.apply(record_end))
    }

    /// Like [`record`](Self::record), for attributes: a database does not store them, so no journal
    /// has them.
    ///
    /// # Errors
    /// [`Error::Lost`], as for `record`.
    pub fn record_nothing(self) -> Result<Applied<'a>> {
        self.verify_steady()?;
        Ok(self.apply(None))
    }

    /// Like [`record`](Self::record), for operations that change nothing and only journal existing
    /// content.
    ///
    /// # Errors
    /// See [`record`](Self::record).
    pub fn record_existing_content<'o, Ops: IntoIterator<Item = Op<'o>>>(
        self,
        ops: impl FnOnce(&mut Names<'_>) -> Ops,
    ) -> Result<EditPlan<'a>> {
        let plan = self.begin_journal()?;
        plan.append(ops)?;
        Ok(plan)
    }

    fn append<'o, Ops: IntoIterator<Item = Op<'o>>>(
        &self,
        ops: impl FnOnce(&mut Names<'_>) -> Ops,
    ) -> Result<Option<RecordEnd>> {
        let verify = || self.verify_steady();
        self.vfs.append_to_journal(self.effect, ops, verify)
    }

    fn verify_steady(&self) -> Result<()> {
        if self.vfs.snapshot().map().has_lost_since(self.losses) {
            Err(Error::Lost)
        } else {
            Ok(())
        }
    }

    fn apply(self, record_end: Option<RecordEnd>) -> Applied<'a> {
        Applied { staged: self.vfs.staged.make_mut(), record_end, _guard: self.guard }
    }

    /// Calls `prepare` with the content that is staged for the file `ino`. `prepare` may allocate
    /// memory for it, and must change nothing that readers can see. Returns `None` if nothing is
    /// staged, or the content is shared.
    pub fn prepare<T>(&self, ino: Ino, prepare: impl FnOnce(&mut Content) -> T) -> Option<T> {
        let mut staged = self.vfs.staged.make_mut();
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
    /// Copies up base nodes: stages their directory entries, from the top down.
    pub fn copy_up(&mut self, copy_ups: Vec<CopyUp>) {
        for CopyUp { dir, key, ino, in_base } in copy_ups {
            // A rename copies up two paths, which can share ancestors.
            if self.entry(dir, &key).is_none() {
                self.set(dir, key, ino, in_base);
            }
        }
    }

    /// Replaces the content that is staged for the file `ino`.
    pub fn set_content(&mut self, ino: Ino, content: Content) {
        self.node_mut(ino, NodeKind::File).content = Some(Arc::new(content));
    }
}

// Copy-up: finds the base nodes that need a staged directory entry before anything in them is
// staged. Also rejects edits that could not be committed because of damage.

/// A base node that gets a staged directory entry because something in it will be staged.
pub(super) struct CopyUp {
    pub dir: Ino,
    pub key: Key,
    pub ino: Ino,
    /// True if the base has this key.
    pub in_base: bool,
}

/// Returns true if the error means that a key can be read but not edited.
pub(super) fn is_displaced(e: &bolt::Error) -> bool {
    matches!(e, bolt::Error::Page { damage, .. } if *damage == Damage::Displaced)
}

impl Vfs {
    /// Verifies that an edit at `key` of `dir` can be committed. Returns true if the base has the
    /// key.
    pub(super) fn verify_edit(&self, staged: &Staged, dir: Ino, key: &[u8]) -> Result<bool> {
        match self.element_for_edit(staged, dir, key)? {
            // The root of a key tree, whose offset is its inode number, is not a stored bucket.
            Some(element) if Ino(element.offset).tree().is_some() => Err(Error::NotPermitted),
            element => Ok(element.is_some()),
        }
    }

    /// Returns the base element at `key` of `dir`, if an edit there can be committed.
    pub(super) fn element_for_edit<'a>(
        &'a self,
        staged: &'a Staged,
        dir: Ino,
        key: &[u8],
    ) -> Result<Option<bolt::Element<'a>>> {
        if dir == Ino::ROOT {
            self.verify_one_view(staged, key)?;
        }
        let Some(base_dir) = self.base.dir(dir)? else {
            return Ok(None);
        };
        match self.base.find_to_edit(&base_dir, key) {
            // The key was edited before it was known to be misplaced. Let the user undo that edit.
            Err(e) if is_displaced(&e) && staged.entry(dir, key).is_some() => Ok(None),
            element => Ok(element?),
        }
    }

    /// Like [`verify_edit`](Self::verify_edit), where `ino` is the base node at `key`. Damage can
    /// put a node where a lookup finds nothing, or another node. An edit would then go to another
    /// page and leave the listed node unchanged.
    fn verify_edit_of(&self, staged: &Staged, dir: Ino, key: &[u8], ino: Ino) -> Result<bool> {
        let found = self.element_for_edit(staged, dir, key)?;
        match ino.element() {
            Some((_, offset)) if found.is_none_or(|found| found.offset != offset) => {
                let page = self.snapshot().pgid_at(offset);
                Err(bolt::Error::page(page, Damage::Displaced).into())
            }
            _ => Ok(found.is_some()),
        }
    }

    /// Returns the nodes to copy up, from the root down, before anything changes in `dir`.
    pub(super) fn copy_ups_for_dir(&self, staged: &Staged, dir: Ino) -> Result<Vec<CopyUp>> {
        let mut copy_ups = Vec::new();
        let mut at = dir;
        while let Some((parent, key)) = self.merged(staged).place(at) {
            if staged.entry(parent, &key).is_some() {
                break;
            }
            let in_base = self.verify_edit_of(staged, parent, &key, at)?;
            copy_ups.push(CopyUp { dir: parent, key: Key::from(&key[..]), ino: at, in_base });
            at = parent;
        }
        copy_ups.reverse();
        Ok(copy_ups)
    }

    /// Like [`copy_ups_for_dir`](Self::copy_ups_for_dir), including the node `ino` itself. An
    /// unlinked node needs no copy-up, since writes to it are not stored.
    pub(super) fn copy_ups_for_node(&self, staged: &Staged, ino: Ino) -> Result<Vec<CopyUp>> {
        let tree = self.merged(staged);
        let Some((dir, key)) = tree.place(ino) else {
            return Ok(Vec::new());
        };
        if tree.staged.entry(dir, &key).is_some() || !tree.is_linked(ino) {
            return Ok(Vec::new());
        }
        let key = Key::from(&key[..]);
        let in_base = self.verify_edit_of(staged, dir, &key, ino)?;
        let mut copy_ups = self.copy_ups_for_dir(staged, dir)?;
        copy_ups.push(CopyUp { dir, key, ino, in_base });
        Ok(copy_ups)
    }
}
