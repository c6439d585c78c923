//! Finds out whether other processes have a file open.

use std::fs::File;
use std::path::Path;

use crate::host::process::procfs;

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

fn pids_from_proc(path: &Path) -> Vec<u32> {
    procfs::other_pids().into_iter().filter(|&pid| procfs::has_open(pid, path)).collect()
}

/// Takes a write lease and releases it. The kernel grants one only to a file's sole opener, so
/// unlike `/proc` this sees into other containers. Returns `None` if leases are not available: to a
/// user who does not own the file, or on its file system.
#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
fn can_lease(file: &File) -> Option<bool> {
    use std::io;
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
