//! What the files of an exported directory looked like when they were written, in
//! `DIRECTORY/.boltfs/files`. A file that still has its inode and the time of its last change was
//! not touched, and need not be read. Whatever is not known here is compared by its content.

use std::fs::Metadata;
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Value, json};

use super::metadata_dir::MetadataDir;

const FILES: &str = "files";
const BUCKETS: &str = "buckets";

/// Inode and time of a file, in nanoseconds.
type Stamp = (u64, i64);

/// The time of the last change, which nothing but a change sets.
fn stamp(metadata: &Metadata) -> Stamp {
    let seconds = metadata.ctime().wrapping_mul(1_000_000_000);
    (metadata.ino(), seconds.wrapping_add(metadata.ctime_nsec()))
}

/// A directory as such, wherever it is moved to: its inode, and when it was made.
pub type Identity = (u64, u64);

/// The identity of a directory. The time is 0 where the file system does not say when it was made:
/// another one can then get its inode later.
pub fn identity(metadata: &Metadata) -> Identity {
    let made = metadata.created().ok();
    let made = made.and_then(|made| made.duration_since(UNIX_EPOCH).ok());
    let made = made.and_then(|made| u64::try_from(made.as_nanos()).ok());
    (metadata.ino(), made.unwrap_or(0))
}

/// The buckets of an exported directory, each with its path from the root down.
pub type Buckets = Vec<(Identity, PathBuf)>;

/// All files and buckets of an exported directory.
#[derive(Default)]
pub struct StatCache {
    files: Vec<Stamp>,
    /// Only known as long as nobody but `boltfs apply` has written to the copy of the database.
    pub buckets: Buckets,
}

impl StatCache {
    /// Adds a file that was just written.
    pub fn add_file(&mut self, metadata: &Metadata) {
        self.files.push(stamp(metadata));
    }

    /// Adds a bucket.
    pub fn add_bucket(&mut self, metadata: &Metadata, path: &str) {
        self.buckets.push((identity(metadata), path.into()));
    }

    /// Whether a file is as it was written. It may be the one of another key, if the directory
    /// around it was moved.
    pub fn has(&self, metadata: &Metadata) -> bool {
        self.files.binary_search(&stamp(metadata)).is_ok()
    }

    /// Reads what `place` says; nothing if that is damaged or not there. `txid`: the transaction of
    /// the copy of the database.
    pub fn read(place: &MetadataDir, txid: u64) -> StatCache {
        let bytes = place.read(FILES).unwrap_or_default();
        let (pairs, _) = bytes.as_chunks::<16>();
        let number = |bytes: &[u8]| bytes.try_into().map_or(0, u64::from_le_bytes);
        let files = pairs.iter().map(|pair| {
            let (inode, time) = pair.split_at(8);
            (number(inode), number(time).cast_signed())
        });
        let mut files: Vec<_> = files.collect();
        files.sort_unstable();
        let buckets = place.read(BUCKETS).unwrap_or_default();
        let buckets: Value = serde_json::from_slice(&buckets).unwrap_or_default();
        let bucket = |value: &Value| {
            let identity = (value[0].as_u64()?, value[1].as_u64()?);
            Some((identity, value[2].as_str()?.into()))
        };
        let buckets = buckets_at(&buckets, txid).and_then(Value::as_array);
        let buckets = buckets.into_iter().flatten();
        StatCache {
            files,
            buckets: buckets.filter_map(bucket).collect(),
        }
    }

    /// Writes all of it to `place`. When this returns, a change of any file gets another time than
    /// the file has. `txid` as above.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn write(&self, place: &MetadataDir, txid: u64) -> io::Result<()> {
        write_buckets(&self.buckets, place, [txid; 2])?;
        let mut out = BufWriter::new(place.create(FILES)?);
        for (inode, time) in &self.files {
            out.write_all(&inode.to_le_bytes())?;
            out.write_all(&time.to_le_bytes())?;
        }
        let file = out.into_inner().map_err(io::IntoInnerError::into_error)?;
        // The clock of a file system advances every few milliseconds.
        let last = self.files.iter().map(|(_, time)| *time).max();
        for _ in 0..100 {
            file.set_modified(std::time::SystemTime::now())?;
            if Some(stamp(&file.metadata()?).1) > last {
                return Ok(());
            }
            thread::sleep(Duration::from_millis(1));
        }
        // Here times are too coarse to tell an edit: every file will be compared by its content.
        file.set_len(0)
    }
}

/// The buckets that a file has for a transaction of the copy.
fn buckets_at(file: &Value, txid: u64) -> Option<&Value> {
    let mut states = [file, &file["before"]].into_iter();
    states
        .find(|state| state["txid"] == txid)
        .map(|state| &state["buckets"])
}

/// Writes what [`StatCache::buckets`] is to be from transaction `now` of the copy on, whole or not
/// at all. What the file has for the one `before` stays in it.
///
/// # Errors
/// It cannot be written.
pub fn write_buckets(
    buckets: &Buckets,
    place: &MetadataDir,
    [before, now]: [u64; 2],
) -> io::Result<()> {
    let buckets = buckets.iter();
    let buckets = buckets.map(|((inode, made), path)| json!([inode, made, path.to_str()]));
    let buckets: Vec<Value> = buckets.collect();
    let mut file = json!({ "txid": now, "buckets": buckets });
    if before != now {
        let there = place.read(BUCKETS).unwrap_or_default();
        let there: Value = serde_json::from_slice(&there).unwrap_or_default();
        file["before"] = json!({ "txid": before, "buckets": buckets_at(&there, before) });
    }
    place.replace(BUCKETS, file.to_string().as_bytes())
}
