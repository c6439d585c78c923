//! [`Disk`] wrappers: one keeps the writes of a dry run in memory, one reports progress and can be
//! cancelled, one refuses writes for which there is no room, and one skips syncs.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::ops::Range;

use parking_lot::Mutex;

use crate::bolt::{DbFile, Disk, Map};
use crate::host::file::space::Room;
use crate::host::terminal::progress::{Completed, Phase};
use crate::store::Store;

/// Granularity of the copy-on-write, in bytes.
const BLOCK: usize = 4096;

/// A database file with an in-memory layer of writes.
pub struct DryRunDisk<'a> {
    file: &'a DbFile,
    state: Mutex<State>,
}

struct State {
    len: u64,
    /// Blocks that were written to, by their number.
    blocks: BTreeMap<u64, Box<[u8; BLOCK]>>,
}

impl<'a> DryRunDisk<'a> {
    /// Starts with the content of `file`.
    pub fn new(file: &'a DbFile) -> io::Result<DryRunDisk<'a>> {
        let len = file.size()?;
        let blocks = BTreeMap::new();
        Ok(DryRunDisk { file, state: Mutex::new(State { len, blocks }) })
    }

    /// Reads a block of the file. Bytes past its end read as zeros.
    fn read_file_block(&self, number: u64) -> io::Result<Box<[u8; BLOCK]>> {
        let mut block = Box::new([0; BLOCK]);
        let start = number * BLOCK as u64;
        let in_file = self.file.size()?.saturating_sub(start).min(BLOCK as u64) as usize;
        if let Some(part) = block.get_mut(..in_file) {
            self.file.read_exact_at(part, start)?;
        }
        Ok(block)
    }
}

/// The part of a read or write that lies in one block.
struct Piece {
    /// The number of the block.
    block: u64,
    /// The bytes in that block.
    bytes: Range<usize>,
}

/// Splits `len` bytes from `offset` on at the boundaries of blocks.
fn split_into_blocks(offset: u64, len: usize) -> impl Iterator<Item = Piece> {
    let mut at = offset;
    let mut left = len;
    std::iter::from_fn(move || {
        let block = at / BLOCK as u64;
        let start = (at % BLOCK as u64) as usize;
        let count = left.min(BLOCK - start);
        at += count as u64;
        left -= count;
        (count > 0).then_some(Piece { block, bytes: start..start + count })
    })
}

impl Disk for DryRunDisk<'_> {
    fn size(&self) -> io::Result<u64> {
        Ok(self.state.lock().len)
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        let state = self.state.lock();
        if offset.saturating_add(buf.len() as u64) > state.len {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let mut rest = buf;
        for piece in split_into_blocks(offset, rest.len()) {
            let original;
            let block = match state.blocks.get(&piece.block) {
                Some(block) => block,
                None => {
                    original = self.read_file_block(piece.block)?;
                    &original
                }
            };
            let (part, after) = rest.split_at_mut(piece.bytes.len());
            part.copy_from_slice(&block[piece.bytes]);
            rest = after;
        }
        Ok(())
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        let mut state = self.state.lock();
        let mut rest = buf;
        for piece in split_into_blocks(offset, buf.len()) {
            let block = match state.blocks.entry(piece.block) {
                Entry::Occupied(block) => block.into_mut(),
                Entry::Vacant(place) => place.insert(self.read_file_block(piece.block)?),
            };
            let (part, after) = rest.split_at(piece.bytes.len());
            block[piece.bytes].copy_from_slice(part);
            rest = after;
        }
        state.len = state.len.max(offset + buf.len() as u64);
        Ok(())
    }

    /// Changes only the length: truncated bytes reappear if the file grows again. The writer does
    /// not depend on them being zero.
    fn set_len(&self, len: u64) -> io::Result<()> {
        self.state.lock().len = len;
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    fn map(&self) -> io::Result<Map> {
        let mut bytes = vec![0; usize::try_from(self.size()?).unwrap_or(usize::MAX)];
        self.read_exact_at(&mut bytes, 0)?;
        Ok(bytes.into())
    }
}

/// Forwards all calls to a disk, and passes the number of bytes written to a callback. An error
/// from the callback fails the write.
pub struct ProgressDisk<'a, F> {
    disk: &'a dyn Disk,
    /// Estimated number of bytes to write.
    total_bytes: u64,
    counter: Mutex<Counter<F>>,
}

struct Counter<F> {
    /// Bytes written so far.
    written_bytes: u64,
    on_write: F,
}

impl<'a, F: FnMut(u64, u64) -> io::Result<()>> ProgressDisk<'a, F> {
    /// Wraps `disk`. After each write, `on_write` receives the bytes written so far and
    /// `total_bytes`.
    pub fn new(disk: &'a dyn Disk, total_bytes: u64, on_write: F) -> ProgressDisk<'a, F> {
        let counter = Mutex::new(Counter { written_bytes: 0, on_write });
        ProgressDisk { disk, total_bytes, counter }
    }
}

impl<F: FnMut(u64, u64) -> io::Result<()> + Send> Disk for ProgressDisk<'_, F> {
    fn size(&self) -> io::Result<u64> {
        self.disk.size()
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.disk.read_exact_at(buf, offset)
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.disk.write_all_at(buf, offset)?;
        let Counter { written_bytes, on_write } = &mut *self.counter.lock();
        *written_bytes = written_bytes.saturating_add(buf.len() as u64);
        on_write(*written_bytes, self.total_bytes)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.disk.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        self.disk.sync()
    }

