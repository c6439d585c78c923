//! Finds the processes that hold a `flock(2)`, from `/proc/locks` and the mount tables.

use std::collections::HashSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{Mode, OFlags, major, minor};

use crate::host::file::resolve;
use crate::host::mount::mountinfo::{self, Mount};
use crate::host::process::procfs::{self, Holder};
use crate::host::process::timeout;

/// Opens a file only to identify it; the file need not be readable.
#[cfg(target_os = "linux")]
const IDENTIFY_ONLY: OFlags = OFlags::PATH;
#[cfg(not(target_os = "linux"))]
const IDENTIFY_ONLY: OFlags = OFlags::NONBLOCK;

/// Returns true if a process is known to hold a lock on the file at `path`, which need not be
/// readable. Takes no lock itself, not even for a moment.
pub fn is_held(path: &Path) -> bool {
    !lockers_at(path).is_empty()
}

/// Lists the processes that took a lock on the file at `path`.
pub fn lockers_at(path: &Path) -> Vec<u32> {
    let file =
        rustix::fs::open(path, IDENTIFY_ONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty());
    file.map_or(Vec::new(), |file| locking_pids(&File::from(file)))
}

/// Lists the processes that took a lock on `file`. One may have exited and left its lock to a
/// child.
pub(super) fn locking_pids(file: &File) -> Vec<u32> {
    let table = procfs::lock_table();
    lock_id(file).map_or(Vec::new(), |lock_id| parse_lockers(&table, &lock_id))
}

/// Returns true for another process of this program, which may be installed under any name.
pub(super) fn is_other_boltfs(pid: u32) -> bool {
    let own_pid = std::process::id();
    let name = procfs::name(pid);
    pid != own_pid && (name == "boltfs" || name == procfs::name(own_pid))
}

/// Time limit of the search for the holder of a lock.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(2);

/// The identity of a locked database.
struct LockedFile {
    /// As in `/proc/locks`: `fd:01:5678`.
    lock_id: String,
    /// The canonical path.
    path: PathBuf,
}

/// The holder of a lock.
#[derive(Debug)]
pub(super) enum LockOwner {
    /// A boltfs daemon, with this mount point.
    Mounted { point: PathBuf },
    /// A boltfs daemon, with a mount in another mount namespace.
    Elsewhere { point: PathBuf, pid: u32 },
    /// Other processes.
    Held(Vec<Process>),
}

impl Default for LockOwner {
    fn default() -> LockOwner {
        LockOwner::Held(Vec::new())
    }
}

/// A process that holds a lock.
#[derive(Debug)]
pub(super) struct Process {
    pub pid: u32,
    pub name: String,
    /// The process is a boltfs daemon whose mount is detached.
    pub is_detached_daemon: bool,
}

/// Finds the holder of the lock on `file`, which was opened at `path`. Returns `None` if the search
/// takes too long: it touches no file, but reading `/proc` can block on a process.
pub(super) fn owner_of(file: &File, path: &Path) -> Option<LockOwner> {
    let lock_id = lock_id(file).unwrap_or_default();
    let locked = LockedFile { lock_id, path: resolve::canonical_or_same(path) };
    timeout::within(SEARCH_TIMEOUT, move || find_owner(&locked))
}

/// Lists the visible processes that hold a lock on `file`.
pub(super) fn visible_holders(file: &File) -> Vec<u32> {
    let holders = lock_id(file).map(|lock_id| holders(&lock_id)).unwrap_or_default();
    holders.iter().map(|holder| holder.pid).collect()
}

/// Returns the file's `MAJOR:MINOR:INODE` as in `/proc/locks`. The device number comes from the
/// mount table; stat(2) may report another one, as on btrfs.
fn lock_id(file: &File) -> Option<String> {
    let status = rustix::fs::fstat(file).ok()?;
    let mount = procfs::mount_of(file).and_then(|id| {
        let is_it = |mount: &Mount| mount.id == id;
        // The mount of a file in a container is only in the table of that container.
        let in_container = || {
            let lockers = procfs::exclusive_lockers().into_iter();
            lockers.filter_map(|pid| mountinfo::of_process(pid).ok()).flatten().find(is_it)
        };
        mountinfo::table().ok()?.into_iter().find(is_it).or_else(in_container)
    });
    let (major, minor) = match mount {
        Some(Mount { device, .. }) => (device.major, device.minor),
        None => (major(status.st_dev), minor(status.st_dev)),
    };
    Some(format!("{major:02x}:{minor:02x}:{}", status.st_ino))
}

