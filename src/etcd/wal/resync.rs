//! Finds the next valid `walpb.Record` after a damaged place in a WAL segment.
//!
//! A record stores the rolling CRC after its own data. So the CRC that one record *stores* verifies
//! the next record, whatever lies before the two. The first record of such a pair is not verified
//! itself, and is dropped.

use super::entry::{HardState, RaftEntry};
use super::frame::{self, RecordType, UNIT, WalRecord};

/// The search may compute the CRC of this many times the size of a segment. A genuine segment needs
/// less than its size; a crafted one could need the square of it.
const CRC_BUDGET: usize = 4;
/// A disk writes a sector of this size completely or not at all.
const SECTOR: usize = 512;

/// The search for valid records in one segment.
pub(super) struct RecordSearch<'a> {
    file: &'a [u8],
    /// The offset after the last byte that is not zero.
    pub end: usize,
    /// The number of bytes that may still be checksummed. The search gives up if it needs more.
    budget: usize,
}

/// A record at which reading can continue.
#[derive(Clone, Copy)]
pub(super) struct Resume {
    /// The offset of the record.
    pub at: usize,
    /// The rolling CRC before the record.
    pub checksum_before: u32,
}

/// The last committed entry before a damaged place.
#[derive(Clone, Copy)]
pub(super) struct LastCommitted {
    pub index: u64,
    pub term: u64,
}

/// Returns true if etcd can have written `record` in the middle of a segment, after `committed`.
/// The index of an entry must be below `index_limit`.
pub(super) fn can_follow(
    record: &WalRecord<'_>,
    committed: LastCommitted,
    index_limit: u64,
) -> bool {
    match record.kind {
        RecordType::Entry => RaftEntry::read(record.data).is_ok_and(|new| {
            new.index > committed.index && new.index < index_limit && new.term >= committed.term
        }),
        RecordType::HardState => HardState::from_bytes(record.data)
            .is_ok_and(|state| state.commit >= committed.index && state.term >= committed.term),
        RecordType::Snapshot => true,
        // The metadata follows the CRC record at the start of a segment.
        RecordType::Metadata | RecordType::Checksum => false,
    }
}

impl<'a> RecordSearch<'a> {
    /// Prepares the search. `file` is known to have only zeros from `written` on.
    pub fn new(file: &'a [u8], written: usize) -> RecordSearch<'a> {
        RecordSearch {
            file,
            end: end_of_data(file.get(..written).unwrap_or(file)),
            budget: file.len().saturating_mul(CRC_BUDGET),
        }
    }

    /// Returns the first verified record after the offset `damage_at` that `is_plausible` accepts.
    pub fn resume_after(
        &mut self,
        damage_at: usize,
        is_plausible: impl Fn(&WalRecord<'a>) -> bool,
    ) -> Option<Resume> {
        // All later bytes are the value of that record, which can hold a piece of another WAL.
        if frame::is_cut(self.file, damage_at) {
            return None;
        }
        let cost = self.cost_of_failed_read(damage_at)?;
        self.budget = self.budget.checked_sub(cost)?;

        let mut at = damage_at;
        while at < self.end {
            let Some(first) = frame::read_canonical(self.file, at) else {
                at += UNIT;
                continue;
            };
            if let Some(second) = frame::read_canonical(self.file, first.next) {
                self.budget = self.budget.checked_sub(second.data.len())?;
                let checksum = crc32c::crc32c_append(first.checksum, second.data);
                if checksum == second.checksum && is_plausible(&second) {
                    return Some(Resume {
                        at: first.next,
                        checksum_before: first.checksum,
                    });
                }
            }
            // A value can hold a piece of another WAL, so the damaged record is not searched.
            at = if at == damage_at {
                first.next
            } else {
                at + UNIT
            };
        }
        None
    }

    /// Returns the number of bytes that the reader may have parsed and checksummed before it
    /// rejected the record at `damage_at`. Returns `None` if the file ends before the length.
    ///
    /// Reading can resume inside these bytes. If they were not charged to the budget, a segment of
    /// many damaged records that each claim the rest of the file would take quadratic time.
    fn cost_of_failed_read(&self, damage_at: usize) -> Option<usize> {
        let rest = self.file.get(damage_at..)?;
        // The low half of the length field suffices for a segment below 4 GiB.
        let claimed_len = u32::from_le_bytes(*rest.first_chunk()?) as usize;
        // The reader rejects a record that is longer than the file without parsing it.
        Some(if claimed_len <= rest.len() {
            claimed_len
        } else {
            0
        })
    }

    /// Returns an upper bound for the number of raft entries in the bytes `from..to`.
    pub fn max_entries(&self, from: usize, to: usize) -> u64 {
        // The length field, and two units for the record around an entry without data.
        const SMALLEST_ENTRY: usize = 3 * UNIT;
        match frame::read_canonical(self.file, from) {
            Some(record) if record.next >= to => u64::from(record.kind == RecordType::Entry),
            _ => to.saturating_sub(from).div_ceil(SMALLEST_ENTRY) as u64,
        }
    }

    /// Returns true if the record at `at` looks like an interrupted write, by etcd's rule: the file
    /// ends inside the record, or the part of the record in one sector is all zeros.
    pub fn looks_torn(&self, at: usize) -> bool {
        let Some(next) = frame::extent(self.file, at) else {
            return self.file.len() < at + UNIT;
        };
        let Some(record) = self.file.get(at + UNIT..next) else {
            return true;
        };
        let in_first = (SECTOR - (at + UNIT) % SECTOR).min(record.len());
        let (first, rest) = record.split_at(in_first);
        [first]
            .into_iter()
            .chain(rest.chunks(SECTOR))
            .any(|part| part.iter().all(|&byte| byte == 0))
    }
}

/// Returns the offset after the last byte of `bytes` that is not zero.
fn end_of_data(bytes: &[u8]) -> usize {
    static ZEROS: [u8; 4096] = [0; 4096];
    let last = bytes
        .chunks(ZEROS.len())
        .enumerate()
        .rev()
        .find(|(_, block)| !ZEROS.starts_with(block));
    last.map_or(0, |(number, block)| {
        let within = block.iter().rposition(|&byte| byte != 0);
        number * ZEROS.len() + within.map_or(0, |last| last + 1)
    })
}
