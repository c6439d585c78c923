//! Going back to what was committed last, and letting go of nodes that the kernel has let go of.

#[cfg(feature = "shuttle")]
use super::faults::Fault;
use super::{Error, Invalidations, Result, StagedSnapshot, Vfs};
use crate::overlay::{Ino, Staged};
use std::ops::Bound;
use std::sync::Arc;

/// Something staged for a node of which the kernel says that it has forgotten it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leftover {
    /// The number that the kernel has for it.
    pub ino: Ino,
    /// How many discards there had been.
    discards: u64,
}

impl Vfs {
    /// Drops every edit since the last commit.
    ///
    /// A commit or an edit under way ends first, and none begins before this returns. A file whose
    /// content was dropped has another inode number then, and whatever is asked of the old one is
    /// answered [`Error::Stale`].
    ///
    /// # Returns
    /// What the kernel must forget: names that may stand for something else now, and nodes whose
    /// content or attributes may be others.
    ///
    /// # Errors
    /// [`Error::ReadOnly`], [`Error::Sealed`].
    pub fn discard(&self) -> Result<Invalidations> {
        if self.options.view.read_only {
            return Err(Error::ReadOnly);
        }
        let _long = self.turns.take_long_unsealed()?;
        let StagedSnapshot { staged, last, .. } = self.moment();
        let forgotten = self.forgotten(&staged, last.staged());
        let reverted = Arc::new(staged.reverted(last.staged()));
        self.staged.replace(Arc::clone(&reverted));
        self.end_journal(None, &reverted);
        Ok(forgotten)
    }

    /// What the kernel would have to forget after a discard of what is staged now.
    pub fn to_forget(&self) -> Invalidations {
        let StagedSnapshot { staged, last, .. } = self.moment();
        self.forgotten(&staged, last.staged())
    }

    /// The node of which the kernel was told this `number`.
    ///
    /// # Errors
    /// [`Error::Stale`] if its content was discarded since.
    pub(super) fn node_of(&self, staged: &Staged, number: Ino) -> Result<Ino> {
        #[cfg(feature = "shuttle")]
        if Fault::OldNumber.is_made() {
            return Ok(staged.numbers().first(number));
        }
        staged.numbers().node(number).ok_or(Error::Stale)
    }

    /// The kernel says that it has forgotten `ino`. That may be long ago: it may have looked the
    /// node up again since, and a file that was opened and unlinked still reads what is staged for
    /// it.
    ///
    /// # Returns
    /// What can be [dropped](Self::drop_leftover) if the kernel really does not know the node.
    pub fn leftover(&self, ino: Ino) -> Option<Leftover> {
        let staged = self.read_staged();
        let node = self.node_of(&staged, ino).ok()?;
        let discards = staged.reverts();
        self.is_unlinked(&staged, node)
            .then_some(Leftover { ino, discards })
    }

    /// Drops what is staged for a node that was unlinked, and that the kernel does not know any
    /// more: asked after it was [returned](Self::leftover). Nothing happens if there was a discard
    /// since, by which it may be in use again.
    pub fn drop_leftover(&self, leftover: Leftover) {
        let Leftover { ino, discards } = leftover;
        #[cfg(feature = "shuttle")]
        if Fault::DropInTwoSteps.is_made() {
            let is_unlinked = self.is_unlinked(&self.read_staged(), ino);
            if is_unlinked {
                self.staged.own().forget(ino);
            }
            return;
        }
        // On a thread that answers this waits for nothing: it stays until the next discard or
        // commit.
        let Ok(_turn) = self.turns.take_even_sealed() else {
            return;
        };
        let node = {
            let staged = self.read_staged();
            let node = self.node_of(&staged, ino);
            node.ok()
                .filter(|&node| staged.reverts() == discards && self.is_unlinked(&staged, node))
        };
        // Nobody changes the tree between the look and the drop: we have the turn.
        if let Some(node) = node {
            self.staged.own().forget(node);
        }
    }

    /// The kernel has no reference to `ino` any more, and that is sure.
    pub fn forget(&self, ino: Ino) {
        if let Some(leftover) = self.leftover(ino) {
            self.drop_leftover(leftover);
        }
    }

    /// Something is staged for `ino`, which has no place in the tree any more.
    fn is_unlinked(&self, staged: &Staged, ino: Ino) -> bool {
        let is_known = staged.node(ino).is_some() || staged.is_removed(ino);
        is_known && !self.merged(staged).is_linked(ino)
    }

    fn forgotten(&self, staged: &Staged, last: &Staged) -> Invalidations {
        let mut forgotten = Invalidations::default();
        for tree in [staged, last] {
            for dir in tree.dirs() {
                let naming = self.merged(tree).naming(dir);
                let keys = tree.entries(dir, Bound::Unbounded).map(|(key, _)| key);
                let names = keys.map(|key| naming.name(&key));
                let number = self.number_of_root(dir);
                forgotten.names.extend(names.map(|name| (number, name)));
                forgotten.nodes.insert(number);
            }
            let numbers = staged.numbers();
            let nodes = tree
                .nodes()
                .map(|(ino, _)| self.number_of_root(numbers.of(ino)));
            forgotten.nodes.extend(nodes);
        }
        forgotten
    }
}
