//! The segment files of etcd's WAL.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::SystemTime;

use nix::fcntl::{FcntlArg, fcntl};

use crate::bolt::{Map, Snapshot, failed_files};
use crate::etcd::wal::disarm::OfflineDisarms;
use crate::etcd::wal::entry::Metadata;
use crate::etcd::wal::read::{Segment, Wal};
use crate::host::failure::{Failure, Result};
use crate::host::file::blocks::next_data;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::store::database::read_errors;

/// A symbolic link to a directory under the name of the last possible segment. etcd cannot read
/// it, and so refuses to start. It guards a WAL while its database is replaced.
pub const GUARD: &str = "ffffffffffffffff-ffffffffffffffff.wal";

/// The segments of a WAL, mapped into memory.
#[derive(Clone)]
pub struct WalFiles {
    /// Time of the last write to a segment.
    pub changed: Option<SystemTime>,
    /// A process holds the lock of a segment, as a running etcd does.
    pub is_in_use: bool,
    /// The member's newest `.snap` file, which has the membership before the first entries.
    pub snap_file: Option<Vec<u8>>,
    /// The `consistent_index` of the database, which selects the run of a damaged WAL.
    pub applied: Option<u64>,
    directory: PathBuf,
    /// The segments, in the order of their names.
    files: Vec<SegmentFile>,
    /// The records, once they were read.
    parsed: OnceLock<Wal<'static>>,
    /// The disarms that only the database shows, once they were looked for.
    disarms: OnceLock<OfflineDisarms>,
}

/// One mapped segment.
#[derive(Clone)]
struct SegmentFile {
    name: String,
    map: Map,
    /// The offset at which the last hole of the preallocated file begins.
    written_len: usize,
}

impl WalFiles {
    /// Maps the segments in `directory`.
    pub fn open(directory: &Path) -> Result<WalFiles> {
        WalFiles::map_segments(directory).map_err(|e| {
            let next = match e.kind() {
                io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => {
                    "give the directory with the *.wal files; if they are lost, omit the option"
                }
                _ => "run boltfs as a user who may read it, or check the disk",
            };
            let directory = directory.maybe_quote();
            Failure::new(format!("the WAL in {directory} cannot be read: {e}"), next)
        })
    }

    fn map_segments(directory: &Path) -> io::Result<WalFiles> {
        let mut names = Vec::new();
        for entry in fs::read_dir(directory)? {
            // The segment that etcd preallocates ends in .tmp.
            let name = entry?.file_name().into_string();
            names.extend(name.ok().filter(|name| name.ends_with(".wal") && name != GUARD));
        }
        names.sort();

        let mut files = Vec::new();
        let mut changed = None;
        let mut is_in_use = false;
        // A running etcd purges the oldest segments first, so this order leaves no gap.
        for name in names.into_iter().rev() {
            let path = directory.join(&name);
            let file = match File::open(&path) {
                Err(e) if e.kind() == io::ErrorKind::NotFound && !path.is_symlink() => break,
                file => file?,
            };
            read_errors::watch(&file, &path);
            changed = changed.max(file.metadata()?.modified().ok());
            is_in_use |= is_locked(&file);
            files.push(if is_in_use && files.is_empty() {
                let bytes =
                    written_part(&file).inspect_err(|e| failed_files::record_error(&file, e))?;
                SegmentFile { name, written_len: bytes.len(), map: bytes.into() }
            } else {
                SegmentFile { name, map: Map::of(&file)?, written_len: written_len(&file)? }
            });
        }
        files.reverse();
        Ok(WalFiles {
            changed,
            is_in_use,
            snap_file: None,
            applied: None,
            directory: directory.to_owned(),
            files,
            parsed: OnceLock::new(),
            disarms: OnceLock::new(),
        })
    }

    /// Returns true if there is no segment.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    /// Returns the number of bytes that were written to the segments.
    pub fn written(&self) -> u64 {
        self.files.iter().map(|file| file.written_len as u64).sum()
    }

