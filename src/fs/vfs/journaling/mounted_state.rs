//! Lets a recovery see the state that the killed mount had mounted.
//!
//! After a commit, a journal starts from the committed state. But the mounted state still decides
//! how saved content is stored: a file that is copied from `.boltfs/base` gets the original bytes.
//! No commit of a mount overwrites the pages of that state, and a journal is replayed only if
//! nothing was committed since. So the journal needs to name only the root page.
//!
//! The pages are free for the recovered mount. They are read once, before its first commit.

use std::sync::Arc;

use crate::bolt::{Meta, Snapshot};
use crate::fs::journal::{self, Op};
use crate::fs::overlay::{Base, LastCommit, stored_file};
use crate::fs::vfs::Vfs;

impl Vfs {
    /// Returns the operation that names the root page of the mounted state.
    pub(super) fn mounted_root(&self) -> Option<Op<'static>> {
        let snapshot = self.snapshot();
        let root = snapshot.meta().root;
        Some(Op::Bytes {
            offset: root * snapshot.page_size() as u64,
            mark: page_mark(snapshot, root)?,
        })
    }

    /// Opens the state whose root page is at `offset`, if that page still has its `mark`.
    pub(super) fn open_earlier_state(&self, offset: u64, mark: u64) -> Option<Base> {
        let current = self.snapshot();
        let root = current.pgid_at(offset);
        if page_mark(current, root)? != mark {
            return None;
        }
        let meta = Meta {
            root,
            ..*current.meta()
        };
        let snapshot = current.with_state(meta, current.slot()).ok()?;
        Some(Base::new(snapshot, Arc::clone(&self.options.view)))
    }

    /// Fixes the values of the replayed files that depend on the `earlier` mounted state.
    pub(super) fn keep_values_from(&self, earlier: Base) {
        let staged = self.staged_snapshot().staged;
        let tree = self.merged(&staged);
        let before = LastCommit::after(earlier);
        let now = LastCommit::default();
        let mut recovered = LastCommit::default();
        for (ino, node) in staged.nodes() {
            // The commit reports damage that hides a value here.
            if let Some(content) = &node.content
                && tree.is_linked(ino)
                && let Ok(Some(value)) = stored_file(tree, ino, self.rules(&before))
                && stored_file(tree, ino, self.rules(&now))
                    .is_ok_and(|now| now.as_ref() != Some(&value))
            {
                recovered.keep_value(ino, content, value);
            }
        }
        *self.committed.write() = Arc::new(recovered);
    }
}

fn page_mark(snapshot: &Snapshot, pgid: u64) -> Option<u64> {
    let mark = || snapshot.run(pgid).map(|(_, bytes)| journal::mark(bytes));
    snapshot.map().steady(mark).ok()
}
