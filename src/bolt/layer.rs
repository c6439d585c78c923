//! A sparse file that overlays the start and the end of a database file.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use super::failed_files;

/// A file that is read instead of the database file, except for one range in the middle.
#[derive(Debug)]
pub struct Layer {
    /// The overlay, as long as the whole database.
    pub file: File,
    /// The byte range that is read from the database file, aligned to the OS page size. An empty
    /// range is `0..0`, so that it lies neither beyond the end of the file nor inside a write.
    pub below: Range<u64>,
}

impl Layer {
    /// Fills `buf` from `offset`, reading the middle range from `under`.
    pub fn read_exact_at(&self, under: &File, buf: &mut [u8], offset: u64) -> io::Result<()> {
        let mut rest = buf;
        let mut at = offset;
        while !rest.is_empty() {
            let (file, end) = if at < self.below.start {
                (&self.file, self.below.start)
            } else if at < self.below.end {
                (under, self.below.end)
            } else {
                (&self.file, u64::MAX)
            };
            let count = (end - at).min(rest.len() as u64) as usize;
            let (piece, remainder) = rest.split_at_mut(count);
            file.read_exact_at(piece, at).inspect_err(|e| failed_files::record_error(file, e))?;
            rest = remainder;
            at += count as u64;
        }
        Ok(())
    }
}
