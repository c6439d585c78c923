use std::borrow::Cow;
use std::io;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use super::reader::USUAL_PAYLOAD;
use super::record::{HEADER, PayloadReader};
use super::writer::MAX_INLINE;
use super::*;
use crate::bolt::{DbFile, Disk, Map};
use crate::splitmix::Rng;

/// A disk in memory that refuses to grow past a limit.
#[derive(Clone)]
struct Memory {
    bytes: Arc<Mutex<Vec<u8>>>,
    limit: usize,
}

impl Memory {
    fn with_limit(limit: usize) -> Memory {
        Memory { bytes: Arc::default(), limit }
    }
}

impl Disk for Memory {
    fn size(&self) -> io::Result<u64> {
        Ok(self.bytes.lock().len() as u64)
    }
    fn read_exact_at(&self, _: &mut [u8], _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        let mut bytes = self.bytes.lock();
        let offset = offset as usize;
        if offset >= self.limit {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let end = (offset + buf.len()).min(self.limit);
        let len = bytes.len().max(end);
        bytes.resize(len, 0);
        bytes[offset..end].copy_from_slice(&buf[..end - offset]);
        if end == self.limit { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }
    fn set_len(&self, len: u64) -> io::Result<()> {
        self.bytes.lock().resize(len as usize, 0);
        Ok(())
    }
    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
    fn map(&self) -> io::Result<Map> {
        Ok(self.bytes.lock().clone().into())
    }
}

fn ops() -> Vec<Op<'static>> {
    let at = || DirKey { dir: 300, key: Cow::Borrowed(b"8e9e05c52164694d") };
    let write = |len| Op::Write { at: at(), offset: 1 << 40, data: vec![7; len].into() };
    vec![
        Op::Directory { at: at(), number: 301 },
        Op::Create { at: at() },
        Op::Mkdir { at: at() },
        Op::Unlink { at: at() },
        Op::Rmdir { at: at() },
        Op::Rename { from: at(), to: at(), exchange: false },
        Op::Rename { from: at(), to: at(), exchange: true },
        write(0),
        write(5),
        write(MAX_INLINE + 1),
        Op::Resize { at: at(), size: 0 },
        Op::Sequence { at: at(), sequence: u64::MAX },
        Op::Stored { at: at(), mark: mark(&vec![7; 2 << 20]) },
        Op::Commit { txid: 3, checksum: u64::MAX },
        Op::Bytes { offset: u64::MAX, mark: mark(b"page") },
    ]
}

/// The operations of one append are read completely or not at all.
#[test]
fn operations_of_one_record_are_not_torn_apart() {
    let appended = ops();
    let memory = Memory::with_limit(usize::MAX);
    let mut journal = Journal::start(Box::new(memory.clone()), ORIGIN).unwrap();
    let mut ends = vec![(HEADER, 0)];
    for record in appended.chunks(5) {
        journal.append(record).unwrap();
        let (_, count) = ends[ends.len() - 1];
        ends.push((journal.end() as usize, count + record.len()));
    }
    let bytes = memory.bytes.lock().clone();
    for cut in (HEADER..bytes.len()).step_by(701).chain([bytes.len()]) {
        let (_, count) = ends.iter().rfind(|(end, _)| *end <= cut).unwrap();
        let reader = read_to_end(&bytes[..cut]);
        assert!(reader.again().eq(appended[..*count].iter().cloned()), "at {cut}");
        assert!(!reader.is_damaged(), "at {cut}");
    }
    let mut damaged = bytes.clone();
    damaged[HEADER + 8] ^= 1;
    let found: Vec<_> = read_to_end(&damaged).search_rest().collect();
    assert_eq!(found, appended[5..]);
}

#[test]
fn different_values_have_different_marks() {
    let long = vec![7; 3 << 20];
    let mut other = long.clone();
    other[2 << 20] = 0;
    other[(3 << 20) - 1] = 8;
    let values: [&[u8]; 6] = [b"", b"\0", b"AAAA", b"BBBB", &long, &other];
    let marks: std::collections::BTreeSet<_> = values.iter().map(|value| mark(value)).collect();
    assert_eq!(marks.len(), values.len());
}

const ORIGIN: Origin = Origin {
    txid: 9,
    checksum: 0x1234_5678_9abc_def0,
    raw: true,
    objects: 3,
    values: crate::value::editable::Values::All,
    int: true,
    times: true,
    bump: MAX_BUMP,
};

/// Appends each operation as a record of its own.
fn append_each(journal: &mut Journal, ops: &[Op<'_>]) {
    for op in ops {
        journal.append(std::slice::from_ref(op)).unwrap();
    }
}

/// Returns the bytes of a journal of [`ops`].
fn journal_bytes() -> Vec<u8> {
    let memory = Memory::with_limit(usize::MAX);
    let mut journal = Journal::start(Box::new(memory.clone()), ORIGIN).unwrap();
    append_each(&mut journal, &ops());
    let bytes = memory.bytes.lock().clone();
    assert_eq!(bytes.len() as u64, journal.end());
    bytes
}

#[test]
fn appended_operations_are_read_back() {
    let bytes = journal_bytes();
    let mut reader = JournalReader::new(&bytes).unwrap();
    assert_eq!(reader.origin(), ORIGIN);
    assert_eq!(reader.by_ref().collect::<Vec<_>>(), ops());
    assert_eq!((reader.valid_len(), reader.rest()), (bytes.len() as u64, 0));
}

#[test]
fn a_journal_cut_anywhere_loses_only_the_record_that_is_cut() {
    let bytes = journal_bytes();
    let ends = &record_ends(&bytes)[1..];
    for len in (0..ends[8] + 20).chain([bytes.len() - 1]) {
        let whole = ends.iter().filter(|&&end| end <= len).count();
        match JournalReader::new(&bytes[..len]) {
            None => assert!(len < HEADER),
            Some(reader) => assert_eq!(reader.collect::<Vec<_>>(), ops()[..whole]),
        }
    }
}

#[test]
fn a_flipped_bit_ends_the_journal_before_its_record() {
    let bytes = journal_bytes();
    let mut first = JournalReader::new(&bytes).unwrap();
    first.next();
    let first_end = first.valid_len() as usize;
    for bit in 0..first_end * 8 {
        let mut bytes = bytes.clone();
        bytes[bit / 8] ^= 1 << (bit % 8);
        let unused = (44..48).contains(&(bit / 8));
        match JournalReader::new(&bytes) {
            None => assert!(bit / 8 < 44),
            Some(reader) => assert_eq!(reader.count(), if unused { ops().len() } else { 0 }),
        }
    }
}

/// Returns the end offsets of the header and of each record.
fn record_ends(bytes: &[u8]) -> Vec<usize> {
    let mut reader = JournalReader::new(bytes).unwrap();
    let mut ends = vec![HEADER];
    while reader.next().is_some() {
        ends.push(reader.valid_len() as usize);
    }
    ends
}

/// Returns a reader that has consumed all valid records of `bytes`.
fn read_to_end(bytes: &[u8]) -> JournalReader<'_> {
    let mut reader = JournalReader::new(bytes).unwrap();
    reader.by_ref().for_each(drop);
    reader
}

// Proves T24.
#[test]
fn all_records_after_a_damaged_one_are_found() {
    let bytes = journal_bytes();
    let ops = ops();
    let ends = record_ends(&bytes);
    for (number, record) in ends.windows(2).enumerate() {
        let start = record[0];
        let end = record[1];
        for at in (start..end).step_by(1 + (end - start) / 50) {
            let mut bytes = bytes.clone();
            bytes[at] ^= 0x10;
            let reader = read_to_end(&bytes);
            assert_eq!(reader.valid_len(), start as u64);
            let found: Vec<_> = reader.search_rest().collect();
            // An excessive length in the last record looks like a truncation.
            let is_long = number + 1 == ops.len() && at < start + 4;
            assert_eq!(reader.is_damaged(), !is_long, "record {number}, byte {at}");
            assert_eq!(found, ops[number + 1..], "record {number}, byte {at}");
        }
    }
}

// Proves T36.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_torn_write_is_not_damage() {
    let bytes = journal_bytes();
    let ends = record_ends(&bytes);
    let cuts = (HEADER..ends[9] + 20).chain(ends[9]..bytes.len());
    for cut in cuts.step_by(7).chain([bytes.len()]) {
        assert!(!read_to_end(&bytes[..cut]).is_damaged(), "cut at {cut}");
        let mut torn = bytes[..cut].to_vec();
        torn.resize(bytes.len() + 5000, 0);
        assert!(!read_to_end(&torn).is_damaged(), "zeros from {cut} on");
    }
    // The data of a long write comes before its record.
    let mut torn = bytes[..ends[9]].to_vec();
    torn.resize(torn.len() + 30, 0);
    torn.resize(torn.len() + 100_000, b'x');
    assert!(!read_to_end(&torn).is_damaged());
}

