//! Reads and edits a database without a mount, for `boltfs ls`, `cat`, `put`, `mv`, `rm`,
//! `sequence` and `etcd put`. [`crate::ops::worktree`] builds on this.
//!
//! The operations call the VFS directly, so paths, values, warnings and reports are the same as in
//! a mount. Only `boltfs edit` has a journal: any other command that fails or is killed has changed
//! nothing.

pub mod commit;
pub mod compare;
pub mod edit;
pub mod editor;
pub mod objects;
pub mod path;
pub mod sequence;
pub mod steps;
pub mod value;

use std::path::{Path, PathBuf};
use std::time::Duration;

use os_display::Quotable;

use crate::bolt::{OpenOptions, Snapshot};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::progress::Progress;
use crate::open::{self, Access, Opened, WalMode};
use crate::overlay::ViewOptions;
use crate::store::commit::destination::Destination;
use crate::store::damage;
use crate::store::open_store::Store;
use crate::store::recovery::{self, prompt::Decision};
use crate::vfs;
use crate::view::name::MAX_NAME;
use crate::view::visible::line;

/// A database, and how to open it.
#[derive(Debug, Clone)]
pub struct DatabaseSource {
    /// The path that the user gave.
    pub database: PathBuf,
    /// The options for showing keys and values.
    pub view: ViewOptions,
    /// How long to wait for the database's lock.
    pub wait: Duration,
    /// Edit a damaged etcd data directory as it is.
    pub force: bool,
    /// Read a temporary copy, since the database may be in use. Has no effect on edits.
    pub snapshot: bool,
}

/// The purpose for which a database is opened.
#[derive(Clone, Copy)]
enum Intent<'a> {
    /// Only reading, which a truncated file allows too.
    Read,
    /// Edits that go to this destination.
    Edit(&'a Destination),
}

impl DatabaseSource {
    /// Opens the database read-only.
    ///
    /// # Errors
    /// The database cannot be opened, locked or read.
    pub fn open_to_read(&self) -> Result<Store> {
        let (opened, view) = self.lock(Intent::Read)?;
        read_only_store(opened, view)
    }

    /// Like [`Self::open_to_read`], and checks a database of any size for doubts. Also returns true
    /// if the state is that of a damaged data directory, and may lack writes.
    ///
    /// # Errors
    /// As [`DatabaseSource::open_to_read`].
    pub fn open_to_copy(&self) -> Result<(Store, bool)> {
        let (opened, view) = self.lock(Intent::Read)?;
        opened.check(&Progress::shown(opened.file.path()));
        let is_inexact = opened.exactness().may_lack_writes();
        Ok((read_only_store(opened, view)?, is_inexact))
    }

    /// Opens the database for edits that go to `destination`.
    ///
    /// # Errors
    /// As [`Self::open_to_read`]. Also if a killed mount has left uncommitted edits, which would
    /// no longer apply after a commit.
    pub fn open_to_edit(&self, destination: &Destination) -> Result<Store> {
        self.open_state_to_edit(destination, &|| None)
    }

    /// Like [`Self::open_to_edit`], but at the transaction that `select_txid` returns, if one of
    /// the meta pages has it. `select_txid` is called while the database is locked.
    pub fn open_state_to_edit(
        &self,
        destination: &Destination,
        select_txid: &SelectTxid<'_>,
    ) -> Result<Store> {
        let destination = destination.resolve(&self.find()?, None)?;
        let store = self.open(destination, select_txid)?;
        recovery::refuse_if_journal_exists(store.path())?;
        Ok(store)
    }

    /// Like [`DatabaseSource::open_to_edit`], but first passes the locked database to `inspect`.
    ///
    /// # Errors
    /// Also if `inspect` fails.
    pub fn open_to_edit_with<T>(
        &self,
        destination: &Destination,
        inspect: impl FnOnce(&mut Opened) -> Result<T>,
    ) -> Result<(Store, T)> {
        let destination = destination.resolve(&self.find()?, None)?;
        let (mut opened, view) = self.lock(Intent::Edit(&destination))?;
        let result = inspect(&mut opened)?;
        let store = opened.into_store(view, destination, Path::new(""))?;
        recovery::refuse_if_journal_exists(store.path())?;
        Ok((store, result))
    }

