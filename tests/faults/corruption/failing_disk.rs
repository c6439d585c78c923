//! A FUSE file system with one file, `db`, in which one byte range gives EIO. The same file also
//! appears as `out.boltfs-journal`.

use std::ffi::OsStr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, SystemTime};

use fuser::{
    BackgroundSession, BsdFileFlags, Errno, FileAttr, FileHandle, FileType, Filesystem, Generation,
    INodeNo, LockOwner, OpenFlags, ReplyAttr, ReplyData, ReplyEmpty, ReplyEntry, ReplyWrite,
    Request, TimeOrNow, WriteFlags,
};

use crate::common::TempDir;

const DB: INodeNo = INodeNo(2);

/// A mount of the failing file system, which is unmounted on drop.
pub struct FailingDisk {
    state: Arc<Mutex<State>>,
    path: PathBuf,
    session: Option<BackgroundSession>,
    _directory: TempDir,
}

struct State {
    bytes: Vec<u8>,
    bad: Range<u64>,
    failed: u64,
}

impl FailingDisk {
    /// Mounts a file with these bytes. Reads that overlap `bad` fail.
    pub fn new(bytes: Vec<u8>, bad: Range<u64>) -> FailingDisk {
        let directory = TempDir::new("failing");
        let state = Arc::new(Mutex::new(State { bytes, bad, failed: 0 }));
        let config = fuser::Config::default();
        let session = fuser::spawn_mount(Disk(state.clone()), directory.path(), &config);
        FailingDisk {
            state,
            path: directory.join("db"),
            session: Some(session.unwrap()),
            _directory: directory,
        }
    }

    /// Returns the path of the file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the content of the file, including the unreadable range.
    pub fn bytes(&self) -> Vec<u8> {
        lock(&self.state).bytes.clone()
    }

    /// Returns the number of failed reads.
    pub fn failed_reads(&self) -> u64 {
        lock(&self.state).failed
    }
}

impl Drop for FailingDisk {
    fn drop(&mut self) {
        drop(self.session.take()); // Unmount before the directory is removed.
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
}

struct Disk(Arc<Mutex<State>>);

impl Disk {
    fn attr(&self, node: INodeNo) -> FileAttr {
        let (kind, perm) = match node {
            DB => (FileType::RegularFile, 0o600),
            _ => (FileType::Directory, 0o755),
        };
        let size = lock(&self.0).bytes.len() as u64;
        let time = SystemTime::UNIX_EPOCH;
        FileAttr {
            ino: node,
            size,
            blocks: size.div_ceil(512),
            atime: time,
            mtime: time,
            ctime: time,
            crtime: time,
            kind,
            perm,
            nlink: 1,
            uid: rustix::process::geteuid().as_raw(),
            gid: rustix::process::getegid().as_raw(),
            rdev: 0,
            blksize: 4096,
            flags: 0,
        }
    }
}

impl Filesystem for Disk {
    fn lookup(&self, _req: &Request, _parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        if name == "db" || name == "out.boltfs-journal" {
            reply.entry(&Duration::ZERO, &self.attr(DB), Generation(0));
        } else {
            reply.error(Errno::ENOENT);
        }
    }

    fn getattr(&self, _req: &Request, node: INodeNo, _fh: Option<FileHandle>, reply: ReplyAttr) {
        reply.attr(&Duration::ZERO, &self.attr(node));
    }

    fn setattr(
        &self,
        _req: &Request,
        node: INodeNo,
        _mode: Option<u32>,
        _uid: Option<u32>,
        _gid: Option<u32>,
        size: Option<u64>,
        _atime: Option<TimeOrNow>,
        _mtime: Option<TimeOrNow>,
        _ctime: Option<SystemTime>,
        _fh: Option<FileHandle>,
        _crtime: Option<SystemTime>,
        _chgtime: Option<SystemTime>,
        _bkuptime: Option<SystemTime>,
        _flags: Option<BsdFileFlags>,
        _drop_ids: bool,
        reply: ReplyAttr,
    ) {
        if let Some(size) = size {
            lock(&self.0).bytes.resize(size as usize, 0);
        }
        reply.attr(&Duration::ZERO, &self.attr(node));
    }

    fn read(
        &self,
        _req: &Request,
        _node: INodeNo,
        _fh: FileHandle,
        offset: u64,
        size: u32,
        _flags: OpenFlags,
        _lock_owner: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let mut state = lock(&self.0);
        let end = (offset + u64::from(size)).min(state.bytes.len() as u64);
        if state.bad.start < end && offset < state.bad.end {
            state.failed += 1;
            return reply.error(Errno::EIO);
        }
        reply.data(&state.bytes[(offset as usize).min(end as usize)..end as usize]);
    }

    fn write(
        &self,
        _req: &Request,
        _node: INodeNo,
        _fh: FileHandle,
        offset: u64,
        data: &[u8],
        _write_flags: WriteFlags,
        _flags: OpenFlags,
        _lock_owner: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let mut state = lock(&self.0);
        let start = offset as usize;
        let end = offset as usize + data.len();
        if state.bytes.len() < end {
            state.bytes.resize(end, 0);
        }
        state.bytes[start..end].copy_from_slice(data);
        reply.written(data.len() as u32);
    }

    fn fsync(
        &self,
        _req: &Request,
        _node: INodeNo,
        _fh: FileHandle,
        _datasync: bool,
        reply: ReplyEmpty,
    ) {
        reply.ok();
    }
}
