//! Whether a directory can serve as the mount point of a database: said before anything is
//! mounted, with what to do about it.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use os_display::Quotable;
use rustix::fs::{CWD, FileType, Mode, OFlags, ResolveFlags};
use rustix::io::Errno;

use crate::host::failure::{Failure, Result};
use crate::host::mount::mountinfo;
use crate::host::process::procfs::path_of_descriptor;

/// The mount point as an absolute path without links.
///
/// `database` is the database's own absolute path without links.
///
/// # Errors
/// When `given` does not exist, is no directory, has something mounted on it already, or holds
/// the database.
pub fn check(given: &Path, database: &Path) -> Result<MountPoint> {
    let shown = given.maybe_quote();
    let point = mountinfo::resolve(given).map_err(|e| unusable(given, &e))?;
    let held = MountPoint::hold(&point).map_err(|e| unusable(given, &e))?;
    verify_free(given, &point)?;
    // Not by its name, which may lead elsewhere by now.
    let kind = rustix::fs::fstat(&held.directory).map_err(|e| unusable(given, &e.into()))?;
    if !FileType::from_raw_mode(kind.st_mode).is_dir() {
        return Err(Failure::new(
            format!("{shown} is not a directory"),
            "Give a directory to mount on, after the database: boltfs DB MOUNTPOINT",
        ));
    }
    if database.starts_with(&point) {
        return Err(Failure::new(
            format!(
                "{shown} holds the database itself ({})",
                database.maybe_quote()
            ),
            "The mount would hide it: mount on another directory, such as an empty one beside it.",
        ));
    }
    warn_if_not_empty(&held);
    Ok(held)
}

/// Makes sure that nothing is mounted on `point`, which `given` leads to.
fn verify_free(given: &Path, point: &Path) -> Result<()> {
    let shown = given.maybe_quote();
    let Some(mount) = mountinfo::at(point).map_err(|e| no_table(&e))? else {
        return Ok(());
    };
    let source = mount.source.maybe_quote();
    if !mount.is_ours() {
        return Err(Failure::new(
            format!(
                "{shown} is a mount point already (type {}, {source})",
                mount.fstype
            ),
            "Mount on another directory.",
        ));
    }
    let what = match is_dead(point) {
        true => format!("{shown} still carries a mount of {source} whose process has died"),
        false => format!("{source} is mounted on {shown} already"),
    };
    let next = format!("Unmount it first: boltfs umount {}", point.maybe_quote());
    Err(Failure::new(what, next))
}

/// How long to wait for another process that is mounting on the same directory. It takes less; a
/// program that locks the directory for a reason of its own must not keep us.
const MOUNTING: Duration = Duration::from_secs(5);

/// A directory to mount on. It is held open: whatever its name leads to later, it stays this one.
#[derive(Debug)]
pub struct MountPoint {
    path: PathBuf,
    directory: OwnedFd,
}

impl MountPoint {
    /// Takes hold of what lies at `path`, which has no links.
    fn hold(path: &Path) -> io::Result<MountPoint> {
        let directory = open_place(path)?;
        let path = path.to_owned();
        Ok(MountPoint { path, directory })
    }

    /// Its absolute path without links, as it was when it was checked.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// A path that leads to this directory as long as it is held.
    pub fn handle(&self) -> PathBuf {
        path_of_descriptor(&self.directory)
    }

    /// Keeps other processes of ours from mounting here as long as what is returned exists. Two
    /// that mount at once would cover each other.
    ///
    /// # Errors
    /// Another one has just mounted here.
    pub fn take_turn(&self) -> Result<Option<File>> {
        // Who may not read it goes without.
        let directory = File::open(self.handle()).ok();
        let started = Instant::now();
        while let Some(directory) = &directory
            && matches!(directory.try_lock(), Err(TryLockError::WouldBlock))
            && started.elapsed() < MOUNTING
        {
            thread::sleep(Duration::from_millis(10));
        }
        verify_free(&self.path, &self.path)?;
        Ok(directory)
    }

    /// Its path now: somebody may have moved it.
    ///
    /// # Errors
    /// Those of reading `/proc`.
    pub fn path_now(&self) -> io::Result<PathBuf> {
        fs::read_link(self.handle())
    }
}

