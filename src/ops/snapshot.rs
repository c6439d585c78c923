//! Creates a consistent copy of a database, even while an application writes to it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::bolt::Disk;
use crate::datadir::recovered::save;
use crate::host::failure::Result;
use crate::host::terminal::progress::Progress;
use crate::keyspace::wal::WalOptions;
use crate::open::{self, Idle};
use crate::store::commit::destination::{self, NewFileOption};
use crate::store::commit::output_lock;
use crate::store::copy::in_use::VerifiedCopy;
use crate::store::copy::live::LiveCopy;
use crate::store::copy::snapshot_hash::SnapshotHash;
use crate::store::copy::{self, HASH_LEFT_OUT, Model};
use crate::store::recovery::warn_of_edits;
use crate::store::write::{Target, write};

/// The parameters of a snapshot.
#[derive(Debug, Clone)]
pub struct SnapshotRequest {
    /// The database, as given.
    pub database: PathBuf,
    /// The new file, as given.
    pub output: PathBuf,
    /// How long to retry if the application commits during the copy.
    pub wait: Duration,
    /// Pause the application during the copy.
    pub freeze: bool,
    /// The WAL options.
    pub wal: WalOptions,
}

/// The outcome of a snapshot.
#[derive(Debug)]
pub struct SavedSnapshot {
    /// The database file.
    pub database: PathBuf,
    /// The new file.
    pub output: PathBuf,
    /// The content of the new file.
    pub state: SavedState,
    /// True if the data directory is damaged, and the new file may lack writes.
    pub is_inexact: bool,
}

/// The state that a snapshot has saved.
#[derive(Debug)]
pub enum SavedState {
    /// The last committed transaction.
    Committed(CommittedCopy),
    /// The state that was recovered from a damaged data directory.
    Recovered,
}

/// A copy of the last committed transaction.
#[derive(Debug)]
pub struct CommittedCopy {
    /// The transaction.
    pub txid: u64,
    /// The size of the copy in bytes.
    pub size: u64,
    /// The reason why the copy is consistent, for a message.
    pub method: String,
    /// Notes for the user.
    pub notes: Vec<String>,
}

impl SnapshotRequest {
    /// Copies the database.
    ///
    /// # Errors
    /// No consistent copy was obtained in time, or the new file cannot be written.
    pub fn run(&self) -> Result<SavedSnapshot> {
        let path = open::find(&self.database, &self.wal)?;
        let target = destination::resolve_new(&self.output, NewFileOption::Output, &path, None)?;
        let _claim = output_lock::claim(&target)?;
        warn_of_edits(&path);
        let options = open::Options {
            wal: self.wal.clone(),
            ..open::Options::default()
        };
        let is_inexact = match open::diagnose_if_idle(&path, &options)? {
            Idle::Recovered(opened) => {
                let model = opened.original.as_ref().unwrap_or(&opened.file);
                save(
                    &opened.file,
                    None,
                    model,
                    &target,
                    &Progress::shown(&target),
                )?;
                return Ok(SavedSnapshot {
                    database: path,
                    output: target,
                    state: SavedState::Recovered,
                    is_inexact: opened.exactness().may_lack_writes(),
                });
            }
            Idle::Replayable(plan) => plan.exactness().may_lack_writes(),
            Idle::NoDamage => false,
        };
        let copy = self.copy_committed(&path, &target)?;
        Ok(SavedSnapshot {
            database: path,
            output: target,
            state: SavedState::Committed(copy),
            is_inexact,
        })
    }

    fn copy_committed(&self, path: &Path, target: &Path) -> Result<CommittedCopy> {
        let (verified_copy, note) =
            open::snapshot(path, target, self.wait, self.freeze, &self.wal)?;
        let VerifiedCopy {
            source,
            copied,
            how,
            trailer,
            ..
        } = verified_copy;
        let LiveCopy { new, meta, .. } = copied;
        let progress = Progress::shown(path);
        let model = Model {
            trailer,
            ..Model::plain(&source)
        };
        let (copy, ()) = write(Target::Copy(new, model), &progress, |_| Ok((meta, ())))
            .map_err(|e| copy::failed(target, &e))?;
        let mut notes = Vec::from_iter(note);
        if trailer == SnapshotHash::Wrong {
            notes.push(HASH_LEFT_OUT.to_owned());
        }
        Ok(CommittedCopy {
            txid: meta.txid,
            size: copy.size().unwrap_or(0),
            method: how,
            notes,
        })
    }
}
