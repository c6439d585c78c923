//! bbolt's `flock(2)` on an open database, and the search for the process that holds it.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::fs::{Mode, OFlags, major, minor};

use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, FailureKind, Result};
use crate::host::file::resolve;
use crate::host::invocation;
use crate::host::mount::mountinfo::{self, Mount};
#[cfg(mounts)]
use crate::host::mount::{busy, stuck};
use crate::host::process::procfs::{self, Holder};
use crate::host::process::{signals, timeout};
use crate::host::terminal::logging;
use crate::host::terminal::message::Note;
use crate::host::text::plural::count;
use crate::host::text::quote::Quotable;

/// Opens a file only to identify it; the file need not be readable.
#[cfg(target_os = "linux")]
const IDENTIFY_ONLY: OFlags = OFlags::PATH;
#[cfg(not(target_os = "linux"))]
const IDENTIFY_ONLY: OFlags = OFlags::NONBLOCK;

/// How long to wait between two tries, as bbolt does.
pub const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A file that can be locked.
pub trait Lockable {
    /// Returns the file's path.
    fn path(&self) -> &Path;
    /// Returns the open file.
    fn file(&self) -> &File;
    /// Takes the lock if it is free, exclusive or shared as the file was opened.
    ///
    /// # Errors
    /// Any I/O error.
    fn try_lock(&self) -> io::Result<bool>;
}

/// The reason why a file was not locked.
#[derive(Debug)]
pub enum LockError {
    /// Another process has the lock.
    InUse(Box<InUse>),
    /// The file cannot be opened, locked or read.
    Other(Failure),
}

impl From<Failure> for LockError {
    fn from(failure: Failure) -> LockError {
        LockError::Other(failure)
    }
}

impl From<LockError> for Failure {
    fn from(error: LockError) -> Failure {
        match error {
            LockError::InUse(in_use) => in_use.failure(),
            LockError::Other(failure) => failure,
        }
    }
}

/// Takes bbolt's lock on `file`, exclusive or shared as it was opened. Held until the file is
/// closed.
///
/// # Errors
/// Another process still holds the lock after `timeout`; the message names the process. The wait
/// is longer if the holder was killed, or is a boltfs process whose mount, if any, is ending.
pub fn take(file: &dyn Lockable, timeout: Duration) -> Result<(), LockError> {
    let start = Instant::now();
    let mut grace_period = GracePeriod { since: start, limit: Duration::ZERO, work: Vec::new() };
    let mut has_notified = false;
    loop {
        let is_acquired = file.try_lock().map_err(|e| {
            Failure::new(
                format!("cannot lock {}: {e}", file.path().maybe_quote()),
                "its file system may not support locks: work on a copy elsewhere",
            )
        })?;
        if is_acquired {
            return Ok(());
        }
        let waited = start.elapsed();
        if waited >= timeout {
            // An explicit timeout also limits the wait for a holder that works.
            let is_over = !grace_period.is_running(file)
                || (!timeout.is_zero() && waited >= grace_period.limit);
            if is_over {
                return try_last_time(file, timeout);
            }
            if !has_notified
                && waited >= NOTICE_AFTER
                && let Some(Work { pid, .. }) = grace_period.work.first()
            {
                logging::warn(format!(
                    "waiting for boltfs (pid {pid}) to release {}",
                    file.path().maybe_quote()
                ));
                has_notified = true;
            }
        }
        std::thread::sleep(RETRY_INTERVAL);
    }
}

/// Takes the lock if its holder has released it while it was being examined. Otherwise returns the
/// failure that names the holder.
fn try_last_time(file: &dyn Lockable, timeout: Duration) -> Result<(), LockError> {
    if matches!(file.try_lock(), Ok(true)) {
        return Ok(());
    }
    let locked = LockedFile::identify(file);
    // The search touches no file, but reading `/proc` can block on a process.
    let owner = timeout::within(SEARCH_TIMEOUT, move || find_owner(&locked)).unwrap_or_default();
    Err(LockError::InUse(Box::new(InUse { path: file.path().to_owned(), owner, waited: timeout })))
}

/// How long to wait for a boltfs process that does no work. It may wait for an editor or a pager,
/// or for the end of this very command.
const IDLE_LIMIT: Duration = Duration::from_secs(10);

