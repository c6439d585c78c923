//! Describes the operations of a journal for the user.

use std::collections::HashMap;

use crate::fs::journal::{DirKey, JournalReader, Op, ROOT};
use crate::fs::overlay::naming;
use crate::fs::program;
use crate::host::terminal::message::Note;
use crate::host::text::plural;
use crate::value::name::NameStyle;

/// The changes in a journal, as the user sees them: a tool's temporary files are not among them.
pub struct Summary {
    /// Their number, with its noun: "1 change". `None` if no operation can be read.
    pub count: Option<String>,
    /// The first changed paths, as details.
    pub paths: Vec<Note>,
}

/// Summarizes a journal, without its database. `names` is the style of key names.
pub fn summary(journal: &[u8], names: NameStyle) -> Summary {
    const SHOWN: usize = 5;
    let mut printer = OperationPrinter::new(names);
    let mut touched = TouchedEntries::default();
    for op in JournalReader::new(journal).into_iter().flatten() {
        printer.track_dirs(&op);
        touched.apply(&op);
    }
    let changed = touched.entries.into_iter().filter(|(_, entry)| entry.is_changed());
    let mut paths: Vec<_> =
        changed.map(|((dir, key), _)| printer.path(&DirKey { dir, key: key.into() })).collect();
    paths.sort_unstable();
    let count = match (paths.len(), touched.operations) {
        (0, 0) => None,
        // A journal of format 1 does not show whether a rename has replaced a value.
        (0, operations) => Some(plural::count(operations, "operation")),
        (changes, _) => Some(plural::count(changes as u64, "change")),
    };
    if paths.len() > SHOWN {
        let more = paths.drain(SHOWN..).count();
        paths.push(format!("and {more} more"));
    }
    Summary { count, paths: paths.into_iter().map(Note::detail).collect() }
}

/// The entries that the operations of a journal touch, by the number of their directory and their
/// key.
#[derive(Default)]
struct TouchedEntries {
    entries: HashMap<(u64, Vec<u8>), Touched>,
    operations: u64,
}

#[derive(Clone, Copy)]
struct Touched {
    existed: bool,
    exists: bool,
}

impl Touched {
    const ADDED: Touched = Touched { existed: false, exists: true };
    const EDITED: Touched = Touched { existed: true, exists: true };
    const REMOVED: Touched = Touched { existed: true, exists: false };

    fn is_changed(self) -> bool {
        self.existed || self.exists
    }
}

impl TouchedEntries {
    fn apply(&mut self, op: &Op<'_>) {
        match op {
            Op::Directory { .. } | Op::Commit { .. } | Op::Bytes { .. } => return,
            Op::Stored { at, .. } => return self.touch(at, Touched::EDITED),
            Op::Create { at } | Op::Mkdir { at } => self.touch(at, Touched::ADDED),
            Op::Write { at, .. } | Op::Resize { at, .. } | Op::Sequence { at, .. } => {
                self.touch(at, Touched::EDITED);
            }
            Op::Unlink { at } | Op::Rmdir { at } => self.touch(at, Touched::REMOVED),
            Op::Rename { from, to, exchange: true } => {
                self.touch(from, Touched::EDITED);
                self.touch(to, Touched::EDITED);
            }
            Op::Rename { from, to, exchange: false } => {
                self.touch(from, Touched::REMOVED);
                self.touch(to, Touched::ADDED);
            }
        }
        self.operations += 1;
    }

    /// Records `how` an operation has left `at`. Only the first one tells whether it existed.
    fn touch(&mut self, at: &DirKey<'_>, how: Touched) {
        self.entries.entry((at.dir, at.key.to_vec())).or_insert(how).exists = how.exists;
    }
}

/// Returns the path of the stored value that operation `number` (from 1) of a journal refers to.
pub fn value_path(journal: JournalReader<'_>, number: u64, names: NameStyle) -> String {
    let mut printer = OperationPrinter::new(names);
    for (n, op) in (1..).zip(journal) {
        match &op {
            Op::Stored { at, .. } if n == number => return printer.path(at),
            _ => printer.track_dirs(&op),
        }
    }
    String::new()
}

/// Describes operations, in the order in which they are in the journal: each may name a directory
/// by a number that an earlier one has defined.
pub struct OperationPrinter {
    names: NameStyle,
    /// The path of each numbered directory, as keys from the root down.
    dirs: HashMap<u64, Vec<Vec<u8>>>,
}

