//! Adds transactions to a database: in a copy-on-write layer over its file, or in a private copy.

use std::path::Path;

use crate::bolt::{
    Changes, CommitError, CommitOptions, DbFile, Disk, Edits, Error, Meta, OpenOptions, Snapshot,
    commit,
};
use crate::host::failure::Failure;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::store::copy;
use crate::store::database::OpenDatabase;

/// Commits the `edits` of `added` to a new copy-on-write layer over `base`, and returns the result.
/// `file` is not written to.
pub fn commit_to_layer<T>(
    file: &DbFile,
    base: &Snapshot,
    added: &T,
    edits: for<'e> fn(&'e T, &'e Snapshot) -> Edits<'e>,
) -> Result<OpenDatabase, CommitError> {
    let layer = copy::layer(file, base)?;
    commit_to(&layer, base, edits(added, base))?;
    let file = layer.finish();
    let snapshot = state_of(&file)?;
    Ok(OpenDatabase { file, snapshot })
}

/// Commits `edits` to `disk`, which has no name yet and is thrown away on failure.
pub fn commit_to<'a>(
    disk: &'a dyn Disk,
    base: &'a Snapshot,
    edits: Edits<'a>,
) -> Result<Meta, CommitError> {
    let changes = Changes { edits, moved: Default::default() };
    let done = commit(disk, base, None, changes, &CommitOptions::default());
    Ok(done.map_err(copy::abandoned)?.meta)
}

/// Reads the current state of a layer or a copy.
pub fn state_of(file: &DbFile) -> Result<Snapshot, CommitError> {
    let map = file.map().map_err(|e| Error::io("map the new database", e))?;
    Ok(Snapshot::open(map.without_holes(), OpenOptions::default())?)
}

/// Returns the failure for a WAL that cannot be replayed into the database at `path`.
pub fn not_applied(path: &Path, e: &dyn std::fmt::Display) -> Failure {
    let shown = path.maybe_quote();
    Failure::of(format!("etcd's WAL has writes that {shown} lacks, and they cannot be applied"))
        .with(Note::detail(e.to_string()))
        .with(Note::hint(
            "if etcd still starts, start it and stop it again: it applies them itself",
        ))
        .with(Note::hint("to go on without them, add --ignore-wal"))
}