/// The holders of a lock at the start of a command that reads its input before it locks.
///
/// The input may come from a command that waits for the same lock. If that one gives up, the input
/// is incomplete, so the reader must not wait longer and then store it.
pub struct EarlyWait {
    path: PathBuf,
    holders: Vec<u32>,
    since: Instant,
}

impl EarlyWait {
    /// Notes the processes that hold the lock on the file at `path`.
    pub fn start(path: &Path) -> EarlyWait {
        let path = resolve::canonical(path).unwrap_or_else(|_| path.to_owned());
        EarlyWait { holders: lockers_at(&path), path, since: Instant::now() }
    }

    /// Returns a holder that has kept the lock for as long as a command with this `timeout` waits.
    pub fn outlasting_holder(&self, timeout: Duration) -> Option<u32> {
        let limit = if timeout.is_zero() { IDLE_LIMIT } else { timeout };
        // The commands of a pipeline do not start at the same moment.
        if self.holders.is_empty() || self.since.elapsed() < limit / 2 {
            return None;
        }
        lockers_at(&self.path).into_iter().find(|pid| self.holders.contains(pid))
    }
}

/// The wait after which the user is told about it.
const NOTICE_AFTER: Duration = Duration::from_secs(15);

/// The processor time that counts as work, in clock ticks. A process that only polls uses less.
const WORK_TICKS: u64 = 10;

/// The processor time that a holder of the lock has used, in units of [`WORK_TICKS`].
#[derive(PartialEq, Eq)]
struct Work {
    pid: u32,
    units: u64,
}

/// The wait beyond `--wait`, for a lock that will be released without the user's help.
struct GracePeriod {
    /// The last time at which a holder was seen to work.
    since: Instant,
    limit: Duration,
    work: Vec<Work>,
}

impl GracePeriod {
    /// Examines the holders of the lock on `file`. Returns true if the wait continues.
    fn is_running(&mut self, file: &dyn Lockable) -> bool {
        let (exiting_pids, mut running_pids): (Vec<_>, Vec<_>) =
            locking_pids(file.file()).into_iter().partition(|&pid| procfs::is_ending(pid));
        // Checked last: a holder may have exited in the meantime.
        let is_other = |&pid: &u32| !is_command(pid) && !is_ending_mount(pid) && !has_ended(pid);
        if running_pids.iter().any(is_other) && !is_held_without_mount(file) {
            return false;
        }
        running_pids.retain(|&pid| procfs::is_alive(pid));
        running_pids.sort_unstable();
        let work_of = |&pid: &u32| Work { pid, units: procfs::cpu_ticks(pid) / WORK_TICKS };
        let work: Vec<_> = running_pids.iter().map(work_of).collect();
        if work != self.work || running_pids.iter().any(|&pid| procfs::waits_for_disk(pid)) {
            self.since = Instant::now();
        }
        self.work = work;
        self.limit = self.limit.max(if !exiting_pids.is_empty() {
            // The kernel is still flushing the memory of a killed process.
            Duration::from_secs(30)
        } else if !running_pids.is_empty() {
            IDLE_LIMIT
        } else {
            // The holder has exited, and another process was faster.
            Duration::from_secs(1)
        });
        self.since.elapsed() < self.limit
    }
}

fn has_ended(pid: u32) -> bool {
    procfs::is_ending(pid) || !procfs::is_alive(pid)
}

/// Returns true for another process of this program, which may be installed under any name.
fn is_other_boltfs(pid: u32) -> bool {
    let own_pid = std::process::id();
    let name = procfs::name(pid);
    pid != own_pid && (name == "boltfs" || name == procfs::name(own_pid))
}

fn is_ending_mount(pid: u32) -> bool {
    is_other_boltfs(pid) && signals::is_ending_mount(pid)
}

/// Waits until `mount` has left its mount point, if a signal is ending it.
#[cfg(mounts)]
pub fn wait_for_ending_mount(mount: &Mount) {
    let start = Instant::now();
    while lockers_at(&mount.source).into_iter().any(is_ending_mount)
        && mountinfo::is_there(mount)
        && start.elapsed() < IDLE_LIMIT
    {
        std::thread::sleep(RETRY_INTERVAL);
    }
}

/// Returns true for a boltfs process whose open files show that it serves no mount.
fn is_command(pid: u32) -> bool {
    is_other_boltfs(pid) && procfs::has_visible_files(pid) && !procfs::is_mount_daemon(pid)
}

