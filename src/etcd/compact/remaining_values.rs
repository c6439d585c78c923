//! Notes on the deleted values that etcd still has after free pages are wiped or dropped.

use std::path::Path;

use crate::bolt::Snapshot;
use crate::etcd::datadir::notices::deleted_values_remain;
use crate::etcd::directory::DataDir;
use crate::etcd::mvcc::compact::plan;
use crate::fs::program::wal::WalOptions;
use crate::host::text::plural;
use crate::host::text::quote::Quotable;

/// The files that the notes cover.
#[derive(Clone, Copy)]
pub enum Scope {
    /// The database alone.
    Database,
    /// The database, and the other files of its data directory.
    DataDir,
}

/// Names the old MVCC records in the database at `path`, and the other files in `scope` that have
/// deleted values. Returns nothing for a database that is not etcd's.
pub fn notes(path: &Path, snapshot: &Snapshot, wal: &WalOptions, scope: Scope) -> Vec<String> {
    let Ok(plan) = plan(snapshot, None) else {
        return Vec::new();
    };
    let mut notes = Vec::new();
    if plan.dropped > 0 {
        // A copy outside the data directory has no WAL.
        let dir = DataDir::of_database(path).and(wal.dir.clone());
        let compact = WalOptions { dir, ..WalOptions::default() }.command("etcd compact", path);
        let shown = path.maybe_quote();
        notes.push(format!(
            "etcd keeps {} of deleted keys and earlier values in {shown}. To be rid of them: \
             {compact}",
            plural::count(plan.dropped, "old record")
        ));
    }
    if let Scope::DataDir = scope
        && let Some(note) = data_dir_note(path, wal)
    {
        notes.push(note);
    }
    notes
}

/// Reports where the data directory of the database at `path` still has deleted values.
pub fn data_dir_note(path: &Path, wal: &WalOptions) -> Option<String> {
    let directory = DataDir::of_database(&path.with_file_name("db"))?;
    let directory = directory.with_wal_dir(wal.dir.as_deref());
    Some(deleted_values_remain(&directory))
}
