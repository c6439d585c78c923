//! What is known of damage in the mounted database.

use crate::overlay::Ino;
use std::collections::BTreeSet;

/// Damage that was found, each place once.
#[derive(Default)]
pub(in crate::vfs) struct Findings {
    /// The page of each place, if it has one, and the place in words.
    pub lines: Vec<(Option<u64>, String)>,
    /// Pages that were reported.
    pub pages: BTreeSet<u64>,
    /// How many of them requests have come upon.
    pub met: usize,
    /// Places that a check has counted, and that are not in `lines`.
    pub more: u64,
    /// The findings of a full check are among them.
    pub checked: bool,
    /// Files whose content the journal has lost.
    pub lost: BTreeSet<Ino>,
    /// What was refused of changes to mapped files, until a commit reports it.
    pub refused_mappings: BTreeSet<String>,
    /// Grows with each change of what is known of the database.
    pub version: u64,
}

impl Findings {
    /// Adds a place.
    pub fn add(&mut self, page: Option<u64>, line: String) {
        self.lines.push((page, line));
        self.version += 1;
    }
}
