//! Writes the `member` of a restore or a repair.

use crate::bolt::{CommitError, DbFile, Disk, Error, Snapshot};
use crate::datadir::layer::{commit_to, state_of};
use crate::datadir::layout::Layout;
use crate::datadir::member::{Kept, NewMember};
use crate::datadir::recovered::{checksum_of, read_back};
use crate::datadir::state::bump_record;
use crate::etcd::membership::new_cluster::NewCluster;
use crate::host::failure::Failure;
use crate::host::terminal::progress::Progress;
use crate::store::commit::errors::{kind_of, space_advice};

/// The state of a new `member`.
pub struct NewState<'a> {
    pub file: &'a DbFile,
    pub snapshot: &'a Snapshot,
    /// Size of the database without the hash of a snapshot, if the file ends in one.
    pub len_without_hash: Option<u64>,
    /// The checksum of the live keys, if they were audited.
    pub checksum: Option<u64>,
    /// The number of revisions to skip.
    pub bump: Option<i64>,
}

/// Writes the new `member`, reads its database back, and exchanges it for the old one. The caller
/// holds the lock of `replaced_db`.
pub fn write_member(
    state: &NewState<'_>,
    layout: &Layout,
    replaced_db: Option<&DbFile>,
    cluster: &NewCluster,
    progress: &Progress,
) -> Result<Kept, CommitError> {
    // Everything is written under a hidden name. Until `finish`, the data directory is unchanged.
    let min_len = 0;
    let new_member = NewMember::start(layout, state.file, min_len, progress)?;
    let disk = new_member.database();
    if let Some(len) = state.len_without_hash {
        disk.set_len(len)
            .map_err(|e| Error::io("cut the hash off the copy", e))?;
    }
    if let Some(bump) = state.bump {
        let base = state_of(disk)?;
        let record = bump_record(&base, bump)
            .map_err(|e| Error::io("raise the revision", std::io::Error::other(e)))?;
        commit_to(disk, &base, record.edits())?;
    }
    let base = state_of(disk)?;
    let meta = commit_to(disk, &base, cluster.in_database(&base).edits(&base))?;
    let checksum = match state.checksum {
        Some(checksum) => checksum,
        None => checksum_of(state.snapshot)?,
    };
    read_back(&state_of(disk)?, checksum, progress)?;
    new_member.finish(cluster, &meta, replaced_db)
}

/// Explains an error of [`write_member`].
pub fn explain(e: CommitError) -> Failure {
    match &e {
        CommitError::Unknown { why, .. } if e.is_committed() => Failure::new(
            format!("the new member is in place, but a later step failed: {why}"),
            "Stop that process before you start etcd.",
        ),
        CommitError::Unknown { why, .. } => Failure::new(
            why.to_string(),
            "The restore may not survive a power cut. Check the disk, and run the restore again \
             before you start etcd.",
        ),
        CommitError::NotCommitted(why) => {
            let advice = match why {
                Error::Io { source, .. } => space_advice(source),
                _ => None,
            };
            let next = format!(
                "The data directory is unchanged. {}",
                advice.unwrap_or_default()
            );
            Failure::new(why.to_string(), next.trim_end()).with_kind(kind_of(why))
        }
        e => Failure::new(e.to_string(), "The data directory is unchanged."),
    }
}
