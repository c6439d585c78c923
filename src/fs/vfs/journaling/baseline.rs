//! Keeps the mount and the database in step at the point where a journal starts.
//!
//! A journal is recorded against the staged tree and replayed against the database. Both must have
//! the same files with the same leases when the journal starts. A commit can break that in a tree
//! of keys: it deletes an object whose last finalizer was removed, and an existing key keeps its
//! lease whichever file is moved over it.

use std::sync::Arc;

use crate::fs::overlay::{Entry, NodeKind, Staged};
use crate::fs::program::tree::Appended;
use crate::fs::vfs::{Invalidations, Vfs};

impl Vfs {
    /// Makes `staged` agree with the database, which has the records `appended`. The result becomes
    /// the current tree and is returned. The caller holds the edit lock.
    pub(in crate::fs::vfs) fn align_with_commit(
        &self,
        staged: &Arc<Staged>,
        appended: Option<&dyn Appended>,
    ) -> Arc<Staged> {
        let mut aligned = Arc::clone(staged);
        let Some((_, keys)) = self.base.latest_tree() else {
            return aligned;
        };
        let tree = self.merged(staged);
        for (ino, node) in staged.nodes() {
            if !ino.is_in_key_tree() || node.kind != NodeKind::File {
                continue;
            }
            let Some((dir, step)) = tree.place(ino) else {
                continue;
            };
            // Skip a file that was unlinked. Only a key that the base lacks has a position.
            let in_base = match staged.entry(dir, &step) {
                Some(Entry::Node {
                    ino: occupant,
                    position,
                }) if occupant == ino => position.is_none(),
                _ => continue,
            };
            let key = tree.key_of(dir, &step);
            // `Some(None)`: the last appended record of the key is a deletion.
            let is_deleted = appended.and_then(|appended| appended.value(&key)) == Some(None);
            if is_deleted && node.content.is_some() {
                let mut invalidations = self.removed_by_commit.lock();
                let dir_number = self.kernel_number_of_dir(dir);
                invalidations
                    .names
                    .push((dir_number, tree.naming(dir).name(&step)));
                invalidations
                    .nodes
                    .extend([dir_number, staged.numbers().of(ino)]);
                drop(invalidations);
                Arc::make_mut(&mut aligned).retire(dir, &step, ino, in_base);
            } else if let Some(lease) = keys.lease_of(self.snapshot(), appended, &key)
                && lease != tree.lease(ino)
            {
                let node = Arc::make_mut(&mut aligned).node_mut(ino, NodeKind::File);
                node.sequence = Some(lease.cast_unsigned());
            }
        }
        if !Arc::ptr_eq(&aligned, staged) {
            self.staged.replace(Arc::clone(&aligned));
        }
        aligned
    }

    /// Returns the files that commits have removed from the mount since the last call. The kernel
    /// must forget them.
    pub fn take_removed_by_commit(&self) -> Invalidations {
        std::mem::take(&mut self.removed_by_commit.lock())
    }
}
