//! Reads values: one key, whole or in pieces, or all keys below a bucket.

use std::ops::ControlFlow;
use std::{io, mem};

use super::path::PathEntry;
use crate::fs::overlay::{Ino, NodeKind};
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

/// A callback for the path of a key and its value, or for a path that cannot be read.
pub type EachValue<'f> = dyn FnMut(&str, vfs::Result<&[u8]>) -> io::Result<()> + 'f;

/// Calls `each` with the key `entry`, or with all keys below the bucket `entry`, in the order in
/// which a recursive listing of a mount finds them. Continues after damage, until `each` fails.
pub fn for_each_value(vfs: &Vfs, entry: &PathEntry, each: &mut EachValue<'_>) -> io::Result<()> {
    if !entry.is_bucket() {
        return pass_value(vfs, entry.attr.ino, &entry.path, each);
    }
    let mut path = entry.path_of(b"");
    let mut stack = vec![Listing { dir: entry.attr.ino, cookie: 0, path_len: path.len() }];
    let mut batch = Batch::default();
    while let Some(mut listing) = stack.pop() {
        path.truncate(listing.path_len);
        let end = batch.fill(vfs, &mut listing);
        batch.pass_values(vfs, &mut path, each)?;
        match end {
            Ok(BatchEnd::Full) => stack.push(listing),
            Ok(BatchEnd::Bucket { dir, name }) => {
                path.extend([&name, "/"]);
                stack.extend([listing, Listing { dir, cookie: 0, path_len: path.len() }]);
            }
            Ok(BatchEnd::Last) => {}
            Err(e) => each(if path.is_empty() { "/" } else { &path }, Err(e))?,
        }
    }
    Ok(())
}

fn pass_value(vfs: &Vfs, ino: Ino, path: &str, each: &mut EachValue<'_>) -> io::Result<()> {
    vfs.read(ino, 0, usize::MAX, |value| each(path, Ok(value)))
        .unwrap_or_else(|e| each(path, Err(e)))
}

/// A position in the listing of a bucket.
struct Listing {
    dir: Ino,
    cookie: u64,
    /// The length of the bucket's path, with its slash.
    path_len: usize,
}

/// Adjacent keys of one bucket. The buffers are reused, so that a key costs no allocation.
#[derive(Default)]
struct Batch {
    inos: Vec<Ino>,
    /// The names, each followed by a slash.
    names: String,
    values: Vec<u8>,
}

/// The entry that follows a [`Batch`].
enum BatchEnd {
    /// More entries may follow.
    Full,
    /// A nested bucket follows.
    Bucket { dir: Ino, name: String },
    /// The listing is complete.
    Last,
}

impl Batch {
    /// Takes the next keys of `listing`. After an error, the batch has the keys before it.
    fn fill(&mut self, vfs: &Vfs, listing: &mut Listing) -> vfs::Result<BatchEnd> {
        self.inos.clear();
        self.names.clear();
        let mut bytes = 0;
        let mut end = BatchEnd::Last;
        vfs.readdir(listing.dir, listing.cookie, &mut |entry| {
            listing.cookie = entry.cookie;
            let name = String::from_utf8_lossy(entry.name);
            if entry.attr.kind == NodeKind::File {
                self.inos.push(entry.attr.ino);
                self.names.extend([&name, "/"]);
                bytes += entry.attr.size;
                if bytes >= BATCH_BYTES || self.inos.len() == BATCH_KEYS {
                    end = BatchEnd::Full;
                    return ControlFlow::Break(());
                }
            } else if name != "." && name != ".." {
                end = BatchEnd::Bucket { dir: entry.attr.ino, name: name.into_owned() };
                return ControlFlow::Break(());
            }
            ControlFlow::Continue(())
        })?;
        Ok(end)
    }

    /// Calls `each` with the keys. `path` is that of their bucket, before and afterwards.
    fn pass_values(
        &mut self,
        vfs: &Vfs,
        path: &mut String,
        each: &mut EachValue<'_>,
    ) -> io::Result<()> {
        let bucket_len = path.len();
        let mut ends = vfs.read_many(&self.inos, &mut self.values).into_iter().flatten();
        let mut start = 0;
        for (&ino, name) in self.inos.iter().zip(self.names.split('/')) {
            path.push_str(name);
            match ends.next() {
                Some(end) => each(path, Ok(&self.values[mem::replace(&mut start, end)..end]))?,
                None => pass_value(vfs, ino, path, each)?,
            }
            path.truncate(bucket_len);
        }
        Ok(())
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
