//! Opens an exported directory with its origin and its base copy.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::origin::{BASE, ExportOrigin, MetadataDir};
use super::scan::{ScanResult, stage};
use super::stat_cache::StatCache;
use crate::bolt::Snapshot;
use crate::fs::vfs::Vfs;
use crate::guard::Consent;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::file::resolve;
use crate::host::terminal::message::Note;
use crate::host::terminal::printer::say_note;
use crate::host::text::quote::Quotable;
use crate::ops::direct::steps::read_failure;
use crate::ops::direct::{DatabaseSource, Opener, StateToOpen};
use crate::store::commit::destination::Destination;
use crate::store::database::OpenMode;
use crate::store::{Store, StoreRole};

/// An open exported directory.
pub struct ExportedDir {
    pub directory: PathBuf,
    pub metadata_dir: MetadataDir,
    pub origin: ExportOrigin,
    /// The base copy. The changes of the directory are staged in it.
    pub base: Store,
    /// Opens the base copy and the database.
    pub opener: Opener,
    /// Paths that either an interrupted apply or another program may have changed in the database.
    pub doubtful_paths: Vec<String>,
}

impl ExportedDir {
    /// Opens `directory` to show its changes.
    pub fn open(directory: &Path, opener: Opener) -> Result<ExportedDir> {
        let exported = ExportedDir::open_with(
            directory,
            open_metadata_dir(directory)?,
            opener,
            OpenMode::Read,
            Duration::ZERO,
        )?;
        if exported.origin.is_behind {
            say_note(&Note::fact(format!(
                "the last applied changes are still shown as pending: there was no room in {}",
                exported.metadata_dir.path().maybe_quote()
            )));
        } else if exported.base.vfs().snapshot().newer().is_some() {
            say_note(&Note::fact(
                "the last apply was interrupted; its changes are shown as pending, even if committed",
            ));
        }
        Ok(exported)
    }

    /// Opens `directory` to apply it. `mode` is that of the base copy. Waits at most `wait` for a
    /// concurrent apply.
    pub fn open_to_apply(
        directory: &Path,
        opener: Opener,
        mode: OpenMode,
        wait: Duration,
    ) -> Result<ExportedDir> {
        let metadata_dir = open_metadata_dir(directory)?;
        metadata_dir.verify_owner()?;
        ExportedDir::open_with(directory, metadata_dir, opener, mode, wait)
    }

    /// Like [`ExportedDir::open_to_apply`], with the metadata directory already open and verified.
    pub fn open_with(
        directory: &Path,
        metadata_dir: MetadataDir,
        opener: Opener,
        mode: OpenMode,
        wait: Duration,
    ) -> Result<ExportedDir> {
        let origin = read_origin(&metadata_dir, directory)?;
        let source = DatabaseSource {
            database: metadata_dir.path().join(BASE),
            // Refusals concern the database, not this copy of it.
            consent: Consent::FORCE,
            ..origin.source(opener, wait)
        };
        let destination = match mode {
            OpenMode::Write => Destination::Database { backup: None },
            OpenMode::Read => Destination::DryRun,
        };
        let select_txid = || ExportOrigin::read(&metadata_dir).ok()?.base_txid;
        let state = StateToOpen::Transaction(&select_txid);
        let base = source.open_editable(&destination, &StoreRole::ExportBase, state)?.store;
        // Another apply may have ended while this one waited.
        let origin = read_origin(&metadata_dir, directory)?;
        if !metadata_dir.is_same_file(BASE, base.file()) {
            return Err(Failure::new(
                format!("{} is a symbolic link, or was replaced", source.database.maybe_quote()),
                "export again, to a new directory",
            )
            .with(Note::detail("another user may have created this directory"))
            .with(Note::fact("nothing was changed")));
        }
        Ok(ExportedDir {
            directory: directory.to_owned(),
            metadata_dir,
            origin,
            base,
            opener,
            doubtful_paths: Vec::new(),
        })
    }

    /// Stages the changes of the directory in the base copy.
    pub fn stage(&self) -> Result<ScanResult> {
        let txid = self.base.vfs().snapshot().meta().txid;
        let stamps = StatCache::read(&self.metadata_dir, txid);
        let directory =
            resolve::canonical(&self.directory).map_err(|e| read_failure(&self.directory, &e))?;
        stage(&self.base, &directory, &stamps)
    }

    /// Returns the exported content, without the staged changes.
    pub fn exported_view(&self) -> Result<Vfs> {
        self.view_of(self.base.vfs().snapshot().clone())
    }

    /// Returns a `state` of the base copy, with the view options of the export.
    pub fn view_of(&self, state: Snapshot) -> Result<Vfs> {
        let vfs = Vfs::new(state, self.base.vfs().options().clone());
        if self.origin.view.keys_only {
            vfs.open_keys().map_err(|e| {
                let what =
                    format!("{}: etcd's keys cannot be read: {e}", self.directory.maybe_quote());
                Failure::new(what, "export it again")
            })?;
        }
        Ok(vfs)
    }
}

fn open_metadata_dir(directory: &Path) -> Result<MetadataDir> {
    MetadataDir::open(directory).map_err(|e| not_exported(directory, &e))
}

fn read_origin(metadata_dir: &MetadataDir, directory: &Path) -> Result<ExportOrigin> {
    ExportOrigin::read(metadata_dir).map_err(|e| not_exported(directory, &e))
}

fn not_exported(directory: &Path, e: &io::Error) -> Failure {
    let shown = directory.maybe_quote();
    match e.kind() {
        io::ErrorKind::PermissionDenied => Failure::new(
            format!("{shown} cannot be read: {e}"),
            "work as the user who has exported it",
        ),
        io::ErrorKind::NotFound if directory.symlink_metadata().is_err() => {
            Failure::new(format!("{shown} does not exist"), "check the path")
        }
        _ => Failure::new(
            format!("{shown} was not created by boltfs export"),
            Note::hint("create one")
                .run(CommandLine::new("export").placeholder("DB").placeholder("DIRECTORY")),
        ),
    }
}
