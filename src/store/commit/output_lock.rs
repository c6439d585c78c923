//! The file that `--output` names belongs to one mount at a time.
//!
//! The first commit makes it, so before that there is nothing to lock. A mount claims the path by a
//! name in the kernel's abstract socket space, which ends with the process.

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

/// A claimed output path. Containers that share a directory but not their network do not see each
/// other's claims; there the lock on the journal keeps two mounts apart.
pub struct OutputLock {
    _listener: UnixListener,
}

/// How often to try, and how long to wait in between, for a process that is about to end.
const ATTEMPTS: u32 = 10;
const RETRY_AFTER: Duration = Duration::from_millis(20);

/// How long another mount may take to say what its output is.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// Claims `path` for this mount. Its directory must exist. Returns `None` if the system refuses
/// such names; the mount then goes on without a claim.
///
/// # Errors
/// Another mount has claimed it.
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

/// The name of a claim: the same for every path that leads to the file.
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

/// Only Linux has such names.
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