/// An unknown operation with a correct checksum comes from a later version of boltfs.
#[test]
fn an_unknown_operation_is_damage() {
    let mut bytes = journal_bytes();
    let payload = b"\x7fnew";
    bytes.extend_from_slice(&(payload.len() as u32).to_le_bytes());
    bytes.extend_from_slice(&crc32fast::hash(payload).to_le_bytes());
    bytes.extend_from_slice(payload);
    assert!(read_to_end(&bytes).is_damaged());
}

/// Arbitrary file content does not hide later records, even unusually long ones.
#[test]
#[ignore = "slow: scripts/test --all"]
fn random_content_does_not_hide_later_records() {
    let place = || DirKey { dir: 0, key: Cow::Borrowed(b"k") };
    let mut rng = Rng::new(1);
    let mut write = |len| Op::Write { at: place(), offset: 0, data: rng.bytes(len).into() };
    let first = write(1 << 20);
    for later in [(0..40).map(|_| write(1 << 20)).collect(), vec![write(USUAL_PAYLOAD + 1)]] {
        let memory = Memory::with_limit(usize::MAX);
        let mut journal = Journal::start(Box::new(memory.clone()), ORIGIN).unwrap();
        journal.append(std::slice::from_ref(&first)).unwrap();
        append_each(&mut journal, &later);
        let mut bytes = memory.bytes.lock().clone();
        bytes[HEADER] ^= 1;
        let reader = read_to_end(&bytes);
        let found: Vec<_> = reader.search_rest().collect();
        assert_eq!(found.len(), later.len());
        assert!(found == later && reader.is_damaged());
    }
}

