//! Creation of an empty database.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use super::error::{ErrorKind, KindMarker};
use super::file::DbFile;
use super::limits::MIN_FILE;
use super::map;
use super::meta::Meta;
use super::page::{FREELIST, HEADER, Header, LEAF};

/// Returns the bytes of an empty database as bbolt creates it: two meta pages, an empty freelist
/// and an empty root bucket. `page_size` must be a power of two from 512 bytes to 16 MiB.
///
/// Write the bytes to a temporary file, sync it and rename it: a partial file is not a database.
pub fn empty_database(page_size: u32) -> Vec<u8> {
    let meta = |txid| Meta { page_size, flags: 0, root: 3, sequence: 0, freelist: 2, hwm: 4, txid };
    let page = |id, flags| {
        let header = Header { id, flags, count: 0, overflow: 0 };
        let mut page = header.to_bytes().to_vec();
        page.resize(page_size.max(HEADER as u32) as usize, 0);
        page
    };
    let mut bytes =
        [meta(0).to_page(0), meta(1).to_page(1), page(2, FREELIST), page(3, LEAF)].concat();
    bytes.resize(bytes.len().max(MIN_FILE as usize), 0);
    bytes
}

/// Creates the locked file `path` with an empty database, durably. Leaves no file after an error.
pub(super) fn create_file(path: &Path) -> io::Result<DbFile> {
    let mut options = File::options();
    options.read(true).write(true).create_new(true).mode(0o600);
    let mut file = options.open(path)?;
    match file.try_lock() {
        Ok(()) => {}
        // Another program was faster to lock the empty file, so the file is left to that program.
        Err(TryLockError::WouldBlock) => {
            let kind = io::ErrorKind::WouldBlock;
            return Err(io::Error::new(kind, KindMarker::new(ErrorKind::Locked, kind.to_string())));
        }
        Err(TryLockError::Error(e)) => return Err(e),
    }
    let page_size = u32::try_from(map::os_page_size()).unwrap_or(4096);
    let written = file
        .write_all(&empty_database(page_size))
        .and_then(|()| file.sync_all())
        .and_then(|()| sync_parent(path));
    if let Err(e) = written {
        // The error of the write is the one to report.
        let _ = fs::remove_file(path);
        return Err(e);
    }
    Ok(DbFile::from_file(file, path))
}

/// Makes the directory entry of `path` durable.
fn sync_parent(path: &Path) -> io::Result<()> {
    let parent = Path::new(".").join(path).with_file_name(".");
    File::open(parent)?.sync_all()
}
