//! A consistent copy of a database that another program writes to.
//!
//! A commit writes to pages that the last state does not use, and then its meta page. Only the
//! commit after it can write to pages of that last state. So as long as both meta pages are what
//! they were, no page of the state that they show has changed. A copy counts if they were the same
//! before its first byte was read and after its last one.
//!
//! A file system that can share blocks (Btrfs, XFS) copies the whole file at one moment. That copy
//! is what a killed writer leaves: its metas lead to a state that was committed, however fast
//! commits come.
//!
//! This needs reads that see what was written, in the order in which it was written. The page cache
//! of one machine gives that. A network file system does not.

use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::bolt::limits::MIN_FILE;
use crate::bolt::meta::MetaError;
use crate::bolt::{
    CommitError, DbFile, Disk, Error, Meta, Metas, OpenError, OpenOptions, Snapshot,
};
use crate::host::file::new_file::{self, NewFile};
use crate::host::terminal::progress::{Phase, Progress};
use crate::store::copy;
use crate::store::proof::{any, prove};

/// How long to try by default.
pub const PATIENCE: Duration = Duration::from_secs(10);

/// Number of bytes that are read between two looks at the meta pages.
const PART: usize = 1 << 20;

/// Length in bytes of the start of a meta page, with all that is used of it.
const META: usize = 80;

/// Both meta pages, as they are in the file.
type Records = [[u8; META]; 2];

/// Why there is no copy.
#[derive(Debug)]
pub enum CopyError {
    /// A commit ended during each try. There were so many.
    TooFast(u32),
    /// Something else is wrong.
    Failed(CommitError),
}

impl<E: Into<CommitError>> From<E> for CopyError {
    fn from(e: E) -> CopyError {
        CopyError::Failed(e.into())
    }
}

/// A copy without a name. Its state is proved to be one that was committed, and to be sound once
/// [`LiveCopy::verify`] says so.
pub struct LiveCopy {
    /// The file without a name, and the same one as a database.
    pub new: (NewFile, DbFile),
    /// The meta of the state in it.
    pub meta: Meta,
    /// Number of tries that it took.
    pub tries: u32,
    /// The file system has copied the file at one moment, by sharing its blocks.
    pub is_shared: bool,
}

/// Returns true if the file lies on a file system of this machine, where a copy can be proved.
pub fn can_prove(file: &DbFile) -> bool {
    /// ext2 to ext4, XFS, Btrfs, tmpfs, F2FS, ZFS, overlayfs, bcachefs: numbers of `linux/magic.h`.
    const LOCAL: [u32; 8] = [
        0xEF53,
        0x5846_5342,
        0x9123_683E,
        0x0102_1994,
        0xF2F5_2010,
        0x2FC1_2FC1,
        0x794C_7630,
        0xCA45_1A4E,
    ];
    // The kernel's numbers have 32 bits, and some architectures extend their sign.
    rustix::fs::fstatfs(file.file()).is_ok_and(|s| LOCAL.contains(&(s.f_type as u32)))
}

/// Copies the current state of `file`, whose pages have `page_size` bytes, to a file that is to
/// stand at `place`. Others may write to `file`. If a commit ends meanwhile, it tries again for
/// `patience`. Tells `progress`.
///
/// # Errors
/// [`CopyError`]. Nothing is left then.
pub fn copy(
    file: &DbFile,
    page_size: u32,
    place: &Path,
    patience: Duration,
    progress: &Progress,
) -> Result<LiveCopy, CopyError> {
    let (new, copy) = copy::start_empty(place)?;
    if let Some(meta) = share_blocks(file, page_size, &copy)? {
        let (new, tries, is_shared) = ((new, copy), 1, true);
        return Ok(LiveCopy {
            new,
            meta,
            tries,
            is_shared,
        });
    }
    let started = Instant::now();
    let mut tries = 0;
    loop {
        tries += 1;
        if let Some(meta) = try_once(file, page_size, &copy, progress)? {
            let (new, is_shared) = ((new, copy), false);
            return Ok(LiveCopy {
                new,
                meta,
                tries,
                is_shared,
            });
        }
        if started.elapsed() >= patience {
            return Err(CopyError::TooFast(tries));
        }
    }
}

