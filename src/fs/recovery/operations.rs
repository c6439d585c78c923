//! Describes the operations of a journal for the user.

use std::collections::HashMap;

use crate::fs::journal::{DirKey, Op, ROOT, Reader};
use crate::fs::overlay::naming;
use crate::fs::program;
use crate::host::text::plural;
use crate::value::name::NameStyle;

/// Counts the edits in a journal, and describes the last few. `names` is the style of key names.
pub fn summary(journal: &[u8], names: NameStyle) -> String {
    const SHOWN: usize = 5;
    let mut printer = OperationPrinter::new(names);
    let lines: Vec<String> =
        Reader::new(journal).into_iter().flatten().filter_map(|op| printer.describe(&op)).collect();
    if lines.is_empty() {
        return "no edit".to_owned();
    }
    let count = plural::count(lines.len() as u64, "edit");
    let last_lines = &lines[lines.len().saturating_sub(SHOWN)..];
    let ellipsis = if last_lines.len() < lines.len() { "…; " } else { "" };
    format!("{count} of an earlier mount ({ellipsis}{})", last_lines.join("; "))
}

/// Returns the path of the stored value that operation `number` (from 1) of a journal refers to.
pub fn value_path(journal: Reader<'_>, number: u64, names: NameStyle) -> String {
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
