//! Decides which undo records belong to a database file.
//!
//! bbolt has no database ID, and a restored file repeats its transaction IDs. A record is trusted
//! if it was saved for the same file, and no record of that file contradicts the meta pages. Later
//! transactions hide a contradiction, so a commit that sees one marks the records as stale.

use std::cmp::Reverse;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::UNIX_EPOCH;

use super::directory::{self, Anchor, RecordFile, RecordName, Stage};
use crate::bolt::meta::fnv1a;
use crate::bolt::{Map, OpenOptions, Snapshot};
use crate::host::file::resolve;

/// The reason why a record may not belong to a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Staleness {
    /// The record was saved for another file at the same path.
    OtherFile,
    /// The file was set back to an earlier state, or overwritten.
    WentBack,
}

/// The records that were saved for a database file, or for its path.
#[derive(Default)]
pub struct History {
    path: u64,
    file: u64,
    records: Vec<RecordFile>,
}

impl History {
    /// Finds the effective user's records of the database at `path`.
    ///
    /// # Errors
    /// The database or the directory of the records cannot be read.
    pub fn of(path: &Path) -> io::Result<History> {
        match directory::locate() {
            Some(directory) => History::among(&directory::list(&directory)?, path),
            None => Ok(History::default()),
        }
    }

    pub(super) fn among(all: &[RecordFile], path: &Path) -> io::Result<History> {
        let canonical = resolve::canonical(path)?;
        let file = identity(&canonical)?;
        let path = fnv1a(canonical.as_os_str().as_encoded_bytes());
        let records = all.iter().filter(|r| r.name.path == path || r.name.file == file);
        Ok(History { path, file, records: records.cloned().collect() })
    }

    /// Returns all files, including unfinished ones.
    pub fn files(&self) -> &[RecordFile] {
        &self.records
    }

    /// Returns the best record of each transaction, from the highest ID down. `state` is the current
    /// state of the database.
    pub fn judge(&self, state: &Snapshot) -> Vec<(&RecordFile, Option<Staleness>)> {
        let went_back = self.went_back(state);
        let staleness = |name: RecordName| {
            if name.file != self.file {
                return Some(Staleness::OtherFile);
            }
            (went_back || name.stage == Stage::Stale).then_some(Staleness::WentBack)
        };
        let finished = self.records.iter().filter(|record| record.name.stage != Stage::Unfinished);
        let mut judged: Vec<_> = finished.map(|record| (record, staleness(record.name))).collect();
        judged.sort_by_key(|(record, staleness)| (Reverse(record.txid()), staleness.is_some()));
        judged.dedup_by_key(|(record, _)| record.txid());
        judged
    }

    /// Iterates over the complete records of this very file.
    fn own(&self) -> impl Iterator<Item = &RecordFile> {
        self.records.iter().filter(|r| r.name.file == self.file && r.name.stage == Stage::Complete)
    }

    fn went_back(&self, state: &Snapshot) -> bool {
        let current = anchor_of(state);
        self.own().map(|record| record.name.anchor).any(|anchor| {
            if anchor.txid >= current.txid {
                return anchor != current;
            }
            let mut metas = state.metas().slots.iter().flatten();
            metas.any(|meta| meta.txid == anchor.txid && meta.checksum() != anchor.meta_checksum)
        })
    }

    /// Marks the file's records as stale if they contradict `state`, which a write supersedes.
    ///
    /// # Errors
    /// A record cannot be renamed.
    pub fn mark_stale(&mut self, state: &Snapshot) -> io::Result<()> {
        if !self.went_back(state) {
            return Ok(());
        }
        for record in &mut self.records {
            if record.name.file == self.file && record.name.stage == Stage::Complete {
                record.name.stage = Stage::Stale;
                let stale = record.path.with_file_name(record.name.to_string());
                fs::rename(&record.path, &stale)?;
                record.path = stale;
            }
        }
        Ok(())
    }

    /// Returns the name for the record of the commit that has left `state`.
    pub(super) fn name_for(&self, state: &Snapshot) -> RecordName {
        let anchor = anchor_of(state);
        RecordName {
            txid: anchor.txid,
            path: self.path,
            file: self.file,
            anchor,
            stage: Stage::Complete,
        }
    }

    /// Makes the file's records valid for `compacted`, which has the same content in other pages.
    ///
    /// # Errors
    /// `compacted` cannot be read, or a record cannot be given its new name.
    pub fn carry_over(&self, compacted: &Path) -> io::Result<()> {
        if self.own().next().is_none() {
            return Ok(());
        }
        let file = identity(&resolve::canonical(compacted)?)?;
        let state = Snapshot::open(Map::of(&File::open(compacted)?)?, OpenOptions::default());
        let anchor = anchor_of(&state.map_err(io::Error::other)?);
        for record in self.own() {
            let name = RecordName { file, anchor, ..record.name };
            let path = record.path.with_file_name(name.to_string());
            if file == self.file {
                fs::rename(&record.path, path)?;
            } else {
                fs::hard_link(&record.path, path)?;
            }
        }
        Ok(())
    }

    /// Deletes all records durably.
    ///
    /// # Errors
    /// A record remains.
    pub fn remove(&self) -> io::Result<()> {
        for record in &self.records {
            if let Err(e) = fs::remove_file(&record.path)
                && e.kind() != io::ErrorKind::NotFound
            {
                return Err(e);
            }
        }
        let directory = self.records.first().and_then(|record| record.path.parent());
        directory.map_or(Ok(()), |directory| File::open(directory)?.sync_all())
    }
}

fn anchor_of(state: &Snapshot) -> Anchor {
    let meta = state.meta();
    let root_crc = state.run(meta.root).map_or(0, |(_, bytes)| crc32fast::hash(bytes));
    Anchor { txid: meta.txid, meta_checksum: meta.checksum(), root_crc }
}

/// Returns a hash that identifies the file at the canonical `path`. A device number would change
/// with a reboot. Inode numbers are reused, so the birth time counts too, or else the path.
fn identity(path: &Path) -> io::Result<u64> {
    let metadata = path.metadata()?;
    let file_system = rustix::fs::statvfs(path)?.f_fsid;
    let mut bytes = [file_system, metadata.ino()].map(u64::to_le_bytes).concat();
    match metadata.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok()) {
        Some(birth) if !birth.is_zero() => bytes.extend(birth.as_nanos().to_le_bytes()),
        _ => bytes.extend(path.as_os_str().as_encoded_bytes()),
    }
    Ok(fnv1a(&bytes))
}
