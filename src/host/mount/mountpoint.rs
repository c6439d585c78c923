//! Validates the mount point of a database before anything is mounted.

use std::fs::{self, File, TryLockError};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{io, thread};

use rustix::fs::{CWD, FileType, Mode, OFlags, ResolveFlags};
use rustix::io::Errno;

use super::{mountinfo, stuck};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::file::private_dir;
use crate::host::process::procfs::{self, path_of_descriptor};
use crate::host::terminal::logging;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;

/// Validates and opens the mount point `requested`.
///
/// `database` is the canonical path of the database.
///
/// # Errors
/// `requested` does not exist, is not a directory, is a mount point already, or contains the
/// database.
pub fn check(requested: &Path, database: &Path) -> Result<MountPoint> {
    let shown = requested.maybe_quote();
    let point = mountinfo::resolve(requested).map_err(|e| unusable_failure(requested, &e))?;
    if procfs::split_root(&point).is_some() {
        return Err(Failure::new(
            format!("{shown} is in a container, and cannot be mounted on from outside"),
            "mount on a directory of the host; the database may stay in the container",
        ));
    }
    let mount_point = MountPoint::hold(&point).map_err(|e| unusable_failure(requested, &e))?;
    verify_free(requested, &point)?;
    // Use the descriptor: the path may lead elsewhere by now.
    let stat = rustix::fs::fstat(&mount_point.directory)
        .map_err(|e| unusable_failure(requested, &e.into()))?;
    if !FileType::from_raw_mode(stat.st_mode).is_dir() {
        return Err(Failure::new(format!("{shown} is not a directory"), directory_hint()));
    }
    if database.starts_with(&point) {
        return Err(Failure::new(
            format!("{shown} holds the database itself ({})", database.maybe_quote()),
            "the mount would hide it: mount on another directory, such as an empty one next to it",
        ));
    }
    warn_if_not_empty(&mount_point);
    Ok(mount_point)
}

/// Verifies that nothing is mounted on `point`, the resolved form of `requested`.
fn verify_free(requested: &Path, point: &Path) -> Result<()> {
    let shown = requested.maybe_quote();
    let Some(mount) = mountinfo::at(point).map_err(|e| no_table(&e))? else {
        return Ok(());
    };
    let source = mount.source.maybe_quote();
    if !mount.is_ours() {
        return Err(Failure::new(
            format!("{shown} is a mount point already (type {}, {source})", mount.fstype),
            "mount on another directory",
        ));
    }
    let what = if is_dead(point) {
        format!("{shown} still carries a mount of {source} whose process has died")
    } else {
        format!("{source} is mounted on {shown} already")
    };
    let next = Note::hint("unmount it first").run(CommandLine::new("umount").path(point));
    Err(Failure::new(what, next))
}

/// How long to wait for another boltfs that is mounting on the same directory. The limit is for
/// other programs that lock the directory.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

/// A directory to mount on. It is held open, so a later rename or link does not change it.
#[derive(Debug)]
pub struct MountPoint {
    path: PathBuf,
    directory: OwnedFd,
}

impl MountPoint {
    /// Opens the directory at the canonical `path`.
    fn hold(path: &Path) -> io::Result<MountPoint> {
        let directory = open_place(path)?;
        let path = path.to_owned();
        Ok(MountPoint { path, directory })
    }

    /// Returns the canonical path at the time of the check.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns a path in `/proc` that leads to the open directory.
    pub fn handle(&self) -> PathBuf {
        path_of_descriptor(&self.directory)
    }

    /// Locks the directory against other boltfs processes until the result is dropped. Two
    /// concurrent mounts would cover each other.
    pub fn lock_for_mounting(&self) -> Result<Option<File>> {
        // A user who may not read the directory goes without the lock.
        let directory = File::open(self.handle()).ok();
        let started = Instant::now();
        while let Some(directory) = &directory
            && matches!(directory.try_lock(), Err(TryLockError::WouldBlock))
            && started.elapsed() < LOCK_TIMEOUT
        {
            thread::sleep(Duration::from_millis(10));
        }
        verify_free(&self.path, &self.path)?;
        Ok(directory)
    }

    /// Returns the current path, which differs if the directory was moved.
    pub fn path_now(&self) -> io::Result<PathBuf> {
        fs::read_link(self.handle())
    }
}

