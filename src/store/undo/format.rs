//! The bytes of an undo record, format 1.
//!
//! ```text
//! record   magic (16 bytes) | journal | trailer | u32 length of the trailer | u32 crc32 of all before
//! trailer  length of the path | path of the database | for each bucket: number, kind, fingerprint
//! ```
//!
//! The numbers in the trailer are LEB128. The [journal] starts from the state that the commit has
//! left, so its header has the transaction ID and the meta checksum. Values are as stored, and
//! [`Op::Stored`] has a [`journal::whole_mark`]. Unlike a journal, a record counts only as a whole.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::bolt::Map;
use crate::fs::journal::{self, BucketMark, BucketMarks, Op, Origin};
use crate::host::text::size::size;
use crate::value::codec::varint;

const MAGIC: &[u8; 16] = b"boltfs undo 1\0\0\0";
/// The kinds of [`BucketMark`].
const SEQUENCE: u64 = 0;
const CONTENT: u64 = 1;
/// The number of bytes that are collected for one write.
const BUFFER: usize = 256 << 10;

/// The content of an undo record.
pub struct UndoRecord<'a> {
    /// The path of the database at the time of the commit.
    pub database: &'a Path,
    /// The journal with the inverse of the commit.
    pub journal: &'a [u8],
    /// The fingerprints of buckets as the commit left them. A bucket that the inverse neither moves
    /// nor removes, and whose sequence it leaves alone, need not have one.
    pub buckets: BucketMarks,
}

impl<'a> UndoRecord<'a> {
    /// Parses a record. Returns `None` if it is damaged, or has another format.
    pub fn parse(bytes: &'a [u8]) -> Option<UndoRecord<'a>> {
        let (covered, crc) = bytes.split_last_chunk()?;
        let is_intact = || crc32fast::hash(covered) == u32::from_le_bytes(*crc);
        UndoRecord::split(covered).filter(|_| is_intact())
    }

    /// Finds the parts in a record without its checksum.
    fn split(covered: &'a [u8]) -> Option<UndoRecord<'a>> {
        let (body, trailer_len) = covered.strip_prefix(MAGIC)?.split_last_chunk()?;
        let journal_len = body.len().checked_sub(u32::from_le_bytes(*trailer_len) as usize)?;
        let (journal, mut trailer) = body.split_at(journal_len);
        let path_len = usize::try_from(varint::take(&mut trailer)?).ok()?;
        let (path, mut marks) = trailer.split_at_checked(path_len)?;
        let mut buckets = BucketMarks::new();
        while !marks.is_empty() {
            let number = varint::take(&mut marks)?;
            let mark = match (varint::take(&mut marks)?, varint::take(&mut marks)?) {
                (SEQUENCE, sequence) => BucketMark::Sequence(sequence),
                (CONTENT, checksum) => BucketMark::Content(checksum),
                _ => return None,
            };
            buckets.insert(number, mark);
        }
        Some(UndoRecord { database: Path::new(OsStr::from_bytes(path)), journal, buckets })
    }
}

/// Returns the path of the database that the file `record` names. Reads only the trailer.
pub fn database_of(record: &File) -> Option<PathBuf> {
    let bytes = Map::of(record).ok()?;
    let (covered, _crc) = bytes.split_last_chunk::<4>()?;
    Some(UndoRecord::split(covered)?.database.to_owned())
}

/// Estimates the bytes that a record needs for a commit's change of `key`.
pub(super) fn entry_size(key: &[u8], old_value: Option<&[u8]>, gets_value: bool) -> u64 {
    /// The frame, the code and the small numbers of an operation.
    const OPERATION: usize = 12;
    const MARK: usize = 9;
    let operations = if gets_value && old_value.is_some() { 3 } else { 2 };
    let mark = if gets_value { MARK } else { 0 };
    (operations * (OPERATION + key.len()) + mark + old_value.map_or(0, <[u8]>::len)) as u64
}

/// Returns the error for a record above `limit` bytes.
pub(super) fn too_large(limit: u64) -> io::Error {
    io::Error::new(io::ErrorKind::FileTooLarge, format!("it needs more than {}", size(limit)))
}

/// Returns true for the error of [`too_large`].
pub(super) fn is_too_large(e: &io::Error) -> bool {
    e.kind() == io::ErrorKind::FileTooLarge && e.raw_os_error().is_none()
}

/// Writes a record as a stream. Each method fails rather than exceed the limit.
pub(super) struct RecordWriter<'w> {
    out: &'w mut dyn Write,
    buffer: Vec<u8>,
    crc: crc32fast::Hasher,
    written: u64,
    limit: u64,
}

impl<'w> RecordWriter<'w> {
    /// Starts a record of at most `limit` bytes.
    pub fn new(out: &'w mut dyn Write, origin: Origin, limit: u64) -> RecordWriter<'w> {
        let buffer = [&MAGIC[..], &origin.to_bytes()].concat();
        RecordWriter { out, buffer, crc: crc32fast::Hasher::new(), written: 0, limit }
    }

    /// Appends an operation to the journal.
    pub fn push(&mut self, op: Op<'_>) -> io::Result<()> {
        let data = journal::frame(&op, &mut self.buffer);
        if self.buffer.len() + data.len() >= BUFFER {
            return self.flush_with(data);
        }
        self.buffer.extend_from_slice(data);
        Ok(())
    }

    /// Completes the record.
    pub fn finish(mut self, database: &Path, buckets: &BucketMarks) -> io::Result<()> {
        let mut trailer = Vec::new();
        let path = database.as_os_str().as_bytes();
        varint::put(&mut trailer, path.len() as u64);
        trailer.extend_from_slice(path);
        for (&number, &mark) in buckets {
            let fields = match mark {
                BucketMark::Sequence(sequence) => [number, SEQUENCE, sequence],
                BucketMark::Content(checksum) => [number, CONTENT, checksum],
            };
            for field in fields {
                varint::put(&mut trailer, field);
            }
        }
        trailer.extend((trailer.len() as u32).to_le_bytes());
        self.flush_with(&trailer)?;
        let crc = self.crc.clone().finalize();
        self.flush_with(&crc.to_le_bytes())
    }

    /// Writes the buffer, and then `data`.
    fn flush_with(&mut self, data: &[u8]) -> io::Result<()> {
        self.written += (self.buffer.len() + data.len()) as u64;
        if self.written > self.limit {
            return Err(too_large(self.limit));
        }
        for part in [&self.buffer, data] {
            self.crc.update(part);
            self.out.write_all(part)?;
        }
        self.buffer.clear();
        Ok(())
    }
}
