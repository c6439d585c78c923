//! A consistent copy of a database that another program writes to.
//!
//! A commit writes to pages that the last state does not use, and then to its meta page. Only the
//! commit after it can overwrite pages of that last state. So while both meta pages are unchanged,
//! no page of the current state has changed. A copy is valid if they were the same before its first
//! byte was read and after its last one.
//!
//! A file system with reflinks (Btrfs, XFS) clones the whole file atomically. The clone is
//! crash-consistent: its meta pages lead to a committed state, however fast commits come.
//!
//! Both methods need reads that see writes in the order in which they were made. The page cache of
//! one machine guarantees that. A network file system does not.

use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

use super::NewDatabase;
use crate::bolt::limits::MIN_FILE;
use crate::bolt::meta::MetaError;
use crate::bolt::{
    CommitError, DbFile, Disk, Error, Meta, Metas, OpenError, OpenOptions, Snapshot,
};
use crate::fs::commit::proof::require_sound;
use crate::fs::copy;
use crate::fs::database::doubt::Doubts;
use crate::host::file::blocks;
use crate::host::terminal::progress::{Phase, Progress};

/// Default time limit for retries.
pub const WAIT_LIMIT: Duration = Duration::from_secs(10);

/// Number of bytes that are read between two checks of the meta pages.
const CHUNK_LEN: usize = 1 << 20;

/// Length of the used part of a meta page, in bytes.
const META_PREFIX_LEN: usize = 80;

/// Both meta pages, as they are in the file.
type RawMetas = [[u8; META_PREFIX_LEN]; 2];

/// The reason why a copy failed.
#[derive(Debug)]
pub enum CopyError {
    /// A commit completed during each of this number of attempts.
    TooFast(u32),
    /// Any other failure.
    Failed(CommitError),
}

impl<E: Into<CommitError>> From<E> for CopyError {
    fn from(e: E) -> CopyError {
        CopyError::Failed(e.into())
    }
}

/// An unnamed copy of a committed state. [`LiveCopy::verify`] checks it for damage.
pub struct LiveCopy {
    /// The unnamed file.
    pub new: NewDatabase,
    /// The meta page of the copied state.
    pub meta: Meta,
    /// Number of attempts.
    pub tries: u32,
    /// True if the copy is a reflink clone.
    pub is_clone: bool,
}

/// Returns true if the file is on a local file system, where a copy is provably consistent.
pub fn can_prove(file: &DbFile) -> bool {
    /// The magic numbers of local file systems, as `statfs(2)` reports them.
    const LOCAL: [u32; 8] = [
        0xEF53,      // ext2 to ext4
        0x5846_5342, // XFS
        0x9123_683E, // Btrfs
        0x0102_1994, // tmpfs
        0xF2F5_2010, // F2FS
        0x2FC1_2FC1, // ZFS
        0x794C_7630, // overlayfs
        0xCA45_1A4E, // bcachefs
    ];
    // The kernel's numbers have 32 bits, and some architectures extend their sign.
    rustix::fs::fstatfs(file.file()).is_ok_and(|s| LOCAL.contains(&(s.f_type as u32)))
}

/// Copies the current state of `file`, whose pages have `page_size` bytes, to an unnamed file for
/// `place`. Other processes may write to `file`. Retries for `patience` if a commit completes
/// during the copy.
///
/// # Errors
/// See [`CopyError`]. No file is left behind.
pub fn copy(
    file: &DbFile,
    page_size: u32,
    place: &Path,
    patience: Duration,
    progress: &Progress,
) -> Result<LiveCopy, CopyError> {
    let new = copy::start_empty(place)?;
    if let Some(meta) = try_reflink(file, page_size, &new.file)? {
        return Ok(LiveCopy {
            new,
            meta,
            tries: 1,
            is_clone: true,
        });
    }
    let started = Instant::now();
    let mut tries = 0;
    loop {
        tries += 1;
        if let Some(meta) = try_copy(file, page_size, &new.file, progress)? {
            return Ok(LiveCopy {
                new,
                meta,
                tries,
                is_clone: false,
            });
        }
        if started.elapsed() >= patience {
            return Err(CopyError::TooFast(tries));
        }
    }
}

