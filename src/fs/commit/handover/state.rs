//! The lease on a database, and its renames, after the unmount.

use std::os::fd::{AsFd, BorrowedFd};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;

use crate::bolt::DbFile;
use crate::host::file::lease::Lease;

/// The state of a store between the unmount and the release of its lock.
#[derive(Default)]
pub(in crate::fs) struct Handover {
    /// The lock on the commit state is never taken while this one is held.
    pub(super) lease: Mutex<Option<Lease<Leased>>>,
    /// The database was still at its path when it was unmounted.
    pub(super) follows_renames: AtomicBool,
    pub(super) renames: Renames,
}

/// The database, as the file of a [`Lease`].
pub(super) struct Leased(pub DbFile);

impl AsFd for Leased {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.file().as_fd()
    }
}

/// The paths that the database has had since the unmount. The list only grows, so that
/// `Store::path` can lend them out.
#[derive(Default)]
pub(super) struct Renames(OnceLock<Box<(PathBuf, Renames)>>);

impl Renames {
    fn last(&self) -> Option<&Path> {
        let (path, later) = &**self.0.get()?;
        later.last().or(Some(path))
    }

    /// Appends `path`. The caller holds the lock on the commit state, so no other thread appends.
    pub fn push(&self, path: PathBuf) {
        match self.0.get() {
            Some(first) => first.1.push(path),
            None => drop(self.0.set(Box::new((path, Renames::default())))),
        }
    }
}

impl Handover {
    /// Returns the path of the database, if it was renamed after the unmount.
    pub fn new_path(&self) -> Option<&Path> {
        self.renames.last()
    }

    /// Returns true if the store has a lease. No other process had the database open when it was
    /// taken.
    pub fn has_lease(&self) -> bool {
        self.lease.lock().is_some()
    }
}
