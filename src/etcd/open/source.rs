//! The temporary copy that a command with `--snapshot` reads in place of its database.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::bolt::live::{Below, Selection, Step};
use crate::bolt::{Disk, OpenOptions, Snapshot};
use crate::etcd::buckets::KEY_BUCKET;
use crate::etcd::directory::DataDir;
use crate::fs::copy::in_use::{self, TemporaryCopy};
use crate::host::failure::Result;

/// `--snapshot`: the command reads a temporary copy, and takes no lock.
#[derive(Debug, Clone)]
pub struct SnapshotRead {
    selection: Selection,
    /// The last copy. A command that opens its database twice gets the same transaction.
    last: Arc<Mutex<Option<TemporaryCopy>>>,
}

impl SnapshotRead {
    /// Reads copies that have at least `selection`.
    pub fn of(selection: Selection) -> SnapshotRead {
        SnapshotRead { selection, last: Arc::default() }
    }

    /// Returns the copy of the database at `path`.
    pub(super) fn copy(&self, path: &Path, wait: Duration) -> Result<TemporaryCopy> {
        let mut last = self.last.lock();
        if let Some(copy) = last.take_if(|copy| copy.file.path() == path) {
            return Ok(last.insert(copy).clone());
        }
        // The space of the last copy is freed first.
        *last = None;
        Ok(last.insert(self.new_copy(path, wait.max(in_use::WAIT_LIMIT))?).clone())
    }

    /// etcd's keys and the replay of its WAL need all records, so its database is copied whole.
    fn new_copy(&self, path: &Path, patience: Duration) -> Result<TemporaryCopy> {
        if DataDir::of_database(path).is_none() {
            let mut selection = self.selection.clone();
            let key_bucket = Step { keys: vec![KEY_BUCKET.to_vec()], prefixes: Vec::new() };
            selection.add(&[key_bucket], Below::Nothing);
            let copy = in_use::open_copy(path, &selection, patience)?;
            if !copy.is_partial || lacks_key_bucket(&copy) {
                return Ok(copy);
            }
        }
        in_use::open_copy(path, &Selection::everything(), patience)
    }
}

fn lacks_key_bucket(copy: &TemporaryCopy) -> bool {
    let state = copy.file.map().ok().map(|map| Snapshot::open(map, OpenOptions::default()));
    matches!(state, Some(Ok(state)) if matches!(state.root().get(KEY_BUCKET), Ok(None)))
}
