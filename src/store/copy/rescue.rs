//! Copies the bytes that a failing disk can still read, and marks the others (`bolt::unread`).
//!
//! Zeros would pass for a part of a value, or for the end of a WAL. They are used only in the two
//! meta pages, whose checksums expose them, and in the unused end of a page.

pub mod directory;

use std::fs::{File, Metadata, TryLockError};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use crate::bolt::raw::RawFile;
use crate::bolt::{Map, unread};
use crate::guard::{self, Consent, rules};
use crate::host::failure::{Failure, FailureKind, Result};
use crate::host::file::blocks::open_direct;
use crate::host::file::new_file::{NewFile, PutError, Replace};
use crate::host::file::openers;
use crate::host::file::space::{NoRoom, Reserve, Room};
use crate::host::terminal::message::Note;
use crate::host::terminal::progress::{Phase, ProgressReporter};
use crate::host::text::quote::Quotable;
use crate::store::database::advice::for_path_error;
use crate::store::database::marked_archive::MARKED_BLOCK;
use crate::store::write_errors::write_advice;

/// The unit in which a failed read is retried, and the alignment that `O_DIRECT` needs.
const BLOCK: usize = 4096;
/// The number of bytes of a normal read.
const CHUNK: usize = 256 << 10;

/// The kind of a file that is copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileKind {
    /// A bbolt file, which is marked in whole pages.
    Database,
    /// Any other file, which is marked in blocks.
    Other,
}

/// The part of one file that could not be read.
#[derive(Debug)]
pub struct Loss {
    /// The path of the original.
    pub file: PathBuf,
    /// The lost part.
    pub part: LostPart,
    /// The first error.
    pub error: io::Error,
}

/// The extent of a [`Loss`].
#[derive(Debug, Clone, Copy)]
pub enum LostPart {
    /// The file could not be opened, so not even its length is known.
    WholeFile,
    /// Some blocks could not be read.
    Blocks {
        /// The number of lost bytes.
        bytes: u64,
        /// The offset of the first one.
        first: u64,
    },
}

/// Returns the steps that come before the rescue copy of a database that is in use.
pub fn steps_while_in_use() -> [Note; 3] {
    [
        Note::warning("its application may not start again"),
        Note::step("while the application runs, save its data by its own means, such as an export"),
        Note::step("stop the application"),
    ]
}

/// Takes the shared lock of the database at `path`, for as long as the returned file is open.
///
/// # Errors
/// The file cannot be opened, or is in use. `again` is the step that repeats the command.
pub fn lock(path: &Path, again: Note) -> Result<File> {
    let file = File::open(path).map_err(|e| unreadable(path, &e))?;
    // On a file system without locks, bbolt cannot run either.
    let is_locked = matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock));
    if is_locked || openers::find_writer(&file, path).is_some() {
        return Err(Failure::of(format!("{} is in use, and there is no copy", path.maybe_quote()))
            .with_all(steps_while_in_use())
            .with(again)
            .with_kind(FailureKind::InUse));
    }
    Ok(file)
}

/// Copies the file `source` to the new file `target`, which gets its name when it is complete and
/// durable. Returns the loss, if there is one.
///
/// The copy keeps the length, the mode and, if permitted, the owner. A database needs no valid meta
/// page.
///
/// # Errors
/// The file cannot be opened or gets shorter, or the copy cannot be written. Without `consent`, a
/// database that is larger than the free space is refused before its first read.
pub fn copy_file(
    source: &Path,
    kind: FileKind,
    target: &Path,
    consent: Consent,
) -> Result<Option<Loss>> {
    let reader = Reader::open(source).map_err(|e| unreadable(source, &e))?;
    if kind == FileKind::Database {
        let needed = allocated_len(&reader.metadata);
        guard::verify(rules::NO_ROOM_TO_RESCUE, consent, || verify_room(needed, target))?;
    }
    copy_opened(reader, source, kind, target)
}

/// Returns the number of bytes of a file that are no holes.
fn allocated_len(metadata: &Metadata) -> u64 {
    metadata.len().min(metadata.blocks().saturating_mul(512))
}

