//! Reads the files of a log as one list of entries.

use std::fmt;

use super::entry::{HardState, Metadata, RaftEntry};
use super::frame::{self, FrameError, RecordType, UNIT, WalRecord};
use crate::codec::protobuf::WireError;

/// A file of the log. Files are in the order of their names.
#[derive(Debug, Clone, Copy)]
pub struct Segment<'a> {
    /// Its name.
    pub name: &'a str,
    /// Its content.
    pub bytes: &'a [u8],
}

/// What a log holds.
#[derive(Debug, Clone, Default)]
pub struct Wal<'a> {
    segments: Vec<Segment<'a>>,
    /// Which member wrote it.
    pub metadata: Metadata,
    /// The last state of the member.
    pub hard_state: HardState,
    /// The entry up to which the last snapshot goes.
    pub snapshot: u64,
    /// Places that cannot be read, in the order of the files. What follows one in the same file is
    /// not read.
    pub damage: Vec<WalDamage>,
    /// The content of the member's newest `.snap` file, if the caller has set it.
    pub snap_file: Option<&'a [u8]>,
    /// The snapshot records, in the order of the files.
    snapshots: Vec<SnapshotRecord>,
    /// The index of the first entry.
    first: u64,
    /// The commit index of the HardState before the current one.
    previous_commit: u64,
    /// Where the entries are, without a gap.
    places: Vec<Place>,
}

/// The record of a raft snapshot that the member has taken, or has received from the leader.
#[derive(Debug, Clone, Copy)]
struct SnapshotRecord {
    index: u64,
    term: u64,
    /// The highest commit index below `index` that the WAL has recorded before.
    commit_before: u64,
}

/// Where an entry lies: the number of the file, and of the unit in it.
#[derive(Debug, Clone, Copy)]
struct Place {
    segment: u32,
    unit: u32,
}

/// A place of the log that cannot be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WalDamage {
    /// The name of the file.
    pub file: String,
    /// Where in the file, in bytes.
    pub at: u64,
    /// Bytes from there on that are not zero: what is not read.
    pub lost: u64,
    /// What is wrong.
    pub flaw: FrameError,
    /// No file comes after it: a crash can have cut off the last write.
    pub is_last: bool,
}

impl fmt::Display for WalDamage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let WalDamage { file, at, flaw, .. } = self;
        write!(f, "{file} is damaged at byte {at}: {flaw}")
    }
}

impl<'a> Wal<'a> {
    /// Reads the files, which must be in the order of their names. Damage ends the reading of a
    /// file, and the next one goes on.
    pub fn read(segments: Vec<Segment<'a>>) -> Wal<'a> {
        let mut log = Wal {
            segments,
            ..Wal::default()
        };
        let mut checksum = None;
        for number in 0..log.segments.len() {
            if let Err((at, flaw)) = log.read_segment(number, &mut checksum) {
                log.note(number, at, flaw);
                checksum = None;
            }
        }
        log
    }

    fn note(&mut self, number: usize, at: usize, flaw: FrameError) {
        let Some(segment) = self.segments.get(number) else {
            return;
        };
        let rest = segment.bytes.get(at..).unwrap_or_default();
        let lost = rest.iter().rposition(|&byte| byte != 0);
        self.damage.push(WalDamage {
            file: segment.name.to_owned(),
            at: at as u64,
            lost: match flaw {
                FrameError::Missing => 0,
                _ => lost.map_or(0, |last| last as u64 + 1),
            },
            flaw,
            is_last: number + 1 == self.segments.len(),
        });
    }

    fn read_segment(
        &mut self,
        number: usize,
        checksum: &mut Option<u32>,
    ) -> Result<(), (usize, FrameError)> {
        let file = self.segments.get(number).map_or(&[][..], |file| file.bytes);
        let mut at = 0;
        while let Some(record) = frame::read(file, at) {
            let record = record.map_err(|flaw| (at, flaw))?;
            if at == 0 && checksum.is_some_and(|so_far| so_far != record.checksum) {
                // Its own records can be verified all the same.
                self.note(number, at, FrameError::Missing);
                *checksum = None;
            }
            verify(&record, checksum).map_err(|flaw| (at, flaw))?;
            self.take(&record, number, at)
                .map_err(|e| (at, FrameError::Unreadable(e)))?;
            at = record.next;
        }
        Ok(())
    }

    fn take(&mut self, record: &WalRecord<'a>, number: usize, at: usize) -> Result<(), WireError> {
        match record.kind {
            RecordType::Metadata => self.metadata = Metadata::read(record.data)?,
            RecordType::HardState => {
                let state = HardState::read(record.data)?;
                self.previous_commit = std::mem::replace(&mut self.hard_state, state).commit;
            }
            RecordType::Snapshot => {
                let [index, term] = RaftEntry::read_snapshot(record.data)?;
                self.snapshot = self.snapshot.max(index);
                // Releases differ in whether the HardState or the snapshot record comes first.
                let commits = [self.hard_state.commit, self.previous_commit];
                let commit_before = commits.into_iter().find(|&commit| commit < index);
                self.snapshots.push(SnapshotRecord {
                    index,
                    term,
                    commit_before: commit_before.unwrap_or(index),
                });
            }
            RecordType::Entry => {
                let place = Place {
                    segment: u32::try_from(number).unwrap_or(u32::MAX),
                    unit: u32::try_from(at / UNIT).unwrap_or(u32::MAX),
                };
                self.put(RaftEntry::read(record.data)?.index, place);
            }
            RecordType::Checksum => {}
        }
        Ok(())
    }

    /// An entry replaces that of the same index and all later ones: those were never committed.
    /// After a gap, where a snapshot came from another member, only what follows is of use.
    fn put(&mut self, index: u64, place: Place) {
        let known = index.checked_sub(self.first).map(usize::try_from);
        match known {
            Some(Ok(before)) if before <= self.places.len() => self.places.truncate(before),
            _ => self.places.clear(),
        }
        if self.places.is_empty() {
            self.first = index;
        }
        self.places.push(place);
    }

    /// Index of the first entry and of the last one; `None` if there are none.
    pub fn range(&self) -> Option<(u64, u64)> {
        let last = (self.places.len() as u64).checked_sub(1)?;
        Some((self.first, self.first.saturating_add(last)))
    }

    /// The entry with this index.
    pub fn entry(&self, index: u64) -> Option<RaftEntry<'a>> {
        let number = usize::try_from(index.checked_sub(self.first)?).ok()?;
        let place = self.places.get(number)?;
        let file = self.segments.get(place.segment as usize)?.bytes;
        let record = frame::read(file, place.unit as usize * UNIT)?.ok()?;
        RaftEntry::read(record.data).ok()
    }

