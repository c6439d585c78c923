//! The staged tree, shared copy-on-write between many readers and one writer.
//!
//! A reader clones the tree's `Arc` and holds no lock while reading, because it also reads pages of
//! the database, which can take seconds on a slow disk. An edit changes the tree in place if there
//! is no other reference. Otherwise it changes a copy, which replaces the tree:
//!
//! - A *reader* usually finishes in microseconds, so an edit waits briefly for readers.
//! - An edit never waits for an operation that *keeps* the tree, such as a commit.
//!
//! Only the entries are copied: the copies share the contents of files.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::time::Duration;

use crate::fs::overlay::Staged;
use crate::host::sync::{self, RwLock, RwLockWriteGuard};

/// How long an edit waits for readers. Lookups are blocked meanwhile, too briefly to notice.
const MAX_WAIT: Duration = Duration::from_millis(20);

/// The staged tree. Readers clone the outer `Arc`.
#[derive(Default)]
pub(super) struct SharedTree(RwLock<Arc<Tree>>);

/// The inner `Arc`, cloned by operations that keep the tree.
#[derive(Clone, Default)]
struct Tree(Arc<Staged>);

/// A reader's reference to the tree.
pub(super) struct TreeRef(Arc<Tree>);

/// Exclusive access to the tree.
pub(super) struct TreeWriteGuard<'a> {
    tree: RwLockWriteGuard<'a, Arc<Tree>>,
    /// The tree that was copied. Freeing it can be slow, so it is dropped after the lock guard.
    _replaced: Option<TreeRef>,
}

impl SharedTree {
    /// Returns the tree for one short request.
    pub fn read(&self) -> TreeRef {
        TreeRef(Arc::clone(&self.0.read()))
    }

    /// Returns the tree for long use, and the result of `read`, with no edit in between.
    pub fn keep_with<T>(&self, read: impl FnOnce() -> T) -> (Arc<Staged>, T) {
        let tree = self.0.read();
        (Arc::clone(&tree.0), read())
    }

    /// Returns true if a long operation keeps the tree.
    pub fn is_kept(&self) -> bool {
        Arc::strong_count(&self.0.read().0) > 1
    }

    /// Replaces the tree. The caller holds the edit lock.
    pub fn replace(&self, tree: Arc<Staged>) {
        // The old tree is freed after the lock is released, since freeing it can be slow.
        let old = std::mem::replace(&mut *self.0.write(), Arc::new(Tree(tree)));
        drop(old);
    }

    /// Returns the tree for modification. The caller holds the edit lock.
    pub fn make_mut(&self) -> TreeWriteGuard<'_> {
        if !self.is_kept() {
            let mut tree = self.0.write();
            let is_unshared = || {
                let tree = Arc::get_mut(&mut tree);
                tree.is_some_and(|tree| Arc::get_mut(&mut tree.0).is_some())
            };
            if sync::wait_briefly(MAX_WAIT, is_unshared) {
                return TreeWriteGuard {
                    tree,
                    _replaced: None,
                };
            }
        }
        let old_tree = self.read();
        let copy = Arc::new(Tree(Arc::new(Staged::clone(&old_tree))));
        let mut tree = self.0.write();
        *tree = copy;
        TreeWriteGuard {
            tree,
            _replaced: Some(old_tree),
        }
    }
}

impl Deref for TreeRef {
    type Target = Staged;

    fn deref(&self) -> &Staged {
        let Tree(staged) = &*self.0;
        staged
    }
}

impl Deref for TreeWriteGuard<'_> {
    type Target = Staged;

    fn deref(&self) -> &Staged {
        &self.tree.0
    }
}

impl DerefMut for TreeWriteGuard<'_> {
    fn deref_mut(&mut self) -> &mut Staged {
        // There is no other reference, and none can be taken while the tree is locked, so this
        // copies nothing.
        Arc::make_mut(&mut Arc::make_mut(&mut self.tree).0)
    }
}
