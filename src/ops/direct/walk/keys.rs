//! An iterator over the keys below some entries, with their stored values, in the order of `grep -r`.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;
use std::vec;

use super::name::push_whole_name;
use crate::fs::overlay::{Ino, NodeKind};
use crate::fs::vfs::{self, DirScan, NotScannable, Vfs};
use crate::ops::direct::path::{PathEntry, whole_name};

/// The number of entries that one `readdir` lists.
const LISTED_ENTRIES: usize = 256;

/// A key that a [`KeyWalk`] has found.
#[derive(Clone)]
pub struct FoundKey {
    bucket: Arc<Bucket>,
    /// The name that commands print.
    pub name: Vec<u8>,
}

impl FoundKey {
    /// Returns the bucket of the key.
    pub fn dir(&self) -> Ino {
        self.bucket.dir
    }

    /// Returns the path that commands print.
    pub fn path(&self) -> String {
        [&*self.bucket.path, &String::from_utf8_lossy(&self.name)].concat()
    }
}

/// A key or a bucket that cannot be read completely.
pub struct Unreadable {
    /// The path that commands print.
    pub path: String,
    /// The reason.
    pub error: vfs::Error,
}

struct Bucket {
    dir: Ino,
    /// The path with its slash; empty for the root.
    path: String,
}

/// The iterator. It continues after damage.
///
/// A value may be a slice of the map. So the caller must ask [`Vfs::has_lost_bytes`] before it uses
/// anything that it has derived from the values.
pub struct KeyWalk<'a> {
    vfs: &'a Vfs,
    operands: vec::IntoIter<PathEntry>,
    /// The buckets that are being listed, the outermost first.
    stack: Vec<Listing<'a>>,
}

impl<'a> KeyWalk<'a> {
    /// Starts a walk over the keys among `entries`, and the keys below the buckets among them.
    pub fn new(vfs: &'a Vfs, entries: Vec<PathEntry>) -> KeyWalk<'a> {
        KeyWalk { vfs, operands: entries.into_iter(), stack: Vec::new() }
    }

    /// Returns the next operand as a child of its bucket.
    fn next_operand(&mut self) -> Option<(Arc<Bucket>, Child<'a>)> {
        let entry = self.operands.next()?.with_whole_path(self.vfs);
        let name_start = entry.path.rfind('/').map_or(0, |slash| slash + 1);
        let (parent, name) = entry.path.split_at(name_start);
        let bucket = Arc::new(Bucket { dir: entry.dir, path: parent.to_owned() });
        Some((bucket, Child { name: name.into(), content: Content::of(entry.attr) }))
    }
}

impl<'a> Iterator for KeyWalk<'a> {
    type Item = Result<(FoundKey, Cow<'a, [u8]>), Unreadable>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let (bucket, Child { name, content }) = match self.stack.last_mut() {
                None => self.next_operand()?,
                Some(listing) => match listing.next(self.vfs) {
                    Some(child) => (Arc::clone(&listing.bucket), child),
                    None => {
                        let Listing { bucket, error, .. } = self.stack.pop()?;
                        let Some(error) = error else { continue };
                        let path = if bucket.path.is_empty() { "/" } else { &bucket.path };
                        return Some(Err(Unreadable { path: path.to_owned(), error }));
                    }
                },
            };
            let key = FoundKey { bucket, name };
            match content {
                Content::Scanned(value) => return Some(Ok((key, Cow::Borrowed(value)))),
                Content::Unread(file) => {
                    return Some(match self.vfs.stored_value(file) {
                        Ok(value) => Ok((key, Cow::Owned(value))),
                        Err(error) => Err(Unreadable { path: key.path(), error }),
                    });
                }
                Content::Bucket(dir) => {
                    let path = if key.name.is_empty() { String::new() } else { key.path() + "/" };
                    self.stack.push(Listing::new(self.vfs, Bucket { dir, path }));
                }
            }
        }
    }
}

/// An entry of a bucket.
struct Child<'a> {
    name: Vec<u8>,
    content: Content<'a>,
}

enum Content<'a> {
    Scanned(&'a [u8]),
    Unread(Ino),
    Bucket(Ino),
}

impl Content<'_> {
    fn of(attr: vfs::Attr) -> Self {
        if attr.kind == NodeKind::Directory {
            Content::Bucket(attr.ino)
        } else {
            Content::Unread(attr.ino)
        }
    }
}

/// The remaining entries of one bucket.
struct Listing<'a> {
    bucket: Arc<Bucket>,
    /// `None` once the bucket has to be read with `readdir`.
    scan: Option<DirScan<'a>>,
    /// The position after the last entry that was scanned or listed.
    cookie: u64,
    listed: VecDeque<Child<'a>>,
    /// `readdir` has reached the end.
    is_listed: bool,
    /// The reason why entries may be missing.
    error: Option<vfs::Error>,
}

impl<'a> Listing<'a> {
    fn new(vfs: &'a Vfs, bucket: Bucket) -> Listing<'a> {
        Listing {
            scan: vfs.scan(bucket.dir, 0).ok(),
            bucket: Arc::new(bucket),
            cookie: 0,
            listed: VecDeque::new(),
            is_listed: false,
            error: None,
        }
    }

    fn next(&mut self, vfs: &Vfs) -> Option<Child<'a>> {
        if let Some(scan) = &mut self.scan {
            match scan.next()? {
                Ok(entry) => {
                    self.cookie = entry.cookie;
                    let mut name = Vec::new();
                    push_whole_name(vfs, &entry, &mut name);
                    let content =
                        entry.directory().map_or(Content::Scanned(entry.value), Content::Bucket);
                    return Some(Child { name, content });
                }
                Err(NotScannable) => self.scan = None,
            }
        }
        if self.listed.is_empty() && !self.is_listed {
            self.list_more(vfs);
        }
        self.listed.pop_front()
    }

    fn list_more(&mut self, vfs: &Vfs) {
        let outcome = vfs.readdir(self.bucket.dir, self.cookie, &mut |entry| {
            self.cookie = entry.cookie;
            if !matches!(entry.name, b"." | b"..") {
                let name = whole_name(vfs, entry.attr.ino, entry.name).into_owned();
                self.listed.push_back(Child { name, content: Content::of(entry.attr) });
            }
            if self.listed.len() < LISTED_ENTRIES { Continue(()) } else { Break(()) }
        });
        self.is_listed = outcome.is_err() || self.listed.len() < LISTED_ENTRIES;
        self.error = outcome.err();
    }
}
