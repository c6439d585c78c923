//! A directory that `boltfs export` has made, with what it was made from.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use os_display::Quotable;

use super::metadata_dir::{BASE, MetadataDir};
use super::origin::Origin;
use super::scan::{Staged, stage};
use super::stat_cache::StatCache;
use crate::bolt::Snapshot;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging::say;
use crate::ops::direct::Source;
use crate::ops::direct::steps::unreadable;
use crate::store::commit::destination::Destination;
use crate::store::open_store::Store;
use crate::vfs::Vfs;

/// The directory, and the database that has what was exported.
pub struct Worktree {
    pub directory: PathBuf,
    pub place: MetadataDir,
    pub origin: Origin,
    /// The content as it was exported. What was changed in the directory can be staged in it.
    pub base: Store,
    /// Places where the database may have what an interrupted apply has committed, or what others
    /// have.
    pub doubtful: Vec<String>,
}

impl Worktree {
    /// Opens `directory` to see what was changed in it.
    ///
    /// # Errors
    /// `boltfs export` has not made it.
    pub fn open(directory: &Path) -> Result<Worktree> {
        let exported = Worktree::of(directory, find(directory)?, false, Duration::ZERO)?;
        if exported.origin.is_behind {
            say(&format!(
                "note: what was committed last is shown as if it were not: there was no room in {}",
                exported.place.path().maybe_quote()
            ));
        } else if exported.base.vfs().snapshot().newer().is_some() {
            say(
                &"note: the last boltfs apply did not come to its end. If it has committed, that \
                  is shown as if it had not",
            );
        }
        Ok(exported)
    }

    /// Opens `directory` to apply it, and to commit to its copy of the database if `to_commit`.
    /// Waits at most `wait` for another command that does the same.
    ///
    /// # Errors
    /// As above, or another user has exported it.
    pub fn open_to_apply(directory: &Path, to_commit: bool, wait: Duration) -> Result<Worktree> {
        let place = find(directory)?;
        place.verify_owner()?;
        Worktree::of(directory, place, to_commit, wait)
    }

    /// As above, with the directory's `place`.
    pub fn of(
        directory: &Path,
        place: MetadataDir,
        to_commit: bool,
        wait: Duration,
    ) -> Result<Worktree> {
        let origin = read_origin(&place, directory)?;
        let source = Source {
            database: place.path().join(BASE),
            ..origin.source(wait)
        };
        let destination = match to_commit {
            true => Destination::Database { backup: None },
            false => Destination::DryRun,
        };
        let wanted = || Origin::read(&place).ok()?.base;
        let base = source.open_state_to_edit(&destination, &wanted)?;
        // Another apply may have ended while this one waited.
        let origin = read_origin(&place, directory)?;
        if !place.has(BASE, base.file()) {
            return Err(Failure::new(
                format!(
                    "{} is a link, or was exchanged",
                    source.database.maybe_quote()
                ),
                "Nothing was changed. Somebody else may have made this directory: export again.",
            ));
        }
        Ok(Worktree {
            directory: directory.to_owned(),
            place,
            origin,
            base,
            doubtful: Vec::new(),
        })
    }

    /// Stages what was changed in the directory.
    ///
    /// # Errors
    /// The directory has something that no database can hold, or cannot be read.
    pub fn stage(&self) -> Result<Staged> {
        let txid = self.base.vfs().snapshot().meta().txid;
        let stamps = StatCache::read(&self.place, txid);
        let directory = self.directory.canonicalize();
        let directory = directory.map_err(|e| unreadable(&self.directory, &e))?;
        stage(&self.base, &directory, &stamps)
    }

    /// The content as it was exported, where nothing is staged.
    ///
    /// # Errors
    /// etcd's keys cannot be read.
    pub fn before(&self) -> Result<Vfs> {
        self.shown(self.base.vfs().snapshot().clone())
    }

    /// A state of the copy, as the directory shows it.
    ///
    /// # Errors
    /// As above.
    pub fn shown(&self, state: Snapshot) -> Result<Vfs> {
        let before = Vfs::new(state, self.base.vfs().options().clone());
        if self.origin.view.keys_alone {
            before.open_keys().map_err(|e| {
                let what = format!(
                    "{}: etcd's keys cannot be read: {e}",
                    self.directory.maybe_quote()
                );
                Failure::new(what, "Export it again.")
            })?;
        }
        Ok(before)
    }
}

fn find(directory: &Path) -> Result<MetadataDir> {
    MetadataDir::of(directory).map_err(|e| not_exported(directory, &e))
}

fn read_origin(place: &MetadataDir, directory: &Path) -> Result<Origin> {
    Origin::read(place).map_err(|e| not_exported(directory, &e))
}

fn not_exported(directory: &Path, e: &io::Error) -> Failure {
    let shown = directory.maybe_quote();
    match e.kind() {
        io::ErrorKind::PermissionDenied => Failure::new(
            format!("{shown} cannot be read: {e}"),
            "Work as the user who has exported it.",
        ),
        io::ErrorKind::NotFound if directory.symlink_metadata().is_err() => {
            Failure::new(format!("{shown} does not exist"), "Check the path.")
        }
        _ => Failure::new(
            format!("{shown} was not made by boltfs export"),
            "Make it with: boltfs export DB DIRECTORY",
        ),
    }
}
