//! Reserves the path of `--output` for one mount at a time.
//!
//! The first commit creates the file, so until then there is nothing to lock. A mount claims the
//! path by binding an abstract Unix socket, which the kernel releases when the process exits.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::path::Path;
use std::thread;
use std::time::Duration;

use os_display::Quotable;
use sha2::{Digest, Sha256};

#[cfg(mounts)]
use crate::control::client::Client;
use crate::host::failure::{Failure, Result};
#[cfg(mounts)]
use crate::host::mount::mountinfo::{self, Mount};

/// A claimed output path. Containers that share a directory but not a network namespace do not see
/// each other's claims; there the lock on the journal keeps two mounts apart.
pub struct OutputLock {
    _listener: UnixListener,
}

/// Number of attempts, and the delay between them: the holder may be about to exit.
const ATTEMPTS: u32 = 10;
const RETRY_AFTER: Duration = Duration::from_millis(20);

/// Time limit for another mount to report its output file.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// Claims `path`, whose directory must exist. Returns `None` if abstract sockets are unavailable;
/// the mount then continues without a claim.
///
/// # Errors
/// Another mount has claimed the path.
pub fn claim(path: &Path) -> Result<Option<OutputLock>> {
    for _ in 0..ATTEMPTS {
        match socket_name(path).and_then(|name| UnixListener::bind_addr(&name)) {
            Ok(listener) => {
                return Ok(Some(OutputLock {
                    _listener: listener,
                }));
            }
            Err(e) if e.kind() == io::ErrorKind::AddrInUse => thread::sleep(RETRY_AFTER),
            Err(e) => {
                log::debug!("{} cannot be claimed: {e}", path.maybe_quote());
                return Ok(None);
            }
        }
    }
    let shown = path.maybe_quote();
    Err(match mount_with(path) {
        Some(point) => Failure::new(
            format!("{shown} is already the output of the mount on {point}"),
            format!("Give another name, or unmount that first: boltfs umount {point}"),
        ),
        None => Failure::new(
            format!("{shown} is already the output of another mount"),
            "Give another name, or unmount that first. See what is mounted: boltfs status",
        ),
    })
}

/// Returns the socket address of a claim, which is the same for every path to the file.
fn socket_name(path: &Path) -> io::Result<SocketAddr> {
    let directory = fs::metadata(path.parent().unwrap_or(Path::new("/")))?;
    let file = path.file_name().unwrap_or_default();
    let hash = Sha256::digest(file.as_encoded_bytes());
    let (device, inode) = (directory.dev(), directory.ino());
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

/// Returns the mount point of the mount that has this output, if it answers this user.
#[cfg(mounts)]
fn mount_with(output: &Path) -> Option<String> {
    let table = mountinfo::table().ok()?;
    let has_it = |mount: &&Mount| {
        let timeout = Some(ANSWER_TIMEOUT);
        let status = Client::connect(mount, timeout).ok().and_then(|mut client| {
            client.give_up_after(timeout).ok()?;
            client.status(0).ok()
        });
        status.is_some_and(|status| status["info"]["output"] == output.display().to_string())
    };
    let mount = table.iter().filter(|mount| mount.is_ours()).find(has_it)?;
    Some(mount.point.maybe_quote().to_string())
}

#[cfg(not(mounts))]
fn mount_with(_output: &Path) -> Option<String> {
    None
}