/// Clones `file` with a reflink. Returns the meta page of the cloned state; `None` if the file
/// system has no reflinks.
fn try_reflink(file: &DbFile, page_size: u32, copy: &DbFile) -> Result<Option<Meta>, Error> {
    let write_error = |e| Error::io("write the copy", e);
    if !blocks::share_blocks(copy.file(), file.file()) {
        return Ok(None);
    }
    let metas = read_metas(copy, page_size).map_err(|e| Error::io("read the copy", e))?;
    let (slot, meta) = current_meta(&metas, page_size).ok_or(OpenError::Checksum)?;
    let len = meta
        .bytes_in_use()
        .ok_or(OpenError::HighWaterMark(meta.hwm))?;
    if copy.size().map_err(write_error)? > len {
        copy.set_len(len).map_err(write_error)?;
    }
    point_metas_at(copy, slot, meta).map_err(write_error)?;
    Ok(Some(meta))
}

/// Returns the slot and content of the current meta page, if either one is valid.
fn current_meta(records: &RawMetas, page_size: u32) -> Option<(u8, Meta)> {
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

/// Points both meta pages at the state of `meta`: the previous state may be partly overwritten.
fn point_metas_at(copy: &DbFile, slot: u8, meta: Meta) -> io::Result<()> {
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

/// Makes one attempt. Returns the meta page of the copied state; `None` if a commit intervened.
fn try_copy(
    file: &DbFile,
    page_size: u32,
    copy: &DbFile,
    progress: &Progress,
) -> Result<Option<Meta>, Error> {
    let read_error = |e| Error::io("read the database", e);
    let write_error = |e| Error::io("write the copy", e);
    let metas_before = read_metas(file, page_size).map_err(read_error)?;
    let Some((slot, meta)) = current_meta(&metas_before, page_size) else {
        // Both reads may have been torn by concurrent writes.
        return if read_metas(file, page_size).map_err(read_error)? == metas_before {
            Err(OpenError::Checksum.into())
        } else {
            Ok(None)
        };
    };
    let len = meta
        .bytes_in_use()
        .ok_or(OpenError::HighWaterMark(meta.hwm))?;

    copy.set_len(0).map_err(write_error)?;
    let readable_len = file.size().map_err(read_error)?.min(len);
    let mut chunk = vec![0; CHUNK_LEN];
    let mut offset = 0;
    let mut show_progress = progress.of(Phase::Copying);
    // Holes are skipped: every page in use was written earlier, so none is in a hole.
    while let Some(data) =
        blocks::next_data(file.file(), offset, readable_len).map_err(read_error)?
    {
        let start = data.start;
        let chunk_len = usize::try_from(data.end - start)
            .unwrap_or(CHUNK_LEN)
            .min(CHUNK_LEN);
        let read_len = file
            .file()
            .read_at(&mut chunk[..chunk_len], start)
            .map_err(read_error)?;
        if read_metas(file, page_size).map_err(read_error)? != metas_before {
            return Ok(None);
        }
        if read_len == 0 {
            break; // The file is truncated, which `verify` reports.
        }
        copy.write_all_at(&chunk[..read_len], start)
            .map_err(write_error)?;
        offset = start + read_len as u64;
        show_progress(offset, len);
    }

    copy.set_len(readable_len).map_err(write_error)?;
    if read_metas(file, page_size).map_err(read_error)? != metas_before {
        return Ok(None);
    }
    point_metas_at(copy, slot, meta).map_err(write_error)?;
    Ok(Some(meta))
}

/// Reads both meta pages as they are now.
fn read_metas(file: &DbFile, page_size: u32) -> io::Result<RawMetas> {
    let mut records = [[0; META_PREFIX_LEN]; 2];
    file.read_exact_at(&mut records[0], 0)?;
    file.read_exact_at(&mut records[1], u64::from(page_size))?;
    Ok(records)
}

impl LiveCopy {
    /// Checks the copy for damage before it gets a name, and adds to the `doubts` about its source.
    ///
    /// # Errors
    /// The copy cannot be accessed, or is damaged. In the latter case so is the database.
    pub fn verify(&self, doubts: &Doubts) -> Result<(), Error> {
        let copy = &self.new.file;
        let open = || {
            let map = copy.map().map_err(|e| Error::io("map the copy", e))?;
            Snapshot::open(map, OpenOptions::default())
        };
        // A truncated copy must fail to open before the padding below can hide the truncation.
        drop(open()?);
        let len = copy.size().map_err(|e| Error::io("read the copy", e))?;
        copy.set_len(len.max(MIN_FILE))
            .map_err(|e| Error::io("write the copy", e))?;
        require_sound(&doubts.check(&open()?, &Progress::default()))
    }
}