/// Opens what lies at `path` as a place only, which asks no file system that is mounted there
/// anything. No link is followed.
///
/// # Errors
/// Those of the operating system; `ELOOP` where there is a link on the way.
pub fn open_place(path: &Path) -> io::Result<OwnedFd> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let opened = rustix::fs::openat2(CWD, path, flags, Mode::empty(), ResolveFlags::NO_SYMLINKS);
    match opened {
        // Linux before 5.6, or a container that does not let it through.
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

/// A mount point of our own, removed on drop.
#[derive(Debug)]
pub struct TempMountPoint(PathBuf);

impl TempMountPoint {
    /// Makes an empty directory that only this user can enter.
    ///
    /// # Errors
    /// When none can be made.
    pub fn new() -> Result<TempMountPoint> {
        let template = std::env::temp_dir().join("boltfs-XXXXXX");
        nix::unistd::mkdtemp(&template)
            .map(TempMountPoint)
            .map_err(|e| {
                Failure::new(
                    format!(
                        "cannot make a mount point {}: {}",
                        template.maybe_quote(),
                        e.desc()
                    ),
                    "Give a directory to mount on: boltfs DB MOUNTPOINT -- COMMAND",
                )
            })
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TempMountPoint {
    fn drop(&mut self) {
        // Never recursive: should it still be mounted, nothing in it is ours to remove.
        if let Err(e) = fs::remove_dir(&self.0) {
            log::warn!("cannot remove {}: {e}", self.0.maybe_quote());
        }
    }
}

fn warn_if_not_empty(point: &MountPoint) {
    if let Ok(mut entries) = fs::read_dir(point.handle())
        && entries.next().is_some()
    {
        log::warn!(
            "{} is not empty: what is in it is hidden until you unmount",
            point.path.maybe_quote()
        );
    }
}

fn unusable(given: &Path, e: &io::Error) -> Failure {
    let shown = given.maybe_quote();
    match e.kind() {
        io::ErrorKind::NotFound => Failure::new(
            format!("the mount point {shown} does not exist"),
            format!("Create it: mkdir {shown}"),
        ),
        io::ErrorKind::PermissionDenied => Failure::new(
            format!("the mount point {shown} cannot be reached: permission denied"),
            "Mount on a directory of your own.",
        ),
        io::ErrorKind::NotADirectory => Failure::new(
            format!("the way to {shown} leads through a file"),
            "Give a directory to mount on, after the database: boltfs DB MOUNTPOINT",
        ),
        _ => Failure::new(
            format!("the mount point {shown} cannot be used: {e}"),
            "Mount on another directory.",
        ),
    }
}

/// A table that cannot be read: nothing of a mount's life is safe without it.
pub fn no_table(e: &io::Error) -> Failure {
    let next = match e.raw_os_error() {
        Some(libc::EMFILE | libc::ENFILE) => "Allow more open files: ulimit -n 1024",
        _ => "boltfs needs /proc: mount -t proc proc /proc",
    };
    Failure::new(format!("cannot read /proc/self/mountinfo: {e}"), next)
}

/// What this user types to unmount something that boltfs cannot be asked about.
pub fn unmount_command(point: &Path) -> String {
    let program = if nix::unistd::geteuid().is_root() {
        "umount"
    } else {
        "fusermount3 -u"
    };
    format!("{program} {}", point.maybe_quote())
}

/// The process behind the mount at `point` is gone. The kernel then answers ENOTCONN (ECONNREFUSED
/// if it never said a word), but to what it need not ask that process it goes on answering what it
/// knows.
pub fn is_dead(point: &Path) -> bool {
    let gone = [Errno::NOTCONN, Errno::CONNREFUSED, Errno::CONNABORTED];
    rustix::fs::statvfs(point).is_err_and(|e| gone.contains(&e))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(given: &str) -> String {
        check(Path::new(given), Path::new("/proc/self/db"))
            .unwrap_err()
            .to_string()
    }

    #[test]
    fn each_refusal_says_what_to_do() {
        assert_eq!(
            refused("/no/such/dir"),
            "the mount point /no/such/dir does not exist. Create it: mkdir /no/such/dir"
        );
        assert!(refused("/proc").starts_with("/proc is a mount point already (type proc"));
        assert!(refused("/etc/passwd").starts_with("/etc/passwd is not a directory. Give"));
        assert!(refused("/etc/passwd/x").starts_with("the way to /etc/passwd/x leads through"));
        assert!(
            check(Path::new("/proc/sys"), Path::new("/proc/sys/db"))
                .unwrap_err()
                .to_string()
                .starts_with("/proc/sys holds the database itself (/proc/sys/db)")
        );
    }
}
