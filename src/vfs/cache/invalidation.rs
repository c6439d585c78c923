//! Entries of the kernel's caches that a discard or a commit has made stale.

use crate::overlay::Ino;
use std::collections::HashSet;

/// The names and nodes that the kernel must forget.
#[derive(Debug, Default)]
pub struct Invalidations {
    /// Directories and names in them.
    pub names: Vec<(Ino, Vec<u8>)>,
    /// Nodes.
    pub nodes: HashSet<Ino>,
}
