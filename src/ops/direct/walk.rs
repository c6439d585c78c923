//! Visits all names of a bucket, or all values below it, without an allocation for each key.
//!
//! Names are never shortened. Entries are read in batches, and passed on once the batch is known to
//! be valid. A bucket is read with [`Vfs::scan`] as far as that works, and from there with
//! [`Vfs::readdir`], which reports damage.

use std::mem;
use std::ops::ControlFlow::{self, Break, Continue};

use super::path::{PathEntry, whole_name};
use super::value::{BATCH_BYTES, BATCH_KEYS};
use crate::fs::overlay::{Ino, NodeKind};
use crate::fs::vfs::{self, ScanEnd, Vfs};

/// A scan stops after this number of entries, or of collected bytes. Continuing costs a seek.
const SCAN_ENTRIES: usize = 8192;
const SCAN_BYTES: usize = 256 << 10;

fn break_if(condition: bool) -> ControlFlow<()> {
    if condition { Break(()) } else { Continue(()) }
}

/// Calls `each` with the names in the bucket `dir`, until it breaks. A nested bucket comes with its
/// inode number.
///
/// # Errors
/// As [`Vfs::readdir`]: damage is reported after all readable entries.
pub fn for_each_name(
    vfs: &Vfs,
    dir: Ino,
    mut each: impl FnMut(&[u8], Option<Ino>) -> ControlFlow<()>,
) -> vfs::Result<()> {
    let mut names = Vec::new();
    let mut entries = Vec::new();
    let mut cookie = 0;
    while let Some(end) = vfs.scan(dir, cookie, |entry| {
        let start = names.len();
        entry.name_into(&mut names);
        entries.push((start..names.len(), entry.bucket));
        break_if(entries.len() == SCAN_ENTRIES)
    }) {
        let flow = entries.drain(..).try_for_each(|(name, bucket)| each(&names[name], bucket));
        names.clear();
        match end {
            ScanEnd::Stopped(next) if flow.is_continue() => cookie = next,
            _ => return Ok(()),
        }
    }
    vfs.readdir(dir, cookie, &mut |entry| match entry.name {
        b"." | b".." => Continue(()),
        name => {
            let bucket = (entry.attr.kind == NodeKind::Directory).then_some(entry.attr.ino);
            each(&whole_name(vfs, entry.attr.ino, name), bucket)
        }
    })
}

/// A callback for the path of a key and its value, or for a path that cannot be read.
pub type EachValue<'f> = dyn FnMut(&str, vfs::Result<&[u8]>) -> ControlFlow<()> + 'f;

/// Calls `each` with the key `entry`, or with all keys below the bucket `entry`, in the order in
/// which a recursive listing of a mount finds them. Continues after damage, until `each` breaks.
/// A value that `is_wanted` rejects may be left out, which saves copying and naming it.
pub fn for_each_value(
    vfs: &Vfs,
    entry: &PathEntry,
    is_wanted: impl Fn(&[u8]) -> bool,
    each: &mut EachValue<'_>,
) -> ControlFlow<()> {
    let entry = entry.clone().with_whole_path(vfs);
    if !entry.is_bucket() {
        return pass_value(vfs, entry.attr.ino, &entry.path, each);
    }
    let mut path = entry.path_of(b"");
    let mut stack = vec![BucketListing::new(entry.attr.ino, &path)];
    let mut batch = Batch::default();
    while let Some(mut listing) = stack.pop() {
        path.truncate(listing.path_len);
        let scanned =
            if listing.can_scan { batch.scan(vfs, &mut listing, &is_wanted) } else { None };
        listing.can_scan = scanned.is_some();
        let end = scanned.map_or_else(|| batch.list(vfs, &mut listing), Ok);
        batch.pass_values(vfs, &mut path, each)?;
        match end {
            Ok(BatchEnd::Full) => stack.push(listing),
            Ok(BatchEnd::Bucket { dir, name }) => {
                path.extend([&String::from_utf8_lossy(&name), "/"]);
                stack.extend([listing, BucketListing::new(dir, &path)]);
            }
            Ok(BatchEnd::Last) => {}
            Err(e) => each(if path.is_empty() { "/" } else { &path }, Err(e))?,
        }
    }
    Continue(())
}

fn pass_value(vfs: &Vfs, ino: Ino, path: &str, each: &mut EachValue<'_>) -> ControlFlow<()> {
    vfs.read(ino, 0, usize::MAX, |value| each(path, Ok(value)))
        .unwrap_or_else(|e| each(path, Err(e)))
}

