//! Writing a journal.

use super::content_reader::ContentReader;
use super::movable::{self, Movable, Mover};
use super::reader::is_whole;
use super::record::{HEADER, Op, Origin, RECORD, encode};
use crate::bolt::{DbFile, Disk};
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// Data up to this length, in bytes, is copied, so that one write takes it and its record.
pub(super) const TOGETHER: usize = 32 << 10;

/// Room that is kept behind the journal for edits that free some, in bytes: a full disk takes a
/// thousand removals.
const KEPT: u64 = 64 << 10;

/// Part of [`KEPT`] that no edit may use, in bytes: the commit needs it for its record.
const KEPT_FOR_COMMIT: u64 = 4 << 10;

/// What an edit does to the room on a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// It may take some.
    Takes,
    /// It frees some when it is committed. So it may use what is kept for that.
    Frees,
}

/// A journal that is being written.
pub struct Journal {
    disk: Arc<Movable>,
    content_reader: Arc<ContentReader>,
    /// Length of all complete records, in bytes. The next record overwrites what follows them.
    len: u64,
    buffer: Vec<u8>,
}

impl Journal {
    /// Starts a journal on `disk`, which is empty. The header is durable from here on.
    ///
    /// # Errors
    /// What the disk says.
    pub fn start(disk: Box<dyn Disk>, origin: Origin) -> io::Result<Journal> {
        disk.write_all_at(&origin.to_bytes(), 0)?;
        disk.sync()?;
        Ok(Journal::on(disk, HEADER as u64))
    }

    /// Starts a journal in memory, for the time in which no file can be made for it. It ends with
    /// the process.
    ///
    /// # Errors
    /// There is no memory for it.
    pub fn in_memory(origin: Origin) -> io::Result<Journal> {
        let file = DbFile::from_file(memory()?, Path::new("(memory)"));
        Journal::start(Box::new(file), origin)
    }

    /// Copies the first `len` bytes of the journal `from` to `to`, which is empty, and makes them
    /// durable.
    ///
    /// # Errors
    /// What one of the disks says, or that the bytes are no whole records.
    pub fn copy(from: &dyn Disk, to: &dyn Disk, len: u64) -> io::Result<()> {
        movable::copy(from, to, len)
    }

