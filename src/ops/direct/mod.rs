//! Work without a mount: `boltfs ls`, `cat`, `put`, `mv` and `rm` for one look or one change,
//! `crate::ops::worktree::export` and `crate::ops::worktree::apply` for many.
//!
//! The file system works without the kernel too. So paths, values, remarks and reports are those of
//! a mount. There is no journal: a command that fails or is killed has changed nothing.

pub mod commit;
pub mod compare;
pub mod edit;
pub mod path;
pub mod sequence;
pub mod steps;
pub mod value;

use std::path::{Path, PathBuf};
use std::time::Duration;

use os_display::Quotable;

use crate::bolt::{OpenOptions, Snapshot};
use crate::host::failure::{Failure, Result};
use crate::open::{self, Access, WalMode};
use crate::overlay::ViewOptions;
use crate::programs;
use crate::store::commit::destination::Destination;
use crate::store::database;
use crate::store::open_store::Store;
use crate::store::recovery;
use crate::vfs;
use crate::view::name::MAX_NAME;
use crate::view::visible::line;

/// A database, and how to open it.
#[derive(Debug, Clone)]
pub struct Source {
    /// The database, as given.
    pub database: PathBuf,
    /// How it is shown.
    pub view: ViewOptions,
    /// How long to wait for the database's lock.
    pub wait: Duration,
}

impl Source {
    /// Opens the database to look only.
    ///
    /// # Errors
    /// It cannot be opened, locked or read.
    pub fn open_to_look(&self) -> Result<Store> {
        let store = self.open(Destination::DryRun, true, &|| None)?;
        // Says so if there are edits that are not shown.
        recovery::prepare(&store, None)?;
        Ok(store)
    }

    /// Opens the database for edits that go to `destination`.
    ///
    /// # Errors
    /// As above. Also if a killed mount has left edits: they would no longer fit.
    pub fn open_to_edit(&self, destination: &Destination) -> Result<Store> {
        self.open_state_to_edit(destination, &|| None)
    }

    /// As [`Source::open_to_edit`], in the state of the transaction that `wanted` returns, if the
    /// file has it. That is asked for when the database is locked.
    pub fn open_state_to_edit(
        &self,
        destination: &Destination,
        wanted: &Wanted<'_>,
    ) -> Result<Store> {
        let destination = destination.resolve(&self.find()?, None)?;
        let store = self.open(destination, false, wanted)?;
        recovery::refuse_beside_journal(store.path())?;
        Ok(store)
    }

    fn find(&self) -> Result<PathBuf> {
        if self.database.is_dir() && programs::database_in(&self.database).is_none() {
            return Err(Failure::new(
                format!("{} is a directory", self.database.maybe_quote()),
                "Give a database file. In a mount the shell's own ls, cat, cp, mv and rm work.",
            ));
        }
        database::find(&self.database, false)
    }

    fn open(
        &self,
        destination: Destination,
        read_only: bool,
        wanted: &Wanted<'_>,
    ) -> Result<Store> {
        let view = ViewOptions {
            read_only,
            ..self.view.clone()
        };
        let options = open::Options {
            state: OpenOptions {
                meta: None,
                allow_truncated: read_only,
            },
            wait: self.wait,
            wal: view.wal.clone(),
            ..open::Options::default()
        };
        let access = Access::of(&view, &destination);
        let mut opened = open::open(&self.find()?, access, WalMode::Replay, &options)?;
        opened.snapshot = at(opened.snapshot, wanted());
        opened.into_store(view, destination, Path::new(""))
    }
}

/// Says which transaction of a file is wanted; `None` stands for the last one.
pub type Wanted<'f> = dyn Fn() -> Option<u64> + 'f;

/// The state of transaction `txid` in the same file, if it is the other one that this has.
fn at(snapshot: Snapshot, txid: Option<u64>) -> Snapshot {
    let other = 1 - snapshot.slot().min(1);
    let has_it = snapshot.metas().get(other).map(|meta| meta.txid) == txid;
    if txid.is_none() || txid == Some(snapshot.meta().txid) || !has_it {
        return snapshot;
    }
    let options = OpenOptions {
        meta: Some(other),
        allow_truncated: false,
    };
    Snapshot::open(snapshot.map().clone(), options).unwrap_or(snapshot)
}

/// Says why something cannot be done with `path`, and what to do.
pub fn refused(store: &Store, path: &str, e: &vfs::Error) -> Failure {
    let database = store.path().maybe_quote();
    let next = match e {
        vfs::Error::NotPermitted => {
            "The root holds buckets alone: put a key into a bucket, as BUCKET/KEY.".to_owned()
        }
        vfs::Error::Damaged(_) | vfs::Error::Incomplete | vfs::Error::Lost => {
            format!("See what is damaged: boltfs check {database}")
        }
        vfs::Error::NameTooLong => format!("A new name can have at most {MAX_NAME} bytes."),
        _ => format!("See what there is: boltfs ls {database}"),
    };
    Failure::new(format!("{}: {e}", line(path)), next)
}