    /// Reads all records, at the first call.
    ///
    /// # Errors
    /// As [`verify`](Self::verify).
    pub fn read(&self) -> Result<Wal<'_>> {
        let segments = self.files.iter().map(|file| Segment { name: &file.name, bytes: &file.map });
        // The cache cannot borrow from `self`, so the segments are attached anew at each call.
        let parsed = self.parsed.get_or_init(|| {
            let written_lens: Vec<_> = self.files.iter().map(|file| file.written_len).collect();
            let mut wal = Wal::read_sparse(segments.clone().collect(), &written_lens);
            if self.is_in_use {
                wal.end_before_partial_record();
            }
            wal.with_segments(Vec::new())
        });
        let wal = parsed.with_segments(segments.collect());
        // Without a `consistent_index`, the last run is selected.
        let mut wal = wal.continuing(self.applied.unwrap_or(u64::MAX));
        wal.snap_file = self.snap_file.as_deref();
        self.verify()?;
        Ok(wal)
    }

    /// Like [`read`](Self::read), and adds the [disarms](OfflineDisarms) that only the member's
    /// `database` shows.
    ///
    /// # Errors
    /// As [`verify`](Self::verify).
    pub fn read_beside(&self, database: &Snapshot) -> Result<Wal<'_>> {
        let wal = self.read()?;
        Ok(self.disarms.get_or_init(|| OfflineDisarms::proved_by(database, &wal)).add_to(wal))
    }

    /// Returns the member ID and cluster ID of the writer, from the start of each segment. Both are
    /// 0 if no segment has them.
    pub fn metadata(&self) -> Metadata {
        /// The number of bytes at the start of a segment that hold its metadata record.
        const HEAD_LEN: usize = 4096;
        let segments = self.files.iter().map(|file| Segment {
            name: &file.name,
            bytes: file.map.get(..HEAD_LEN).unwrap_or(&file.map),
        });
        Wal::read(segments.collect()).metadata
    }

    /// Verifies that every byte read so far came from the files.
    ///
    /// # Errors
    /// The disk failed, or a program truncated a segment.
    pub fn verify(&self) -> Result<()> {
        let lost = self.files.iter().find(|file| file.map.has_lost_any());
        match lost {
            None => Ok(()),
            Some(file) if file.map.has_read_error() => {
                let path = self.directory.join(&file.name);
                Err(Failure::of(format!("{} cannot be read to its end", path.maybe_quote())))
            }
            Some(file) => Err(Failure::new(
                format!(
                    "{} cannot be read to its end: its disk fails, or a program has truncated it",
                    self.directory.join(&file.name).maybe_quote()
                ),
                "if etcd is running, try again",
            )
            .with(Note::hint("otherwise copy what can be read to another disk, and work there"))),
        }
    }
}

/// Returns the offset after the last part of `segment` that is not a hole.
fn written_len(segment: &File) -> io::Result<usize> {
    let len = segment.metadata()?.len();
    let mut end = 0;
    while let Some(data) = next_data(segment, end, len)? {
        end = data.end;
    }
    Ok(usize::try_from(end).unwrap_or(usize::MAX))
}

/// Reads the segment that a running etcd appends to, as far as it is written now. A map would show
/// later records behind zeros that were read earlier, and lose its end when etcd cuts the segment.
fn written_part(segment: &File) -> io::Result<Vec<u8>> {
    /// The alignment of records, in bytes.
    const WORD: usize = 8;
    const BLOCK: usize = 64 << 10;
    // etcd only appends, so every byte before one that is not zero is final.
    let mut block = vec![0; BLOCK];
    let mut end = 0;
    for start in (0..written_len(segment)?).step_by(BLOCK).rev() {
        let len = segment.read_at(&mut block, start as u64)?;
        if block[..len] != [0; BLOCK][..len] {
            end = start + block[..len].iter().rposition(|&byte| byte != 0).map_or(0, |at| at + 1);
            break;
        }
    }
    // The last record can end in zeros, and a word of zeros marks the end of the WAL.
    let mut bytes = vec![0; end.next_multiple_of(WORD) + WORD];
    segment.read_exact_at(&mut bytes[..end], 0)?;
    Ok(bytes)
}

/// Returns true if a process holds a write lock (`fcntl(2)`) on `segment`.
fn is_locked(segment: &File) -> bool {
    // rustix's `fcntl_getlk` asserts that the PID is not negative, but the kernel reports -1 for an
    // open file description lock, which is what etcd takes.
    let mut lock = libc::flock {
        l_type: libc::F_RDLCK as _,
        l_whence: libc::SEEK_SET as _,
        l_start: 0,
        l_len: 0,
        l_pid: 0,
    };
    let result = fcntl(segment, FcntlArg::F_GETLK(&mut lock));
    result.is_ok() && i64::from(lock.l_type) != i64::from(libc::F_UNLCK)
}
