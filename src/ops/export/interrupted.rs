//! Recovers from an interrupted `boltfs apply`.
//!
//! The base copy then has two states: the one before the apply, and the one that was to be
//! committed. Comparing the database with both, at the paths where they differ, shows which is
//! valid.

use std::ops::ControlFlow;
use std::time::Duration;

use os_display::Quotable;

use super::exported::ExportedDir;
use super::write::renew_base;
use crate::bolt::{OpenOptions, Snapshot};
use crate::fs::database::OpenMode;
use crate::fs::store::Store;
use crate::fs::vfs;
use crate::host::failure::{Failure, Result};
use crate::ops::direct::compare::{for_each_difference, is_same_entry};
use crate::ops::direct::path::lookup;
use crate::ops::direct::vfs_failure;

/// Returns `exported` with a base copy that includes whatever the last apply has committed to
/// `store`, even if that apply was interrupted. The other parameters are the same as for
/// [`ExportedDir::open_to_apply`].
///
/// # Errors
/// The base copy or `origin` cannot be written, or a database is damaged.
pub fn recover_interrupted_apply(
    exported: ExportedDir,
    store: &Store,
    mode: OpenMode,
    wait: Duration,
) -> Result<ExportedDir> {
    let origin = &exported.origin;
    let is_current = origin.is_current(store);
    let origin = if origin.is_behind && is_current {
        if !origin.buckets.is_empty() {
            // The last apply did not commit.
            return Ok(exported);
        }
        rebuild_base(&exported, store)?;
        origin.with_base(None).with_state_of(store)
    } else {
        match determine_outcome(&exported, store)? {
            Outcome::NotCommitted => return Ok(exported),
            Outcome::Unknown(doubtful_paths) => {
                return Ok(ExportedDir {
                    doubtful_paths,
                    ..exported
                });
            }
            Outcome::Committed => origin.with_base(None).with_unknown_state(),
        }
    };
    origin.write(&exported.metadata_dir)?;
    drop(exported.base);
    ExportedDir::open_with(
        &exported.directory,
        exported.metadata_dir,
        exported.opener,
        mode,
        wait,
    )
}

/// Rebuilds the base copy from the whole of `store`.
fn rebuild_base(exported: &ExportedDir, store: &Store) -> Result<()> {
    let shown = exported.metadata_dir.path().maybe_quote();
    renew_base(store, &exported.metadata_dir).map_err(|failure| {
        Failure::new(
            format!(
                "{shown} lacks the last commit, and cannot be updated: {}",
                failure.what()
            ),
            "Nothing was changed. Make room on its disk, and apply again.",
        )
    })
}

/// The outcome of an interrupted apply.
enum Outcome {
    /// The database has none of the changes.
    NotCommitted,
    /// The database has all of the changes.
    Committed,
    /// Another program has changed the database since, and either of the two may have changed these
    /// paths.
    Unknown(Vec<String>),
}

/// Compares `store` with both states of the base copy.
///
/// # Errors
/// The database or the base copy is damaged.
fn determine_outcome(exported: &ExportedDir, store: &Store) -> Result<Outcome> {
    let base = exported.base.vfs();
    let valid_state = base.snapshot();
    let is_behind = exported.origin.is_behind;
    let was_interrupted = valid_state.newer().is_some() || is_behind;
    if exported.origin.is_current(store) || !was_interrupted {
        return Ok(Outcome::NotCommitted);
    }
    let database = store.vfs();
    let old_base = exported.exported_view()?;
    let newest_state = Snapshot::open(valid_state.map().clone(), OpenOptions::default())
        .map_err(|e| vfs_failure(&exported.base, "/", &e.into()))?;
    let new_base = exported.view_of(newest_state)?;
    let mut has_all_changes = true;
    let mut has_no_change = true;
    let mut doubtful_paths = Vec::new();
    let mut compare = || -> vfs::Result<()> {
        // Without the second state, any difference may come from the apply or another program.
        let new_tree = if is_behind { &database } else { &new_base };
        let root = |vfs| lookup(vfs, "".as_ref());
        let trees = [&old_base, new_tree];
        let roots = [root(&old_base)?, root(new_tree)?];
        for_each_difference(trees, roots, &mut |old, new| {
            let path = old.or(new).map_or("", |entry| &entry.path);
            // A key that has replaced a bucket is reported as two differences.
            let find = |vfs| lookup(vfs, path.as_ref());
            let old = find(&old_base)?;
            let new = find(new_tree)?;
            let current = find(&database)?;
            let current = current.as_ref();
            has_all_changes &= is_same_entry([new_tree, &database], [new.as_ref(), current])?;
            has_no_change &= is_same_entry([&old_base, &database], [old.as_ref(), current])?;
            doubtful_paths.push(path.to_owned());
            Ok(ControlFlow::Continue(()))
        })
    };
    compare().map_err(|e| vfs_failure(store, "/", &e))?;
    Ok(if has_no_change {
        Outcome::NotCommitted
    } else if has_all_changes && !is_behind {
        Outcome::Committed
    } else {
        Outcome::Unknown(doubtful_paths)
    })
}
