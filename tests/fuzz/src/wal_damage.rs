//! Reading a WAL past damage. The input describes a raft history and the damage to its segments.
//!
//! - Every entry, HardState and snapshot that the reader returns was written as a record, also if
//!   values hold pieces of a WAL.
//! - An entry is found if its record and the record before it are intact.
//! - No entry is lost without a report of damage, unless the WAL looks as if it ended there.
//!
//! Damage that no CRC can reveal is only checked for panics: see [`History::is_deceptive`].

use std::collections::BTreeMap;
use std::ops::Range;

use boltfs::etcd::wal::entry::{EntryData, HardState};
use boltfs::etcd::wal::frame::{RecordType, WalWriter};
use boltfs::etcd::wal::read::{Segment, Wal};
use boltfs::value::codec::protobuf::put_bytes;

use super::input::Input;
use super::proto::{self, encode_numbers};

const MAX_STEPS: usize = 200;
const SECTOR: usize = 512;
/// The index before the first entry: earlier segments were purged.
const START: u64 = 1000;
const MEMBER_ID: u64 = 7;
const CLUSTER_ID: u64 = 9;

/// A record of the WAL, and its place.
struct Record {
    kind: RecordType,
    data: Vec<u8>,
    segment: usize,
    bytes: Range<usize>,
}

/// An entry that was written.
struct Entry {
    index: u64,
    term: u64,
    value: Vec<u8>,
    /// The position in [`History::records`].
    record: usize,
}

/// The records that a raft member writes, in order.
#[derive(Default)]
struct History {
    records: Vec<Record>,
    entries: Vec<Entry>,
    states: Vec<HardState>,
    snapshots: Vec<u64>,
    /// The positions of the records that hold a piece of a WAL.
    containers: Vec<usize>,
    state: HardState,
    last: u64,
    segment: usize,
}

pub fn run(input: &[u8]) {
    verify(input);
}

/// Runs one case. Returns true if the WAL was damaged, and its entries were verified.
pub fn verify(input: &[u8]) -> bool {
    let mut input = Input::new(input);
    let faults: Vec<&[u8]> = (0..input.byte() % 5).map(|_| input.take(5)).collect();
    let mut history = History::new();
    for _ in 0..MAX_STEPS {
        if !input.is_empty() {
            history.step(&mut input);
        }
    }
    let written = history.write();
    let mut damaged = written.clone();
    for fault in faults {
        history.damage(&mut damaged, &mut Input::new(fault));
    }
    let segments = damaged.iter().map(|bytes| Segment { name: "wal", bytes });
    let wal = Wal::read(segments.collect());
    let is_intact = |record: &Record| {
        let before = &written[record.segment];
        let after = &damaged[record.segment];
        after.get(record.bytes.clone()) == before.get(record.bytes.clone())
    };
    let intact: Vec<bool> = history.records.iter().map(is_intact).collect();
    if history.is_deceptive(&written, &damaged, &intact) {
        return false;
    }
    history.verify_nothing_is_invented(&wal);
    history.verify_intact_entries_are_found(&wal, &intact);
    history.verify_losses_are_reported(&wal);
    if damaged == written {
        assert_eq!(wal.damage, []);
    }
    damaged != written
}

fn encode_entry(index: u64, term: u64, value: &[u8]) -> Vec<u8> {
    let mut entry = encode_numbers(&[0, term, index]);
    put_bytes(&mut entry, proto::entry::DATA, value);
    entry
}

/// Returns a piece of another cluster's WAL, with entries from `first` on.
fn foreign_wal(first: u64, term: u64) -> Vec<u8> {
    let mut writer = WalWriter::after(0);
    writer.record(RecordType::Metadata, &encode_numbers(&[70, 90]));
    for index in first..first + 4 {
        writer.record(RecordType::Entry, &encode_entry(index, term, b"foreign"));
        writer.record(RecordType::HardState, &encode_numbers(&[term, 70, index]));
    }
    writer.record(RecordType::Snapshot, &encode_numbers(&[first + 3, term]));
    writer.into_bytes()
}

impl History {
    fn new() -> History {
        let mut history = History { last: START, ..History::default() };
        history.state.term = 2;
        history.state.commit = START;
        history.start_segment();
        history
    }

    fn push(&mut self, kind: RecordType, data: Vec<u8>) {
        self.records.push(Record { kind, data, segment: self.segment, bytes: 0..0 });
    }

