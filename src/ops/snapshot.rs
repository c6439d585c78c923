//! Publishes the consistent copy of a database that an application may write to meanwhile.

use std::path::{Path, PathBuf};

use crate::bolt::Disk;
use crate::host::failure::Result;
use crate::host::terminal::message::Note;
use crate::host::terminal::progress::ProgressReporter;
use crate::store::commit::destination::resolve_new;
use crate::store::commit::output_lock::{self, OutputLock};
use crate::store::copy::in_use::VerifiedCopy;
use crate::store::copy::option::NewFileOption;
use crate::store::copy::{self, Model};
use crate::store::database::snapshot_hash::SnapshotHash;
use crate::store::recovery::warn_of_edits;
use crate::store::write::{Target, write};

/// The claimed path of a copy.
pub struct Output {
    /// The canonical path.
    pub path: PathBuf,
    _claim: Option<OutputLock>,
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
    pub notes: Vec<Note>,
}

impl Output {
    /// Claims the new file `output` for a copy of the file `database`.
    pub fn claim(output: &Path, option: NewFileOption, database: &Path) -> Result<Output> {
        let path = resolve_new(output, option, database, None)?;
        let claim = output_lock::claim(&path)?;
        warn_of_edits(database);
        Ok(Output { path, _claim: claim })
    }

    /// Gives the copy of `database` its name.
    pub fn publish(&self, database: &Path, verified: VerifiedCopy) -> Result<CommittedCopy> {
        let VerifiedCopy { source, new, meta, how, trailer, .. } = verified;
        let progress = ProgressReporter::shown(database);
        let model = Model { trailer, ..Model::plain(&source) };
        let (copy, ()) = write(Target::Copy(new, model), &progress, |_| Ok((meta, ())))
            .map_err(|e| copy::failed(&self.path, &e))?;
        Ok(CommittedCopy {
            txid: meta.txid,
            size: copy.size().unwrap_or(0),
            method: how,
            notes: if trailer == SnapshotHash::Wrong {
                copy::hash_left_out().into()
            } else {
                Vec::new()
            },
        })
    }
}
