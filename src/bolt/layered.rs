//! Commits to a database without modifying its file: writes go to a layer over the file.
//!
//! A commit that is given no free pages writes only to the meta pages and after the last page in
//! use. So a second, sparse file holds the start and the end of the database, and the hole between
//! them is read from the original. The layer takes only as much space as was written, however large
//! the database is.

use super::file::{DbFile, Disk};
use super::layer::Layer;
use super::map::{Map, os_page_size};
use super::snapshot::Snapshot;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

/// Bytes that are copied at a time.
const CHUNK: u64 = 1 << 20;

/// A writable view of a database that leaves the original file unchanged.
#[derive(Debug)]
pub struct Layered {
    file: DbFile,
    layer: Arc<Layer>,
}

impl Layered {
    /// Starts from the state `base` of `source`. `new` is an empty file that receives the writes.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn new(source: &DbFile, base: &Snapshot, new: File) -> io::Result<Layered> {
        let layer = Arc::new(create_layer(new, source, base)?);
        Ok(Layered { file: source.with_layer(Arc::clone(&layer)), layer })
    }

    /// Returns the database, including all writes, as a read-only file.
    pub fn finish(self) -> DbFile {
        self.file
    }
}

impl Disk for Layered {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buf, offset)
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        let below = &self.layer.below;
        let end = offset.saturating_add(buf.len() as u64);
        if offset < below.end && end > below.start {
            return Err(io::Error::other("it would hide a page that is in use"));
        }
        self.layer.file.write_all_at(buf, offset)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        if len < self.layer.below.end {
            return Err(io::Error::other("it would cut off pages that are in use"));
        }
        self.layer.file.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        // Durability is not needed, but write errors must surface now.
        self.layer.file.sync_data()
    }

    fn map(&self) -> io::Result<Map> {
        self.file.map()
    }
}

/// Creates a layer in `file`, which is empty, over the state `base` of the database `source`.
fn create_layer(file: File, source: &DbFile, base: &Snapshot) -> io::Result<Layer> {
    let len = source.size()?;
    let unit = os_page_size() as u64;
    let in_use = base.meta().bytes_in_use().unwrap_or(len).min(len);
    let below = match source.layer() {
        Some((_, below)) => below,
        None => {
            // The whole OS pages between the two meta pages and the high-water mark.
            let start = (2 * base.page_size() as u64).next_multiple_of(unit);
            let end = in_use / unit * unit;
            if start < end { start..end } else { 0..0 }
        }
    };
    let layer = Layer { file, below };
    layer.file.set_len(len.max(layer.below.end))?;
    copy_range(source, &layer.file, 0..layer.below.start.min(len))?;
    copy_range(source, &layer.file, layer.below.end..in_use)?;
    Ok(layer)
}

fn copy_range(source: &DbFile, to: &File, range: Range<u64>) -> io::Result<()> {
    let mut chunk = Vec::new();
    let mut at = range.start;
    while at < range.end {
        chunk.resize((range.end - at).min(CHUNK) as usize, 0);
        source.read_exact_at(&mut chunk, at)?;
        to.write_all_at(&chunk, at)?;
        at += chunk.len() as u64;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
