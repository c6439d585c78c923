//! Puts a kept `member` and its WAL back, with the steps and the invariant of a new `member`.
//!
//! The kept `member` gets the suffix [`UNDONE`] just before the exchange. So its old name never holds
//! the replaced state, which an undo that is repeated after a crash would otherwise bring back.

use std::path::{Path, PathBuf};

use super::{Kept, Layout, StagedDirectory, WalLink, exchange, link_wal, refuse_new_database};
use crate::bolt::{CommitError, DbFile};
use crate::datadir::layer::state_of;
use crate::host::file::{rename, side_file};

/// The suffix of the directories that an undo has replaced.
const UNDONE: &str = ".undone";

/// Returns the path of the directory that `kept` replaces when it is put back.
pub fn undone_path(kept: &Path) -> PathBuf {
    side_file::path(kept, UNDONE)
}

/// Exchanges the kept `member` and its separate `wal` for the directories of `layout`. `old` is the
/// locked database that is replaced. Returns the new paths of the replaced directories.
///
/// # Errors
/// As [`NewMember::finish`](super::NewMember::finish).
pub fn put_back(
    layout: &Layout,
    member: &Path,
    wal: Option<&Path>,
    old: Option<&DbFile>,
) -> Result<Kept, CommitError> {
    refuse_new_database(&layout.member, old)?;
    let undone = undone_path(member);
    let staged_member = StagedDirectory::of_kept(&layout.member, member, &undone);
    // The WAL keeps its name for as long as the kept `member` links to it.
    let (staged_wal, wal_link) = match (&layout.separate_wal, wal) {
        (Some(place), Some(wal)) => (
            Some(StagedDirectory::of_kept(place, wal, wal)),
            WalLink::Outdated(layout.wal_link.as_deref()),
        ),
        _ => (None, WalLink::Correct),
    };
    // No etcd can start on a database without a valid meta page, so that one needs no invalidation.
    let meta = old.and_then(|old| state_of(old).ok()).map(|state| *state.meta());
    let txid = meta.map_or(0, |meta| meta.txid);

    let mut replaced = exchange(staged_member, staged_wal, wal_link, txid, old.zip(meta.as_ref()))
        .inspect_err(|e| {
            if !matches!(e, CommitError::Unknown { .. }) {
                let _ = rename::without_replacing(&undone, member);
            }
        })?;
    replaced.wal = replaced.wal.map(|wal| mark_wal(wal, replaced.member.as_deref()));
    Ok(replaced)
}

/// Gives the replaced `wal` its suffix, and links `member` to it. Returns its path, which stays the
/// same after a failure: the undo is complete under either name.
fn mark_wal(wal: PathBuf, member: Option<&Path>) -> PathBuf {
    let undone = undone_path(&wal);
    if rename::without_replacing(&wal, &undone).is_err() {
        return wal;
    }
    if member.is_some_and(|member| link_wal(member, Some(&undone)).is_err())
        && rename::without_replacing(&undone, &wal).is_ok()
    {
        return wal;
    }
    undone
}
