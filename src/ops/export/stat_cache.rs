//! The inode number and ctime of each exported file, in `DIRECTORY/.boltfs/files`, like git's
//! index. A file that still has both is unmodified and is not read. Any other file is compared by
//! content.

use std::fs::Metadata;
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Value, json};

use super::origin::MetadataDir;

const FILES: &str = "files";
const BUCKETS: &str = "buckets";

/// How often the clock of the file system is read, once per millisecond, until it has advanced.
const MAX_CLOCK_POLLS: u32 = 100;

/// Inode number and ctime of a file, in nanoseconds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Stamp {
    inode: u64,
    ctime: i64,
}

/// Returns the stamp of a file. It uses ctime because, unlike mtime, no tool can set that.
fn stamp(metadata: &Metadata) -> Stamp {
    let nanos = metadata.ctime().wrapping_mul(1_000_000_000);
    Stamp { inode: metadata.ino(), ctime: nanos.wrapping_add(metadata.ctime_nsec()) }
}

/// The identity of a directory across renames.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct DirectoryId {
    inode: u64,
    /// The birth time in nanoseconds since the epoch; 0 if the file system records none.
    birth_time: u64,
}

impl DirectoryId {
    /// Returns the identity of the directory with this `metadata`.
    pub fn of(metadata: &Metadata) -> DirectoryId {
        let birth_time = metadata
            .created()
            .ok()
            .and_then(|time| time.duration_since(UNIX_EPOCH).ok())
            .and_then(|age| u64::try_from(age.as_nanos()).ok());
        DirectoryId { inode: metadata.ino(), birth_time: birth_time.unwrap_or(0) }
    }

    /// Returns false without a birth time: a later directory that gets the same inode number then
    /// has the same identity.
    pub fn is_unique(self) -> bool {
        self.birth_time != 0
    }
}

/// The buckets of an exported directory, each with its path from the root down.
pub type Buckets = Vec<(DirectoryId, PathBuf)>;

/// All files and buckets of an exported directory.
#[derive(Default)]
pub struct StatCache {
    files: Vec<Stamp>,
    /// Valid only while nothing but `boltfs apply` has written to the base copy.
    pub buckets: Buckets,
}

impl StatCache {
    /// Adds a file that was just written.
    pub fn add_file(&mut self, metadata: &Metadata) {
        self.files.push(stamp(metadata));
    }

    /// Adds a bucket.
    pub fn add_bucket(&mut self, metadata: &Metadata, path: &str) {
        self.buckets.push((DirectoryId::of(metadata), path.into()));
    }

    /// Returns true if a file is unmodified since the export. It may belong to another key, if its
    /// directory was moved.
    pub fn is_unmodified(&self, metadata: &Metadata) -> bool {
        self.files.binary_search(&stamp(metadata)).is_ok()
    }

    /// Returns true if a file was exported and not written to since. It may have another name.
    pub fn has_exported_content(&self, metadata: &Metadata) -> bool {
        let inode = metadata.ino();
        let mtime =
            metadata.mtime().wrapping_mul(1_000_000_000).wrapping_add(metadata.mtime_nsec());
        let exported = self.files.get(self.files.partition_point(|stamp| stamp.inode < inode));
        exported.is_some_and(|stamp| stamp.inode == inode && mtime <= stamp.ctime)
    }

    /// Reads the cache for transaction `txid` of the base copy. A missing or damaged cache is
    /// empty.
    pub fn read(metadata_dir: &MetadataDir, txid: u64) -> StatCache {
        StatCache { files: read_stamps(metadata_dir), buckets: read_buckets(metadata_dir, txid) }
    }

    /// Writes the cache for transaction `txid` of the base copy. Waits until a later change of any
    /// file is certain to get a newer ctime.
    pub fn write(&self, metadata_dir: &MetadataDir, txid: u64) -> io::Result<()> {
        write_buckets(&self.buckets, metadata_dir, txid, txid)?;
        let mut out = BufWriter::new(metadata_dir.create(FILES)?);
        for Stamp { inode, ctime } in &self.files {
            out.write_all(&inode.to_le_bytes())?;
            out.write_all(&ctime.to_le_bytes())?;
        }
        let file = out.into_inner().map_err(io::IntoInnerError::into_error)?;
        // The clock of a file system advances every few milliseconds.
        let newest_ctime = self.files.iter().map(|stamp| stamp.ctime).max();
        for _ in 0..MAX_CLOCK_POLLS {
            file.set_modified(std::time::SystemTime::now())?;
            let now = stamp(&file.metadata()?).ctime;
            if newest_ctime.is_none_or(|newest_ctime| now > newest_ctime) {
                return Ok(());
            }
            thread::sleep(Duration::from_millis(1));
        }
        // Timestamps are too coarse to detect an edit, so every file must be compared by content.
        file.set_len(0)
    }
}

/// Reads the stamps, and sorts them for a binary search. Each is stored as two little-endian
/// 64-bit words.
fn read_stamps(metadata_dir: &MetadataDir) -> Vec<Stamp> {
    let bytes = metadata_dir.read(FILES).unwrap_or_default();
    let (words, _) = bytes.as_chunks();
    let (pairs, _) = words.as_chunks();
    let mut stamps: Vec<_> = pairs
        .iter()
        .map(|&[inode, ctime]| Stamp {
            inode: u64::from_le_bytes(inode),
            ctime: i64::from_le_bytes(ctime),
        })
        .collect();
    stamps.sort_unstable();
    stamps
}

/// Reads the buckets of transaction `txid`. Each is stored as `[inode, birth time, path]`.
fn read_buckets(metadata_dir: &MetadataDir, txid: u64) -> Buckets {
    let bytes = metadata_dir.read(BUCKETS).unwrap_or_default();
    let file: Value = serde_json::from_slice(&bytes).unwrap_or_default();
    let Some(Value::Array(records)) = buckets_at(&file, txid) else {
        return Vec::new();
    };
    let mut buckets = Vec::new();
    for record in records {
        if let Some(inode) = record[0].as_u64()
            && let Some(birth_time) = record[1].as_u64()
            && let Some(path) = record[2].as_str()
        {
            buckets.push((DirectoryId { inode, birth_time }, path.into()));
        }
    }
    buckets
}

/// Returns the buckets that `file` records for transaction `txid` of the base copy.
fn buckets_at(file: &Value, txid: u64) -> Option<&Value> {
    [file, &file["before"]]
        .into_iter()
        .find(|state| state["txid"] == txid)
        .map(|state| &state["buckets"])
}

/// Atomically records [`StatCache::buckets`] for transaction `new_txid` of the base copy. The
/// record for transaction `old_txid` is kept.
pub fn write_buckets(
    buckets: &Buckets,
    metadata_dir: &MetadataDir,
    old_txid: u64,
    new_txid: u64,
) -> io::Result<()> {
    let buckets: Vec<Value> =
        buckets.iter().map(|(id, path)| json!([id.inode, id.birth_time, path.to_str()])).collect();
    let mut file = json!({ "txid": new_txid, "buckets": buckets });
    if old_txid != new_txid {
        let recorded = metadata_dir.read(BUCKETS).unwrap_or_default();
        let recorded: Value = serde_json::from_slice(&recorded).unwrap_or_default();
        file["before"] = json!({ "txid": old_txid, "buckets": buckets_at(&recorded, old_txid) });
    }
    metadata_dir.replace(BUCKETS, file.to_string().as_bytes())
}
