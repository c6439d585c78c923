//! What became of a `boltfs apply` that has not come to its end.
//!
//! The copy in the exported directory then has two states: the one from before, and the one that
//! was to be committed. Which of them counts is what the database has, where they are not the same.

use std::time::Duration;

use os_display::Quotable;

use super::export::renew_base;
use super::exported::Worktree;
use crate::bolt::{OpenOptions, Snapshot};
use crate::host::failure::{Failure, Result};
use crate::ops::direct::compare::{differences, is_same_entry};
use crate::ops::direct::path::lookup;
use crate::ops::direct::refused;
use crate::store::open_store::Store;
use crate::vfs;

/// The directory when its copy of the database has what the last apply has committed to `store`,
/// whether that has come to its end or not. The other parameters are those of
/// [`Worktree::open_to_apply`].
///
/// # Errors
/// There is no room for it, or damage.
pub fn complete(
    exported: Worktree,
    store: &Store,
    to_commit: bool,
    wait: Duration,
) -> Result<Worktree> {
    let origin = &exported.origin;
    let is_current = origin.is_current(store);
    let origin = match origin.is_behind {
        // It was not committed.
        true if is_current && !origin.buckets.is_empty() => return Ok(exported),
        true if is_current => {
            renew(&exported, store)?;
            origin.with_base(None).at(store)
        }
        _ => match fate(&exported, store)? {
            Fate::NotCommitted => return Ok(exported),
            Fate::Unknown(doubtful) => {
                return Ok(Worktree {
                    doubtful,
                    ..exported
                });
            }
            Fate::Committed => origin.with_base(None).at_none(),
        },
    };
    origin.write(&exported.place)?;
    drop(exported.base);
    Worktree::of(&exported.directory, exported.place, to_commit, wait)
}

/// Makes the copy again from the whole of `store`.
fn renew(exported: &Worktree, store: &Store) -> Result<()> {
    let shown = exported.place.path().maybe_quote();
    renew_base(store, &exported.place).map_err(|failure| {
        Failure::new(
            format!(
                "{shown} lacks what was committed last, and cannot get it: {}",
                failure.what()
            ),
            "Nothing was changed. Make room on its disk, and apply again.",
        )
    })
}

/// What became of it.
enum Fate {
    /// Nothing.
    NotCommitted,
    /// The database has all of it.
    Committed,
    /// It was committed or not, and others have changed the database after it. These are the places
    /// where the database may have what it has from either.
    Unknown(Vec<String>),
}

/// Compares `store` with both states.
///
/// # Errors
/// Damage.
fn fate(exported: &Worktree, store: &Store) -> Result<Fate> {
    let base = exported.base.vfs();
    let last = base.snapshot();
    let is_behind = exported.origin.is_behind;
    if exported.origin.is_current(store) || last.newer().is_none() && !is_behind {
        return Ok(Fate::NotCommitted);
    }
    let now = store.vfs();
    let before = exported.before()?;
    let last = Snapshot::open(last.map().clone(), OpenOptions::default());
    let last = last.map_err(|e| refused(&exported.base, "/", &e.into()))?;
    let after = exported.shown(last)?;
    let (mut has_all, mut has_none, mut doubtful) = (true, true, Vec::new());
    let mut compare = || -> vfs::Result<()> {
        // Without the second state, each difference may be of the one or the other.
        let other = if is_behind { &now } else { &after };
        let root = |vfs| lookup(vfs, "".as_ref());
        let trees = [&before, other];
        differences(trees, [root(&before)?, root(other)?], &mut |old, new| {
            let path = old.or(new).map_or("", |entry| &entry.path);
            // A key that took the place of a bucket comes as two differences.
            let find = |vfs| lookup(vfs, path.as_ref());
            let [old, new, there] = [find(&before)?, find(other)?, find(&now)?];
            let there = there.as_ref();
            has_all &= is_same_entry([other, &now], [new.as_ref(), there])?;
            has_none &= is_same_entry([&before, &now], [old.as_ref(), there])?;
            doubtful.push(path.to_owned());
            Ok(true)
        })
    };
    compare().map_err(|e| refused(store, "/", &e))?;
    Ok(match (has_none, has_all) {
        (true, _) => Fate::NotCommitted,
        (_, true) if !is_behind => Fate::Committed,
        _ => Fate::Unknown(doubtful),
    })
}
