//! The applications whose databases boltfs understands beyond their buckets (today: etcd).

use std::path::{Path, PathBuf};

use crate::bolt::Snapshot;
use crate::etcd::program::Etcd;
use crate::keyspace::Program;
use crate::keyspace::objects::{ObjectFormat, Saved};
use crate::keyspace::path_kind::PathKind;

/// All known applications.
const ALL: [&dyn Program; 1] = [&Etcd];

/// Returns the application that the database belongs to.
pub fn of(snapshot: &Snapshot) -> Option<&'static dyn Program> {
    ALL.into_iter().find(|program| program.owns(snapshot))
}

/// Returns the database file in `directory`, if that is the data directory of an application.
pub fn database_in(directory: &Path) -> Option<PathBuf> {
    ALL.into_iter()
        .find_map(|program| program.database_in(directory))
}

/// Classifies a path that the user has given in place of a database.
pub fn classify(path: &Path) -> PathKind {
    ALL.into_iter()
        .map(|program| program.classify(path))
        .find(|kind| *kind != PathKind::Directory)
        .unwrap_or(PathKind::Directory)
}

/// Returns true if `name` in the root of a mount could be a key tree.
pub fn is_tree(name: &[u8]) -> bool {
    ALL.into_iter()
        .any(|program| program.names().revision(name).is_some())
}

/// Returns true if `name` names a key tree at an older revision.
pub fn is_older_tree(name: &[u8]) -> bool {
    ALL.into_iter()
        .any(|program| matches!(program.names().revision(name), Some(Some(_))))
}

/// Renders `value` as text, if it is an object in the encoding of an application.
pub fn shown(value: &[u8], objects: ObjectFormat) -> Option<Vec<u8>> {
    ALL.into_iter()
        .find_map(|program| program.render_object(value, objects))
}

/// Interprets `content` that was saved over `stored`. Returns `None` if the application could not
/// decode it.
pub fn save(content: &[u8], stored: Option<&[u8]>) -> Option<Saved> {
    for program in ALL {
        let saved = program.save(content, stored)?;
        if saved != Saved::AsWritten {
            return Some(saved);
        }
    }
    Some(Saved::AsWritten)
}

/// Returns true if an application's own validation produces all warnings about replacing `old` with
/// `new`.
pub fn review(old: Option<&[u8]>, new: &[u8]) -> bool {
    ALL.into_iter().any(|program| program.reviews(old, new))
}