impl OperationPrinter {
    /// Creates a printer that shows keys in the style `names`.
    pub fn new(names: NameStyle) -> OperationPrinter {
        OperationPrinter { names, dirs: HashMap::new() }
    }

    /// Returns the keys from the root down to `place`.
    pub fn keys(&self, place: &DirKey<'_>) -> Vec<Vec<u8>> {
        let mut keys = self.dirs.get(&place.dir).cloned().unwrap_or_default();
        keys.push(place.key.to_vec());
        keys
    }

    fn path(&self, place: &DirKey<'_>) -> String {
        let path = naming::path(&self.keys(place), self.names);
        if self.is_known_dir(place.dir) {
            path
        } else {
            format!("(directory {})/{path}", place.dir)
        }
    }

    /// Returns true if the path of the directory with this number is known.
    fn is_known_dir(&self, dir: u64) -> bool {
        dir == ROOT || self.dirs.contains_key(&dir)
    }

    /// Describes one operation; `None` for a record that is not an edit.
    pub fn describe(&mut self, op: &Op<'_>) -> Option<String> {
        let line = self.format_op(op);
        self.track_dirs(op);
        line
    }

    /// Tracks the directories that an operation numbers or moves.
    pub fn track_dirs(&mut self, op: &Op<'_>) {
        match op {
            Op::Directory { at, number } if self.is_known_dir(at.dir) => {
                self.dirs.insert(*number, self.keys(at));
            }
            Op::Rename { from, to, exchange } => self.rename_dirs(from, to, *exchange),
            _ => {}
        }
    }

    fn format_op(&self, op: &Op<'_>) -> Option<String> {
        let line = match op {
            Op::Create { at } => format!("create {}", self.path(at)),
            Op::Mkdir { at } => format!("mkdir {}/", self.path(at)),
            Op::Unlink { at } => format!("unlink {}", self.path(at)),
            Op::Rmdir { at } => format!("rmdir {}/", self.path(at)),
            Op::Rename { from, to, exchange } => {
                let a = self.path(from);
                let b = self.path(to);
                if *exchange {
                    format!("exchange {a} and {b}")
                } else {
                    format!("rename {a} to {b}")
                }
            }
            Op::Write { at, offset, data } => {
                format!("write {}: {} bytes at {offset}", self.path(at), data.len())
            }
            Op::Resize { at, size } => format!("truncate {} to {size} bytes", self.path(at)),
            Op::Sequence { at, sequence } => {
                let keys = self.keys(at);
                if keys.first().is_some_and(|root| program::is_tree(root)) {
                    format!("lease of {} is {sequence:016x}", self.path(at))
                } else {
                    format!("sequence of {}/ is {sequence}", self.path(at))
                }
            }
            Op::Directory { .. } | Op::Commit { .. } | Op::Bytes { .. } | Op::Stored { .. } => {
                return None;
            }
        };
        Some(line)
    }

    /// Updates the paths after a rename. A directory keeps its number when it or an ancestor moves.
    fn rename_dirs(&mut self, from: &DirKey<'_>, to: &DirKey<'_>, exchange: bool) {
        let from = self.keys(from);
        let to = self.keys(to);
        for path in self.dirs.values_mut() {
            if let Some(rest) = path.strip_prefix(&from[..]) {
                *path = [&to, rest].concat();
            } else if exchange && let Some(rest) = path.strip_prefix(&to[..]) {
                *path = [&from, rest].concat();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn temporary_files_are_no_changes() {
        let at = |key: &'static str| DirKey { dir: ROOT, key: key.as_bytes().into() };
        let rename = |from, to| Op::Rename { from: at(from), to: at(to), exchange: false };
        let mut touched = TouchedEntries::default();
        for op in [
            // sed -i
            Op::Create { at: at("sed1") },
            rename("sed1", "a"),
            // An editor that keeps a backup while it saves.
            rename("b", "b~"),
            Op::Create { at: at("b") },
            Op::Unlink { at: at("b~") },
            // A value that is replaced, and then removed.
            Op::Create { at: at("new") },
            Op::Stored { at: at("c"), mark: 0 },
            rename("new", "c"),
            Op::Unlink { at: at("c") },
        ] {
            touched.apply(&op);
        }
        touched.entries.retain(|_, entry| entry.is_changed());
        let mut keys: Vec<_> = touched.entries.into_keys().map(|(_, key)| key).collect();
        keys.sort();
        assert_eq!(keys, [b"a", b"b", b"c"]);
    }
}
