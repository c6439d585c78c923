//! Entries of the kernel's caches that a discard or a commit has made stale.

use std::collections::HashSet;

use crate::fs::overlay::Ino;

/// The directory entries and inodes to invalidate in the kernel.
#[derive(Debug, Default)]
pub struct Invalidations {
    /// Directory entries, as parent inode and name.
    pub names: Vec<(Ino, Vec<u8>)>,
    /// Inodes.
    pub nodes: HashSet<Ino>,
}
