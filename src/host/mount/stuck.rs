//! Finds and frees a mount daemon that was killed, but cannot exit.
//!
//! A thread that sends a FUSE notification may wait, uninterruptibly, for a page that a request has
//! locked. After SIGKILL no thread answers that request. The waiting thread keeps all files of the
//! process open: the connection, so that the mount hangs, and the database with its lock. Only an
//! abort of the connection ends this; a lazy unmount does not.
//!
//! `/proc` of older kernels does not show the connection of a descriptor. So a daemon keeps a
//! [`marker`] open, whose name has the device number of its mount.

use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use rustix::fs::{Access, MemfdFlags, Mode, OFlags};
use rustix::io::Errno;
use rustix::mount::UnmountFlags;

use super::mountinfo::{Device, Mount};
use crate::host::process::{limits, procfs};

/// The mount point of fusectl, through which users abort their own connections.
pub const FUSECTL: &str = "/sys/fs/fuse/connections";

/// The longest wait for the exit of a daemon after the abort.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval between the checks for that exit.
const EXIT_CHECK_INTERVAL: Duration = Duration::from_millis(10);

fn marker_name(device: Device) -> String {
    format!("boltfs-serves-{device}")
}

fn abort_file(device: Device) -> PathBuf {
    Path::new(FUSECTL).join(device.minor.to_string()).join("abort")
}

/// Opens the file that marks this process as the daemon of `device`, unless descriptors are scarce.
pub(super) fn marker(device: Device) -> Option<OwnedFd> {
    if limits::is_open_file_limit_low() {
        return None;
    }
    rustix::fs::memfd_create(marker_name(device), MemfdFlags::CLOEXEC).ok()
}

/// Returns true if this user has a way to abort the connection of `mount`.
pub fn can_abort(mount: &Mount) -> bool {
    rustix::process::geteuid().is_root()
        || rustix::fs::access(abort_file(mount.device), Access::WRITE_OK).is_ok()
}

/// Returns the directory in `/proc` of a thread that remains of the killed daemon of `mount`.
pub fn remaining_thread(mount: &Mount) -> Option<PathBuf> {
    let marker = PathBuf::from(format!("/memfd:{} (deleted)", marker_name(mount.device)));
    let list = |directory: PathBuf| {
        fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path())
    };
    let has_marker = |thread: &PathBuf| {
        list(thread.join("fd")).any(|link| fs::read_link(link).is_ok_and(|to| to == marker))
    };
    // Any user can open a file with the marker's name.
    let is_of_owner = |thread: &PathBuf| {
        thread.metadata().is_ok_and(|metadata| Some(metadata.uid()) == mount.user_id())
    };
    let killed = procfs::other_pids().into_iter().filter(|&pid| procfs::is_ending(pid));
    killed
        .flat_map(|pid| list(format!("/proc/{pid}/task").into()))
        .filter(is_of_owner)
        .find(has_marker)
}

/// Lets the killed daemon of `mount` exit, if it is stuck, and waits for that.
///
/// # Errors
/// This user cannot abort the connection, or another mount has taken the place of `mount`.
pub fn free(mount: &Mount) -> io::Result<()> {
    let Some(stuck_thread) = remaining_thread(mount) else {
        return Ok(());
    };
    let aborted = abort(mount);
    // A daemon that was merely slow exits without the abort.
    let deadline = Instant::now() + EXIT_TIMEOUT;
    while procfs::is_running(&stuck_thread) {
        if Instant::now() > deadline {
            return aborted;
        }
        thread::sleep(EXIT_CHECK_INTERVAL);
    }
    Ok(())
}

/// Aborts the connection of `mount`, which stays mounted.
fn abort(mount: &Mount) -> io::Result<()> {
    // While the root is open, no other mount can get its device number.
    let flags = OFlags::PATH | OFlags::CLOEXEC | OFlags::NOFOLLOW;
    let root = rustix::fs::open(&mount.point, flags, Mode::empty())?;
    if procfs::mount_of(&root) != Some(mount.id) {
        return Err(Errno::BUSY.into());
    }
    match rustix::mount::unmount(procfs::path_of_descriptor(&root), UnmountFlags::FORCE) {
        // The kernel aborts first, and then finds the open root.
        Ok(()) | Err(Errno::BUSY) => Ok(()),
        Err(_) => fs::write(abort_file(mount.device), "1"),
    }
}
