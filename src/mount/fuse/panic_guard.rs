//! Wraps each request: a panic does not end the mount, and no edit blocks an event loop.

use std::ffi::OsStr;
use std::io;
use std::sync::Arc;
use std::time::SystemTime;

use fuser::{
    AccessFlags, BsdFileFlags, FileHandle, Filesystem, INodeNo, KernelConfig, LockOwner, OpenFlags,
    Owner, RenameFlags, ReplyAttr, ReplyData, ReplyDirectory, ReplyDirectoryPlus, ReplyEmpty,
    ReplyEntry, ReplyOpen, ReplyStatfs, ReplyWrite, ReplyXattr, Request, TimeOrNow, WriteFlags,
};

use super::answer::ino;
use super::panics::guarded;
use super::{BusyPoll, ConnectionEnd, Fuse, Prefetch, ReadyBarrier};
use crate::fs::vfs;

/// The mounted file system, with each request handler run through `guarded`.
pub struct Guarded {
    fuse: Fuse,
    poll: BusyPoll,
    barrier: Arc<ReadyBarrier>,
    end: Arc<ConnectionEnd>,
}

impl Guarded {
    /// Wraps `fuse`. The event loops wait for requests with `poll`, and each reports to
    /// `barrier`.
    pub fn new(fuse: Fuse, poll: BusyPoll, barrier: Arc<ReadyBarrier>) -> Guarded {
        Guarded { fuse, poll, barrier, end: ConnectionEnd::new() }
    }

    /// Returns the hook for the end of the connection.
    pub fn connection_end(&self) -> Arc<ConnectionEnd> {
        Arc::clone(&self.end)
    }

    /// As [`Fuse::prefetch`].
    pub fn prefetch(&self) -> Arc<Prefetch> {
        self.fuse.prefetch()
    }
}

/// Bytes that are copied in about the time that it takes to wake a thread.
const MAX_QUICK_TRANSFER: usize = 32 << 10;

/// Forwards requests to `Fuse`. The closure after `long` says whether the request may take long.
macro_rules! guard {
    ($($request:ident($($arg:ident: $type:ty),*) $(long $long:expr)?;)*) => {$(
        fn $request(&self, req: &Request, $($arg: $type),*) {
            $(if $long(&self.fuse) {
                self.poll.wake_idle_threads();
            })?
            let answer = || self.fuse.$request(req, $($arg),*);
            vfs::without_blocking(|| guarded(&self.fuse.vfs, answer));
            self.poll.poll_for_next();
        }
    )*};
}

impl Filesystem for Guarded {
    // Before the first request, and after the last one.
    fn init(&mut self, req: &Request, config: &mut KernelConfig) -> io::Result<()> {
        self.fuse.init(req, config)
    }

    fn destroy(&self) {
        self.fuse.destroy();
    }

    fn statfs(&self, req: &Request, node: INodeNo, reply: ReplyStatfs) {
        // The barrier ensures that every event loop gets here.
        self.end.watch_this_thread();
        self.barrier.arrive();
        let answer = || self.fuse.statfs(req, node, reply);
        vfs::without_blocking(|| guarded(&self.fuse.vfs, answer));
        self.poll.poll_for_next();
    }

    // All requests that `Fuse` handles. fuser answers others with ENOSYS, and links with EPERM.
    guard! {
        lookup(parent: INodeNo, name: &OsStr, reply: ReplyEntry);
        forget(node: INodeNo, lookups: u64);
        getattr(node: INodeNo, fh: Option<FileHandle>, reply: ReplyAttr);
        setattr(
            node: INodeNo, mode: Option<u32>, uid: Option<u32>, gid: Option<u32>, size: Option<u64>,
            atime: Option<TimeOrNow>, mtime: Option<TimeOrNow>, ctime: Option<SystemTime>,
            fh: Option<FileHandle>, crtime: Option<SystemTime>, chgtime: Option<SystemTime>,
            bkuptime: Option<SystemTime>, flags: Option<BsdFileFlags>, drop_ids: bool,
            reply: ReplyAttr
        );
        mknod(
            parent: INodeNo, name: &OsStr, mode: u32, umask: u32, rdev: u32, owner: Owner,
            reply: ReplyEntry
        );
        mkdir(
            parent: INodeNo, name: &OsStr, mode: u32, umask: u32, owner: Owner, reply: ReplyEntry
        );
        unlink(parent: INodeNo, name: &OsStr, reply: ReplyEmpty);
        rmdir(parent: INodeNo, name: &OsStr, reply: ReplyEmpty);
        rename(
            parent: INodeNo, name: &OsStr, new_parent: INodeNo, new_name: &OsStr,
            flags: RenameFlags, owner: Option<Owner>, reply: ReplyEmpty
        );
        open(node: INodeNo, flags: OpenFlags, drop_ids: bool, reply: ReplyOpen);
        opendir(node: INodeNo, flags: OpenFlags, reply: ReplyOpen);
        read(
            node: INodeNo, fh: FileHandle, offset: u64, size: u32, flags: OpenFlags,
            owner: Option<LockOwner>, reply: ReplyData
        ) long |fuse: &Fuse| {
            size as usize > MAX_QUICK_TRANSFER || fuse.prefetch.is_listed(ino(node))
        };
        write(
            node: INodeNo, fh: FileHandle, offset: u64, data: &[u8], how: WriteFlags,
            flags: OpenFlags, owner: Option<LockOwner>, reply: ReplyWrite
        ) long |_| data.len() > MAX_QUICK_TRANSFER;
        fsync(node: INodeNo, fh: FileHandle, datasync: bool, reply: ReplyEmpty) long |_| true;
        fsyncdir(node: INodeNo, fh: FileHandle, datasync: bool, reply: ReplyEmpty) long |_| true;
        readdir(node: INodeNo, fh: FileHandle, offset: u64, reply: ReplyDirectory);
        readdirplus(node: INodeNo, fh: FileHandle, offset: u64, reply: ReplyDirectoryPlus);
        access(node: INodeNo, mask: AccessFlags, reply: ReplyEmpty);
        getxattr(node: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr);
        listxattr(node: INodeNo, size: u32, reply: ReplyXattr);
        setxattr(
            node: INodeNo, name: &OsStr, value: &[u8], flags: i32, position: u32, reply: ReplyEmpty
        );
        removexattr(node: INodeNo, name: &OsStr, reply: ReplyEmpty);
        fallocate(
            node: INodeNo, fh: FileHandle, offset: u64, length: u64, mode: i32, reply: ReplyEmpty
        );
    }
}
