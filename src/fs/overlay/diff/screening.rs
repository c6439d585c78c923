//! Finds the changed values that get no warning, on all cores, so that the review can skip them.
//!
//! The warnings on a changed value depend only on its old and its new bytes. All other warnings depend
//! on facts that the review gathers in key order, so they stay with its one thread.

use std::num::NonZero;
use std::ops::Bound;
use std::panic::resume_unwind;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use foldhash::HashSet;

use super::numbers;
use crate::bolt::Result;
use crate::fs::overlay::change_set::stored_value::{
    BaseElement, StagedDir, StoreRules, StoredEntry,
};
use crate::fs::overlay::form::warnings;
use crate::fs::overlay::ino::Ino;
use crate::fs::overlay::merged::Merged;
use crate::fs::overlay::options::ViewOptions;
use crate::fs::overlay::staged::{Entry, Staged};
use crate::host::process::limits::is_address_space_limited;
use crate::value::text::Stored;
use crate::value::warning::Warning;

/// The number of staged nodes from which threads save time.
const MIN_NODES: usize = 2000;
/// The number of consecutive files that a thread takes at a time.
const CHUNK_LEN: usize = 256;
/// Each thread passes over all staged entries to find its chunks, so more threads would gain little.
const MAX_THREADS: usize = 8;

/// The result of screening each written file whose key the base has too.
pub(super) struct Screening<'a> {
    staged: &'a Staged,
    /// The files that have a warning, replace no value, or cannot be read.
    flagged: HashSet<Ino>,
}

impl<'a> Screening<'a> {
    /// Screens the files of `new`, and calls `tick` for each. Returns `None` if that would not save
    /// time, or if the application has checks of its own.
    pub fn run(
        old: Merged<'a>,
        new: Merged<'a>,
        rules: StoreRules<'a>,
        tick: &dyn Fn(),
    ) -> Option<Screening<'a>> {
        if new.base.view().program.is_some() || new.staged.nodes().nth(MIN_NODES).is_none() {
            return None;
        }
        let threads = thread::available_parallelism().map_or(1, NonZero::get).min(MAX_THREADS);
        if threads == 1 || is_address_space_limited() {
            return None;
        }
        let mut dirs: Vec<Ino> = new.staged.dirs().collect();
        // In this order, the pages are read sequentially.
        dirs.sort_unstable();
        let work = Work { old, new, rules, dirs, next_chunk: AtomicUsize::new(0) };
        let flagged = thread::scope(|scope| {
            let start = || thread::Builder::new().spawn_scoped(scope, || work.screen(&|| {})).ok();
            let workers: Vec<_> = (1..threads).map_while(|_| start()).collect();
            let mut flagged = work.screen(tick);
            for worker in workers {
                flagged.extend(worker.join().unwrap_or_else(|panic| resume_unwind(panic)));
            }
            flagged
        });
        Some(Screening { staged: new.staged, flagged })
    }

    /// Returns true if `entry` replaces a value, and has no warning on its own value.
    pub fn has_passed(&self, entry: Entry) -> bool {
        screened_file(self.staged, entry).is_some_and(|file| !self.flagged.contains(&file))
    }
}

/// Returns the warnings on changing the value `old` to `new`.
pub(super) fn warnings_on_changed(
    view: &ViewOptions,
    old: &[u8],
    new: &Stored<'_>,
) -> Vec<Warning> {
    let mut warnings = warnings(Some(old), new);
    view.allow_any_encoding(new, &mut warnings);
    numbers::review_changed(view, old, new, &mut warnings);
    warnings
}

/// Returns the file of `entry`, if it was written to and the base has its key too.
fn screened_file(staged: &Staged, entry: Entry) -> Option<Ino> {
    let Entry::Node { ino, position: None } = entry else {
        return None;
    };
    staged.node(ino)?.content.as_ref().map(|_| ino)
}

/// The work that the threads share.
struct Work<'a> {
    old: Merged<'a>,
    new: Merged<'a>,
    rules: StoreRules<'a>,
    dirs: Vec<Ino>,
    /// The first chunk that no thread has taken.
    next_chunk: AtomicUsize,
}

impl<'a> Work<'a> {
    /// Screens one chunk of entries after the other, and returns the flagged files among them. Calls
    /// `tick` for all entries, also those of other threads.
    fn screen(&self, tick: &dyn Fn()) -> HashSet<Ino> {
        let take_chunk = || self.next_chunk.fetch_add(1, Ordering::Relaxed);
        let mut own_chunk = take_chunk();
        let mut flagged = HashSet::default();
        let mut index = 0;
        for &dir in &self.dirs {
            let mut opened = None;
            for (key, entry) in self.new.staged.entries(dir, Bound::Unbounded) {
                let chunk = index / CHUNK_LEN;
                index += 1;
                tick();
                if chunk > own_chunk {
                    own_chunk = take_chunk();
                }
                if chunk == own_chunk
                    && let Some(file) = screened_file(self.new.staged, entry)
                {
                    let dirs = opened.get_or_insert_with(|| self.open(dir).ok());
                    // The review meets an error again, and reports it.
                    let passes = |dirs| self.passes(dirs, dir, &key, entry).unwrap_or(false);
                    if !dirs.as_ref().is_some_and(passes) {
                        flagged.insert(file);
                    }
                }
            }
        }
        flagged
    }

    fn open(&self, dir: Ino) -> Result<[StagedDir<'a>; 2]> {
        Ok([StagedDir::new(self.old, dir, self.rules)?, StagedDir::new(self.new, dir, self.rules)?])
    }

    fn passes(
        &self,
        [old_dir, new_dir]: &[StagedDir<'a>; 2],
        dir: Ino,
        key: &[u8],
        entry: Entry,
    ) -> Result<bool> {
        let mut base_element = BaseElement::default();
        let new = new_dir.stored(key, Some(entry), &mut base_element)?;
        let old = old_dir.stored(key, self.old.staged.entry(dir, key), &mut base_element)?;
        let (StoredEntry::Value(old), StoredEntry::Value(new)) = (old, new) else {
            return Ok(false);
        };
        let view = self.new.base.view();
        Ok(old.bytes == new.bytes || warnings_on_changed(view, &old.bytes, &new).is_empty())
    }
}
