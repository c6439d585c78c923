//! A database with what its file lacks.

use std::path::Path;

use os_display::Quotable;

use crate::bolt::{
    Changes, CommitError, CommitOptions, DbFile, Disk, Edits, Error, OpenOptions, Snapshot, commit,
};
use crate::host::failure::Failure;
use crate::store::copy;

/// The same database with the edits that `added` comes to. They are not written to its file.
///
/// # Errors
/// As those of [`commit`], or there is no place for them.
pub fn with_added<T>(
    file: &DbFile,
    base: &Snapshot,
    added: &T,
    edits: for<'e> fn(&'e T, &'e Snapshot) -> Edits<'e>,
) -> std::result::Result<(DbFile, Snapshot), CommitError> {
    let layer = copy::layer(file, base)?;
    let changes = Changes {
        edits: edits(added, base),
        moved: Default::default(),
    };
    commit(&layer, base, None, changes, &CommitOptions::default())?;
    let file = layer.finish();
    let map = file.map().map_err(|e| Error::io("map what was added", e))?;
    let snapshot = Snapshot::open(map, OpenOptions::default())?;
    Ok((file, snapshot))
}

/// Says why what the log of the database at `path` has more cannot be applied.
pub fn not_applied(path: &Path, e: &dyn std::fmt::Display) -> Failure {
    let shown = path.maybe_quote();
    Failure::new(
        format!("etcd's log has writes that {shown} lacks, and they cannot be applied: {e}"),
        format!(
            "If etcd still starts, start it and stop it again: it applies them itself. Or work on \
             the database without them: cp {shown} COPY"
        ),
    )
}