/// Refuses databases of `needed` bytes that do not fit at `target`. Their reads would strain the
/// failing disk in vain.
fn verify_room(needed: u64, target: &Path) -> Result<()> {
    match Reserve::default().room_for(target).verify(needed) {
        Ok(_) => Ok(()),
        Err(e) if matches!(NoRoom::of(&e), Some(NoRoom::Full { .. })) => {
            let forced = "if the file system there compresses its files, add --force";
            Err(unwritable(target, &e).with(Note::hint(forced)))
        }
        Err(e) => Err(unwritable(target, &e)),
    }
}

/// Copies the file `source`, which `reader` has opened. The source may vanish at any moment, so its
/// attributes are taken before its content.
fn copy_opened(
    mut reader: Reader,
    source: &Path,
    kind: FileKind,
    target: &Path,
) -> Result<Option<Loss>> {
    let failed = |e| unwritable(target, &e);
    let len = reader.metadata.len();
    Room::within_memory(target).verify(allocated_len(&reader.metadata)).map_err(failed)?;
    let new = NewFile::start(target).map_err(failed)?;
    // If the source is gone already, the copy stays private.
    if let Err(e) = new.copy_permissions_from(&reader.cached)
        && reader.cached.metadata().is_ok()
    {
        return Err(failed(e));
    }
    new.file().set_len(len).map_err(failed)?;

    let progress = ProgressReporter::shown(source);
    let copy = |show_progress: &mut dyn FnMut(u64, u64)| -> Result<()> {
        let (mut buffer, zeros) = (vec![0; CHUNK], vec![0; CHUNK]);
        for start in (0..len).step_by(CHUNK) {
            let chunk = &mut buffer[..(len - start).min(CHUNK as u64) as usize];
            reader.read(chunk, start).map_err(|e| unreadable(source, &e))?;
            // Most of a preallocated WAL segment stays a hole.
            if *chunk != zeros[..chunk.len()] {
                new.file().write_all_at(chunk, start).map_err(failed)?;
            }
            show_progress(start + chunk.len() as u64, len);
        }
        Ok(())
    };
    new.while_syncing(len, &mut progress.of(Phase::Copying), copy).map_err(failed)??;

    mark_lost_blocks(new.file(), kind, &reader.lost_blocks).map_err(failed)?;
    reader.metadata.modified().and_then(|time| new.file().set_modified(time)).map_err(failed)?;
    new.put(Replace::Nothing).map_err(|e| match e {
        PutError::NotNamed(e) => unwritable(target, &e),
        PutError::NotDurable(e) => not_durable(target, &e),
    })?;
    Ok(reader.into_loss(source))
}

/// Reads a file, and replaces the blocks that cannot be read by zeros.
struct Reader {
    cached: File,
    /// The same file with `O_DIRECT`, if its file system allows that.
    direct: Option<File>,
    /// The attributes of the file when it was opened.
    metadata: Metadata,
    /// The offsets of the replaced blocks, in ascending order.
    lost_blocks: Vec<u64>,
    /// The error of the first replaced block.
    first_error: Option<io::Error>,
}

impl Reader {
    fn open(path: &Path) -> io::Result<Reader> {
        let cached = File::open(path)?;
        let metadata = cached.metadata()?;
        let direct = open_direct(path);
        Ok(Reader { cached, direct, metadata, lost_blocks: Vec::new(), first_error: None })
    }

    /// Sums up the replaced blocks of the file at `path`, if there are any.
    fn into_loss(self, path: &Path) -> Option<Loss> {
        let len = self.metadata.len();
        let first = *self.lost_blocks.first()?;
        let bytes = self.lost_blocks.iter().map(|start| (len - start).min(BLOCK as u64)).sum();
        let part = LostPart::Blocks { bytes, first };
        Some(Loss { file: path.to_owned(), part, error: self.first_error? })
    }