/// Content that looks like the headers of long records costs only a few times its length, and an
/// incomplete search counts as damage.
#[test]
fn the_search_for_later_records_is_bounded() {
    let mut bytes = journal_bytes();
    let start = [&0x0040_0000u32.to_le_bytes()[..], &[0; 4], &[6, 0, 1, b'a', 0]].concat();
    bytes.extend_from_slice(&[0; 8]);
    bytes.extend(start.repeat((6 << 20) / start.len()));
    let reader = read_to_end(&bytes);
    let mut search = reader.search_rest();
    assert_eq!(search.next(), None);
    assert!(search.gave_up());
    assert!(reader.is_damaged());
}

#[test]
fn a_full_disk_leaves_whole_records() {
    let ops = ops();
    let len = journal_bytes().len();
    for limit in HEADER + 1..1024.min(len) {
        let memory = Memory::with_limit(limit);
        let mut journal = Journal::start(Box::new(memory.clone()), ORIGIN).unwrap();
        let done =
            ops.iter().take_while(|op| journal.append(std::slice::from_ref(op)).is_ok()).count();
        assert!(done < ops.len());
        let bytes = memory.bytes.lock().clone();
        assert_eq!(bytes.len() as u64, journal.end(), "a part of a record was left");
        assert_eq!(JournalReader::new(&bytes).unwrap().collect::<Vec<_>>(), ops[..done]);
    }
}

#[test]
fn hostile_payloads_are_refused() {
    for payload in [
        &b""[..],
        b"\x0a",
        b"\x01",
        b"\x01\x00",
        b"\x01\x00\xff\xff\xff\xff\x0f",
        b"\x01\x00\x00",
        b"\x01\x00\x02a",
        b"\x01\x00\x01ab",
        b"\x07\x00\x01a\xff\xff\xff\xff\xff\xff\xff\xff\xff\x02",
        b"\x05\x00\x01a\x00\x01b\x02",
    ] {
        assert!(!PayloadReader(payload).is_valid(), "{payload:?}");
    }
}

/// A journal that starts in memory continues in a file, where earlier and later content is
/// readable.
#[test]
fn a_journal_moves_to_another_disk() {
    let mut journal = Journal::in_memory(ORIGIN).unwrap();
    let before = ops()[..3].to_vec();
    let after = ops()[3..].to_vec();
    append_each(&mut journal, &before);
    let data = vec![7; 5000];
    let write = Op::Write {
        at: DirKey { dir: ROOT, key: Cow::Borrowed(b"k") },
        offset: 0,
        data: Cow::Borrowed(&data),
    };
    journal.append(std::slice::from_ref(&write)).unwrap();
    let start = journal.end() - data.len() as u64;
    let piece = Piece::split(&data, start, 0).next().unwrap();

    let file = tempfile::tempfile().unwrap();
    let disk = || Box::new(DbFile::from_file(file.try_clone().unwrap(), Path::new("journal")));
    let mover = journal.mover();
    mover.copy_to(&*disk()).unwrap();
    mover.switch(disk(), NewName::Durable);

    append_each(&mut journal, &after);
    let mut back = Vec::new();
    journal.content_reader().read(piece, 0, &mut back).unwrap();
    assert_eq!(back, data);
    let map = Map::of(&file).unwrap();
    let found: Vec<_> = JournalReader::new(&map).unwrap().collect();
    assert_eq!(found, [&before[..], &[write], &after[..]].concat());
}
