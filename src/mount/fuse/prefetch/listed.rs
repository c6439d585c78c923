//! The small files that the kernel knows from listings, and that were not prefetched yet.
//!
//! Neighbours on a leaf page have evenly spaced inode numbers, so one entry describes a run of
//! them, and memory grows with the listed pages, not with their files.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

use crate::bolt::page::ELEMENT_SIZE;
use crate::fs::overlay::Ino;

/// The difference between the inode numbers of neighbours on a page.
pub const STRIDE: u64 = ELEMENT_SIZE as u64;
/// The maximum number of files in a run.
pub const MAX_RUN_LEN: u64 = 64;
/// The number of runs at which all are forgotten: about 80 MiB.
const MAX_RUNS: usize = 1 << 20;
/// The number of concurrent listings whose latest reply is remembered.
const MAX_LISTINGS: usize = 16;

/// A directory of the base.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Directory(u32);

impl Directory {
    /// Returns the directory of `ino`; `None` for a node that is never prefetched.
    pub fn of(ino: Ino) -> Option<Directory> {
        if ino.undecoded().is_some() {
            return None;
        }
        let (slot, _) = ino.element()?;
        Some(Directory(slot << 1 | u32::from(ino.is_in_key_tree())))
    }
}

/// The place of a run in the listing of its directory.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    pub directory: Directory,
    /// Grows in listing order.
    index: u32,
}

/// Files that were listed in a row, and whose inode numbers are [`STRIDE`] apart.
#[derive(Clone, Copy)]
struct Run {
    first: Ino,
    len: u64,
}

impl Run {
    fn end(self) -> Ino {
        Ino(self.first.0 + self.len * STRIDE)
    }

    fn files(self) -> impl DoubleEndedIterator<Item = Ino> {
        (0..self.len).map(move |index| Ino(self.first.0 + index * STRIDE))
    }
}

/// Whole runs, nearest first.
#[derive(Default)]
pub struct Nearest {
    pub files: Vec<Ino>,
    runs: Vec<Position>,
}

/// The runs of all listed directories.
#[derive(Default)]
pub struct Listed {
    runs: BTreeMap<Position, Run>,
    /// The index of each run, by its first file.
    indexes: BTreeMap<Ino, u32>,
    last_index: u32,
    /// The first position of the latest reply for each directory that is being listed. The kernel
    /// creates the inodes of a reply some time after it was sent, and refuses a store until then.
    /// The next request of the listing shows that they exist, and so does a READ of one of them.
    latest_replies: VecDeque<(Ino, Position)>,
}

impl Listed {
    /// Adds the files of one reply to a listing of `dir`, except those that were added before.
    pub fn add_reply(&mut self, dir: Ino, files: impl Iterator<Item = Ino>) {
        if self.runs.len() >= MAX_RUNS || self.last_index > u32::MAX / 2 {
            *self = Listed::default();
        }
        self.latest_replies.retain(|&(listed, _)| listed != dir);
        let mut runs: Vec<Run> = Vec::new();
        for ino in files.filter(|&ino| self.position(ino).is_none()) {
            match runs.last_mut() {
                Some(last) if last.end() == ino && last.len < MAX_RUN_LEN => last.len += 1,
                _ => runs.push(Run { first: ino, len: 1 }),
            }
        }
        // A single file has no neighbour whose READ would have it stored.
        if matches!(runs[..], [Run { len: 1, .. }]) {
            return;
        }
        let mut first = None;
        for run in runs {
            let Some(directory) = Directory::of(run.first) else {
                continue;
            };
            self.last_index += 1;
            let index = self.last_index;
            let position = Position { directory, index };
            first.get_or_insert(position);
            self.runs.insert(position, run);
            self.indexes.insert(run.first, index);
        }
        if let Some(first) = first {
            self.latest_replies.push_front((dir, first));
            self.latest_replies.truncate(MAX_LISTINGS);
        }
    }

    /// Returns the position of the run that has `ino`.
    pub fn position(&self, ino: Ino) -> Option<Position> {
        let directory = Directory::of(ino)?;
        let (_, &index) = self.indexes.range(..=ino).next_back()?;
        let position = Position { directory, index };
        (ino < self.runs.get(&position)?.end()).then_some(position)
    }

    /// Returns the runs that are nearest to `from` in its directory, on either side, until they
    /// have `count` files.
    pub fn nearest(&self, from: Position, count: usize) -> Nearest {
        let is_beside = |(at, _): &(&Position, &Run)| at.directory == from.directory;
        let mut before = self
            .runs
            .range(..from)
            .rev()
            .take_while(is_beside)
            .peekable();
        let replies = self.latest_replies.iter().map(|&(_, first)| first);
        let unknown = replies.filter(|&first| first > from).min();
        let end = unknown.map_or(Bound::Unbounded, Bound::Excluded);
        let after = self.runs.range((Bound::Included(from), end));
        let mut after = after.take_while(is_beside).peekable();
        let distance = |(at, _): &(&Position, &Run)| at.index.abs_diff(from.index);
        let mut nearest = Nearest::default();
        while nearest.files.len() < count {
            let to_after = after.peek().map_or(u32::MAX, distance);
            if let Some((&at, run)) = before.next_if(|run| distance(run) < to_after) {
                nearest.files.extend(run.files().rev());
                nearest.runs.push(at);
            } else if let Some((&at, run)) = after.next() {
                nearest.files.extend(run.files());
                nearest.runs.push(at);
            } else {
                break;
            }
        }
        nearest
    }

    /// Removes the runs of `nearest`.
    pub fn remove(&mut self, nearest: &Nearest) {
        for position in &nearest.runs {
            if let Some(run) = self.runs.remove(position) {
                self.indexes.remove(&run.first);
            }
        }
    }
}