/// Returns true if only boltfs holds the lock, and no mount table has the database: the holder is
/// a command of another user, or a daemon whose mount is detached, which commits and exits.
fn is_held_without_mount(file: &dyn Lockable) -> bool {
    let locked = LockedFile::identify(file);
    match timeout::within(SEARCH_TIMEOUT, move || find_owner(&locked)) {
        Some(LockOwner::Held(processes)) => {
            let will_exit = |p: &Process| {
                p.is_detached_daemon || (is_other_boltfs(p.pid) && !procfs::is_mount_daemon(p.pid))
            };
            !processes.is_empty() && processes.iter().all(will_exit)
        }
        _ => false,
    }
}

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

/// Names the processes that hold the detached mount of the daemon `pid`.
#[cfg(mounts)]
pub fn describe_mount_holders(pid: u32) -> Vec<Note> {
    let search = move || stuck::device_served_by(pid).map(busy::holders);
    let holders = timeout::within(IDLE_LIMIT, search).flatten().unwrap_or_default();
    if holders.is_empty() {
        return vec![Note::detail("no process that uses the mount can be seen from here")];
    }
    holders.iter().map(|holder| Note::detail(holder.to_string())).collect()
}

/// Lists the processes that took a lock on `file`. One may have exited and left its lock to a
/// child.
fn locking_pids(file: &File) -> Vec<u32> {
    let table = fs::read_to_string("/proc/locks").unwrap_or_default();
    lock_id(file).map_or(Vec::new(), |lock_id| parse_lockers(&table, &lock_id))
}

/// Lists the visible processes that hold a lock on `file`.
pub fn holders_of(file: &dyn Lockable) -> Vec<u32> {
    let Some(lock_id) = lock_id(file.file()) else {
        return Vec::new();
    };
    holders(&lock_id).iter().map(|holder| holder.pid).collect()
}

/// A file whose lock another process holds.
#[derive(Debug)]
pub struct InUse {
    path: PathBuf,
    owner: LockOwner,
    /// The time that the user has allowed for the wait.
    waited: Duration,
}

impl InUse {
    /// Returns the path of the file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns true if the holder is not a mount, and its open files are hidden from this user.
    pub fn is_holder_hidden(&self) -> bool {
        let is_hidden = |p: &Process| !p.is_detached_daemon && !procfs::has_visible_files(p.pid);
        matches!(&self.owner, LockOwner::Held(processes) if processes.iter().all(is_hidden))
    }

    /// Returns the failure that names the holder, without advice.
    pub fn statement(&self) -> Failure {
        let shown = self.path.maybe_quote();
        let what = match &self.owner {
            LockOwner::Mounted { point } => {
                format!("{shown} is mounted on {} already", point.maybe_quote())
            }
            LockOwner::Elsewhere { point, pid } => format!(
                "{shown} is mounted on {} already, by boltfs (pid {pid}), in another mount \
                 namespace",
                point.as_os_str().maybe_quote()
            ),
            LockOwner::Held(processes) => {
                format!("{shown} is in use by {}", describe_processes(processes))
            }
        };
        Failure::of(what).with_kind(FailureKind::InUse)
    }

    /// Returns the failure with the advice that fits the holder.
    pub fn failure(&self) -> Failure {
        self.statement().with_all(match &self.owner {
            LockOwner::Mounted { point } => {
                let umount = CommandLine::new("umount").path(point);
                vec![Note::hint("work there, or unmount it first").run(umount)]
            }
            LockOwner::Elsewhere { pid, .. } => {
                vec![Note::hint("to commit its edits and end it").run(format!("kill {pid}"))]
            }
            LockOwner::Held(processes) => self.advice_for(processes),
        })
    }