/// Opens `path` with `O_PATH`, which sends no request to a file system mounted there. No symbolic
/// link is followed.
///
/// # Errors
/// Any I/O error; `ELOOP` if the path contains a symbolic link.
pub fn open_place(path: &Path) -> io::Result<OwnedFd> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let opened = rustix::fs::openat2(CWD, path, flags, Mode::empty(), ResolveFlags::NO_SYMLINKS);
    match opened {
        // Linux before 5.6, or a seccomp filter that blocks openat2(2).
        Err(Errno::NOSYS | Errno::PERM) => {}
        other => return Ok(other?),
    }
    let place = rustix::fs::open(path, flags, Mode::empty())?;
    if fs::read_link(path_of_descriptor(&place))? == path {
        Ok(place)
    } else {
        Err(Errno::LOOP.into())
    }
}

/// A temporary mount point, removed on drop.
#[derive(Debug)]
pub struct TempMountPoint(PathBuf);

impl TempMountPoint {
    /// Creates an empty directory with mode 0700.
    pub fn new() -> Result<TempMountPoint> {
        let parent = std::env::temp_dir();
        private_dir::create(&parent, "boltfs-").map(TempMountPoint).map_err(|e| {
            Failure::new(
                format!("cannot make a mount point in {}: {e}", parent.maybe_quote()),
                "give a directory to mount on, between the database and `--`",
            )
        })
    }

    /// Returns its path.
    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TempMountPoint {
    fn drop(&mut self) {
        // Never recursive: if it is still a mount point, that would delete keys.
        if let Err(e) = fs::remove_dir(&self.0) {
            logging::warn(format!("cannot remove {}: {e}", self.0.maybe_quote()));
        }
    }
}

fn warn_if_not_empty(point: &MountPoint) {
    if let Ok(mut entries) = fs::read_dir(point.handle())
        && entries.next().is_some()
    {
        logging::warn(format!(
            "{} is not empty: what is in it is hidden until you unmount",
            point.path.maybe_quote()
        ));
    }
}

fn unusable_failure(requested: &Path, e: &io::Error) -> Failure {
    let shown = requested.maybe_quote();
    match e.kind() {
        io::ErrorKind::NotFound => Failure::new(
            format!("the mount point {shown} does not exist"),
            Note::hint("create it").run(format!("mkdir {shown}")),
        ),
        io::ErrorKind::PermissionDenied => Failure::new(
            format!("the mount point {shown} cannot be reached: permission denied"),
            "mount on a directory of your own",
        ),
        io::ErrorKind::NotADirectory => {
            Failure::new(format!("a component of {shown} is not a directory"), directory_hint())
        }
        _ => Failure::new(
            format!("the mount point {shown} cannot be used: {e}"),
            "mount on another directory",
        ),
    }
}

fn directory_hint() -> Note {
    Note::hint("give a directory to mount on, after the database")
        .run(CommandLine::mount().placeholder("DB").placeholder("MOUNTPOINT"))
}

/// Returns the error for an unreadable mount table, without which no mount is safe.
pub fn no_table(e: &io::Error) -> Failure {
    let next = match Errno::from_io_error(e) {
        Some(Errno::MFILE | Errno::NFILE) => {
            Note::hint("allow more open files").run("ulimit -n 1024")
        }
        _ => Note::hint("boltfs needs /proc").run("mount -t proc proc /proc"),
    };
    Failure::new(format!("cannot read /proc/self/mountinfo: {e}"), next)
}

/// Returns true if the daemon of the mount at `point` is gone. The kernel then fails requests with
/// ENOTCONN (ECONNREFUSED before `INIT`), but still answers from its caches.
pub fn is_dead(point: &Path) -> bool {
    // A request to a stuck daemon would hang.
    if let Ok(Some(mount)) = mountinfo::at(point)
        && stuck::remaining_thread(&mount).is_some()
    {
        return true;
    }
    let disconnect_errors = [Errno::NOTCONN, Errno::CONNREFUSED, Errno::CONNABORTED];
    rustix::fs::statvfs(point).is_err_and(|e| disconnect_errors.contains(&e))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal_for(requested: &str) -> String {
        check(Path::new(requested), Path::new("/proc/self/db")).unwrap_err().to_string()
    }

    #[test]
    fn each_refusal_says_what_to_do() {
        assert_eq!(
            refusal_for("/no/such/dir"),
            "the mount point /no/such/dir does not exist\nhint: create it: mkdir /no/such/dir"
        );
        assert!(refusal_for("/proc").starts_with("/proc is a mount point already (type proc"));
        assert!(
            refusal_for("/etc/passwd").starts_with("/etc/passwd is not a directory\nhint: give")
        );
        assert!(refusal_for("/etc/passwd/x").starts_with("a component of /etc/passwd/x is not"));
        assert!(
            check(Path::new("/proc/tty"), Path::new("/proc/tty/db"))
                .unwrap_err()
                .to_string()
                .starts_with("/proc/tty holds the database itself (/proc/tty/db)")
        );
    }
}
