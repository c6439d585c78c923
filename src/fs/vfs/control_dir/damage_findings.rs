//! The known damage in the mounted database, as listed in `.boltfs/damage`.

use std::collections::BTreeSet;

use crate::fs::overlay::Ino;

/// The damage found so far, without duplicates.
#[derive(Default)]
pub(in crate::fs::vfs) struct Findings {
    /// The page ID, if any, and the description of each finding.
    pub lines: Vec<(Option<u64>, String)>,
    /// Pages that were reported.
    pub reported_pages: BTreeSet<u64>,
    /// Number of reported pages that requests ran into.
    pub reported_by_requests: usize,
    /// Findings that a check counted but that are not in `lines`.
    pub unlisted_count: u64,
    /// True if the findings of a full check are included.
    pub has_full_check: bool,
    /// Files whose content the journal has lost.
    pub lost_files: BTreeSet<Ino>,
    /// Rejected writes to memory-mapped files, kept until a commit reports them.
    pub refused_mappings: BTreeSet<String>,
    /// Incremented whenever the findings change.
    pub version: u64,
}

impl Findings {
    /// Adds a finding.
    pub fn add(&mut self, page: Option<u64>, line: String) {
        self.lines.push((page, line));
        self.version += 1;
    }
}
