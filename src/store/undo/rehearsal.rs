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

/// The reason why the undos cannot be combined.
#[derive(Debug, thiserror::Error)]
pub enum RehearsalError {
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

impl From<io::Error> for RehearsalError {
    fn from(e: io::Error) -> RehearsalError {
        RehearsalError::Io(format!("cannot write a temporary file: {e}"))
    }
}

impl From<CommitError> for RehearsalError {
    fn from(e: CommitError) -> RehearsalError {
        match e {
            CommitError::NotCommitted(why) | CommitError::Unknown { why, .. } => why.into(),
            CommitError::Changed { what } => RehearsalError::Io(what),
        }
    }
}

impl From<bolt::Error> for RehearsalError {
    fn from(e: bolt::Error) -> RehearsalError {
        match e {
            bolt::Error::Io { .. } => RehearsalError::Io(e.to_string()),
            _ => RehearsalError::Damaged,
        }
    }
}

type Result<T> = std::result::Result<T, RehearsalError>;

/// A database, and the undos that have been applied to a layer over it.
pub struct Rehearsal<'a> {
    file: &'a DbFile,
    base: &'a Snapshot,
    layer: Unsynced,
    state: Snapshot,
}

impl<'a> Rehearsal<'a> {
    /// Starts from the state `base` of `file`, which is never written.
    ///
    /// # Errors
    /// The layer cannot be created.
    pub fn start(file: &'a DbFile, base: &'a Snapshot) -> Result<Rehearsal<'a>> {
        let layer = Unsynced(copy::layer(file, base)?);
        let state = layer.last_state()?;
        // A damaged file can have a newer state than the one that was opened.
        if state.meta() != base.meta() || base.newer().is_some() {
            return Err(RehearsalError::Damaged);
        }
        Ok(Rehearsal { file, base, layer, state })
    }

    /// Returns the state after the undos so far.
    pub fn state(&self) -> &Snapshot {
        &self.state
    }

    /// Applies `plan`, which was made for [`state`](Self::state).
    ///
    /// # Errors
    /// The layer cannot be written, or the record or the database cannot be read.
    pub fn apply(&mut self, plan: &UndoPlan) -> Result<()> {
        let options = CommitOptions { abandon_freelist: true, ..CommitOptions::default() };
        writer::commit(&self.layer, &self.state, None, plan.changes(), &options)?;
        plan.verify_record()?;
        self.state = self.layer.last_state()?;
        Ok(())
    }

    /// Returns the plan that leads from the database to the last state, as the undo of
    /// `transactions`.
    ///
    /// # Errors
    /// The differences cannot be read, or cannot be stored in a temporary record.
    pub fn finish(self, transactions: RangeInclusive<u64>) -> Result<UndoPlan> {
        let mut file = copy::scratch_file(self.file, self.base)?;
        let mut writer =
            RecordWriter::new(&mut file, Origin::of(self.base.meta(), true), MAX_LARGE);
        let written = write_inverse(&self.state, self.base, &[], &mut writer)
            .and_then(|buckets| Ok(writer.finish(Path::new(""), &buckets)?));
        match written {
            Ok(()) => {}
            Err(RecordError::Damaged) => return Err(RehearsalError::Damaged),
            Err(RecordError::Io(e)) if is_too_large(&e) => {
                return Err(RehearsalError::TooLarge);
            }
            Err(RecordError::Io(e)) => return Err(e.into()),
        }
        let unreadable = || RehearsalError::Io("cannot read a temporary file back".to_owned());
        let delta = Delta::parse(Map::of(&file)?).ok_or_else(unreadable)?;
        let plan = UndoPlan::new(delta, self.base, DeletedMoves::Restore);
        // The record was made from this very state, so only damage can be a conflict.
        if !plan.is_exact() {
            return Err(RehearsalError::Damaged);
        }
        Ok(plan.standing_for(transactions))
    }
}

/// A layer that is never synced: a range can have thousands of commits, and none must be durable.
struct Unsynced(Layered);

impl Unsynced {
    fn last_state(&self) -> Result<Snapshot> {
        Snapshot::open(self.map()?, OpenOptions::default()).map_err(|_| RehearsalError::Damaged)
    }
}

impl Disk for Unsynced {
    fn size(&self) -> io::Result<u64> {
        self.0.size()
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.0.read_exact_at(buf, offset)
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_all_at(buf, offset)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    fn map(&self) -> io::Result<Map> {
        self.0.map()
    }
}