    /// Fills `chunk` from the offset `start`. Fails only if the file ends before the chunk.
    fn read(&mut self, chunk: &mut [u8], start: u64) -> io::Result<()> {
        if self.cached.read_exact_at(chunk, start).is_ok() {
            return Ok(());
        }
        for (block, offset) in chunk.chunks_mut(BLOCK).zip((start..).step_by(BLOCK)) {
            // A read through the page cache fails for a whole folio, which can have dozens of good
            // blocks. But the cache may still hold a block that the disk has lost.
            if self.read_direct(block, offset) {
                continue;
            }
            match self.cached.read_exact_at(block, offset) {
                Ok(()) => {}
                Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => {
                    return Err(io::Error::other("another program has truncated it"));
                }
                Err(e) => {
                    self.first_error.get_or_insert(e);
                    block.fill(0);
                    self.lost_blocks.push(offset);
                }
            }
        }
        Ok(())
    }

    /// Fills `block` without the page cache. Returns false on failure.
    fn read_direct(&self, block: &mut [u8], offset: u64) -> bool {
        #[repr(align(4096))]
        struct Aligned([u8; BLOCK]);
        let Some(direct) = &self.direct else {
            return false;
        };
        let mut aligned = Aligned([0; BLOCK]);
        let is_read = direct.read_at(&mut aligned.0, offset).is_ok_and(|len| len == block.len());
        if is_read {
            block.copy_from_slice(&aligned.0[..block.len()]);
        }
        is_read
    }
}

/// Fills each page of `copy` that has a part of the `lost_blocks` with its mark. A block in the unused
/// end of a page stays zeros.
fn mark_lost_blocks(copy: &File, kind: FileKind, lost_blocks: &[u64]) -> io::Result<()> {
    if lost_blocks.is_empty() {
        return Ok(());
    }
    let len = copy.metadata()?.len();
    let mut lost_blocks = lost_blocks.to_vec();
    let (page_size, end_of_metas) = if kind == FileKind::Database {
        let map = Map::of(copy)?;
        let file = RawFile::new(&map);
        lost_blocks.retain(|&block| !is_unused_end(&file, block));
        (file.page_size(), 2 * file.page_size() as u64)
    } else {
        (MARKED_BLOCK, 0)
    };
    // A page can be smaller or larger than a block.
    let mut next_unmarked = end_of_metas;
    for block in lost_blocks {
        let first = (block - block % page_size as u64).max(next_unmarked);
        for page in (first..len.min(block + BLOCK as u64)).step_by(page_size) {
            let line = unread::line(page);
            let mut mark = line.repeat(page_size / line.len());
            mark.truncate((len - page).min(page_size as u64) as usize);
            copy.write_all_at(&mark, page)?;
            next_unmarked = page + page_size as u64;
        }
    }
    Ok(())
}

/// Returns true if the lost block at the offset `block` lies wholly behind the last element of its
/// page. A lost page header or element header is zeros in `file`, so that its page does not parse.
///
/// For example, the elements of a leaf of 16 KiB end at byte 7,000. The blocks at 8,192 and 12,288 had
/// no data, and a mark would only destroy the readable keys.
fn is_unused_end(file: &RawFile<'_>, block: u64) -> bool {
    let page_size = file.page_size() as u64;
    let Some(page) = file.page(block / page_size) else {
        return false;
    };
    let start = block % page_size;
    start + BLOCK as u64 <= page_size && page.used().is_ok_and(|used| used as u64 <= start)
}

fn unreadable(source: &Path, e: &io::Error) -> Failure {
    let what = format!("{} cannot be read, and there is no copy: {e}", source.maybe_quote());
    Failure::new(what, for_path_error(e))
}

fn unwritable(target: &Path, e: &io::Error) -> Failure {
    let next = write_advice(e).unwrap_or_else(|| Note::hint("give a path on another disk"));
    Failure::new(format!("{} cannot be created: {e}", target.maybe_quote()), next)
}

fn not_durable(target: &Path, e: &io::Error) -> Failure {
    let what = format!("a power cut may undo the creation of {}: {e}", target.maybe_quote());
    Failure::new(what, "copy to another disk")
}
