//! Reserves the path of `--output` for one mount at a time.
//!
//! The first commit creates the file, so until then there is nothing to lock. A mount claims the
//! path by binding an abstract Unix socket, which the kernel releases when the process exits.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::thread;
use std::time::Duration;

use sha2::{Digest, Sha256};

use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;

/// A claimed output path. Containers that share a directory but not a network namespace do not see
/// each other's claims; there the lock on the journal keeps two mounts apart.
pub struct OutputLock {
    _listener: UnixListener,
}

/// The number of attempts to claim a path. Its holder may be about to exit.
const ATTEMPTS: u32 = 10;
/// The delay between two attempts.
const RETRY_AFTER: Duration = Duration::from_millis(20);

/// A function that returns the mount point of the mount that has claimed an output path.
type HolderLookup = fn(output: &Path) -> Option<PathBuf>;

static HOLDER_LOOKUP: OnceLock<HolderLookup> = OnceLock::new();

/// Lets [`claim`] name the other mount in its error. Finding that mount takes the control socket,
/// which this layer does not know, so the program sets the lookup once, at its start.
pub fn set_holder_lookup(lookup: HolderLookup) {
    HOLDER_LOOKUP.get_or_init(|| lookup);
}

/// Claims `path`, whose directory must exist. Returns `None` if abstract sockets are unavailable;
/// the mount then continues without a claim.
pub fn claim(path: &Path) -> Result<Option<OutputLock>> {
    for _ in 0..ATTEMPTS {
        match socket_name(path).and_then(|name| UnixListener::bind_addr(&name)) {
            Ok(listener) => {
                return Ok(Some(OutputLock { _listener: listener }));
            }
            Err(e) if e.kind() == io::ErrorKind::AddrInUse => thread::sleep(RETRY_AFTER),
            Err(e) => {
                log::debug!("{} cannot be claimed: {e}", path.maybe_quote());
                return Ok(None);
            }
        }
    }
    let shown = path.maybe_quote();
    let holder = HOLDER_LOOKUP.get().and_then(|lookup| lookup(path));
    Err(match holder {
        Some(point) => Failure::new(
            format!("{shown} is already the output of the mount on {}", point.maybe_quote()),
            Note::hint("give another name, or unmount that first")
                .run(CommandLine::new("umount").path(&point)),
        ),
        None => Failure::new(
            format!("{shown} is already the output of another mount"),
            Note::hint("give another name, or find that mount and unmount it")
                .run(CommandLine::new("status")),
        ),
    })
}

/// Returns the socket address of a claim, which is the same for every path to the file.
fn socket_name(path: &Path) -> io::Result<SocketAddr> {
    let directory = fs::metadata(path.parent().unwrap_or(Path::new("/")))?;
    let file = path.file_name().unwrap_or_default();
    let hash = Sha256::digest(file.as_encoded_bytes());
    let device = directory.dev();
    let inode = directory.ino();
    abstract_name(format!("boltfs/output/{device}:{inode}/{hash:x}"))
}

#[cfg(target_os = "linux")]
fn abstract_name(name: String) -> io::Result<SocketAddr> {
    use std::os::linux::net::SocketAddrExt;

    SocketAddr::from_abstract_name(name)
}

/// Fails: only Linux has abstract sockets.
#[cfg(not(target_os = "linux"))]
fn abstract_name(_name: String) -> io::Result<SocketAddr> {
    Err(io::ErrorKind::Unsupported.into())
}
