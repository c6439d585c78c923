//! Discards uncommitted edits, and frees unlinked nodes after the kernel's FORGET.

use std::ops::Bound;
use std::sync::Arc;

#[cfg(feature = "shuttle")]
use super::faults::Fault;
use super::{Error, Invalidations, Result, StagedSnapshot, Vfs};
use crate::fs::overlay::{Ino, Staged};

/// Staged state of an unlinked node for which the kernel has sent FORGET.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leftover {
    /// The kernel's inode number for the node.
    pub ino: Ino,
    /// The number of discards so far.
    discards: u64,
}

impl Vfs {
    /// Drops every edit since the last commit.
    ///
    /// Waits for a running commit or edit, and blocks new ones. A file whose content was dropped
    /// gets a new inode number, and requests for the old number fail with [`Error::Stale`].
    ///
    /// # Returns
    /// The directory entries and inodes to invalidate in the kernel.
    ///
    /// # Errors
    /// [`Error::ReadOnly`], [`Error::EditsStopped`].
    pub fn discard(&self) -> Result<Invalidations> {
        if self.options.view.read_only {
            return Err(Error::ReadOnly);
        }
        let _edit_guard = self.edit_lock.take_long_unless_stopped()?;
        let StagedSnapshot { staged, last_commit, .. } = self.staged_snapshot();
        let invalidations = self.invalidations(&staged, last_commit.staged());
        let reverted = Arc::new(staged.reverted(last_commit.staged()));
        self.staged.replace(Arc::clone(&reverted));
        self.end_journal(None, &reverted);
        Ok(invalidations)
    }

    /// Returns the invalidations that a discard would require now.
    pub fn invalidations_for_discard(&self) -> Invalidations {
        let StagedSnapshot { staged, last_commit, .. } = self.staged_snapshot();
        self.invalidations(&staged, last_commit.staged())
    }

    /// Maps the kernel's inode `number` to a node.
    ///
    /// # Errors
    /// [`Error::Stale`] if its content was discarded since.
    pub(super) fn node_of(&self, staged: &Staged, number: Ino) -> Result<Ino> {
        #[cfg(feature = "shuttle")]
        if Fault::OldNumber.is_injected() {
            return Ok(staged.numbers().original(number));
        }
        staged.numbers().node(number).ok_or(Error::Stale)
    }

    /// Handles a FORGET for `ino`. The request may be outdated: the kernel may have looked the node
    /// up again since, and an open but unlinked file still reads its staged content.
    ///
    /// # Returns
    /// The state to [drop](Self::drop_leftover) if the kernel really has no reference left.
    pub fn leftover(&self, ino: Ino) -> Option<Leftover> {
        let staged = self.read_staged();
        let node = self.node_of(&staged, ino).ok()?;
        let discards = staged.reverts();
        self.is_unlinked(&staged, node).then_some(Leftover { ino, discards })
    }

    /// Drops the staged state of an unlinked node. The caller must verify, after calling
    /// [`leftover`](Self::leftover), that the kernel has no reference to the node. Does nothing if
    /// there was a discard since, which may have put the node back in use.
    pub fn drop_leftover(&self, leftover: Leftover) {
        let Leftover { ino, discards } = leftover;
        #[cfg(feature = "shuttle")]
        if Fault::DropInTwoSteps.is_injected() {
            let is_unlinked = self.is_unlinked(&self.read_staged(), ino);
            if is_unlinked {
                self.staged.make_mut().forget(ino);
            }
            return;
        }
        // A FUSE worker does not wait for the lock. The node then stays until the next discard or
        // commit.
        let Ok(_guard) = self.edit_lock.take_even_if_stopped() else {
            return;
        };
        let node = {
            let staged = self.read_staged();
            self.node_of(&staged, ino)
                .ok()
                .filter(|&node| staged.reverts() == discards && self.is_unlinked(&staged, node))
        };
        // The edit lock keeps the tree unchanged between the check and the drop.
        if let Some(node) = node {
            self.staged.make_mut().forget(node);
        }
    }

    /// Frees `ino` if it is unlinked. The kernel must have no reference to it.
    pub fn forget(&self, ino: Ino) {
        if let Some(leftover) = self.leftover(ino) {
            self.drop_leftover(leftover);
        }
    }

    /// Returns true if `ino` has staged state but is no longer in the tree.
    fn is_unlinked(&self, staged: &Staged, ino: Ino) -> bool {
        let has_staged_state = staged.node(ino).is_some() || staged.is_removed(ino);
        has_staged_state && !self.merged(staged).is_linked(ino)
    }

    /// Lists the entries and inodes that are staged in either tree. Only these can differ between
    /// the two.
    fn invalidations(&self, staged: &Staged, committed_tree: &Staged) -> Invalidations {
        let mut invalidations = Invalidations::default();
        for tree in [staged, committed_tree] {
            for dir in tree.dirs() {
                let naming = self.merged(tree).naming(dir);
                let keys = tree.entries(dir, Bound::Unbounded).map(|(key, _)| key);
                let names = keys.map(|key| naming.name(&key));
                let number = self.kernel_number_of_dir(dir);
                invalidations.names.extend(names.map(|name| (number, name)));
                invalidations.nodes.insert(number);
            }
            let numbers = staged.numbers();
            let nodes = tree.nodes().map(|(ino, _)| self.kernel_number_of_dir(numbers.of(ino)));
            invalidations.nodes.extend(nodes);
        }
        invalidations
    }
}