/// Finds the holder of the lock. Never touches a file that another process has open, which may be
/// on a file system that hangs.
fn find_owner(locked: &LockedFile) -> LockOwner {
    let table = mountinfo::table().unwrap_or_default();
    let holders = holders(&locked.lock_id);
    // A mount of a copy takes no lock, so a mount is not to blame if another program holds it.
    let is_boltfs = |holder: &Holder| procfs::name(holder.pid) == "boltfs";
    if holders.iter().all(is_boltfs)
        && let Some(point) = mounted_at(&table, &locked.path)
    {
        return LockOwner::Mounted { point };
    }
    let mut processes = Vec::new();
    for Holder { pid, path } in holders {
        let name = procfs::name(pid);
        if name == "boltfs"
            && let Some(path) = &path
        {
            // Search by the path that the daemon opened: ours may be another hard link.
            if let Some(point) = mounted_at(&table, path) {
                return LockOwner::Mounted { point };
            }
            let their_table = mountinfo::of_process(pid).unwrap_or_default();
            if let Some(point) = mounted_at(&their_table, path) {
                return LockOwner::Elsewhere { point, pid };
            }
        }
        processes.push(Process {
            pid,
            is_detached_daemon: name == "boltfs" && procfs::serves_fuse(pid),
            name,
        });
    }
    LockOwner::Held(processes)
}

/// Returns the mount point of the database at `path`, if boltfs has it mounted.
fn mounted_at(table: &[Mount], path: &Path) -> Option<PathBuf> {
    let ours = table.iter().filter(|m| m.is_ours() && m.source == path);
    // Prefer the writable mount, which has the lock, to read-only mounts of copies.
    let mount = ours.max_by_key(|m| m.super_options.split(',').any(|option| option == "rw"))?;
    Some(mount.point.clone())
}

/// Lists the processes that hold a lock on the file with this `/proc/locks` identity.
fn holders(lock_id: &str) -> Vec<Holder> {
    let table = procfs::lock_table();
    let pids = parse_lockers(&table, lock_id);
    let mut holders = procfs::holders(pids.iter().copied(), lock_id);
    if holders.is_empty() {
        // The process that took a lock may have ended and left it to a child.
        holders = procfs::holders(procfs::other_pids(), lock_id);
    }
    if holders.is_empty() {
        // The holder belongs to another user, whose open files are not visible.
        let alive = pids.into_iter().filter(|&pid| procfs::is_alive(pid));
        holders = alive.map(|pid| Holder { pid, path: None }).collect();
    }
    holders.sort_unstable();
    holders.dedup_by_key(|holder| holder.pid);
    holders
}

/// Parses the PIDs of one file's FLOCK lines in `/proc/locks`. A line reads `1: FLOCK  ADVISORY
/// WRITE 1234 fd:01:5678 0 EOF`; a waiter has `->` after the number.
fn parse_lockers(table: &str, lock_id: &str) -> Vec<u32> {
    let mut seen = HashSet::new();
    table
        .lines()
        .filter_map(|line| {
            let fields: Vec<_> = line.split_whitespace().collect();
            match fields[..] {
                [_, "FLOCK", _, _, pid, file, ..] if file == lock_id => pid.parse().ok(),
                _ => None,
            }
        })
        .filter(|&pid| seen.insert(pid))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "\
1: POSIX  ADVISORY  WRITE 11 fd:01:77 0 EOF
2: FLOCK  ADVISORY  WRITE 12 fd:01:77 0 EOF
2: -> FLOCK  ADVISORY  WRITE 13 fd:01:77 0 EOF
3: FLOCK  ADVISORY  READ  14 fd:01:78 0 EOF
4: FLOCK  ADVISORY  READ  15 00:2a:77 0 EOF
";

    #[test]
    fn only_holders_of_this_files_flock_are_named() {
        assert_eq!(parse_lockers(TABLE, "fd:01:77"), [12]);
        assert_eq!(parse_lockers(TABLE, "fd:01:78"), [14]);
        assert_eq!(parse_lockers(TABLE, "00:2a:77"), [15]);
        assert!(parse_lockers(TABLE, "00:2a:78").is_empty());
        assert_eq!(parse_lockers(&TABLE.repeat(2), "fd:01:77"), [12]);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_lock_is_found_while_other_locks_come_and_go() {
        let [held, others @ ..] = [(); 9].map(|()| tempfile::tempfile().unwrap());
        held.lock().unwrap();
        let reader = std::thread::spawn(move || {
            (0..1000).filter(|_| locking_pids(&held).is_empty()).count()
        });
        while !reader.is_finished() {
            others.iter().for_each(|file| file.lock().unwrap());
            others.iter().for_each(|file| file.unlock().unwrap());
        }
        assert_eq!(reader.join().unwrap(), 0, "searches that have missed the lock");
    }
}
