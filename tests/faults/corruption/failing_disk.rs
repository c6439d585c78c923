//! A FUSE file system that shows a directory, and gives EIO for chosen byte ranges of its files.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, SystemTime};

use fuser::{
    BackgroundSession, BsdFileFlags, Errno, FileAttr, FileHandle, FileType, Filesystem, Generation,
    INodeNo, LockOwner, OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyData, ReplyDirectory,
    ReplyEmpty, ReplyEntry, ReplyStatfs, ReplyWrite, Request, TimeOrNow, WriteFlags,
};

use crate::common::TempDir;

/// A mount of the failing file system, which is unmounted on drop.
pub struct FailingDisk {
    state: Arc<Mutex<State>>,
    path: PathBuf,
    session: Option<BackgroundSession>,
    point: TempDir,
    content: TempDir,
}

#[derive(Default)]
struct State {
    /// The open files and directories of the content, by inode number.
    nodes: HashMap<u64, File>,
    /// The unreadable ranges, each with the inode number of its file.
    bad: Vec<(u64, Range<u64>)>,
    failed: u64,
    /// The inode numbers of the files that cannot be looked up, each with its error.
    unopenable: Vec<(u64, Errno)>,
    /// The inode number of the file whose first read makes the disk drop out.
    last_file: Option<u64>,
    /// Every lookup, read and request for attributes fails.
    has_dropped_out: bool,
}

impl FailingDisk {
    /// Mounts the file `db` with these bytes. Reads that overlap `bad` fail. The same file also
    /// appears as `out.boltfs-journal`.
    pub fn new(bytes: Vec<u8>, bad: Range<u64>) -> FailingDisk {
        let disk = FailingDisk::with(|content| {
            fs::write(content.join("db"), bytes).unwrap();
            fs::hard_link(content.join("db"), content.join("out.boltfs-journal")).unwrap();
        });
        disk.fail("db", bad);
        disk
    }

    /// Mounts the directory that `fill` writes. All of it is readable until [`fail`](Self::fail).
    pub fn with(fill: impl FnOnce(&Path)) -> FailingDisk {
        let (point, content) = (TempDir::new("failing"), TempDir::new("content"));
        fill(content.path());
        let mut state = State::default();
        state.nodes.insert(INodeNo::ROOT.0, File::open(content.path()).unwrap());
        let state = Arc::new(Mutex::new(state));
        let config = fuser::Config::default();
        let session = fuser::spawn_mount(Disk(state.clone()), point.path(), &config);
        FailingDisk {
            state,
            path: point.join("db"),
            session: Some(session.unwrap()),
            point,
            content,
        }
    }

    /// Makes each read that overlaps `bad` in the file `name` fail.
    pub fn fail(&self, name: &str, bad: Range<u64>) {
        let inode = fs::metadata(self.content.join(name)).unwrap().ino();
        lock(&self.state).bad.push((inode, bad));
    }

    /// Makes each lookup of the file `name` fail with `error`, as a corrupt inode does with EIO.
    pub fn fail_lookup(&self, name: &str, error: Errno) {
        let inode = fs::metadata(self.content.join(name)).unwrap().ino();
        lock(&self.state).unopenable.push((inode, error));
    }

    /// Makes the disk drop out at the first read of the file `name`. From then on, reads and requests
    /// for attributes give ENOTCONN, and no name is found, as below an empty mount point.
    pub fn drop_out_at(&self, name: &str) {
        let inode = fs::metadata(self.content.join(name)).unwrap().ino();
        lock(&self.state).last_file = Some(inode);
    }

    /// Returns the mount point.
    pub fn root(&self) -> &Path {
        self.point.path()
    }

    /// Returns the directory behind the mount, in which all bytes are readable.
    pub fn content(&self) -> &Path {
        self.content.path()
    }

    /// Returns the path of the file `db`.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the content of the file `db`, including the unreadable range.
    pub fn bytes(&self) -> Vec<u8> {
        fs::read(self.content.join("db")).unwrap()
    }

    /// Returns the number of failed reads.
    pub fn failed_reads(&self) -> u64 {
        lock(&self.state).failed
    }
}

impl Drop for FailingDisk {
    fn drop(&mut self) {
        drop(self.session.take()); // Unmount before the directories are removed.
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
}

struct Disk(Arc<Mutex<State>>);

impl Disk {
    fn file(&self, node: INodeNo) -> File {
        lock(&self.0).nodes[&node.0].try_clone().unwrap()
    }

    /// Returns a path of `name` in the directory `parent`, which stays valid after a rename.
    fn path(&self, parent: INodeNo, name: impl AsRef<Path>) -> PathBuf {
        Path::new(&format!("/proc/self/fd/{}", lock(&self.0).nodes[&parent.0].as_raw_fd()))
            .join(name)
    }

