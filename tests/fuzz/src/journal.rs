//! Journals. Any bytes can be read and replayed without a panic. A mount's journal restores its
//! edits after a kill. Truncation or corruption loses only the later records, and is detected.
//! Each journal is also merged and committed as an undo record.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use boltfs::bolt::{self, CommitOptions, Map, OpenOptions, Snapshot};
use boltfs::etcd::program::Etcd;
use boltfs::fs::journal::{DirKey, Journal, JournalReader, Op, Origin};
use boltfs::fs::overlay::ChangeFilter;
use boltfs::fs::vfs::{Vfs, VfsOptions};
use boltfs::store::undo::delta::Delta;
use boltfs::store::undo::merge::DeletedMoves;
use boltfs::store::undo::plan::UndoPlan;

use super::common::disk::MemDisk;
use super::common::journal::{MemJournal, Shared};
use super::common::read::read_at_most;
use super::edits::Mounted;
use super::input::Input;
use super::mutant::{self, FIXTURES};

/// The largest file that a replay may create here. A real mount allows 2 GiB, and allocates it.
const MAX_FILE_LEN: u64 = 1 << 20;
/// The length of a journal without records.
const HEADER_LEN: usize = 48;

/// The damage that is done to a journal.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Damage {
    Truncated,
    Extended,
    /// The bits of one byte are flipped.
    Flipped,
    None,
}

pub fn run(input: &[u8]) {
    let mut input = Input::new(input);
    match input.byte() % 4 {
        0 => {
            replay(&mount(1), input.rest());
        }
        1 => replay_raw_records(&mut input),
        2 => damage_and_replay(&mut input),
        _ => kill_and_replay(&mut input),
    }
}

fn mount(which: u8) -> Vfs {
    let file = FIXTURES[usize::from(which) % FIXTURES.len()].bytes.to_vec();
    let snapshot =
        Snapshot::open(Map::from(file), OpenOptions::default()).expect("a fixture that opens");
    let mut options = VfsOptions::of_file(0, 0, 0o644, UNIX_EPOCH);
    Arc::make_mut(&mut options.view).raw = which & 0x80 != 0;
    Arc::make_mut(&mut options.view).program = Etcd::of(&snapshot);
    Vfs::new(snapshot, options)
}

/// Reads a journal to its end. Returns its operations, and the length of its valid part.
fn read(journal: &[u8]) -> (Vec<Op<'_>>, u64) {
    let Some(mut reader) = JournalReader::new(journal) else {
        return (Vec::new(), 0);
    };
    let ops = reader.by_ref().collect();
    assert!(reader.next().is_none(), "the reader is fused");
    assert_eq!(reader.valid_len() + reader.rest(), journal.len() as u64);
    (ops, reader.valid_len())
}

/// Replays a journal as a recovery does, and then discards the edits. Returns the changes that were
/// pending, or `None` if the journal was skipped or refused.
fn replay(vfs: &Vfs, journal: &[u8]) -> Option<Vec<String>> {
    undo(vfs, journal);
    let (ops, _) = read(journal);
    let is_too_long = |op: &Op<'_>| match op {
        Op::Write { offset, data, .. } => offset.saturating_add(data.len() as u64) > MAX_FILE_LEN,
        Op::Resize { size, .. } => *size > MAX_FILE_LEN,
        _ => false,
    };
    let is_write = |op: &&Op<'_>| matches!(op, Op::Write { .. } | Op::Resize { .. });
    if ops.iter().filter(is_write).count() > 64 || ops.iter().any(is_too_long) {
        return None;
    }
    let mut reader = JournalReader::new(journal)?;
    let replayed = vfs.replay(&mut reader);
    let pending = pending_lines(vfs);
    vfs.discard().unwrap();
    assert_eq!(pending_lines(vfs), Some(Vec::new()));
    replayed.ok().and(pending)
}

