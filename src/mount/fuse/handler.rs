//! The FUSE file system object, and the kernel capabilities that it needs.

use std::ffi::OsStr;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use fuser::{INodeNo, InitFlags, KernelConfig, Notifier, ReplyEmpty, ReplyWrite};

use super::convert::{errno, ino};
use super::panics::guarded;
use super::prefetch::Prefetch;
use super::readers::Readers;
use super::workers::Workers;
use super::{answer, notify};
use crate::fs::vfs::{Error, Invalidations, Result, Vfs, is_fixed};

/// The capabilities that the kernel must have.
const REQUIRED_CAPABILITIES: InitFlags =
    InitFlags::FUSE_NO_OPEN_SUPPORT.union(InitFlags::FUSE_NO_OPENDIR_SUPPORT);

/// The capabilities that are used if the kernel has them.
const OPTIONAL_CAPABILITIES: InitFlags = InitFlags::FUSE_ASYNC_READ
    .union(InitFlags::FUSE_BIG_WRITES)
    .union(InitFlags::FUSE_MAX_PAGES)
    .union(InitFlags::FUSE_DO_READDIRPLUS)
    .union(InitFlags::FUSE_PARALLEL_DIROPS)
    .union(InitFlags::FUSE_AUTO_INVAL_DATA)
    // The umask is applied here, so that `mkdir -m` and default modes come out right.
    .union(InitFlags::FUSE_DONT_MASK)
    // Set-user-id bits are dropped here, which saves a request for an attribute before each write.
    .union(InitFlags::FUSE_HANDLE_KILLPRIV_V2);

/// Negotiates the required and the optional capabilities.
///
/// # Errors
/// The kernel lacks a required one.
pub(super) fn negotiate_capabilities(config: &mut KernelConfig) -> io::Result<()> {
    config
        .add_capabilities(REQUIRED_CAPABILITIES)
        .map_err(|_| {
            io::Error::new(
                io::ErrorKind::Unsupported,
                "this kernel's FUSE is too old (Linux 5.1)",
            )
        })?;
    // One at a time: a single unsupported flag fails the whole call.
    for wanted in OPTIONAL_CAPABILITIES.iter() {
        if config.add_capabilities(wanted).is_err() {
            log::info!("this kernel's FUSE does not grant {wanted:?}; the mount works without");
        }
    }
    Ok(())
}

/// Executes the commands that are written to `.boltfs/control`.
pub trait Control: Send + Sync {
    /// Carries out `command`, the bytes of one write.
    ///
    /// # Errors
    /// The command failed. The control file has the message.
    fn command(&self, command: &[u8]) -> Result<()>;

    /// Returns the secret of this mount, if `user` may have it.
    fn secret(&self, _user: u32) -> Option<&[u8]> {
        None
    }
}

/// The FUSE file system: it hands each request to the `Vfs`.
pub struct Fuse {
    pub(super) vfs: Arc<Vfs>,
    pub(super) control: Arc<dyn Control>,
    pub(super) prefetch: Arc<Prefetch>,
    pub(super) workers: Arc<Workers>,
    readers: Readers,
    device: Arc<OwnedFd>,
    accessed: Arc<AtomicBool>,
}

