//! Reads the value of a key, whole or in pieces.

use std::io;

use super::path::PathEntry;
use crate::fs::program::Undecryptable;
use crate::fs::vfs::{self, Vfs};

/// Size of one read, in bytes.
pub const PIECE_LEN: usize = 1 << 20;

/// Short values are read in batches, each of which ends at this number of bytes or keys.
pub const BATCH_BYTES: u64 = 64 << 10;
/// See [`BATCH_BYTES`].
pub const BATCH_KEYS: usize = 256;

/// Returns the value of a key; `None` for a bucket.
pub fn read_value(vfs: &Vfs, entry: &PathEntry) -> vfs::Result<Option<Vec<u8>>> {
    if entry.is_bucket() {
        return Ok(None);
    }
    let mut content = Vec::new();
    for_each_piece(vfs, entry, &mut |piece| {
        content.extend_from_slice(piece);
        Ok(())
    })
    .map(|_| Some(content))
}

/// Calls `each` with all pieces of a value, until it fails. The outer error is that of the
/// database, the inner one that of `each`.
pub fn for_each_piece(
    vfs: &Vfs,
    entry: &PathEntry,
    each: &mut dyn FnMut(&[u8]) -> io::Result<()>,
) -> vfs::Result<io::Result<()>> {
    let mut offset = 0;
    loop {
        let read = |piece: &[u8]| each(piece).map(|()| piece.len());
        match vfs.read(entry.attr.ino, offset, PIECE_LEN, read)? {
            Ok(len) if len < PIECE_LEN => return Ok(Ok(())),
            Ok(len) => offset += len as u64,
            Err(e) => return Ok(Err(e)),
        }
    }
}

/// Returns why the value `shown` could not be decrypted, if it is still ciphertext.
pub fn undecryptable(vfs: &Vfs, shown: &[u8]) -> Option<Undecryptable> {
    let view = &vfs.options().view;
    if view.raw {
        return None;
    }
    view.keyring.as_ref()?.undecryptable(shown)
}
