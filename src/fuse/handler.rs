//! The file system as the kernel drives it, and what it needs of the kernel.

use super::answer;
use super::convert::ino;
use super::notify;
use super::prefetch::Prefetch;
use super::readers::Readers;
use super::workers::Workers;
use crate::vfs::{Error, Invalidations, Result, Vfs, is_fixed};
use fuser::{INodeNo, InitFlags, KernelConfig, Notifier, ReplyEmpty};
use std::ffi::OsStr;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// What the kernel must be able to do.
const NEEDED: InitFlags = InitFlags::FUSE_NO_OPEN_SUPPORT.union(InitFlags::FUSE_NO_OPENDIR_SUPPORT);

/// What is asked of the kernel where it can.
const WANTED: InitFlags = InitFlags::FUSE_ASYNC_READ
    .union(InitFlags::FUSE_BIG_WRITES)
    .union(InitFlags::FUSE_MAX_PAGES)
    .union(InitFlags::FUSE_DO_READDIRPLUS)
    .union(InitFlags::FUSE_PARALLEL_DIROPS)
    .union(InitFlags::FUSE_AUTO_INVAL_DATA)
    // The umask is applied here, so that `mkdir -m` and default modes come out right.
    .union(InitFlags::FUSE_DONT_MASK)
    // Set-user-id bits are dropped here, which saves a request for an attribute before each write.
    .union(InitFlags::FUSE_HANDLE_KILLPRIV_V2);

/// Asks the kernel for what the mount needs, and for what makes it better.
///
/// # Errors
/// The kernel lacks what is needed.
pub(super) fn ask_for_capabilities(config: &mut KernelConfig) -> io::Result<()> {
    config.add_capabilities(NEEDED).map_err(|_| {
        io::Error::new(
            io::ErrorKind::Unsupported,
            "this kernel's FUSE is too old (Linux 5.1)",
        )
    })?;
    // One refused capability would take all others of its call with it.
    for wanted in WANTED.iter() {
        if config.add_capabilities(wanted).is_err() {
            log::info!("this kernel's FUSE does not grant {wanted:?}; the mount works without");
        }
    }
    Ok(())
}

/// Carries out what is written to the control file.
pub trait Control: Send + Sync {
    /// Carries out `command`, the bytes of one write.
    ///
    /// # Errors
    /// Why it was not done. The control file has the same in words.
    fn command(&self, command: &[u8]) -> Result<()>;

    /// The secret of this mount, for a user who may have it ([`SECRET`](super::SECRET)).
    fn secret(&self, _user: u32) -> Option<&[u8]> {
        None
    }
}

/// The file system as the kernel drives it.
pub struct Fuse {
    pub(super) vfs: Arc<Vfs>,
    pub(super) control: Arc<dyn Control>,
    pub(super) prefetch: Arc<Prefetch>,
    pub(super) lanes: Arc<Workers>,
    readers: Readers,
    device: Arc<OwnedFd>,
    looked_at: Arc<AtomicBool>,
}

impl Fuse {
    /// Serves `vfs` to the kernel at `device`, and hands commands to `control`.
    ///
    /// # Errors
    /// There are no threads to be had.
    pub fn new(vfs: Arc<Vfs>, control: Arc<dyn Control>, device: Arc<OwnedFd>) -> io::Result<Fuse> {
        Ok(Fuse {
            prefetch: Arc::new(Prefetch::new(vfs.clone())),
            lanes: Arc::new(Workers::start(&vfs, Arc::clone(&device))?),
            readers: Readers::default(),
            device,
            looked_at: Arc::default(),
            vfs,
            control,
        })
    }

    /// The part that puts small files into the kernel's cache. To be started once the session is
    /// live.
    pub fn prefetch(&self) -> Arc<Prefetch> {
        self.prefetch.clone()
    }

    /// Whether anybody has asked for what is in a directory.
    pub fn looked_at(&self) -> Arc<AtomicBool> {
        self.looked_at.clone()
    }

    /// Answers a request for what is in the directory `node`.
    pub(super) fn look_into(&self, node: INodeNo, answer: impl FnOnce(&Vfs) + Send + 'static) {
        // Written once: all threads read it.
        if !self.looked_at.load(Ordering::Relaxed) {
            self.looked_at.store(true, Ordering::Relaxed);
        }
        self.look(node, answer);
    }

    /// Makes an edit and answers. If the edit has to wait, another thread does both.
    pub(super) fn edit<T>(
        &self,
        edit: impl Fn(&Vfs) -> Result<T> + Send + 'static,
        answer: impl FnOnce(&Vfs, Result<T>) + Send + 'static,
    ) {
        match edit(&self.vfs) {
            Err(Error::Busy) => self.lanes.edit(move |vfs| answer(vfs, edit(vfs))),
            result => answer(&self.vfs, result),
        }
    }

    /// Completes an edit that makes the file `name` in `dir`. Where another file of the same key
    /// gives way to it, the kernel does not know that. It finds out when it next asks for the
    /// attributes of that file: it is told that the number is stale, and looks the name up again.
    pub(super) fn making<T>(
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

    /// Answers a request that reads `node`. For a fixed node another thread does it, since the
    /// content may have to be made first.
    pub(super) fn look(&self, node: INodeNo, answer: impl FnOnce(&Vfs) + Send + 'static) {
        if is_fixed(ino(node)) {
            self.lanes.fixed(answer)
        } else {
            self.readers.answer(&self.vfs, answer);
        }
    }
}

/// Makes the kernel forget what a discard has changed.
///
/// Must not be called from a thread that answers requests: the kernel takes locks for it that a
/// process may hold while it waits for an answer.
pub fn forget(kernel: &Notifier, forgotten: &Invalidations) {
    for (dir, name) in &forgotten.names {
        // ENOENT: the kernel does not know the name, so it has nothing to forget.
        let _ = kernel.inval_entry(INodeNo(dir.0), OsStr::from_bytes(name));
    }
    forget_content(kernel, forgotten);
}

/// Makes the kernel forget the content and the attributes of these nodes. It first writes out what
/// programs have changed in mapped files. As with [`forget`], threads that answer requests must not
/// call this.
pub fn forget_content(kernel: &Notifier, forgotten: &Invalidations) {
    write_out(kernel, forgotten.nodes.iter().map(|node| node.0));
}

/// Has the kernel write out what programs have changed in these files by mapping them, and waits
/// until that was answered. syncfs(2) only sends it, and fsync(2) needs an open file. As above.
pub fn write_out(kernel: &Notifier, nodes: impl IntoIterator<Item = u64>) {
    for node in nodes {
        let _ = kernel.inval_inode(INodeNo(node), 0, 0);
    }
}