/// A position in the listing of a bucket.
struct BucketListing {
    dir: Ino,
    cookie: u64,
    /// The length of the bucket's path, with its slash.
    path_len: usize,
    /// No scan of this bucket has failed.
    can_scan: bool,
}

impl BucketListing {
    fn new(dir: Ino, path: &str) -> BucketListing {
        BucketListing { dir, cookie: 0, path_len: path.len(), can_scan: true }
    }
}

/// Consecutive keys of one bucket. The buffers are reused.
#[derive(Default)]
struct Batch {
    names: Vec<u8>,
    /// The end of each name in `names`.
    name_ends: Vec<usize>,
    values: Vec<u8>,
    /// The end of each value in `values`. If this is empty, the `inos` are read one by one.
    value_ends: Vec<usize>,
    inos: Vec<Ino>,
}

/// The entry that follows a [`Batch`].
enum BatchEnd {
    /// More entries may follow.
    Full,
    /// A nested bucket follows.
    Bucket { dir: Ino, name: Vec<u8> },
    /// The listing is complete.
    Last,
}

impl Batch {
    /// Takes the next wanted keys of `listing`. Returns `None` if they have to be listed.
    fn scan(
        &mut self,
        vfs: &Vfs,
        listing: &mut BucketListing,
        is_wanted: &impl Fn(&[u8]) -> bool,
    ) -> Option<BatchEnd> {
        self.names.clear();
        self.name_ends.clear();
        self.values.clear();
        self.value_ends.clear();
        let mut count = 0;
        let mut end = BatchEnd::Full;
        let scan_end = vfs.scan(listing.dir, listing.cookie, |entry| {
            if let Some(dir) = entry.bucket {
                let mut name = Vec::new();
                entry.name_into(&mut name);
                end = BatchEnd::Bucket { dir, name };
                return Break(());
            }
            let value = entry.content();
            if is_wanted(&value) {
                entry.name_into(&mut self.names);
                self.name_ends.push(self.names.len());
                self.values.extend_from_slice(&value);
                self.value_ends.push(self.values.len());
            }
            count += 1;
            break_if(count == SCAN_ENTRIES || self.values.len() >= SCAN_BYTES)
        })?;
        let ScanEnd::Stopped(cookie) = scan_end else {
            return Some(BatchEnd::Last);
        };
        listing.cookie = cookie;
        Some(end)
    }

    /// Takes the next keys of `listing`. After an error, the batch has the keys before it.
    fn list(&mut self, vfs: &Vfs, listing: &mut BucketListing) -> vfs::Result<BatchEnd> {
        self.names.clear();
        self.name_ends.clear();
        self.inos.clear();
        let mut bytes = 0;
        let mut end = BatchEnd::Last;
        let listed = vfs.readdir(listing.dir, listing.cookie, &mut |entry| {
            listing.cookie = entry.cookie;
            if entry.attr.kind == NodeKind::File {
                self.inos.push(entry.attr.ino);
                self.names.extend_from_slice(&whole_name(vfs, entry.attr.ino, entry.name));
                self.name_ends.push(self.names.len());
                bytes += entry.attr.size;
                if bytes >= BATCH_BYTES || self.inos.len() == BATCH_KEYS {
                    end = BatchEnd::Full;
                    return Break(());
                }
            } else if entry.name != b"." && entry.name != b".." {
                let name = whole_name(vfs, entry.attr.ino, entry.name).into_owned();
                end = BatchEnd::Bucket { dir: entry.attr.ino, name };
                return Break(());
            }
            Continue(())
        });
        self.value_ends = vfs.read_many(&self.inos, &mut self.values).unwrap_or_default();
        listed.map(|()| end)
    }

    /// Calls `each` with the keys. `path` is that of their bucket, before and afterwards.
    fn pass_values(
        &self,
        vfs: &Vfs,
        path: &mut String,
        each: &mut EachValue<'_>,
    ) -> ControlFlow<()> {
        let bucket_len = path.len();
        let mut start = 0;
        let mut name_start = 0;
        for (index, &name_end) in self.name_ends.iter().enumerate() {
            let name = &self.names[mem::replace(&mut name_start, name_end)..name_end];
            path.push_str(&String::from_utf8_lossy(name));
            match self.value_ends.get(index) {
                Some(&end) => each(path, Ok(&self.values[mem::replace(&mut start, end)..end]))?,
                None => pass_value(vfs, self.inos[index], path, each)?,
            }
            path.truncate(bucket_len);
        }
        Continue(())
    }
}
