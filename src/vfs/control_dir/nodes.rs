//! The nodes of `.boltfs`, which are always there, and the last content of its files.

use crate::overlay::Ino;
use crate::sync::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::SystemTime;

/// The name of the control directory.
pub const NAME: &[u8] = b".boltfs";

pub(in crate::vfs) const DIR: Ino = Ino::FIRST_FIXED;
pub(in crate::vfs) const PENDING: Ino = Ino(DIR.0 + 1);
pub(in crate::vfs) const INFO: Ino = Ino(DIR.0 + 2);
pub(in crate::vfs) const CONTROL: Ino = Ino(DIR.0 + 3);
pub(in crate::vfs) const DAMAGE: Ino = Ino(DIR.0 + 4);

/// The name in there of the bucket for what has lost its place in a damaged database.
pub(in crate::vfs) const LOST_AND_FOUND: &[u8] = b"lost+found";

/// The entries that are always in the directory. The tree as it was mounted is a node of the base.
pub(in crate::vfs) const ENTRIES: [(&[u8], Ino); 6] = [
    (b"base", Ino::BASE_ROOT),
    (b"control", CONTROL),
    (b"damage", DAMAGE),
    (b"decoded", Ino::DECODED_ROOT),
    (b"info", INFO),
    (b"pending", PENDING),
];

/// The fixed files with the content that was read last.
#[derive(Default)]
pub(in crate::vfs) struct Texts(pub(in crate::vfs) Mutex<HashMap<Ino, Text>>);

/// The content of a fixed file.
#[derive(Clone)]
pub(in crate::vfs) struct Text {
    pub state: ControlState,
    pub made: SystemTime,
    pub bytes: Arc<[u8]>,
}

impl Text {
    pub fn new(state: ControlState, bytes: Vec<u8>) -> Text {
        Text {
            state,
            made: SystemTime::now(),
            bytes: bytes.into(),
        }
    }
}

/// What a content was made from: the versions of the staged tree, of the last commit, and of what
/// is known of damage.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::vfs) struct ControlState {
    pub staged: u64,
    pub committed: u64,
    /// The next commit leaves revisions out.
    pub bumps: bool,
    pub damage: u64,
}

/// Whether a node is neither of the base nor staged, but always there.
pub fn is_fixed(ino: Ino) -> bool {
    (DIR..=DAMAGE).contains(&ino)
}

/// Whether this is the file that takes commands.
pub fn is_control(ino: Ino) -> bool {
    ino == CONTROL
}

/// The fixed node called `name` in `dir`.
pub(in crate::vfs) fn lookup(dir: Ino, name: &[u8]) -> Option<Ino> {
    match dir {
        Ino::ROOT => (name == NAME).then_some(DIR),
        DIR => ENTRIES
            .iter()
            .find(|(n, _)| *n == name)
            .map(|&(_, ino)| ino),
        _ => None,
    }
}