    /// Returns true if the WAL was written by a restore, which records a snapshot in term 1. A new
    /// cluster elects its first leader, and takes snapshots, in later terms.
    pub fn is_restored(&self) -> bool {
        self.snapshots.iter().any(|record| record.term == 1)
    }

    /// Returns the term of the entry with this index, which a snapshot record can also tell.
    pub fn term(&self, index: u64) -> Option<u64> {
        let recorded = self.snapshots.iter().rfind(|record| record.index == index);
        let term = recorded.map(|record| record.term);
        term.or_else(|| self.entry(index).map(|entry| entry.term))
    }

    /// Returns the last entry after `applied` that is valid, if a snapshot from the leader has
    /// superseded the later ones. The commit index then covers entries that were never committed.
    pub fn superseded_after(&self, applied: u64) -> Option<u64> {
        let mut records = self.snapshots.iter();
        let received = records.find(|record| {
            let term = self.entry(record.index).map(|entry| entry.term);
            let is_relevant = record.index > applied && record.index >= self.first;
            is_relevant && record.index <= self.hard_state.commit && term != Some(record.term)
        });
        received.map(|record| record.commit_before)
    }

    /// The entries after the one with this index, in order.
    pub fn after(&self, index: u64) -> impl Iterator<Item = RaftEntry<'a>> + '_ {
        let (first, last) = self.range().unwrap_or((1, 0));
        let from = first.max(index.saturating_add(1));
        (from..=last).filter_map(|index| self.entry(index))
    }

    /// Length of all files in bytes.
    pub fn size(&self) -> u64 {
        let lengths = self.segments.iter().map(|segment| segment.bytes.len());
        lengths.sum::<usize>() as u64
    }

    /// The names of the files.
    pub fn files(&self) -> impl ExactSizeIterator<Item = &'a str> + '_ {
        self.segments.iter().map(|segment| segment.name)
    }
}

/// Verifies the checksum, which goes on from record to record and from file to file. `None` takes
/// any: the files before were removed, or are damaged.
fn verify(record: &WalRecord<'_>, checksum: &mut Option<u32>) -> Result<(), FrameError> {
    let expected = match (record.kind, *checksum) {
        (RecordType::Checksum, None) => record.checksum,
        (RecordType::Checksum, Some(so_far)) => so_far,
        (_, so_far) => crc32c::crc32c_append(so_far.unwrap_or(0), record.data),
    };
    if record.checksum != expected {
        return Err(FrameError::Checksum);
    }
    *checksum = Some(expected);
    Ok(())
}
