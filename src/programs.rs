//! The programs that are known by more than their buckets.

use std::path::{Path, PathBuf};

use crate::bolt::Snapshot;
use crate::bolt::salvage::Log;
use crate::etcd::program::Etcd;
use crate::keyspace::Program;
use crate::keyspace::objects::{ObjectFormat, Saved};

/// All of them.
const ALL: [&dyn Program; 1] = [&Etcd];

/// The program that the database belongs to.
pub fn of(snapshot: &Snapshot) -> Option<&'static dyn Program> {
    ALL.into_iter().find(|program| program.owns(snapshot))
}

/// The database in `directory`, if that is the data directory of a program.
pub fn database_in(directory: &Path) -> Option<PathBuf> {
    let mut all = ALL.into_iter();
    all.find_map(|program| program.database_in(directory))
}

/// Whether a tree of keys could have this name in the root of a mount.
pub fn is_tree(name: &[u8]) -> bool {
    let mut all = ALL.into_iter();
    all.any(|program| program.names().revision(name).is_some())
}

/// Whether this is the name of a tree at an older revision.
pub fn is_older_tree(name: &[u8]) -> bool {
    let mut all = ALL.into_iter();
    all.any(|program| matches!(program.names().revision(name), Some(Some(_))))
}

/// `value` as text, if it is an object of a form that one of them has.
pub fn shown(value: &[u8], objects: ObjectFormat) -> Option<Vec<u8>> {
    let mut all = ALL.into_iter();
    all.find_map(|program| program.shown(value, objects))
}

/// What `content` means, saved over `stored`; `None` if a server would not read it.
pub fn save(content: &[u8], stored: Option<&[u8]>) -> Option<Saved> {
    let mut all = ALL.into_iter().map(|program| program.save(content, stored));
    let known = all.find(|saved| *saved != Some(Saved::AsWritten));
    known.unwrap_or(Some(Saved::AsWritten))
}

/// Whether a program's own review says all that there is to be said of `new` in the place of `old`.
pub fn review(old: Option<&[u8]>, new: &[u8]) -> bool {
    ALL.into_iter().any(|program| program.reviews(old, new))
}

/// What a salvage may rely on in the records of a program: see [`Program::log`].
pub fn log(
    state: &Snapshot,
    before: Option<&Snapshot>,
    likely: bool,
) -> Option<(&'static dyn Program, Log)> {
    let log = |program: &'static dyn Program| Some((program, program.log(state, before, likely)?));
    ALL.into_iter().find_map(log)
}
