//! Finds out whether other processes have a file open.

use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use super::{resolve, space};
use crate::host::failure::{Failure, FailureKind, Result};
use crate::host::process::{procfs, timeout};
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;

/// Time limit for examining a file of another process, whose file system may hang.
const STAT_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns true if `file`, at `path`, may be open elsewhere too.
pub fn is_open_elsewhere(file: &File, path: &Path) -> bool {
    match can_lease(file) {
        Some(is_only_opener) => !is_only_opener,
        None => !Path::new("/proc/self/fd").exists() || !pids_from_proc(path).is_empty(),
    }
}

/// Names the other processes that have `path` open, as far as `/proc` shows them.
pub fn names(path: &Path) -> String {
    let name = |&pid: &u32| format!("{} (pid {pid})", procfs::name(pid));
    match &pids_from_proc(path)[..] {
        [] => "a process that cannot be seen from here".to_owned(),
        pids => pids.iter().map(name).collect::<Vec<_>>().join(", "),
    }
}

/// Finds another process that has `file`, at `path`, mapped and exclusively locked, as bbolt has.
/// The mapping alone proves nothing: a mount daemon releases its lock before it exits.
///
/// The lock can be invisible at `path`: an application in a container takes it on the inode of the
/// overlay, which is not the inode of the same file in the upper directory.
pub fn find_writer(file: &File, path: &Path) -> Option<u32> {
    if can_lease(file) == Some(true) {
        return None;
    }
    let inode = file.metadata().ok()?.ino();
    let path = resolve::canonical_or_same(path);
    let name = path.file_name()?;
    procfs::other_pids().into_iter().find(|&pid| {
        let mapped = procfs::shared_mappings(pid, name);
        !mapped.is_empty()
            && procfs::locked_descriptors(pid, name).into_iter().any(|link| {
                let path = path.clone();
                timeout::within(STAT_TIMEOUT, move || leads_to(&link, &path).unwrap_or(false))
                    .unwrap_or(mapped.contains(&inode))
            })
    })
}

/// Returns true if `link`, a path in `/proc`, leads to the file or directory at `path`, through any
/// file system. The caller has compared their names.
///
/// # Errors
/// One of the two cannot be examined.
pub fn leads_to(link: &Path, path: &Path) -> io::Result<bool> {
    let (before, theirs, after) = (fs::metadata(path)?, fs::metadata(link)?, fs::metadata(path)?);
    if theirs.dev() != before.dev() && space::is_on_overlay(link) {
        // A file that was copied up keeps the inode number of the lower file, but shows the times
        // of the upper one. The application may write between the three calls.
        let changed = |file: &Metadata| (file.ctime(), file.ctime_nsec());
        return Ok(theirs.created().ok() == before.created().ok()
            && (changed(&before)..=changed(&after)).contains(&changed(&theirs)));
    }
    // The snapshot of a volume has other files with the same inode numbers.
    Ok(theirs.ino() == before.ino() && (theirs.dev() == before.dev() || !space::is_native(link)))
}

/// Refuses a write to the locked `file`, at `path`, if an application uses it all the same.
///
/// # Errors
/// [`find_writer`] finds a process.
pub fn refuse_writer(file: &File, path: &Path) -> Result<()> {
    let Some(pid) = find_writer(file, path) else {
        return Ok(());
    };
    let name = procfs::name(pid);
    Err(Failure::of(format!("{} is in use by {name} (pid {pid})", path.maybe_quote()))
        .with_kind(FailureKind::InUse)
        .with(Note::fact("no lock shows at this path, as in the upper directory of an overlay"))
        .with(Note::hint(format!(
            "stop {name} first; --force writes anyway, which can corrupt the database"
        ))))
}

fn pids_from_proc(path: &Path) -> Vec<u32> {
    procfs::other_pids().into_iter().filter(|&pid| procfs::has_open(pid, path)).collect()
}

/// Takes a write lease and releases it. The kernel grants one only to a file's sole opener, so
/// unlike `/proc` this sees into other containers. Returns `None` if leases are not available: to a
/// user who does not own the file, or on its file system.
#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
fn can_lease(file: &File) -> Option<bool> {
    use std::os::fd::AsRawFd;

    /// From `asm-generic/fcntl.h`.
    const F_SETSIG: libc::c_int = 10;
    // rustix has neither `F_SETLEASE` nor `F_SETSIG`.
    let fcntl = |command, argument: libc::c_int| {
        // SAFETY: the descriptor is open, and both commands used here take a plain integer.
        match unsafe { libc::fcntl(file.as_raw_fd(), command, argument) } {
            -1 => Err(io::Error::last_os_error()),
            _ => Ok(()),
        }
    };
    // An open during the lease raises a signal. SIGIO would end this process; SIGURG is ignored.
    fcntl(F_SETSIG, libc::SIGURG).ok()?;
    match fcntl(libc::F_SETLEASE, libc::F_WRLCK) {
        Ok(()) => fcntl(libc::F_SETLEASE, libc::F_UNLCK).ok().map(|()| true),
        Err(e) if e.kind() == io::ErrorKind::WouldBlock => Some(false),
        Err(_) => None,
    }
}

#[cfg(not(target_os = "linux"))]
fn can_lease(_file: &File) -> Option<bool> {
    None
}
