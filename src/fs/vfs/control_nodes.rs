//! The fixed inodes of `.boltfs`, and the cached content of its files.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::SystemTime;

use crate::fs::overlay::Ino;
use crate::host::sync::Mutex;

/// The name of the control directory.
const NAME: &[u8] = b".boltfs";

pub(super) const DIR: Ino = Ino::FIRST_FIXED;
pub(super) const PENDING: Ino = Ino(DIR.0 + 1);
pub(super) const INFO: Ino = Ino(DIR.0 + 2);
pub(super) const CONTROL: Ino = Ino(DIR.0 + 3);
pub(super) const DAMAGE: Ino = Ino(DIR.0 + 4);

/// The name, in `.boltfs`, of the bucket that holds the orphaned keys of a damaged database.
pub(super) const LOST_AND_FOUND: &[u8] = b"lost+found";

/// The entries that `.boltfs` always has. `base`, the tree as mounted, is a node of the base.
pub(super) const ENTRIES: [(&[u8], Ino); 6] = [
    (b"base", Ino::BASE_ROOT),
    (b"control", CONTROL),
    (b"damage", DAMAGE),
    (b"decoded", Ino::DECODED_ROOT),
    (b"info", INFO),
    (b"pending", PENDING),
];

/// The most recently generated content of each fixed file.
#[derive(Default)]
pub(super) struct Texts(pub(super) Mutex<HashMap<Ino, Text>>);

/// The content of a fixed file.
#[derive(Clone)]
pub(super) struct Text {
    pub state: ControlState,
    pub generated_at: SystemTime,
    pub bytes: Arc<[u8]>,
}

impl Text {
    pub fn new(state: ControlState, bytes: Vec<u8>) -> Text {
        Text { state, generated_at: SystemTime::now(), bytes: bytes.into() }
    }
}

/// The versions of the staged tree, the last commit and the damage findings from which a
/// [`Text`] was generated.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct ControlState {
    pub staged_version: u64,
    pub committed_version: u64,
    /// True if the next commit bumps the revision.
    pub bumps_revision: bool,
    pub damage_version: u64,
}

/// Returns true for `.boltfs` and its files, which are neither in the base nor staged.
pub fn is_fixed(ino: Ino) -> bool {
    (DIR..=DAMAGE).contains(&ino)
}

/// Returns true for `.boltfs/control`.
pub fn is_control(ino: Ino) -> bool {
    ino == CONTROL
}

/// Looks up the fixed node `name` in `dir`.
pub(super) fn lookup(dir: Ino, name: &[u8]) -> Option<Ino> {
    match dir {
        Ino::ROOT => (name == NAME).then_some(DIR),
        DIR => ENTRIES.iter().find(|(n, _)| *n == name).map(|&(_, ino)| ino),
        _ => None,
    }
}

// The known damage in the mounted database, as listed in `.boltfs/damage`.

/// The damage found so far, without duplicates.
#[derive(Default)]
pub(super) struct KnownDamage {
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

impl KnownDamage {
    /// Adds a finding.
    pub fn add(&mut self, page: Option<u64>, line: String) {
        self.lines.push((page, line));
        self.version += 1;
    }
}
