//! Sends FUSE notifications directly, where the caller needs to know if the kernel has the inode.
//!
//! ```text
//! 0 u32 length | 4 i32 code | 8 u64 0 | 16 u64 inode | ...
//! FUSE_NOTIFY_STORE: 24 u64 offset | 32 u32 size | 36 u32 0 | 40 the bytes
//! FUSE_NOTIFY_INVAL_INODE: 24 i64 offset, below 0 for no content | 32 i64 length, 0 for all
//! ```

use std::io::IoSlice;
use std::os::fd::OwnedFd;
use std::time::Duration;

use parking_lot::RwLock;
use rustix::io::Errno;

use crate::fs::overlay::Ino;

const INVAL_INODE: u32 = 2;
const STORE: u32 = 4;
/// The offset with which [`INVAL_INODE`] invalidates only the attributes.
const NO_CONTENT: i64 = -1;
/// The offset with which [`INVAL_INODE`] invalidates the whole content too.
const ALL_CONTENT: i64 = 0;
/// The length of either notification without its payload, in bytes.
const HEADER_LEN: usize = 40;

/// True once the process is about to exit. Held for reading during each notification that can wait
/// for a folio. An event loop never takes this lock.
///
/// Such a notification cannot be interrupted, and waits for the request that has locked the folio.
/// If the process exits meanwhile, no event loop answers that request, and the waiting thread keeps
/// the connection open: the process and the caller of the request then hang forever.
static IS_EXITING: RwLock<bool> = RwLock::new(false);

/// Waits for the notifications that are under way, and drops all later ones. To be called before
/// the process exits, while the event loops still run.
pub fn end_notifications() {
    // After a failed session, no event loop may be left to answer.
    const TIMEOUT: Duration = Duration::from_secs(10);
    if let Some(mut is_exiting) = IS_EXITING.try_write_for(TIMEOUT) {
        *is_exiting = true;
    }
}

/// Stores `content` in the kernel's page cache of the file `ino`.
///
/// # Errors
/// `ENOENT`: the kernel does not have the inode. `ENODEV`: the process is about to exit.
pub(super) fn store(device: &OwnedFd, ino: Ino, content: &[u8]) -> rustix::io::Result<()> {
    let is_exiting = IS_EXITING.read();
    if *is_exiting {
        return Err(Errno::NODEV);
    }
    let mut header = header(STORE, ino, content.len());
    header[32..36].copy_from_slice(&(content.len() as u32).to_ne_bytes());
    // The content is a piece of its own, since the kernel reads the piece with the header before it
    // locks the folio.
    rustix::io::writev(device, &[IoSlice::new(&header), IoSlice::new(content)]).map(drop)
}

/// Returns true if the kernel does not have the inode. The probe is an empty store, which changes
/// nothing.
pub(super) fn is_unknown(device: &OwnedFd, ino: Ino) -> bool {
    store(device, ino, &[]) == Err(Errno::NOENT)
}

/// Invalidates the cached attributes of `ino`. The kernel takes no lock for that which a request
/// could hold.
pub(super) fn forget_attributes(device: &OwnedFd, ino: Ino) {
    forget(device, ino, NO_CONTENT);
}

/// Invalidates the cached content of `ino` too. The kernel waits for requests on the file, so an
/// event loop must not call this.
pub(super) fn forget_content(device: &OwnedFd, ino: Ino) {
    let is_exiting = IS_EXITING.read();
    if !*is_exiting {
        forget(device, ino, ALL_CONTENT);
    }
}

/// Encodes the fields that both notifications have. The payload is one small file at most.
fn header(code: u32, ino: Ino, payload_len: usize) -> [u8; HEADER_LEN] {
    let mut header = [0u8; HEADER_LEN];
    header[..4].copy_from_slice(&((HEADER_LEN + payload_len) as u32).to_ne_bytes());
    header[4..8].copy_from_slice(&code.to_ne_bytes());
    header[16..24].copy_from_slice(&ino.0.to_ne_bytes());
    header
}

fn forget(device: &OwnedFd, ino: Ino, offset: i64) {
    let mut message = header(INVAL_INODE, ino, 0);
    message[24..32].copy_from_slice(&offset.to_ne_bytes());
    // ENOENT: the kernel does not know the node, so it has nothing to forget.
    let _ = rustix::io::write(device, &message);
}