    fn start_segment(&mut self) {
        self.push(RecordType::Checksum, Vec::new());
        self.push(RecordType::Metadata, encode_numbers(&[MEMBER_ID, CLUSTER_ID]));
        self.save_state();
    }

    fn save_state(&mut self) {
        let HardState { term, vote, commit } = self.state;
        self.push(RecordType::HardState, encode_numbers(&[term, vote, commit]));
        self.states.push(self.state);
    }

    fn append(&mut self, value: Vec<u8>) {
        self.last += 1;
        let index = self.last;
        let term = self.state.term;
        let record = self.records.len();
        self.push(RecordType::Entry, encode_entry(index, term, &value));
        self.entries.push(Entry { index, term, value, record });
    }

    fn step(&mut self, input: &mut Input<'_>) {
        let kind = input.byte();
        let number = input.byte();
        let uncommitted = u64::from(number) % (self.last - self.state.commit + 1);
        match kind % 16 {
            0..4 => self.append(input.take(usize::from(number % 16)).to_vec()),
            4..6 => self.append(vec![kind / 16; usize::from(number) * 8]),
            6..8 => self.append_piece(kind / 16, number),
            8..13 => {
                self.state.commit = self.last - uncommitted / 2;
                self.save_state();
            }
            13 => {
                // A new leader replaces entries that are not committed.
                self.state.term += 1;
                self.last -= uncommitted;
                self.append(Vec::new());
                self.save_state();
            }
            14 => {
                let commit = self.state.commit;
                let entry = self.entries.iter().rfind(|entry| entry.index == commit);
                let term = entry.map_or(2, |entry| entry.term);
                self.push(RecordType::Snapshot, encode_numbers(&[commit, term]));
                self.snapshots.push(commit);
            }
            _ if number.is_multiple_of(4) => {
                self.segment += 1;
                self.start_segment();
            }
            _ => self.save_state(),
        }
    }

    /// Appends a value that holds a piece of a WAL, in half of the cases aligned like real records.
    fn append_piece(&mut self, kind: u8, number: u8) {
        let term = self.state.term;
        let piece = match kind % 4 {
            0 => foreign_wal(1, 2),
            1 => foreign_wal(START * 1000, term + u64::from(number % 2)),
            2 => foreign_wal(self.last - u64::from(number % 4), 1),
            _ => {
                let own = self.write().swap_remove(0);
                own[..own.len().min(usize::from(number) * 8)].to_vec()
            }
        };
        let mut shifts: Vec<Vec<u8>> =
            (0..8).map(|shift| [&[b'x'; 8][..shift], &piece].concat()).collect();
        // The length field, the type, a CRC that usually takes 5 bytes, and the length of the data.
        let is_aligned = |value: &Vec<u8>| {
            let data = encode_entry(self.last + 1, term, value);
            let mut field = Vec::new();
            put_bytes(&mut field, proto::record::DATA, &data);
            (8 + field.len() - piece.len()) % 8 == 0
        };
        let aligned = if kind < 8 { shifts.iter().position(is_aligned) } else { None };
        self.containers.push(self.records.len());
        self.append(shifts.swap_remove(aligned.unwrap_or(usize::from(number % 8))));
    }

    /// Returns the segments, preallocated with zeros, and notes the place of each record.
    fn write(&mut self) -> Vec<Vec<u8>> {
        let mut files = Vec::new();
        let mut checksum = 0;
        for records in self.records.chunk_by_mut(|a, b| a.segment == b.segment) {
            let mut writer = WalWriter::after(checksum);
            for record in &records[1..] {
                writer.record(record.kind, &record.data);
            }
            checksum = writer.checksum();
            let mut file = writer.into_bytes();
            let mut at = 0;
            for record in records {
                let len = u32::from_le_bytes(*file[at..].first_chunk().unwrap());
                record.bytes = at..at + 8 + (len as usize).next_multiple_of(8);
                at = record.bytes.end;
            }
            file.resize(at + SECTOR, 0);
            files.push(file);
        }
        files
    }

