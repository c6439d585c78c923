//! The lock that bbolt takes on an open database, and who holds it when we cannot have it.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use os_display::Quotable;
use rustix::fs::{Mode, OFlags, major, minor};

use crate::host::failure::{Failure, Result};
use crate::host::mount::mountinfo::{self, Mount};
use crate::host::process::procfs::{self, Holder};
use crate::host::process::timeout;

/// Opens a file that need not be readable, to tell which one it is.
#[cfg(target_os = "linux")]
const LOOK: OFlags = OFlags::PATH;
#[cfg(not(target_os = "linux"))]
const LOOK: OFlags = OFlags::NONBLOCK;

/// How long to wait between two tries, as bbolt does.
const RETRY: Duration = Duration::from_millis(50);

/// A file that can be locked.
pub trait Lockable {
    /// Its path.
    fn path(&self) -> &Path;
    /// The file itself.
    fn file(&self) -> &File;
    /// Takes the lock if it is free, exclusive or shared as the file was opened.
    ///
    /// # Errors
    /// What the operating system says.
    fn try_lock(&self) -> io::Result<bool>;
}

/// Takes bbolt's lock on `file`, exclusive or shared as it was opened. Held until the file is
/// closed.
///
/// # Errors
/// When another process holds it and still does so after `timeout`: the message names it. It may
/// take longer where the lock is free soon, as after a process that was killed.
pub fn take(file: &dyn Lockable, patience: Duration) -> Result<()> {
    let start = Instant::now();
    let mut limit = patience;
    loop {
        let free = file.try_lock().map_err(|e| {
            Failure::new(
                format!("cannot lock {}: {e}", file.path().maybe_quote()),
                "The file system it lies on may not know locks: work on a copy elsewhere.",
            )
        })?;
        if free {
            return Ok(());
        }
        let waited = start.elapsed();
        if waited >= patience {
            match soon_free(file) {
                Some(soon) if waited < limit.max(soon) => limit = limit.max(soon),
                _ => return Err(in_use(file, patience)),
            }
        }
        std::thread::sleep(RETRY);
    }
}

/// The commands that hold a lock no longer than they need.
const SHORT_COMMANDS: [&str; 8] = ["ls", "cat", "put", "mv", "rm", "apply", "status", "diff"];

/// How long to wait, unasked, for the lock on `file`; `None` if it is held by a process that may
/// keep it for ever.
fn soon_free(file: &dyn Lockable) -> Option<Duration> {
    let (ending, mut others): (Vec<_>, Vec<_>) = takers(file.file())
        .into_iter()
        .partition(|&pid| procfs::is_ending(pid));
    // Looked at last: one may have ended while the rest was found out.
    others.retain(|&pid| procfs::is_alive(pid));
    let is_short = |&pid: &u32| {
        let word = procfs::argument(pid, 1).unwrap_or_default();
        procfs::name(pid) == "boltfs" && SHORT_COMMANDS.contains(&&*word)
    };
    if !others.iter().all(is_short) {
        return is_unmounted(file).then_some(Duration::from_secs(10));
    }
    Some(Duration::from_secs(
        match (ending.is_empty(), others.is_empty()) {
            // The kernel still writes what a killed process had in memory.
            (false, _) => 30,
            // One that prints into `less` may take any time.
            (_, false) => 10,
            // Who had it has ended, and another one was faster.
            _ => 1,
        },
    ))
}

/// Whether only mounts that are not in the directory tree have the lock. After `umount` they commit
/// and end.
fn is_unmounted(file: &dyn Lockable) -> bool {
    let wanted = Wanted::of(file);
    match timeout::within(LOOKING, move || look(&wanted)) {
        Some(Found::Held(held)) => !held.is_empty() && held.iter().all(|p| p.is_hidden_mount),
        _ => false,
    }
}

/// Returns true if a process is known to hold a lock on the file at `path`, which need not be
/// readable. Takes no lock itself, not even for a moment.
pub fn is_held(path: &Path) -> bool {
    let file = rustix::fs::open(path, LOOK | OFlags::NOFOLLOW, Mode::empty());
    file.is_ok_and(|file| !takers(&File::from(file)).is_empty())
}

