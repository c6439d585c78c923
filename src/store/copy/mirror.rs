//! Reads a file from start to end, and finds the blocks that have changed since an earlier read.
//!
//! The comparison uses a keyed hash of each block, so it needs neither the copy nor its disk. Only
//! `read(2)` and `write(2)` are used: `copy_file_range(2)` can share blocks with the database, whose
//! own commits would then need new space.

use std::collections::HashMap;
use std::fs::File;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::io;
use std::os::unix::fs::FileExt;

use crate::bolt::{Error, failed_files};
use crate::host::file::blocks::next_data;

/// The number of bytes of one read.
const CHUNK: usize = 256 << 10;
/// The unit of the comparison in bytes, and the alignment that `O_DIRECT` needs.
const BLOCK: usize = 4096;

/// Receives bytes of a file, and their offset.
pub(super) type Sink<'a> = dyn FnMut(u64, &[u8]) -> Result<(), Error> + 'a;

fn unreadable(e: io::Error) -> Error {
    Error::io("read the database", e)
}

/// Returns the number of bytes of `file` that are not in a hole.
pub(super) fn data_len(file: &File) -> io::Result<u64> {
    let len = file.metadata()?.len();
    let (mut offset, mut sum) = (0, 0);
    while let Some(data) = next_data(file, offset, len)? {
        sum += data.end - data.start;
        offset = data.end;
    }
    Ok(sum)
}

/// Passes all of `file` but its holes to `sink`, in order, in pieces that start at a block. Returns
/// the length of the file.
pub(super) fn read_all(file: &File, sink: &mut Sink<'_>) -> Result<u64, Error> {
    let len = file.metadata().map_err(unreadable)?.len();
    let mut memory = vec![0; CHUNK + BLOCK];
    let start = memory.as_ptr().align_offset(BLOCK);
    let buffer = &mut memory[start..start + CHUNK];
    let mut offset = 0;
    while let Some(data) = next_data(file, offset, len).map_err(unreadable)? {
        offset = data.start - data.start % BLOCK as u64;
        while offset < data.end {
            let wanted = (data.end - offset).min(CHUNK as u64) as usize;
            let piece = &mut buffer[..wanted.next_multiple_of(BLOCK)];
            let count = read_until_end(file, piece, offset, len).map_err(unreadable)?;
            sink(offset, &piece[..count])?;
            offset += piece.len() as u64;
        }
    }
    Ok(len)
}

/// Fills `buffer` from `offset`, but only up to the file's length `len`. Returns the count.
fn read_until_end(file: &File, buffer: &mut [u8], offset: u64, len: u64) -> io::Result<usize> {
    let wanted = (len - offset).min(buffer.len() as u64) as usize;
    let mut count = 0;
    while count < wanted {
        match file.read_at(&mut buffer[count..], offset + count as u64) {
            Ok(0) => return Err(io::Error::other("a program has truncated it")),
            Ok(more) => count += more,
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => {
                failed_files::record_error(file, &e);
                return Err(e);
            }
        }
    }
    Ok(wanted)
}

/// The hashes of the blocks of a file, as they were last read.
#[derive(Default)]
pub(super) struct Mirror {
    /// A random key, so that the users of the application cannot choose values that collide.
    key: RandomState,
    /// The hashes in each chunk that is not a hole, by the number of the chunk.
    hashes: HashMap<u64, [Option<u64>; CHUNK / BLOCK]>,
}

impl Mirror {
    /// Passes to `sink` those runs of blocks in `bytes`, a piece from [`read_all`], that are new or
    /// have changed.
    pub fn update(&mut self, offset: u64, bytes: &[u8], sink: &mut Sink<'_>) -> Result<(), Error> {
        let mut run_start = 0;
        let mut end = 0;
        for block in bytes.chunks(BLOCK) {
            let start = end;
            end += block.len();
            if !self.replace(offset + start as u64, block) {
                if run_start < start {
                    sink(offset + run_start as u64, &bytes[run_start..start])?;
                }
                run_start = end;
            }
        }
        if run_start < end { sink(offset + run_start as u64, &bytes[run_start..]) } else { Ok(()) }
    }

    /// Records the block at `offset`. Returns true if it is new or has changed.
    fn replace(&mut self, offset: u64, block: &[u8]) -> bool {
        let mut hasher = self.key.build_hasher();
        hasher.write(block);
        let hash = hasher.finish();
        let chunk = self.hashes.entry(offset / CHUNK as u64).or_insert([None; _]);
        chunk[(offset % CHUNK as u64) as usize / BLOCK].replace(hash) != Some(hash)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the offset and the length of each run that has changed.
    fn changes(mirror: &mut Mirror, file: &File) -> Vec<(u64, usize)> {
        let mut runs = Vec::new();
        let mut record = |offset, run: &[u8]| {
            runs.push((offset, run.len()));
            Ok(())
        };
        read_all(file, &mut |offset, bytes| mirror.update(offset, bytes, &mut record)).unwrap();
        runs
    }

    #[test]
    fn only_changed_blocks_are_passed_on() {
        let file = tempfile::tempfile().unwrap();
        let mut mirror = Mirror::default();
        file.write_all_at(&vec![1; CHUNK + 5], 0).unwrap();
        assert_eq!(changes(&mut mirror, &file), [(0, CHUNK), (CHUNK as u64, 5)]);
        assert_eq!(changes(&mut mirror, &file), []);

        file.write_all_at(&[2], 0).unwrap();
        file.write_all_at(&[2, 2], 3 * BLOCK as u64 - 1).unwrap();
        file.write_all_at(&[0], CHUNK as u64 + 5).unwrap();
        let expected = [(0, BLOCK), (2 * BLOCK as u64, 2 * BLOCK), (CHUNK as u64, 6)];
        assert_eq!(changes(&mut mirror, &file), expected);
    }
}
