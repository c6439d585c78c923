//! Opens the database of a command that uses the file system without a mount.

use std::path::{Path, PathBuf};

use super::{Access, Opened, WalMode};
use crate::bolt::{OpenOptions, Snapshot};
use crate::etcd::datadir::path::directory_refusal;
use crate::etcd::open;
use crate::fs::commit::destination::Destination;
use crate::fs::overlay::ViewOptions;
use crate::fs::program::Program;
use crate::fs::store::Store;
use crate::host::failure::Result;
use crate::host::terminal::progress::Progress;
use crate::ops::direct::{DatabaseSource, Purpose, State};

/// The locked database of a [`DatabaseSource`], before it gets its file system.
pub struct LockedSource {
    /// The database.
    pub opened: Opened,
    view: ViewOptions,
    destination: Destination,
}

impl LockedSource {
    /// Opens and locks the database of `source`.
    ///
    /// # Errors
    /// The destination cannot be used, or as [`open::open`].
    pub fn new(
        source: &DatabaseSource,
        purpose: Purpose<'_>,
        state: State<'_>,
    ) -> Result<LockedSource> {
        let path = find(source)?;
        let (read_only, destination) = match purpose {
            Purpose::Read | Purpose::Copy => (true, Destination::DryRun),
            Purpose::Edit(destination) => (false, destination.resolve(&path, None)?),
        };
        let view = ViewOptions {
            read_only,
            ..source.view.clone()
        };
        let meta = match state {
            State::Meta(slot) => Some(slot),
            State::Current | State::Transaction(_) => None,
        };
        let options = open::Options {
            state: OpenOptions {
                meta,
                allow_truncated: read_only,
            },
            wait: source.wait,
            wal: view.wal.clone(),
            force: source.force,
            commits_at_once: true,
            ..open::Options::default()
        };
        let access = Access::of(&view, &destination);
        let mut opened = if source.snapshot && read_only {
            open::in_use(&path, access, WalMode::Replay, &options)?
        } else {
            open::open(&path, access, WalMode::Replay, &options)?
        };
        if let State::Transaction(txid) = state {
            opened.snapshot = select_transaction(opened.snapshot, txid());
        }
        if matches!(purpose, Purpose::Copy) {
            opened.check(&Progress::shown(opened.file.path()));
        }
        Ok(LockedSource {
            opened,
            view,
            destination,
        })
    }

    /// Makes the file system over the database, which belongs to `program`.
    ///
    /// # Errors
    /// As [`Opened::into_store`].
    pub fn into_store(self, program: Option<&'static dyn Program>) -> Result<Store> {
        let view = ViewOptions {
            program,
            ..self.view
        };
        self.opened
            .into_store(view, self.destination, Path::new(""))
    }
}

fn find(source: &DatabaseSource) -> Result<PathBuf> {
    let found = open::find(&source.database, &source.view.wal);
    if found.is_err() && source.database.is_dir() {
        return Err(directory_refusal(
            &source.database,
            "Give a database file. In a mount, use the ordinary ls, cat, cp, mv and rm.",
        ));
    }
    found
}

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
