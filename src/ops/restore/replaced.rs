//! The data directory that a restore replaces: the revisions that clients may have seen of it, and
//! the data that would be lost with it.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, chown};
use std::path::{Path, PathBuf};

use os_display::Quotable;

use crate::datadir::plan::Plan;
use crate::datadir::state::BUMP;
use crate::datadir::wal_files::WalFiles;
use crate::etcd::directory::DataDir;
use crate::etcd::meta::Cluster;
use crate::host::failure::{Failure, Result};
use crate::open;

/// The facts about the data directory that is replaced. The whole directory may be unreadable.
#[derive(Debug, Default)]
pub struct ReplacedDirectory {
    /// The revision of its database.
    pub revision: Option<i64>,
    /// The highest revision that clients may have seen of earlier generations of `member`.
    pub served: i64,
    /// etcd has run on the directory, as far as is known, and may have assigned later revisions.
    pub has_run: bool,
    /// The member IDs of its cluster, if it has run.
    pub member_ids: Vec<u64>,
    /// Number of keys in its v2 store.
    pub v2_keys: u64,
}

impl ReplacedDirectory {
    /// Reads the facts from `directory`, skipping unreadable parts.
    pub fn read(directory: &DataDir) -> ReplacedDirectory {
        let database = open::peek(&directory.database());
        let files = WalFiles::open(directory.wal()).ok();
        let wal = files.as_ref().and_then(|files| files.read().ok());
        let has_run = directory.has_run();
        let revision = directory.revision_on_disk();
        let mut member_ids = Vec::new();
        if let Some(database) = &database {
            member_ids.extend(
                Cluster::read(database)
                    .members
                    .iter()
                    .map(|member| member.id),
            );
        }
        if let Some(wal) = &wal {
            member_ids.push(wal.metadata.member);
        }
        ReplacedDirectory {
            revision,
            served: served_before(directory, revision),
            has_run,
            member_ids: if has_run { member_ids } else { Vec::new() },
            v2_keys: wal.map_or(0, |wal| directory.count_v2_keys(&wal)),
        }
    }

    /// Returns how many revisions to skip after `restored`, so that no revision is reused. The
    /// count is a multiple of [`BUMP`], so that members whose directories differ a little still
    /// agree. Clients may have seen the revision `served` of the source.
    pub fn bump_after(&self, restored: i64, served: i64) -> i64 {
        // The WAL or other members can be ahead of the database.
        let margin = if self.has_run { BUMP / 2 } else { 0 };
        let seen = self
            .revision
            .unwrap_or(0)
            .saturating_add(margin)
            .max(self.served.max(served).saturating_add(BUMP / 2));
        let missing = seen.saturating_sub(restored).max(1);
        // Rounds up; `missing` is positive.
        let bumps = (missing - 1) / BUMP + 1;
        bumps.saturating_mul(BUMP)
    }
}

/// Returns the highest revision that clients may have seen of `directory` before or beside its
/// `member`, whose database shows `revision`.
fn served_before(directory: &DataDir, revision: Option<i64>) -> i64 {
    let served = directory
        .served_revision()
        .map_or(0, |served| served.revision);
    if revision.is_some() || !directory.has_run() {
        return served;
    }
    // The database is lost, and each restore or repair that led to it may have raised its revision.
    let files = WalFiles::open(directory.wal()).ok();
    let is_restored = files.is_some_and(|files| files.read().is_ok_and(|wal| wal.is_restored()));
    let restores = directory.other_generations().len().max(is_restored.into());
    let raised = BUMP.saturating_mul(i64::try_from(restores).unwrap_or(i64::MAX));
    // `served` may predate the last restore, if there was one, which adds one bump to it.
    let last_bump = raised.min(BUMP);
    raised.max(served.saturating_add(last_bump))
}

/// Returns the highest revision that clients may have seen of `directory`, which has `plan`.
pub fn served_by_source(directory: &DataDir, plan: &Plan) -> i64 {
    served_before(directory, directory.revision_on_disk()).max(plan.highest_revision)
}

/// Locates the data `directory`, which need not exist. `wal_dir` is its `--wal-dir`.
///
/// # Errors
/// `directory` is not a directory.
pub fn locate(directory: &Path, wal_dir: Option<&Path>) -> Result<DataDir> {
    let shown = directory.maybe_quote();
    let path = directory
        .canonicalize()
        .or_else(|_| std::path::absolute(directory));
    let path = path.map_err(|e| Failure::new(format!("{shown}: {e}"), "Check the path."))?;
    if path.exists() && !path.is_dir() {
        let next = "Give the data directory of etcd, or a new one.";
        return Err(Failure::new(format!("{shown} is a file"), next));
    }
    Ok(data_dir_at(&path).with_wal_dir(wal_dir))
}

/// Describes the data directory at `path`, or the one whose `member` that is.
pub fn data_dir_at(path: &Path) -> DataDir {
    let is_member = !path.join("member").exists() && path.join("snap").is_dir();
    if is_member {
        DataDir::of_member(path)
    } else {
        DataDir::of_member(&path.join("member"))
    }
}

/// Creates `directory` with the owner of `model`, if it does not exist. A failure is reported by
/// the step that needs the directory.
pub fn create_like(directory: &Path, model: &Path) {
    if let Ok(model) = fs::metadata(model)
        && DirBuilder::new().mode(0o700).create(directory).is_ok()
    {
        let _ = chown(directory, Some(model.uid()), Some(model.gid()));
    }
}

/// A data directory that was created for a restore. It is removed on drop if it is still empty.
pub struct CreatedDirectory(Option<PathBuf>);

impl CreatedDirectory {
    /// Creates the directory around `member` if there is none, with the owner of `source`.
    ///
    /// # Errors
    /// The directory cannot be created.
    pub fn for_member(member: &Path, source: &File) -> Result<CreatedDirectory> {
        let Some(directory) = member.parent().filter(|directory| !directory.exists()) else {
            return Ok(CreatedDirectory(None));
        };
        let shown = directory.maybe_quote();
        let to_failure = |e: io::Error| {
            let what = format!("{shown} cannot be made: {e}");
            Failure::new(what, "Give a directory that you can write to.")
        };
        let owner = source.metadata().map_err(to_failure)?;
        let mut builder = DirBuilder::new();
        builder
            .recursive(true)
            .mode(0o700)
            .create(directory)
            .map_err(to_failure)?;
        if let Err(e) = chown(directory, Some(owner.uid()), Some(owner.gid())) {
            log::debug!("{shown} keeps its owner: {e}");
        }
        Ok(CreatedDirectory(Some(directory.to_owned())))
    }
}

impl Drop for CreatedDirectory {
    fn drop(&mut self) {
        if let Some(directory) = &self.0 {
            let _ = fs::remove_dir(directory);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bump_passes_the_replaced_revision_in_whole_steps() {
        let bump = |revision, has_run| {
            let replaced = ReplacedDirectory {
                revision,
                has_run,
                ..ReplacedDirectory::default()
            };
            replaced.bump_after(100, 0)
        };
        assert_eq!(bump(None, true), BUMP);
        assert_eq!(bump(Some(5_000), true), BUMP);
        assert_eq!(bump(Some(BUMP + 100), true), 2 * BUMP);
        // A restore that is repeated before etcd has started gives the same result.
        assert_eq!(bump(Some(2 * BUMP + 100), false), 2 * BUMP);
        assert!(bump(Some(i64::MAX), true) > 0);
    }
}