/// Lets the file system copy `file` by sharing its blocks. Returns the meta of the state that is in
/// `copy` then; `None` if the file system cannot do that.
fn share_blocks(file: &DbFile, page_size: u32, copy: &DbFile) -> Result<Option<Meta>, Error> {
    let writing = |e| Error::io("write the copy", e);
    if !new_file::share_blocks(copy.file(), file.file()) {
        return Ok(None);
    }
    let metas = records(copy, page_size).map_err(|e| Error::io("read the copy", e))?;
    let (slot, meta) = current(&metas, page_size).ok_or(OpenError::Checksum)?;
    let len = meta.bytes_in_use();
    let len = len.ok_or(OpenError::HighWaterMark(meta.hwm))?;
    if copy.size().map_err(writing)? > len {
        copy.set_len(len).map_err(writing)?;
    }
    name_one_state(copy, slot, meta).map_err(writing)?;
    Ok(Some(meta))
}

/// The current meta and its slot, if one of these is valid.
fn current(records: &Records, page_size: u32) -> Option<(u8, Meta)> {
    // A record for another page size is not a meta of this file.
    let read = |record: &[u8]| match Meta::read(record)? {
        meta if meta.page_size == page_size => Ok(meta),
        _ => Err(MetaError::Magic),
    };
    let metas = Metas {
        page_size,
        slots: [read(&records[0]), read(&records[1])],
    };
    let slot = metas.current()?;
    Some((slot, metas.get(slot)?))
}

/// Has both meta pages name the state of `meta`: pages of the state before may be half overwritten.
fn name_one_state(copy: &DbFile, slot: u8, meta: Meta) -> io::Result<()> {
    let older = Meta {
        txid: meta.txid.saturating_sub(1),
        ..meta
    };
    for (slot, meta) in [(slot, meta), (1 - slot.min(1), older)] {
        let offset = u64::from(slot) * u64::from(meta.page_size);
        copy.write_all_at(&meta.to_page(slot), offset)?;
    }
    Ok(())
}

/// Returns the meta of the state that is in `copy` now; `None` if a commit ended meanwhile.
fn try_once(
    file: &DbFile,
    page_size: u32,
    copy: &DbFile,
    progress: &Progress,
) -> Result<Option<Meta>, Error> {
    let reading = |e| Error::io("read the database", e);
    let writing = |e| Error::io("write the copy", e);
    let before = records(file, page_size).map_err(reading)?;
    let Some((slot, meta)) = current(&before, page_size) else {
        // Each may have been read while it was written.
        return match records(file, page_size).map_err(reading)? == before {
            true => Err(OpenError::Checksum.into()),
            false => Ok(None),
        };
    };
    let len = meta.bytes_in_use();
    let len = len.ok_or(OpenError::HighWaterMark(meta.hwm))?;
    copy.set_len(0).map_err(writing)?;
    let there = file.size().map_err(reading)?.min(len);
    let mut part = vec![0; PART];
    let mut at = 0;
    let mut tell = progress.of(Phase::Copying);
    // Holes stay holes: what a state uses was written before, so it lies in none.
    while let Some((start, end)) = new_file::next_data(file.file(), at, there).map_err(reading)? {
        let wanted = usize::try_from(end - start).unwrap_or(PART).min(PART);
        let got = file.file().read_at(&mut part[..wanted], start);
        let got = got.map_err(reading)?;
        if records(file, page_size).map_err(reading)? != before {
            return Ok(None);
        }
        if got == 0 {
            break; // The file is cut off: `verify` says so.
        }
        copy.write_all_at(&part[..got], start).map_err(writing)?;
        at = start + got as u64;
        tell(at, len);
    }
    copy.set_len(there).map_err(writing)?;
    if records(file, page_size).map_err(reading)? != before {
        return Ok(None);
    }
    name_one_state(copy, slot, meta).map_err(writing)?;
    Ok(Some(meta))
}

/// Reads both meta pages as they are now.
fn records(file: &DbFile, page_size: u32) -> io::Result<Records> {
    let mut records = [[0; META]; 2];
    file.read_exact_at(&mut records[0], 0)?;
    file.read_exact_at(&mut records[1], u64::from(page_size))?;
    Ok(records)
}

impl LiveCopy {
    /// Proves, before anybody sees it, that the copy is sound.
    ///
    /// # Errors
    /// What is wrong with it. The database itself is damaged then.
    pub fn verify(&self) -> Result<(), Error> {
        let copy = &self.new.1;
        let open = || {
            let map = copy.map().map_err(|e| Error::io("map the copy", e))?;
            Snapshot::open(map, OpenOptions::default())
        };
        drop(open()?);
        let len = copy.size().map_err(|e| Error::io("read the copy", e))?;
        copy.set_len(len.max(MIN_FILE))
            .map_err(|e| Error::io("write the copy", e))?;
        prove(&open()?, &any, &Progress::default()).map(drop)
    }
}
