//! Reads a file that another process writes to.

use std::borrow::Cow;
use std::io;
use std::sync::atomic::{Ordering, fence};

use crate::bolt::error::{Error, ErrorKind, KindMarker};
use crate::bolt::file::{DbFile, Disk};
use crate::bolt::map::Map;
use crate::bolt::meta::{META_LEN, Meta, MetaError, Metas};
use crate::bolt::page::HEADER;

/// A file whose content can change between any two reads. Tests use this to inject commits.
pub trait Source {
    /// Returns the current length in bytes.
    ///
    /// # Errors
    /// Any I/O error.
    fn size(&self) -> io::Result<u64>;

    /// Returns `len` bytes at `offset`, or fewer at the end of the file. Borrowed bytes can change.
    ///
    /// # Errors
    /// Any I/O error.
    fn read(&self, offset: u64, len: usize) -> io::Result<Cow<'_, [u8]>>;

    /// Verifies that every byte that was read so far came from the file.
    ///
    /// # Errors
    /// The disk has failed, or the file was truncated.
    fn verify(&self) -> io::Result<()>;
}

/// A database file, read through a map. With a system call for each page, a walk takes four times
/// as long, and misses more commits. Only pages that were added later are read that way.
#[derive(Debug)]
pub struct LiveFile<'a> {
    file: &'a DbFile,
    map: Map,
}

impl<'a> LiveFile<'a> {
    /// Maps `file`.
    ///
    /// # Errors
    /// Any error from `mmap(2)`.
    pub fn new(file: &'a DbFile) -> Result<LiveFile<'a>, Error> {
        Ok(LiveFile { file, map: file.map().map_err(unreadable)? })
    }

    /// Returns the page size; `None` if the file has no valid meta page.
    pub fn page_size(&self) -> Option<u32> {
        Metas::find(&self.map).ok().map(|metas| metas.page_size)
    }
}

impl Source for LiveFile<'_> {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read(&self, offset: u64, len: usize) -> io::Result<Cow<'_, [u8]>> {
        let mapped = usize::try_from(offset).ok().and_then(|at| self.map.get(at..)?.get(..len));
        if let Some(bytes) = mapped {
            return Ok(Cow::Borrowed(bytes));
        }
        let available = usize::try_from(self.size()?.saturating_sub(offset)).unwrap_or(len);
        let mut bytes = vec![0; len.min(available)];
        self.file.read_exact_at(&mut bytes, offset)?;
        Ok(Cow::Owned(bytes))
    }

    fn verify(&self) -> io::Result<()> {
        if self.map.has_lost_any() {
            let kind = if self.map.cut().is_some() { ErrorKind::Changed } else { ErrorKind::Io };
            let why = "its disk fails, or a program has truncated it";
            return Err(io::Error::other(KindMarker::new(kind, why)));
        }
        Ok(())
    }
}

/// Both meta pages, as they were in the file at one time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RawMetas {
    page_size: u32,
    records: [[u8; HEADER + META_LEN]; 2],
}

impl RawMetas {
    /// Reads both meta pages, after all earlier reads and before all later ones.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn read(source: &dyn Source, page_size: u32) -> Result<RawMetas, Error> {
        let mut records = [[0; HEADER + META_LEN]; 2];
        fence(Ordering::Acquire);
        for (record, offset) in records.iter_mut().zip([0, u64::from(page_size)]) {
            let bytes = source.read(offset, record.len()).map_err(unreadable)?;
            record[..bytes.len()].copy_from_slice(&bytes);
        }
        fence(Ordering::Acquire);
        Ok(RawMetas { page_size, records })
    }

    fn parse(&self) -> Metas {
        // A record for another page size is not a meta of this file.
        let read = |record: &[u8; HEADER + META_LEN]| match Meta::read(record)? {
            meta if meta.page_size == self.page_size => Ok(meta),
            _ => Err(MetaError::Magic),
        };
        Metas { page_size: self.page_size, slots: self.records.each_ref().map(read) }
    }

    /// Returns the slot and the content of the current meta page, if either one is valid.
    pub fn current(&self) -> Option<(u8, Meta)> {
        let metas = self.parse();
        let slot = metas.current()?;
        Some((slot, metas.get(slot)?))
    }

    /// Returns true if the current transaction is `previous`, or its direct successor.
    pub(super) fn follow(&self, previous: &Meta) -> bool {
        let step = self.current().map(|(_, meta)| meta.txid.wrapping_sub(previous.txid));
        matches!(step, Some(0 | 1)) && self.parse().slots.contains(&Ok(*previous))
    }
}

pub(super) fn unreadable(e: io::Error) -> Error {
    Error::io("read the database", e)
}
