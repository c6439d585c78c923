//! The state that was recovered from a damaged data directory, and the proof that a file has it.

use std::path::Path;

use super::audit::LiveKeys;
use super::plan::Plan;
use crate::bolt::{CommitError, DbFile, Error, Snapshot};
use crate::datadir::layer::state_of;
use crate::host::failure::Failure;
use crate::host::terminal::progress::ProgressReporter;
use crate::store::copy::{self, Model};
use crate::store::proof::prove;
use crate::store::write::{Target, write};

/// A recovered state.
pub struct Recovered {
    /// The plan, which describes the state.
    pub plan: Plan,
    /// The file, which has no name or has a layer.
    pub file: DbFile,
    /// The state.
    pub snapshot: Snapshot,
    /// The checksum of the live keys that were audited.
    pub checksum: u64,
}

/// Reads all of `written`, a database that is not yet in use, and verifies that it is sound and
/// has the live keys with this `checksum`.
pub fn read_back(
    written: &Snapshot,
    checksum: u64,
    progress: &ProgressReporter,
) -> Result<(), Error> {
    let has_keys = |written: &Snapshot, _: &_| match LiveKeys::read(written) {
        Ok(live) if live.checksum() == checksum => Ok(()),
        Ok(live) => Err(format!("their {} keys are not the planned ones", live.count())),
        Err(e) => Err(e.to_string()),
    };
    prove(written, &has_keys, progress).map(drop)
}

/// Copies the recovered state in `file` to the new file `target`, with the owner and the mode of
/// `model`. The copy gets its name after it was read back. `checksum` is that of the audited keys;
/// without it the copy is compared with `file`.
pub fn save(
    file: &DbFile,
    checksum: Option<u64>,
    model: &DbFile,
    target: &Path,
    progress: &ProgressReporter,
) -> Result<(), Failure> {
    let save = || {
        let checksum = match checksum {
            Some(checksum) => checksum,
            None => checksum_of(&state_of(file)?)?,
        };
        let new = copy::start(file, target, 0, progress)?;
        write(Target::Copy(new, Model::plain(model)), progress, |copy| {
            let written = state_of(copy)?;
            read_back(&written, checksum, progress)?;
            Ok((*written.meta(), ()))
        })
    };
    save().map(drop).map_err(|e| copy::failed(target, &e))
}

/// Returns the checksum of the live keys of `state`.
fn checksum_of(state: &Snapshot) -> Result<u64, CommitError> {
    let live =
        LiveKeys::read(state).map_err(|e| Error::io("read the keys", std::io::Error::other(e)))?;
    Ok(live.checksum())
}