    /// Applies one fault, at a place inside a record.
    fn damage(&self, files: &mut [Vec<u8>], fault: &mut Input<'_>) {
        let kind = fault.byte();
        let size = usize::from(fault.byte());
        let record = &self.records[usize::from(fault.byte()) % self.records.len()];
        let file = &mut files[record.segment];
        let start = record.bytes.start;
        let len = file.len();
        let at = start + fault.u16() % record.bytes.len();
        let mut fill = |from: usize, count: usize, byte: u8| {
            file[from.min(len)..(from + count).min(len)].fill(byte);
        };
        match kind % 8 {
            0 => fill(start, 8 + size, 0),
            1 => fill(at, size * 4, 0),
            2 => fill(at / SECTOR * SECTOR, SECTOR * (1 + size % 4), 0),
            3 => fill(at, size, kind),
            4 => file.truncate(at),
            kind => {
                let at = if kind == 5 { start + size % 16 } else { at };
                if let Some(byte) = file.get_mut(at) {
                    *byte ^= 1 << (size / 32);
                }
            }
        }
    }

    /// Returns true if the damage has changed the length or type of a record to another possible
    /// value, since the CRC covers neither, or has hidden the start of a value that holds a WAL.
    fn is_deceptive(&self, written: &[Vec<u8>], damaged: &[Vec<u8>], intact: &[bool]) -> bool {
        let head = |record: &Record, len: usize| {
            let bytes = record.bytes.start..record.bytes.start + len;
            [written, damaged].map(|files| files[record.segment].get(bytes.clone()))
        };
        // A record starts with a length field of 8 bytes, a protobuf tag, and its type (1 to 5).
        let is_reframed = |record: &Record| match head(record, 10) {
            [Some(before), Some(after)] => {
                before != after && (1..=5).contains(&after[9]) && after[..8] != [0; 8]
            }
            _ => false,
        };
        let is_exposed = |&n: &usize| {
            if intact[n - 2] && intact[n - 1] && intact[n] {
                return false;
            }
            let [before, after] = head(&self.records[n], 24);
            before != after || !self.has_only_fault(n, intact)
        };
        self.records.iter().any(is_reframed) || self.containers.iter().any(is_exposed)
    }

    fn has_only_fault(&self, record: usize, intact: &[bool]) -> bool {
        (0..self.records.len()).all(|n| intact[n] || n == record)
    }

    fn verify_nothing_is_invented(&self, wal: &Wal<'_>) {
        let mut previous = 0;
        for found in wal.all_entries() {
            let is_same = |entry: &Entry| {
                (entry.index, entry.term) == (found.index, found.term)
                    && found.content == EntryData::Request(&entry.value)
            };
            assert!(self.entries.iter().any(is_same), "invented: {found:?}");
            assert!(found.index > previous, "out of order: {found:?}");
            assert_eq!(wal.entry(found.index), Some(found));
            previous = found.index;
        }
        let state = wal.hard_state;
        assert!(state == HardState::default() || self.states.contains(&state), "{state:?}");
        assert!(wal.snapshot == 0 || self.snapshots.contains(&wal.snapshot), "{}", wal.snapshot);
        assert!(matches!(
            (wal.metadata.member, wal.metadata.cluster),
            (0, 0) | (MEMBER_ID, CLUSTER_ID)
        ));
    }

    /// Returns the entries that no later leader has replaced, by index.
    fn final_entries(&self) -> BTreeMap<u64, &Entry> {
        let mut entries = BTreeMap::new();
        for entry in &self.entries {
            entries.split_off(&entry.index);
            entries.insert(entry.index, entry);
        }
        entries
    }

    fn verify_intact_entries_are_found(&self, wal: &Wal<'_>, intact: &[bool]) {
        for entry in self.final_entries().into_values() {
            // The reader drops entries that a new leader may have replaced inside the damage.
            let next_damage = intact[entry.record..].iter().position(|is_intact| !is_intact);
            let may_be_replaced = next_damage.is_some() && entry.term != self.state.term;
            if intact[entry.record - 1] && intact[entry.record] && !may_be_replaced {
                let found = wal.entry(entry.index).map(|found| found.term);
                assert_eq!(found, Some(entry.term), "entry {} is intact", entry.index);
            }
        }
    }

    fn verify_losses_are_reported(&self, wal: &Wal<'_>) {
        let last = wal.last_entry().map_or(0, |entry| entry.index);
        let last_read = wal.last_entry().and_then(|found| {
            self.entries.iter().find(|entry| (entry.index, entry.term) == (last, found.term))
        });
        let last_read = last_read.map_or(0, |entry| entry.record);
        for entry in self.final_entries().into_values() {
            let found = wal.entry(entry.index).map(|found| found.term);
            if entry.record <= last_read && found != Some(entry.term) {
                assert_eq!(found, None, "a replaced entry {} is back", entry.index);
                assert_ne!(wal.damage, [], "entry {} is lost without a report", entry.index);
            }
        }
    }
}
