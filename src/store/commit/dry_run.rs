//! A copy-on-write `Disk` for dry runs: writes stay in memory, and the file is not modified.

use std::collections::BTreeMap;
use std::io;

use parking_lot::Mutex;

use crate::bolt::{DbFile, Disk, Map};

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
    ///
    /// # Errors
    /// The size of the file cannot be read.
    pub fn new(file: &'a DbFile) -> io::Result<DryRunDisk<'a>> {
        let len = file.size()?;
        let blocks = BTreeMap::new();
        Ok(DryRunDisk {
            file,
            state: Mutex::new(State { len, blocks }),
        })
    }

    /// Reads a block of the file. Bytes past its end read as zeros.
    fn original(&self, number: u64) -> io::Result<Box<[u8; BLOCK]>> {
        let mut block = Box::new([0; BLOCK]);
        let start = number * BLOCK as u64;
        let there = self.file.size()?.saturating_sub(start).min(BLOCK as u64) as usize;
        if let Some(part) = block.get_mut(..there) {
            self.file.read_exact_at(part, start)?;
        }
        Ok(block)
    }
}

/// Splits `len` bytes from `offset` on into blocks: the number of each, the offset in it, and the
/// length there.
fn pieces(offset: u64, len: usize) -> impl Iterator<Item = (u64, usize, usize)> {
    let (mut at, mut left) = (offset, len);
    std::iter::from_fn(move || {
        let (number, start) = (at / BLOCK as u64, (at % BLOCK as u64) as usize);
        let count = left.min(BLOCK - start);
        at += count as u64;
        left -= count;
        (count > 0).then_some((number, start, count))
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
        for (number, start, count) in pieces(offset, rest.len()) {
            let original;
            let block = match state.blocks.get(&number) {
                Some(block) => block,
                None => {
                    original = self.original(number)?;
                    &original
                }
            };
            let (piece, behind) = rest.split_at_mut(count);
            piece.copy_from_slice(&block[start..start + count]);
            rest = behind;
        }
        Ok(())
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        let mut state = self.state.lock();
        let mut rest = buf;
        for (number, start, count) in pieces(offset, buf.len()) {
            let block = match state.blocks.entry(number) {
                std::collections::btree_map::Entry::Occupied(block) => block.into_mut(),
                std::collections::btree_map::Entry::Vacant(place) => {
                    place.insert(self.original(number)?)
                }
            };
            let (piece, behind) = rest.split_at(count);
            block[start..start + count].copy_from_slice(piece);
            rest = behind;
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

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn writes_are_read_back_and_the_file_is_unchanged() {
        let path = std::env::temp_dir().join(format!("boltfs-rehearsal-{}", std::process::id()));
        let before: Vec<u8> = (0..10_000u32).map(|n| n as u8).collect();
        fs::write(&path, &before).unwrap();
        let file = DbFile::open(&path, false).unwrap();
        let disk = DryRunDisk::new(&file).unwrap();
        let mut wanted = before.clone();
        for (offset, len, byte) in [(0, 1, 1), (4090, 12, 2), (8191, 4098, 3), (20_000, 5, 4)] {
            let bytes = vec![byte; len];
            disk.write_all_at(&bytes, offset as u64).unwrap();
            wanted.resize(wanted.len().max(offset + len), 0);
            wanted[offset..offset + len].copy_from_slice(&bytes);
            assert_eq!(disk.map().unwrap()[..], wanted);
        }
        disk.set_len(30_000).unwrap();
        assert_eq!(disk.size().unwrap(), 30_000);
        assert!(disk.read_exact_at(&mut [0; 2], 29_999).is_err());
        assert_eq!(fs::read(&path).unwrap(), before);
        fs::remove_file(path).unwrap();
    }
}