impl Fuse {
    /// Serves `vfs` to the kernel at `device`, and hands commands to `control`.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn new(vfs: Arc<Vfs>, control: Arc<dyn Control>, device: Arc<OwnedFd>) -> io::Result<Fuse> {
        Ok(Fuse {
            prefetch: Arc::new(Prefetch::new(vfs.clone())),
            workers: Arc::new(Workers::start(&vfs, Arc::clone(&device))?),
            readers: Readers::default(),
            device,
            accessed: Arc::default(),
            vfs,
            control,
        })
    }

    /// Returns the prefetcher, which must be started once the session is live.
    pub fn prefetch(&self) -> Arc<Prefetch> {
        self.prefetch.clone()
    }

    /// Returns the flag that is set by the first lookup or listing.
    pub fn accessed(&self) -> Arc<AtomicBool> {
        self.accessed.clone()
    }

    /// Answers a lookup or a listing in the directory `node`.
    pub(super) fn read_directory(&self, node: INodeNo, answer: impl FnOnce(&Vfs) + Send + 'static) {
        // Written once: all threads read it.
        if !self.accessed.load(Ordering::Relaxed) {
            self.accessed.store(true, Ordering::Relaxed);
        }
        self.read_node(node, answer);
    }

    /// Makes an edit and replies. If the edit has to wait, a worker thread does both.
    pub(super) fn edit<T>(
        &self,
        edit: impl Fn(&Vfs) -> Result<T> + Send + 'static,
        answer: impl FnOnce(&Vfs, Result<T>) + Send + 'static,
    ) {
        match edit(&self.vfs) {
            Err(Error::Busy) => self.workers.queue_edit(move |vfs| answer(vfs, edit(vfs))),
            result => answer(&self.vfs, result),
        }
    }

    /// Wraps `make`, an edit that creates the file `name` in `dir`. The edit may replace a file
    /// that has another name for the same key, which the kernel cannot know. So that file's
    /// attributes are invalidated: its next GETATTR gets ESTALE, and the kernel repeats the lookup.
    pub(super) fn with_alias_invalidation<T>(
        &self,
        dir: INodeNo,
        name: Vec<u8>,
        make: impl Fn(&Vfs, &[u8]) -> Result<T> + Send + 'static,
    ) -> impl Fn(&Vfs) -> Result<T> + Send + 'static {
        let device = Arc::clone(&self.device);
        move |vfs| {
            // The kernel changes a directory by one request at a time.
            let replaced = vfs.replaced_by(ino(dir), &name);
            let made = make(vfs, &name)?;
            if let Some(replaced) = replaced {
                notify::forget_attributes(&device, replaced);
            }
            Ok(made)
        }
    }

    /// Like [`edit`](Self::edit), for a request whose reply has no data.
    pub(super) fn edit_empty(
        &self,
        at: INodeNo,
        edit: impl Fn(&Vfs) -> Result<()> + Send + 'static,
        reply: ReplyEmpty,
    ) {
        self.edit(edit, move |vfs, result| {
            answer::empty(vfs, at, result, reply)
        });
    }

    /// Runs a command that was written to `.boltfs/control`. It gets a thread of its own, since an
    /// event loop must not call [`forget`].
    pub(super) fn run_command(&self, command: Vec<u8>, reply: ReplyWrite) {
        let vfs = self.vfs.clone();
        let control = self.control.clone();
        let run = move || {
            guarded(&vfs, || match control.command(&command) {
                Ok(()) => reply.written(command.len() as u32),
                Err(e) => reply.error(errno(e)),
            });
        };
        // If no thread can be started the reply is dropped, which answers the request with an
        // error.
        if let Err(e) = std::thread::Builder::new().spawn(run) {
            log::warn!("cannot carry out a command: {e}");
        }
    }

    /// Answers a request that reads `node`. For a file of `.boltfs` a worker does it, since the
    /// content may have to be generated first.
    pub(super) fn read_node(&self, node: INodeNo, answer: impl FnOnce(&Vfs) + Send + 'static) {
        if is_fixed(ino(node)) {
            self.workers.queue_slow_read(answer)
        } else {
            self.readers.answer(&self.vfs, answer);
        }
    }
}

/// Invalidates the kernel's directory entries after a discard.
///
/// Must not be called from a thread that answers requests: the kernel takes locks for it that a
/// process may hold while it waits for an answer.
pub fn forget(kernel: &Notifier, invalidations: &Invalidations) {
    for (dir, name) in &invalidations.names {
        // ENOENT: the kernel does not know the name, so it has nothing to forget.
        let _ = kernel.inval_entry(INodeNo(dir.0), OsStr::from_bytes(name));
    }
    forget_content(kernel, invalidations);
}

/// Invalidates the kernel's cached content and attributes of these nodes, after writeback of mapped
/// files. As with [`forget`], an event loop must not call this.
pub fn forget_content(kernel: &Notifier, invalidations: &Invalidations) {
    write_back(kernel, invalidations.nodes.iter().map(|node| node.0));
}

/// Writes back the dirty mapped pages of these files, and waits for the replies. syncfs(2) does not
/// wait, and fsync(2) needs an open file. An event loop must not call this.
pub fn write_back(kernel: &Notifier, nodes: impl IntoIterator<Item = u64>) {
    for node in nodes {
        // Offset 0 with length 0 means the whole file.
        let _ = kernel.inval_inode(INodeNo(node), 0, 0);
    }
}