/// The processes that took the locks on `file`. One may have ended and left its lock to a child.
fn takers(file: &File) -> Vec<u32> {
    let table = fs::read_to_string("/proc/locks").unwrap_or_default();
    number(file).map_or(Vec::new(), |number| lockers(&table, &number))
}

/// The processes that hold a lock on `file`, as far as they can be seen from here.
pub fn holders_of(file: &dyn Lockable) -> Vec<u32> {
    let holders = number(file.file()).map(|number| holders(&number));
    let holders = holders.into_iter().flatten();
    holders.map(|holder| holder.pid).collect()
}

fn in_use(file: &dyn Lockable, waited: Duration) -> Failure {
    let shown = file.path().maybe_quote();
    let wanted = Wanted::of(file);
    // What it looks at touches no file; but who looks at processes may have to wait for one.
    let found = timeout::within(LOOKING, move || look(&wanted)).unwrap_or_default();
    let processes = match found {
        Found::Mounted { point } => {
            return Failure::new(
                format!("{shown} is mounted on {point} already"),
                format!("Work there, or unmount it first: boltfs umount {point}"),
            );
        }
        Found::Elsewhere { point, pid } => {
            return Failure::new(
                format!(
                    "{shown} is mounted on {point} already, by boltfs (pid {pid}), in another \
                     mount namespace"
                ),
                format!("To commit its edits and end it: kill {pid}"),
            );
        }
        Found::Held(processes) => processes,
    };
    // The caller has used up a moment of the time that was asked for.
    let wait = match waited.as_millis().div_ceil(1000) {
        0 => "(--wait SECONDS waits for the lock.)".to_owned(),
        1 => "It still has the lock after 1 second.".to_owned(),
        n => format!("It still has the lock after {n} seconds."),
    };
    let look = format!("To look meanwhile: boltfs -r --snapshot {shown} MOUNTPOINT");
    let next = if processes.iter().any(|process| process.is_hidden_mount) {
        format!(
            "It was unmounted, and ends by itself: when it has committed, which it begins when \
             nothing uses the mount any more. {wait}"
        )
    } else if processes.iter().any(|process| process.name == "etcd") {
        format!("Stop etcd first, or edit a copy: boltfs snapshot {shown} COPY. {wait} {look}")
    } else {
        format!("Stop that process first. {wait} {look}")
    };
    Failure::new(format!("{shown} is in use by {}", named(&processes)), next)
}

fn named(processes: &[Process]) -> String {
    if processes.is_empty() {
        return "a process that cannot be seen from here".to_owned();
    }
    let named = processes
        .iter()
        .map(|p| format!("{} (pid {})", p.name, p.pid));
    named.collect::<Vec<_>>().join(", ")
}

/// How long to look for who holds a lock.
const LOOKING: Duration = Duration::from_secs(2);

/// A database that is locked, as the kernel names it.
struct Wanted {
    /// As in `/proc/locks`: `fd:01:5678`.
    number: String,
    /// Its path without links.
    path: PathBuf,
}

/// Who has a lock.
enum Found {
    /// We serve it, on this mount.
    Mounted { point: String },
    /// We serve it, on a mount that is not seen from here.
    Elsewhere { point: String, pid: u32 },
    /// These processes.
    Held(Vec<Process>),
}

impl Default for Found {
    fn default() -> Found {
        Found::Held(Vec::new())
    }
}

/// A process that holds a lock.
struct Process {
    pid: u32,
    name: String,
    /// It is one of ours, and its mount is not in the directory tree.
    is_hidden_mount: bool,
}

impl Wanted {
    fn of(file: &dyn Lockable) -> Wanted {
        let path = file.path();
        Wanted {
            number: number(file.file()).unwrap_or_default(),
            path: path.canonicalize().unwrap_or_else(|_| path.to_owned()),
        }
    }
}