    /// Replies with the entry at `path`, if its creation has succeeded.
    fn reply_entry(&self, created: io::Result<()>, path: &Path, reply: ReplyEntry) {
        let writable = || File::options().read(true).write(true).open(path);
        match created.and_then(|()| writable().or_else(|_| File::open(path))) {
            Ok(file) => {
                let status = file.metadata().unwrap();
                lock(&self.0).nodes.entry(status.ino()).or_insert(file);
                reply.entry(&Duration::ZERO, &attr(INodeNo(status.ino()), &status), Generation(0));
            }
            Err(e) => reply.error(e.into()),
        }
    }
}

fn attr(node: INodeNo, status: &Metadata) -> FileAttr {
    let time = status.modified().unwrap();
    FileAttr {
        ino: node,
        size: status.len(),
        blocks: status.blocks(),
        atime: time,
        mtime: time,
        ctime: time,
        crtime: time,
        kind: kind(status),
        perm: (status.mode() & 0o7777) as u16,
        nlink: status.nlink().min(1) as u32,
        uid: status.uid(),
        gid: status.gid(),
        rdev: 0,
        blksize: 4096,
        flags: 0,
    }
}

fn kind(status: &Metadata) -> FileType {
    if status.is_dir() { FileType::Directory } else { FileType::RegularFile }
}

fn reply_empty(result: io::Result<()>, reply: ReplyEmpty) {
    match result {
        Ok(()) => reply.ok(),
        Err(e) => reply.error(e.into()),
    }
}

impl Filesystem for Disk {
    fn lookup(&self, _req: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let path = self.path(parent, name);
        let inode = fs::metadata(&path).map(|status| status.ino()).ok();
        let state = lock(&self.0);
        if state.has_dropped_out {
            return reply.error(Errno::ENOENT);
        }
        if let Some(&(_, error)) = state.unopenable.iter().find(|(bad, _)| Some(*bad) == inode) {
            return reply.error(error);
        }
        drop(state);
        self.reply_entry(Ok(()), &path, reply);
    }

    fn getattr(&self, _req: &Request, node: INodeNo, _fh: Option<FileHandle>, reply: ReplyAttr) {
        if lock(&self.0).has_dropped_out {
            return reply.error(Errno::ENOTCONN);
        }
        reply.attr(&Duration::ZERO, &attr(node, &self.file(node).metadata().unwrap()));
    }

    fn setattr(
        &self,
        _req: &Request,
        node: INodeNo,
        mode: Option<u32>,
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
        let file = self.file(node);
        if let Some(size) = size {
            file.set_len(size).unwrap();
        }
        if let Some(mode) = mode {
            file.set_permissions(Permissions::from_mode(mode)).unwrap();
        }
        reply.attr(&Duration::ZERO, &attr(node, &file.metadata().unwrap()));
    }

    fn mknod(
        &self,
        _req: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _umask: u32,
        _rdev: u32,
        _owner: Owner,
        reply: ReplyEntry,
    ) {
        let path = self.path(parent, name);
        let created = File::options().write(true).create_new(true).mode(mode).open(&path);
        self.reply_entry(created.map(drop), &path, reply);
    }

    fn mkdir(
        &self,
        _req: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _umask: u32,
        _owner: Owner,
        reply: ReplyEntry,
    ) {
        let path = self.path(parent, name);
        self.reply_entry(fs::DirBuilder::new().mode(mode).create(&path), &path, reply);
    }

    fn unlink(&self, _req: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        reply_empty(fs::remove_file(self.path(parent, name)), reply);
    }

    fn rmdir(&self, _req: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        reply_empty(fs::remove_dir(self.path(parent, name)), reply);
    }

    fn rename(
        &self,
        _req: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _owner: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let flags = rustix::fs::RenameFlags::from_bits_retain(flags.bits());
        let (from, to) = (self.file(parent), self.file(new_parent));
        let renamed = rustix::fs::renameat_with(from, name, to, new_name, flags);
        reply_empty(renamed.map_err(io::Error::from), reply);
    }

    fn readdir(
        &self,
        _req: &Request,
        node: INodeNo,
        _fh: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let entries = fs::read_dir(self.path(node, "")).unwrap().map(Result::unwrap);
        for (next, entry) in (1..).zip(entries).skip(offset as usize) {
            let status = entry.metadata().unwrap();
            if reply.add(INodeNo(status.ino()), next, kind(&status), entry.file_name()) {
                break;
            }
        }
        reply.ok();
    }

    fn read(
        &self,
        _req: &Request,
        node: INodeNo,
        _fh: FileHandle,
        offset: u64,
        size: u32,
        _flags: OpenFlags,
        _lock_owner: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let mut bytes = vec![0; size as usize];
        let len = self.file(node).read_at(&mut bytes, offset).unwrap();
        let overlaps = |(inode, bad): &(u64, Range<u64>)| {
            *inode == node.0 && bad.start < offset + len as u64 && offset < bad.end
        };
        let mut state = lock(&self.0);
        state.has_dropped_out |= state.last_file == Some(node.0);
        if state.has_dropped_out {
            return reply.error(Errno::ENOTCONN);
        }
        if state.bad.iter().any(overlaps) {
            state.failed += 1;
            return reply.error(Errno::EIO);
        }
        reply.data(&bytes[..len]);
    }

    fn write(
        &self,
        _req: &Request,
        node: INodeNo,
        _fh: FileHandle,
        offset: u64,
        data: &[u8],
        _write_flags: WriteFlags,
        _flags: OpenFlags,
        _lock_owner: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        self.file(node).write_all_at(data, offset).unwrap();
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

    fn statfs(&self, _req: &Request, _node: INodeNo, reply: ReplyStatfs) {
        const BLOCKS: u64 = 1 << 20;
        reply.statfs(BLOCKS, BLOCKS, BLOCKS, 0, 0, 4096, 255, 4096);
    }
}
