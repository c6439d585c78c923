//! Reads the segment files of a WAL as one sequence of raft entries.

use std::fmt;

use super::entry::{HardState, Metadata, RaftEntry};
use super::frame::{self, FrameError, RecordType, UNIT, WalRecord};
use crate::codec::protobuf::WireError;

/// A WAL segment file. Segments are ordered by name.
#[derive(Debug, Clone, Copy)]
pub struct Segment<'a> {
    /// The file name.
    pub name: &'a str,
    /// The file content.
    pub bytes: &'a [u8],
}

/// A parsed WAL.
#[derive(Debug, Clone, Default)]
pub struct Wal<'a> {
    segments: Vec<Segment<'a>>,
    /// The member ID and cluster ID.
    pub metadata: Metadata,
    /// The last HardState.
    pub hard_state: HardState,
    /// The highest index in a snapshot record.
    pub snapshot: u64,
    /// The damaged places, in file order. The rest of a segment after the damage is not read.
    pub damage: Vec<WalDamage>,
    /// The content of the member's newest `.snap` file, if the caller has set it.
    pub snap_file: Option<&'a [u8]>,
    /// The snapshot records, in the order of the files.
    snapshots: Vec<SnapshotRecord>,
    /// The index of the first entry.
    first: u64,
    /// The committed index of the HardState before the current one.
    previous_commit: u64,
    /// The locations of the entries, by consecutive index from `first`.
    locations: Vec<Location>,
}

/// The record of a raft snapshot that the member has taken, or has received from the leader.
#[derive(Debug, Clone, Copy)]
struct SnapshotRecord {
    index: u64,
    term: u64,
    /// The highest committed index below `index` that the WAL has recorded before.
    commit_before: u64,
}

/// The location of an entry: the segment number, and the offset in units of [`UNIT`] bytes.
#[derive(Debug, Clone, Copy)]
struct Location {
    segment: u32,
    unit: u32,
}

/// A damaged place in a WAL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WalDamage {
    /// The name of the segment file.
    pub file: String,
    /// The byte offset in the file.
    pub at: u64,
    /// The number of bytes that were not read: from `at` to the last non-zero byte.
    pub lost: u64,
    /// The kind of damage.
    pub flaw: FrameError,
    /// True in the last segment, where a crash can leave a torn write.
    pub is_last: bool,
}

impl fmt::Display for WalDamage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let WalDamage { file, at, flaw, .. } = self;
        write!(f, "{file} is damaged at byte {at}: {flaw}")
    }
}

impl<'a> Wal<'a> {
    /// Parses the segments, which must be sorted by name. After damage, reading continues with the
    /// next segment.
    pub fn read(segments: Vec<Segment<'a>>) -> Wal<'a> {
        let mut wal = Wal {
            segments,
            ..Wal::default()
        };
        let mut checksum = None;
        for number in 0..wal.segments.len() {
            if let Err((at, flaw)) = wal.read_segment(number, &mut checksum) {
                wal.record_damage(number, at, flaw);
                checksum = None;
            }
        }
        wal
    }

    fn record_damage(&mut self, number: usize, at: usize, flaw: FrameError) {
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
                // The records of this segment can still be verified.
                self.record_damage(number, at, FrameError::Missing);
                *checksum = None;
            }
            verify(&record, checksum).map_err(|flaw| (at, flaw))?;
            self.add_record(&record, number, at)
                .map_err(|e| (at, FrameError::Unreadable(e)))?;
            at = record.next;
        }
        Ok(())
    }

    fn add_record(
        &mut self,
        record: &WalRecord<'a>,
        number: usize,
        at: usize,
    ) -> Result<(), WireError> {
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
                let location = Location {
                    segment: u32::try_from(number).unwrap_or(u32::MAX),
                    unit: u32::try_from(at / UNIT).unwrap_or(u32::MAX),
                };
                self.add_entry(RaftEntry::read(record.data)?.index, location);
            }
            RecordType::Checksum => {}
        }
        Ok(())
    }

    /// Adds an entry. It replaces the entry of the same index and all later ones, which were never
    /// committed. After a gap, left by a snapshot from the leader, the earlier entries are useless.
    fn add_entry(&mut self, index: u64, location: Location) {
        let known = index.checked_sub(self.first).map(usize::try_from);
        match known {
            Some(Ok(before)) if before <= self.locations.len() => self.locations.truncate(before),
            _ => self.locations.clear(),
        }
        if self.locations.is_empty() {
            self.first = index;
        }
        self.locations.push(location);
    }

    /// Returns the indexes of the first and the last entry; `None` if there are no entries.
    pub fn range(&self) -> Option<(u64, u64)> {
        let last = (self.locations.len() as u64).checked_sub(1)?;
        Some((self.first, self.first.saturating_add(last)))
    }

    /// Returns the entry with this index.
    pub fn entry(&self, index: u64) -> Option<RaftEntry<'a>> {
        let number = usize::try_from(index.checked_sub(self.first)?).ok()?;
        let location = self.locations.get(number)?;
        let file = self.segments.get(location.segment as usize)?.bytes;
        let record = frame::read(file, location.unit as usize * UNIT)?.ok()?;
        RaftEntry::read(record.data).ok()
    }

    /// Returns true if the WAL was written by a restore, which records a snapshot in term 1. A new
    /// cluster elects its first leader, and takes snapshots, in later terms.
    pub fn is_restored(&self) -> bool {
        self.snapshots.iter().any(|record| record.term == 1)
    }

    /// Returns the term of the entry with this index, from a snapshot record or from the entry.
    pub fn term(&self, index: u64) -> Option<u64> {
        let recorded = self.snapshots.iter().rfind(|record| record.index == index);
        let term = recorded.map(|record| record.term);
        term.or_else(|| self.entry(index).map(|entry| entry.term))
    }

    /// Returns the last valid entry after `applied`, if a snapshot from the leader has superseded
    /// the later ones. The committed index then covers entries that were never committed.
    pub fn superseded_after(&self, applied: u64) -> Option<u64> {
        let mut records = self.snapshots.iter();
        let received = records.find(|record| {
            let term = self.entry(record.index).map(|entry| entry.term);
            let is_relevant = record.index > applied && record.index >= self.first;
            is_relevant && record.index <= self.hard_state.commit && term != Some(record.term)
        });
        received.map(|record| record.commit_before)
    }

    /// Iterates over the entries after `index`, in order.
    pub fn after(&self, index: u64) -> impl Iterator<Item = RaftEntry<'a>> + '_ {
        let (first, last) = self.range().unwrap_or((1, 0));
        let from = first.max(index.saturating_add(1));
        (from..=last).filter_map(|index| self.entry(index))
    }

    /// Returns the total size of the segments in bytes.
    pub fn size(&self) -> u64 {
        let lengths = self.segments.iter().map(|segment| segment.bytes.len());
        lengths.sum::<usize>() as u64
    }

    /// Iterates over the file names of the segments.
    pub fn files(&self) -> impl ExactSizeIterator<Item = &'a str> + '_ {
        self.segments.iter().map(|segment| segment.name)
    }
}

/// Verifies the rolling CRC, which continues across records and segments. With `None`, any starting
/// value is accepted: the earlier segments were purged or are damaged.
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