    fn map(&self) -> io::Result<Map> {
        self.disk.map()
    }
}

/// A new file that takes no more space than `room` has.
pub struct LimitedDisk<'a> {
    /// The file.
    pub file: &'a DbFile,
    /// The space that the file may take.
    pub room: &'a Room,
}

impl Disk for LimitedDisk<'_> {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buf, offset)
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.room.take(buf.len() as u64)?;
        self.file.write_all_at(buf, offset)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync()
    }

    fn map(&self) -> io::Result<Map> {
        self.file.map()
    }
}

/// A disk that skips every sync.
pub struct Unsynced<D>(pub D);

impl<D: Disk> Disk for Unsynced<D> {
    fn size(&self) -> io::Result<u64> {
        self.0.size()
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.0.read_exact_at(buf, offset)
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_all_at(buf, offset)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    fn map(&self) -> io::Result<Map> {
        self.0.map()
    }
}

impl Store {
    /// Wraps `disk` so that a commit to it reports its progress.
    pub(super) fn with_progress<'a>(
        &'a self,
        disk: &'a DbFile,
    ) -> ProgressDisk<'a, impl FnMut(u64, u64) -> io::Result<()> + Send> {
        /// The bytes that a commit may write beyond its values before their share says nothing.
        const MAX_OVERHEAD: u64 = 4 << 20;
        let total_bytes = match &self.undo {
            Some(plan) => plan.bytes_to_write(),
            None => self.vfs.bytes_to_write(),
        };
        let mut show_progress = self.progress.of(Phase::Writing);
        ProgressDisk::new(disk, total_bytes, move |written_bytes, total_bytes| {
            show_progress(written_bytes, total_bytes);
            // For small values and deletions, the keys and the neighbors take most of the pages.
            if written_bytes > total_bytes.saturating_add(MAX_OVERHEAD) {
                self.progress.report(Phase::Writing, Completed::Bytes(written_bytes));
            }
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::sync::{Arc, mpsc};

    use super::*;
    use crate::store::StoreRole;
    use crate::store::commit::destination::Destination;
    use crate::store::database::doubt::DatabaseDoubts;
    use crate::store::database::{self, OpenMode};

    #[test]
    fn progress_goes_on_in_bytes_beyond_the_estimate() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("db");
        let opened = database::create(&path).unwrap().open(&path, Default::default()).unwrap();
        let (view, doubts) = (Default::default(), DatabaseDoubts::about(&path));
        let store = Store::new(view, Destination::DryRun, StoreRole::Command, opened, doubts, None)
            .unwrap();
        let file = DbFile::from_file(tempfile::tempfile().unwrap(), &path);
        let (sender, reports) = mpsc::channel();
        store.progress.during(
            Arc::new(move |_, completed| sender.send(completed).unwrap()),
            || {
                let disk = store.with_progress(&file);
                for _ in 0..2 {
                    disk.write_all_at(&vec![0; 3 << 20], 0).unwrap();
                }
            },
        );
        assert_eq!(Vec::from_iter(reports), [Completed::Percent(100), Completed::Bytes(6 << 20)]);
    }

    #[test]
    fn writes_are_read_back_and_the_file_is_unchanged() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("db");
        let before: Vec<u8> = (0..10_000u32).map(|n| n as u8).collect();
        fs::write(&path, &before).unwrap();
        let file = OpenMode::Read.open(&path).unwrap();
        let disk = DryRunDisk::new(&file).unwrap();
        let mut expected = before.clone();
        for (offset, len, byte) in [(0, 1, 1), (4090, 12, 2), (8191, 4098, 3), (20_000, 5, 4)] {
            let bytes = vec![byte; len];
            disk.write_all_at(&bytes, offset as u64).unwrap();
            expected.resize(expected.len().max(offset + len), 0);
            expected[offset..offset + len].copy_from_slice(&bytes);
            assert_eq!(disk.map().unwrap()[..], expected);
        }
        disk.set_len(30_000).unwrap();
        assert_eq!(disk.size().unwrap(), 30_000);
        assert!(disk.read_exact_at(&mut [0; 2], 29_999).is_err());
        assert_eq!(fs::read(&path).unwrap(), before);
    }
}