/// Merges and commits the undo record that has `journal`, an empty path, and no bucket fingerprints.
fn undo(vfs: &Vfs, journal: &[u8]) {
    let mut record = [b"boltfs undo 1\0\0\0", journal, &[0], &1_u32.to_le_bytes()].concat();
    record.extend(checksum(&record).to_le_bytes());
    let Some(delta) = Delta::parse(record.into()) else {
        return;
    };
    let base = vfs.snapshot();
    let plan = UndoPlan::new(delta, base, DeletedMoves::Conflict);
    plan.conflicts().chain(plan.kept_sequences()).for_each(drop);
    // A forged record may be refused.
    let _ = plan.for_each_change(&vfs.options().view, &mut |_| {});
    let disk = MemDisk::new(base.map().to_vec());
    let _ = bolt::commit(&disk, base, None, plan.changes(), &CommitOptions::default());
}

fn pending_lines(vfs: &Vfs) -> Option<Vec<String>> {
    let mut lines = Vec::new();
    let listed = vfs.pending(ChangeFilter::All, &mut |change| {
        lines.push(format!("{} {:?}", change.pending, change.new))
    });
    listed.ok().map(|()| lines)
}

fn start_journal(vfs: &Vfs) -> (Arc<MemDisk>, Journal) {
    let disk = Arc::<MemDisk>::default();
    let origin = Origin::of(vfs.snapshot().meta(), vfs.options().view.raw);
    let journal = Journal::start(Box::new(Shared::from(disk.clone())), origin)
        .expect("the in-memory disk does not fail");
    (disk, journal)
}

/// Replays records with arbitrary payloads and valid checksums.
fn replay_raw_records(input: &mut Input<'_>) {
    let vfs = mount(input.byte());
    let (disk, _) = start_journal(&vfs);
    let mut journal = disk.bytes();
    while !input.is_empty() && journal.len() < 100_000 {
        let len = usize::from(input.byte());
        let payload = input.take(len);
        journal.extend_from_slice(&(payload.len() as u32).to_le_bytes());
        journal.extend_from_slice(&checksum(payload).to_le_bytes());
        journal.extend_from_slice(payload);
    }
    replay(&vfs, &journal);
}

/// Returns the CRC-32 that a record stores.
fn checksum(bytes: &[u8]) -> u32 {
    const POLYNOMIAL: u32 = 0xedb8_8320;
    let mut crc = u32::MAX;
    for &byte in bytes {
        crc ^= u32::from(byte);
        for _ in 0..8 {
            crc = if crc & 1 == 1 { (crc >> 1) ^ POLYNOMIAL } else { crc >> 1 };
        }
    }
    !crc
}

/// Writes operations and reads them back. Then truncates, extends or corrupts the journal, which
/// must keep all earlier operations.
fn damage_and_replay(input: &mut Input<'_>) {
    let vfs = mount(input.byte());
    let choice = input.byte();
    let damage = match choice % 4 {
        0 => Damage::Truncated,
        1 => Damage::Extended,
        2 => Damage::Flipped,
        _ => Damage::None,
    };
    let at = input.u16();
    let (disk, mut journal) = start_journal(&vfs);
    let mut ops = Vec::new();
    let mut ends = Vec::new();
    while !input.is_empty() && ops.len() < 64 {
        let op = decode_operation(input);
        journal.append(std::slice::from_ref(&op)).expect("the in-memory disk does not fail");
        ops.push(op);
        ends.push(journal.end());
    }
    let mut bytes = disk.bytes();
    let (read_back, end) = read(&bytes);
    assert_eq!((&read_back, end), (&ops, journal.end()));

    let at = HEADER_LEN + at % (bytes.len() - HEADER_LEN + 1);
    match damage {
        Damage::Truncated => bytes.truncate(at),
        Damage::Extended => bytes.extend_from_slice(&ops.len().to_le_bytes()),
        Damage::Flipped => match bytes.get_mut(at) {
            Some(byte) => *byte ^= choice | 4,
            None => bytes.push(choice),
        },
        Damage::None => {}
    }

    let intact = match damage {
        Damage::Truncated | Damage::Flipped => {
            ends.iter().take_while(|&&end| end <= at as u64).count()
        }
        Damage::Extended | Damage::None => ops.len(),
    };
    let (found, _) = read(&bytes);
    assert!(found.len() >= intact && found[..intact] == ops[..intact]);
    assert!(
        damage == Damage::Flipped || found.len() == intact,
        "{} operations of {intact}",
        found.len()
    );
    verify_rest(&bytes, damage, at, &ops, &ends);
    replay(&vfs, &bytes);
}