    /// Opens the state of the meta page `meta`, or the current one, as a mount does: edits go to a
    /// journal, and `earlier_edits` decides about those of a killed mount.
    ///
    /// # Errors
    /// As [`Self::open_to_read`] and [`recovery::prepare`].
    pub fn open_with_journal(
        &self,
        destination: &Destination,
        meta: Option<u8>,
        earlier_edits: Option<Decision>,
    ) -> Result<Store> {
        let read_only = self.view.read_only;
        let destination = if read_only {
            Destination::DryRun
        } else {
            destination.resolve(&self.find()?, None)?
        };
        let intent = if read_only {
            Intent::Read
        } else {
            Intent::Edit(&destination)
        };
        let (opened, view) = self.lock_state(intent, meta)?;
        let store = opened.into_store(view, destination, Path::new(""))?;
        damage::check_before_mount(&store);
        recovery::prepare(&store, earlier_edits)?;
        Ok(store)
    }

    fn find(&self) -> Result<PathBuf> {
        if self.database.is_dir() && open::find(&self.database, &self.view.wal).is_err() {
            return Err(crate::store::directory::refusal(
                &self.database,
                "Give a database file. In a mount, use the ordinary ls, cat, cp, mv and rm.",
            ));
        }
        open::find(&self.database, &self.view.wal)
    }

    fn open(&self, destination: Destination, select_txid: &SelectTxid<'_>) -> Result<Store> {
        let (mut opened, view) = self.lock(Intent::Edit(&destination))?;
        opened.snapshot = select_transaction(opened.snapshot, select_txid());
        opened.into_store(view, destination, Path::new(""))
    }

    /// Opens and locks the database. Also returns the view for its file system.
    fn lock(&self, intent: Intent<'_>) -> Result<(Opened, ViewOptions)> {
        self.lock_state(intent, None)
    }

    fn lock_state(&self, intent: Intent<'_>, meta: Option<u8>) -> Result<(Opened, ViewOptions)> {
        let read_only = matches!(intent, Intent::Read);
        let destination = match intent {
            Intent::Read => &Destination::DryRun,
            Intent::Edit(destination) => destination,
        };
        let view = ViewOptions {
            read_only,
            ..self.view.clone()
        };
        let options = open::Options {
            state: OpenOptions {
                meta,
                allow_truncated: read_only,
            },
            wait: self.wait,
            wal: view.wal.clone(),
            force: self.force,
            commits_at_once: true,
            ..open::Options::default()
        };
        let access = Access::of(&view, destination);
        let path = self.find()?;
        let opened = if self.snapshot && read_only {
            open::in_use(&path, access, WalMode::Replay, &options)?
        } else {
            open::open(&path, access, WalMode::Replay, &options)?
        };
        Ok((opened, view))
    }
}

fn read_only_store(opened: Opened, view: ViewOptions) -> Result<Store> {
    let store = opened.into_store(view, Destination::DryRun, Path::new(""))?;
    // Warns if a journal has uncommitted edits, which are not shown.
    recovery::prepare(&store, None)?;
    Ok(store)
}

/// A callback that selects the transaction to open; `None` selects the last one.
pub type SelectTxid<'f> = dyn Fn() -> Option<u64> + 'f;

/// Returns the snapshot of the other meta page if that has transaction `txid`, else `snapshot`.
fn select_transaction(snapshot: Snapshot, txid: Option<u64>) -> Snapshot {
    let other_slot = if snapshot.slot() == 0 { 1 } else { 0 };
    let other_matches = snapshot.metas().get(other_slot).map(|meta| meta.txid) == txid;
    if txid.is_none() || txid == Some(snapshot.meta().txid) || !other_matches {
        return snapshot;
    }
    let options = OpenOptions {
        meta: Some(other_slot),
        allow_truncated: false,
    };
    Snapshot::open(snapshot.map().clone(), options).unwrap_or(snapshot)
}

/// Converts a VFS error at `path` into a failure with advice.
pub fn vfs_failure(store: &Store, path: &str, e: &vfs::Error) -> Failure {
    let database = store.path().maybe_quote();
    let next = match e {
        vfs::Error::NotPermitted => {
            "The top level can hold only buckets: give the key as BUCKET/KEY.".to_owned()
        }
        vfs::Error::Damaged(_) | vfs::Error::Incomplete | vfs::Error::Lost => {
            format!("See what is damaged: boltfs check {database}")
        }
        vfs::Error::TooManyDirectories => {
            format!("Give fewer paths at a time, or read everything: boltfs dump {database}")
        }
        vfs::Error::NameTooLong => format!("A new name can have at most {MAX_NAME} bytes."),
        _ => format!("List the database: boltfs ls {database}"),
    };
    Failure::new(format!("{}: {e}", line(path)), next)
}
