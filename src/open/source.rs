//! A database in use, and the temporary copy that a command with `--snapshot` reads in its place.

use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::bolt::live::{Below, Selection, Step};
use crate::bolt::{Disk, OpenOptions, Snapshot};
use crate::datadir::path::find_file;
use crate::etcd::buckets::KEY_BUCKET;
use crate::etcd::directory::DataDir;
use crate::host::failure::Result;
use crate::host::terminal::logging;
use crate::host::terminal::message::{Message, Note};
use crate::store::copy::in_use::{self, TemporaryCopy};
use crate::store::copy::limits::{CopyLimits, is_locked};
use crate::store::database::advice::salvage_command;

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
    pub(super) fn copy(&self, path: &Path, limits: CopyLimits) -> Result<TemporaryCopy> {
        let mut last = self.last.lock();
        if let Some(copy) = last.take_if(|copy| copy.file.path() == path) {
            return Ok(last.insert(copy).clone());
        }
        // The space of the last copy is freed first.
        *last = None;
        let limits = CopyLimits { patience: limits.patience.max(in_use::WAIT_LIMIT), ..limits };
        Ok(last.insert(self.new_copy(path, &limits)?).clone())
    }

    /// etcd's keys and the replay of its WAL need all records, so its database is copied whole.
    fn new_copy(&self, path: &Path, limits: &CopyLimits) -> Result<TemporaryCopy> {
        if DataDir::of_database(path).is_none() {
            let mut selection = self.selection.clone();
            let key_bucket = Step { keys: vec![KEY_BUCKET.to_vec()], prefixes: Vec::new() };
            selection.add(&[key_bucket], Below::Nothing);
            let copy = in_use::open_copy(path, &selection, limits)?;
            if !copy.is_partial || lacks_key_bucket(&copy) {
                return Ok(copy);
            }
        }
        in_use::open_copy(path, &Selection::everything(), limits)
    }
}

fn lacks_key_bucket(copy: &TemporaryCopy) -> bool {
    let state = copy.file.map().ok().map(|map| Snapshot::open(map, OpenOptions::default()));
    matches!(state, Some(Ok(state)) if matches!(state.root().get(KEY_BUCKET), Ok(None)))
}

/// Returns true if another process has the database at `path` open for writing. Warns if that is an
/// etcd whose files were deleted: a copy alone does not save them.
pub(super) fn is_running(path: &Path) -> bool {
    let is_running = is_locked(path);
    if is_running
        && let Some(directory) = DataDir::of_database(path)
        && let Err(failure) = directory.refuse_deleted_files()
    {
        logging::warn(Message::warning(failure.what()).with_all(failure.notes().to_vec()));
    }
    is_running
}

/// Returns true if the database or data directory at `user_path` is in use.
pub fn is_in_use(user_path: &Path) -> bool {
    find_file(user_path).is_ok_and(|path| is_locked(&path))
}

/// Returns the next step for the damaged database at `user_path`, which is in use. Unlike a salvage
/// of its copy, this one also reads etcd's WAL.
pub fn advice_for_damage_in_use(user_path: &Path) -> Vec<Note> {
    vec![
        Note::warning("its application may not start again"),
        Note::hint("while it runs, save what is readable")
            .run(salvage_command(user_path).flag("--snapshot")),
    ]
}
