//! Keeps a process that waits for a replaced database from going on in the unlinked file.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};

use crate::bolt::page::HEADER;
use crate::host::file::lease;

/// Erases the magic numbers of a replaced file, unless it has another hard link, or only readers
/// wait for its lease. A reader such as `mv` would copy the invalid file, and delete the new one.
pub(in crate::store) fn invalidate_replaced(old: &File, page_size: u32) -> io::Result<()> {
    if old.metadata()?.nlink() == 0 && !lease::has_only_readers(old) {
        for page in [0, u64::from(page_size)] {
            old.write_all_at(&[0; 4], page + HEADER as u64)?;
        }
    }
    Ok(())
}