/// Asserts that a corrupted record is reported as damage, and that the search finds the later
/// records.
fn verify_rest(bytes: &[u8], damage: Damage, at: usize, ops: &[Op<'_>], ends: &[u64]) {
    let Some(mut reader) = JournalReader::new(bytes) else {
        return;
    };
    reader.by_ref().for_each(drop);
    let damaged = reader.is_damaged();
    let found: Vec<_> = reader.search_rest().collect();
    assert!(damaged || found.is_empty());
    let number = ends.iter().take_while(|&&end| end <= at as u64).count();
    if damage == Damage::Flipped && number + 1 < ops.len() {
        assert!(damaged, "operation {number} of {} is altered", ops.len());
        assert_eq!(found.last(), ops.last());
        let start = if number == 0 { HEADER_LEN as u64 } else { ends[number - 1] };
        // If the length field is intact, the search finds exactly the later records.
        if at as u64 >= start + 4 {
            assert_eq!(found, ops[number + 1..]);
        }
    } else if damage == Damage::None {
        assert!(!damaged);
    }
}

fn decode_operation(input: &mut Input<'_>) -> Op<'static> {
    let code = input.byte();
    let place = |input: &mut Input<'_>| {
        let dir = u64::from(input.byte() % 8);
        let len = usize::from(input.byte() % 32);
        let key = match input.take(len) {
            [] => b"key-001".to_vec(),
            key => key.to_vec(),
        };
        DirKey { dir, key: Cow::Owned(key) }
    };
    let at = place(input);
    match code % 11 {
        0 => Op::Directory { at, number: input.byte().into() },
        1 => Op::Create { at },
        2 => Op::Mkdir { at },
        3 => Op::Unlink { at },
        4 => Op::Rmdir { at },
        5 => Op::Rename { from: at, to: place(input), exchange: code & 0x80 != 0 },
        6 | 7 => {
            let offset = input.u16() as u64;
            let len = usize::from(input.byte());
            let times = if code == 0xff { 300 } else { 1 };
            Op::Write { at, offset, data: Cow::Owned(input.take(len).repeat(times)) }
        }
        8 => Op::Resize { at, size: input.u16() as u64 },
        9 => Op::Sequence { at, sequence: u64::from(input.u32()) << (code % 32) },
        _ => Op::Commit { txid: input.byte().into(), checksum: input.u32().into() },
    }
}

/// Asserts that the edits of a killed mount are pending again after a replay.
fn kill_and_replay(input: &mut Input<'_>) {
    let file = mutant::database(input);
    let Ok(base) = Snapshot::open(Map::from(file), OpenOptions::default()) else {
        return;
    };
    let Some(before) = read_at_most(&base, 4000) else {
        return;
    };
    let flags = input.byte();
    let mut mounted = Mounted::new(base.clone(), &before, flags & 1 == 0);
    let storage = MemJournal::default();
    mounted.vfs.keep_journal(Box::new(storage.clone()), None);
    for _ in 0..flags >> 4 {
        mounted.edit(input);
    }
    let Some(journal) = storage.disk() else {
        return;
    };
    let journal = journal.bytes();
    let again = Vfs::new(base, mounted.vfs.options().clone());
    let mut reader = JournalReader::new(&journal).expect("a journal starts with its header");
    if let Err((number, e)) = again.replay(&mut reader) {
        panic!("operation {number} of the journal: {e}");
    }
    assert_eq!(reader.rest(), 0, "all of the journal was read");
    assert_eq!(pending_lines(&mounted.vfs), pending_lines(&again));
}