/// The file as in `/proc/locks`. Its file system's device is that of the table of mounts; stat(2)
/// may tell another one, as on btrfs.
fn number(file: &File) -> Option<String> {
    let status = rustix::fs::fstat(file).ok()?;
    let mount = procfs::mount_of(file).and_then(|id| {
        let table = mountinfo::table().ok()?;
        table.into_iter().find(|mount| mount.id == id)
    });
    let (major, minor) = match mount {
        Some(Mount { device, .. }) => (device.major, device.minor),
        None => (major(status.st_dev), minor(status.st_dev)),
    };
    Some(format!("{major:02x}:{minor:02x}:{}", status.st_ino))
}

/// Finds out who has the lock. Never by a call that touches a file that another process has open:
/// it may lie on a file system that hangs.
fn look(wanted: &Wanted) -> Found {
    let table = mountinfo::table().unwrap_or_default();
    let holders = holders(&wanted.number);
    // A mount of a copy has no lock: then another program has it.
    if holders
        .iter()
        .all(|holder| procfs::name(holder.pid) == "boltfs")
        && let Some(point) = mounted_at(&table, &wanted.path)
    {
        return Found::Mounted { point };
    }
    let mut held = Vec::new();
    for Holder { pid, path } in holders {
        let name = procfs::name(pid);
        if name == "boltfs"
            && let Some(path) = &path
        {
            // By the path that it was opened by: ours may be another one, a hard link's.
            if let Some(point) = mounted_at(&table, path) {
                return Found::Mounted { point };
            }
            let theirs = mountinfo::of_process(pid).unwrap_or_default();
            if let Some(point) = mounted_at(&theirs, path) {
                return Found::Elsewhere { point, pid };
            }
        }
        held.push(Process {
            pid,
            is_hidden_mount: name == "boltfs" && procfs::serves_fuse(pid),
            name,
        });
    }
    Found::Held(held)
}

/// Where we serve the database that lies at `path`, if we do.
fn mounted_at(table: &[Mount], path: &Path) -> Option<String> {
    let ours = table.iter().filter(|m| m.is_ours() && m.source == path);
    // Beside the mount that has the lock there may be mounts of copies, which are read-only.
    let mount = ours.max_by_key(|m| m.super_options.split(',').any(|option| option == "rw"))?;
    Some(mount.point.maybe_quote().to_string())
}

/// The processes that hold a lock on the file with this number.
fn holders(number: &str) -> Vec<Holder> {
    let table = fs::read_to_string("/proc/locks").unwrap_or_default();
    let takers = lockers(&table, number);
    let mut holders = procfs::holders(takers.iter().copied(), number);
    if holders.is_empty() {
        // The process that took a lock may have ended and left it to a child.
        holders = procfs::holders(procfs::all(), number);
    }
    if holders.is_empty() {
        // Another user's, whose files we may not see.
        let alive = takers.into_iter().filter(|&pid| procfs::is_alive(pid));
        holders = alive.map(|pid| Holder { pid, path: None }).collect();
    }
    holders.sort_unstable();
    holders.dedup_by_key(|holder| holder.pid);
    holders
}

/// The processes of the FLOCK lines for one file in `/proc/locks`. A line reads
/// `1: FLOCK  ADVISORY  WRITE 1234 fd:01:5678 0 EOF`; one that waits has `->` after the number.
fn lockers(table: &str, number: &str) -> Vec<u32> {
    table
        .lines()
        .filter_map(|line| {
            let fields: Vec<_> = line.split_whitespace().collect();
            match fields[..] {
                [_, "FLOCK", _, _, pid, file, ..] if file == number => pid.parse().ok(),
                _ => None,
            }
        })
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
        assert_eq!(lockers(TABLE, "fd:01:77"), [12]);
        assert_eq!(lockers(TABLE, "fd:01:78"), [14]);
        assert_eq!(lockers(TABLE, "00:2a:77"), [15]);
        assert!(lockers(TABLE, "00:2a:78").is_empty());
    }
}