    /// Writes a whole journal of these `records` to `disk`, which is empty, and makes it durable.
    ///
    /// # Errors
    /// What the disk says.
    pub fn write_all(disk: &dyn Disk, origin: Origin, records: &[Vec<Op<'_>>]) -> io::Result<()> {
        disk.write_all_at(&origin.to_bytes(), 0)?;
        let (mut end, mut buffer) = (HEADER as u64, Vec::new());
        for ops in records {
            let data = encode_record(ops, &mut buffer);
            end += write_record(disk, end, &mut buffer, data)?;
        }
        disk.sync()
    }

    /// Prepares to move this journal to another file. Nothing may be appended until that is done.
    pub fn mover(&self) -> Mover {
        Mover::new(Arc::clone(&self.disk), self.len)
    }

    /// Continues a journal whose first `len` bytes were [read](super::Reader::valid_len). One of an
    /// earlier version becomes one of this version: its operations mean the same in both.
    ///
    /// # Errors
    /// What the disk says.
    pub fn resume(disk: Box<dyn Disk>, len: u64) -> io::Result<Journal> {
        disk.set_len(len)?;
        let mut header = [0; HEADER];
        disk.read_exact_at(&mut header, 0)?;
        let origin = Origin::read(&header).ok_or(io::ErrorKind::InvalidData)?;
        if origin.to_bytes() != header {
            // The header is shorter than what a disk writes at once.
            disk.write_all_at(&origin.to_bytes(), 0)?;
            disk.sync()?;
        }
        Ok(Journal::on(disk, len))
    }

    fn on(disk: Box<dyn Disk>, len: u64) -> Journal {
        let disk = Arc::new(Movable::new(disk));
        Journal {
            content_reader: Arc::new(ContentReader::new(Arc::clone(&disk) as Arc<dyn Disk>)),
            disk,
            len,
            buffer: Vec::new(),
        }
    }

    /// Reads back what was appended. The data of a write stands at the end of its record.
    pub fn content_reader(&self) -> &Arc<ContentReader> {
        &self.content_reader
    }

    /// Appends `ops`, of which a reader sees all or none. They survive the death of the process
    /// from here on. They may use all the reserved room.
    ///
    /// # Errors
    /// What the disk says; the journal is as before then.
    pub fn append(&mut self, ops: &[Op<'_>]) -> io::Result<()> {
        self.append_leaving(ops, None)
    }

    /// Like [`append`](Self::append), for an edit. An edit that takes room leaves all the reserved
    /// room; one that frees room leaves enough for the record of the commit.
    ///
    /// # Errors
    /// As there.
    pub fn append_with(&mut self, ops: &[Op<'_>], need: Need) -> io::Result<()> {
        let spare = match need {
            Need::Takes => KEPT,
            Need::Frees => KEPT_FOR_COMMIT,
        };
        self.append_leaving(ops, Some(spare))
    }

    /// Appends `ops` if `spare` bytes can be reserved behind them.
    fn append_leaving(&mut self, ops: &[Op<'_>], spare: Option<u64>) -> io::Result<()> {
        let mut record = std::mem::take(&mut self.buffer);
        let data = encode_record(ops, &mut record);
        let end = self.len + (record.len() + data.len()) as u64;
        let reserve = |bytes| self.disk.make_room(self.len, end + bytes);
        let reserved = reserve(KEPT).or_else(|_| spare.map_or(Ok(()), reserve));
        let done = reserved.and_then(|()| self.write(&mut record, data));
        record.shrink_to(TOGETHER * 2);
        self.buffer = record;
        done
    }

    /// Appends the record of a commit: `commit`, and the `marks` of its new pages. On a full disk
    /// only as many marks are written as fit into the reserved room, evenly spread.
    ///
    /// # Errors
    /// As [`append`](Self::append).
    pub fn append_commit(&mut self, commit: Op<'_>, marks: &[(u64, u64)]) -> io::Result<()> {
        /// Number of marks that take at most half of the reserved room. The other half is for a
        /// second attempt.
        const FEW: usize = KEPT_FOR_COMMIT as usize / 2 / 32;
        let record = |step| {
            let marks = marks.iter().step_by(step);
            let marks = marks.map(|&(offset, mark)| Op::Bytes { offset, mark });
            std::iter::once(commit.clone())
                .chain(marks)
                .collect::<Vec<_>>()
        };
        use io::ErrorKind::{QuotaExceeded, StorageFull};
        match self.append_with(&record(1), Need::Frees) {
            Err(e) if matches!(e.kind(), StorageFull | QuotaExceeded) => {
                self.append(&record(marks.len().div_ceil(FEW).max(1)))
            }
            appended => appended,
        }
    }

    fn write(&mut self, record: &mut Vec<u8>, data: &[u8]) -> io::Result<()> {
        match write_record(&*self.disk, self.len, record, data) {
            Ok(len) => self.len += len,
            Err(e) => {
                // To cut a file gives up the room that is kept behind its end.
                if !self.disk.size().is_ok_and(|size| size == self.len) {
                    let _ = self.disk.set_len(self.len);
                }
                return Err(e);
            }
        }
        Ok(())
    }

    /// What a later mount should find. The comparison can run without a lock.
    pub fn expected(&self) -> ExpectedJournal {
        ExpectedJournal {
            disk: Arc::clone(&self.disk) as Arc<dyn Disk>,
            len: self.len,
        }
    }

    /// Where the next record goes, in bytes.
    pub fn end(&self) -> u64 {
        self.len
    }

    /// Takes back what was appended since the [end](Self::end) was here.
    pub fn cut(&mut self, end: u64) {
        self.len = end;
        let _ = self.disk.set_len(end);
    }

    /// Takes back what was appended since the [end](Self::end) was here. It is gone for good after
    /// the sync that this returns.
    ///
    /// # Errors
    /// What the disk says; all of it may be there then.
    pub fn shorten(&mut self, end: u64) -> io::Result<Syncing> {
        self.disk.set_len(end)?;
        self.len = end;
        Ok(self.syncing())
    }

    /// To be called when the file was removed. Content that is still read from it needs no
    /// file descriptor from here on.
    pub fn finish(self) {
        if Arc::strong_count(&self.content_reader) > 1 {
            self.content_reader.settle();
        }
    }

    /// Makes all that was appended durable. More can be appended while it works.
    pub fn syncing(&self) -> Syncing {
        Syncing(Arc::clone(&self.disk))
    }
}

/// Puts a record of `ops` into `record`, without its length and checksum. Returns the data at its
/// end, which is not copied.
fn encode_record<'a>(ops: &'a [Op<'_>], record: &mut Vec<u8>) -> &'a [u8] {
    record.clear();
    record.resize(RECORD, 0);
    encode(ops, record)
}

/// Completes an [encoded](encode_record) record and writes it at `at`. Returns its length in bytes.
fn write_record(disk: &dyn Disk, at: u64, record: &mut Vec<u8>, data: &[u8]) -> io::Result<u64> {
    let mut crc = crc32fast::Hasher::new();
    crc.update(&record[RECORD..]);
    crc.update(data);
    let payload = u32::try_from(record.len() - RECORD + data.len())
        .map_err(|_| io::Error::from(io::ErrorKind::FileTooLarge))?;
    record[..4].copy_from_slice(&payload.to_le_bytes());
    record[4..8].copy_from_slice(&crc.finalize().to_le_bytes());
    if data.len() <= TOGETHER {
        record.extend_from_slice(data);
    } else {
        // A record counts only if all of it is there, so the order of the writes does not matter.
        disk.write_all_at(data, at + record.len() as u64)?;
    }
    disk.write_all_at(record, at)?;
    Ok(RECORD as u64 + u64::from(payload))
}

/// A file in memory.
#[cfg(target_os = "linux")]
fn memory() -> io::Result<File> {
    let flags = rustix::fs::MemfdFlags::CLOEXEC;
    let file = rustix::fs::memfd_create("boltfs-journal", flags)?;
    Ok(File::from(file))
}

/// Only a mount writes a journal, and there is none here.
#[cfg(not(target_os = "linux"))]
fn memory() -> io::Result<File> {
    Err(io::ErrorKind::Unsupported.into())
}

/// The file of a journal, to wait until it is durable.
pub struct Syncing(Arc<Movable>);

impl Syncing {
    /// Makes all durable that was appended before this is called.
    ///
    /// # Errors
    /// What the disk says.
    pub fn sync(&self) -> io::Result<()> {
        self.0.sync()
    }
}

/// A journal as it should be found.
pub struct ExpectedJournal {
    disk: Arc<dyn Disk>,
    len: u64,
}

impl ExpectedJournal {
    /// Whether every record is there as it was appended. Reads all of it.
    ///
    /// # Errors
    /// The disk cannot read it.
    pub fn is_whole(&self) -> io::Result<bool> {
        let map = self.disk.map()?;
        let is_whole = is_whole(&map, self.len);
        // If the file was cut, the map has lost bytes too.
        let was_cut = self.disk.size()? < self.len;
        if map.has_lost_since(0) && !was_cut {
            Err(io::Error::other("not all of it can be read"))
        } else {
            Ok(is_whole)
        }
    }
}