    fn advice_for(&self, processes: &[Process]) -> Vec<Note> {
        // Rounded up: the caller has already spent a fraction of `--wait`.
        let seconds = self.waited.as_secs() + u64::from(self.waited.subsec_millis() > 0);
        let mut notes = Vec::new();
        if seconds > 0 {
            notes.push(Note::fact(format!(
                "it still has the lock after {}",
                count(seconds, "second")
            )));
        }
        let or_wait = if seconds == 0 { ", or wait for the lock with --wait SECONDS" } else { "" };
        if processes.iter().any(|process| process.is_detached_daemon) {
            notes.push(Note::fact(
                "it was unmounted; its daemon commits and exits when no process uses the mount",
            ));
            #[cfg(mounts)]
            for daemon in processes.iter().filter(|process| process.is_detached_daemon) {
                notes.extend(describe_mount_holders(daemon.pid));
            }
            notes.push(Note::hint(format!("end the processes that use the mount{or_wait}")));
        } else if !processes.is_empty() && processes.iter().all(|p| is_other_boltfs(p.pid)) {
            notes.push(Note::hint(format!("let it finish or stop it{or_wait}")));
            notes.push(Note::hint("if it feeds this command, save its output to a file first"));
        } else {
            let holder = if let [process] = processes { &process.name } else { "that process" };
            notes.push(Note::hint(format!("stop {holder} first{or_wait}")));
            if procfs::split_root(&self.path).is_some() {
                notes.push(Note::fact(
                    "a path in /proc ends with its process: then give the volume's path on the host",
                ));
            }
            // A command that takes `--snapshot` is told to use that.
            if !CommandLine::again().flag("--snapshot").is_valid() {
                if invocation::current().is_some_and(|typed| typed.mount_point.is_some()) {
                    let mount = CommandLine::mount().flag("-r").flag("--snapshot");
                    let mount = mount.database(&self.path).mount_point(None);
                    notes.push(Note::hint("to read a copy meanwhile").run(mount));
                }
                let snapshot = CommandLine::on("snapshot", &self.path).placeholder("COPY");
                notes.push(Note::hint("to work on a copy meanwhile").run(snapshot));
            }
        }
        notes
    }
}

fn describe_processes(processes: &[Process]) -> String {
    if processes.is_empty() {
        return "a process that cannot be seen from here".to_owned();
    }
    processes.iter().map(|p| format!("{} (pid {})", p.name, p.pid)).collect::<Vec<_>>().join(", ")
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
enum LockOwner {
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
struct Process {
    pid: u32,
    name: String,
    /// The process is a boltfs daemon whose mount is detached.
    is_detached_daemon: bool,
}

impl LockedFile {
    fn identify(file: &dyn Lockable) -> LockedFile {
        let path = file.path();
        LockedFile {
            lock_id: lock_id(file.file()).unwrap_or_default(),
            path: resolve::canonical_or_same(path),
        }
    }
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
    let table = fs::read_to_string("/proc/locks").unwrap_or_default();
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
    table
        .lines()
        .filter_map(|line| {
            let fields: Vec<_> = line.split_whitespace().collect();
            match fields[..] {
                [_, "FLOCK", _, _, pid, file, ..] if file == lock_id => pid.parse().ok(),
                _ => None,
            }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tempfile::NamedTempFile;

    use super::*;

    const TABLE: &str = "\
1: POSIX  ADVISORY  WRITE 11 fd:01:77 0 EOF
2: FLOCK  ADVISORY  WRITE 12 fd:01:77 0 EOF
2: -> FLOCK  ADVISORY  WRITE 13 fd:01:77 0 EOF
3: FLOCK  ADVISORY  READ  14 fd:01:78 0 EOF
4: FLOCK  ADVISORY  READ  15 00:2a:77 0 EOF
";

    /// A locked file whose holder releases the lock just before the second attempt to take it.
    struct ReleasedLate {
        holder: NamedTempFile,
        file: File,
        attempts: Cell<u32>,
    }

    impl Lockable for ReleasedLate {
        fn path(&self) -> &Path {
            self.holder.path()
        }

        fn file(&self) -> &File {
            &self.file
        }

        fn try_lock(&self) -> io::Result<bool> {
            self.attempts.set(self.attempts.get() + 1);
            if self.attempts.get() == 2 {
                self.holder.as_file().unlock()?;
            }
            Ok(self.file.try_lock().is_ok())
        }
    }

    #[test]
    fn a_lock_that_is_released_while_its_holder_is_examined_is_taken() {
        let holder = NamedTempFile::new().unwrap();
        holder.as_file().lock().unwrap();
        let file = ReleasedLate { file: holder.reopen().unwrap(), holder, attempts: Cell::new(0) };
        assert!(take(&file, Duration::ZERO).is_ok());
    }

    #[test]
    fn only_holders_of_this_files_flock_are_named() {
        assert_eq!(parse_lockers(TABLE, "fd:01:77"), [12]);
        assert_eq!(parse_lockers(TABLE, "fd:01:78"), [14]);
        assert_eq!(parse_lockers(TABLE, "00:2a:77"), [15]);
        assert!(parse_lockers(TABLE, "00:2a:78").is_empty());
    }
}
