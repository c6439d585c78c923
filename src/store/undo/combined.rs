//! Undoes several commits one by one in a temporary layer, and turns the result into one plan.
//!
//! Deltas are not composed. Each undo is merged with the state that the later ones have left, so it
//! has the same conflicts as a single `boltfs undo` would have at that point. The
//! [findings](super::findings) add the conflicts that span several commits.
//!
//! The layer gets no free pages, so its commits only append. Its last state therefore shares all
//! unchanged pages with the database, and `write_inverse` visits only the differences.

use std::io;
use std::ops::RangeInclusive;
use std::path::Path;

use super::delta::Delta;
use super::directory::MAX_LARGE;
use super::format::{RecordWriter, is_too_large};
use super::inverse::{RecordError, write_inverse};
use super::merge::DeletedMoves;
use super::plan::UndoPlan;
use crate::bolt::layered::Layered;
use crate::bolt::{
    self, CommitError, CommitOptions, DbFile, Disk, Map, OpenOptions, Snapshot, writer,
};
use crate::fs::journal::Origin;
use crate::host::text::size::size;
use crate::store::copy;
use crate::store::disks::Unsynced;

/// The reason why the undos cannot be combined.
#[derive(Debug, thiserror::Error)]
pub enum CombineError {
    /// The combined record would not fit into a [`Delta`].
    #[error("together they change {} or more", size(MAX_LARGE + 1))]
    TooLarge,
    /// The database cannot be read where the commits have changed it.
    #[error("the database is damaged")]
    Damaged,
    /// A temporary file cannot be written, or a record cannot be read.
    #[error("{0}")]
    Io(String),
}

impl From<io::Error> for CombineError {
    fn from(e: io::Error) -> CombineError {
        CombineError::Io(format!("cannot write a temporary file: {e}"))
    }
}

impl From<CommitError> for CombineError {
    fn from(e: CommitError) -> CombineError {
        match e {
            CommitError::NotCommitted(why) | CommitError::Unknown { why, .. } => why.into(),
            CommitError::Changed { what } => CombineError::Io(what),
        }
    }
}

impl From<bolt::Error> for CombineError {
    fn from(e: bolt::Error) -> CombineError {
        match e {
            bolt::Error::Io { .. } => CombineError::Io(e.to_string()),
            _ => CombineError::Damaged,
        }
    }
}

type Result<T> = std::result::Result<T, CombineError>;

/// A database, and the undos that have been applied to a layer over it.
pub struct CombinedUndo<'a> {
    file: &'a DbFile,
    base: &'a Snapshot,
    /// Never synced: a range can have thousands of commits, and none must be durable.
    layer: Unsynced<Layered>,
    state: Snapshot,
}

impl<'a> CombinedUndo<'a> {
    /// Starts from the state `base` of `file`, which is never written.
    pub fn start(file: &'a DbFile, base: &'a Snapshot) -> Result<CombinedUndo<'a>> {
        let layer = Unsynced(copy::layer(file, base)?);
        let state = last_state(&layer)?;
        // A damaged file can have a newer state than the one that was opened.
        if state.meta() != base.meta() || base.newer().is_some() {
            return Err(CombineError::Damaged);
        }
        Ok(CombinedUndo { file, base, layer, state })
    }

    /// Returns the state after the undos so far.
    pub fn state(&self) -> &Snapshot {
        &self.state
    }

    /// Applies `plan`, which was made for [`state`](Self::state).
    pub fn apply(&mut self, plan: &UndoPlan) -> Result<()> {
        let options = CommitOptions { abandon_freelist: true, ..CommitOptions::default() };
        writer::commit(&self.layer, &self.state, None, plan.changes(), &options)?;
        plan.verify_record()?;
        self.state = last_state(&self.layer)?;
        Ok(())
    }

    /// Returns the plan that leads from the database to the last state, as the undo of
    /// `transactions`.
    pub fn finish(self, transactions: RangeInclusive<u64>) -> Result<UndoPlan> {
        let mut file = copy::scratch_file(self.file, self.base)?;
        let mut writer =
            RecordWriter::new(&mut file, Origin::of(self.base.meta(), true), MAX_LARGE);
        let written = write_inverse(&self.state, self.base, &[], &mut writer)
            .and_then(|buckets| Ok(writer.finish(Path::new(""), &buckets)?));
        match written {
            Ok(()) => {}
            Err(RecordError::Damaged) => return Err(CombineError::Damaged),
            Err(RecordError::Io(e)) if is_too_large(&e) => {
                return Err(CombineError::TooLarge);
            }
            Err(RecordError::Io(e)) => return Err(e.into()),
        }
        let unreadable = || CombineError::Io("cannot read a temporary file back".to_owned());
        let delta = Delta::parse(Map::of(&file)?).ok_or_else(unreadable)?;
        let plan = UndoPlan::new(delta, self.base, DeletedMoves::Restore);
        // The record was made from this very state, so only damage can be a conflict.
        if !plan.is_exact() {
            return Err(CombineError::Damaged);
        }
        Ok(plan.standing_for(transactions))
    }
}

fn last_state(layer: &impl Disk) -> Result<Snapshot> {
    Snapshot::open(layer.map()?, OpenOptions::default()).map_err(|_| CombineError::Damaged)
}
