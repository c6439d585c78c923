//! Takes bbolt's `flock(2)` on an open database, and waits for a holder that is about to release it.

mod holders;
mod in_use;

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::host::failure::{Failure, Result};
use crate::host::file::resolve;
#[cfg(mounts)]
use crate::host::mount::mountinfo::{self, Mount};
use crate::host::process::{procfs, signals};
use crate::host::terminal::logging;
use crate::host::text::quote::Quotable;
use holders::{LockOwner, Process, is_other_boltfs, locking_pids, owner_of};
pub use holders::{is_held, lockers_at};
pub use in_use::InUse;
#[cfg(mounts)]
pub use in_use::describe_mount_holders;

/// How long to wait between two tries, as bbolt does.
pub const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A file that can be locked.
pub trait Lockable {
    /// Returns the file's path.
    fn path(&self) -> &Path;
    /// Returns the open file.
    fn file(&self) -> &File;
    /// Takes the lock if it is free, exclusive or shared as the file was opened.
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
    let owner = owner_of(file.file(), file.path()).unwrap_or_default();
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

fn is_ending_mount(pid: u32) -> bool {
    is_other_boltfs(pid) && signals::is_ending_mount(pid)
}

/// Waits until `mount` has left its mount point, if a signal is ending it.
#[cfg(mounts)]
pub fn wait_for_ending_mount(mount: &Mount) {
    wait_while_held_by(&mount.source, |pid| is_ending_mount(pid) && mountinfo::is_there(mount));
}

/// Waits for a limited time while a process that `is_awaited` accepts has a lock on the file at `path`.
#[cfg(mounts)]
pub fn wait_while_held_by(path: &Path, is_awaited: impl Fn(u32) -> bool) {
    let start = Instant::now();
    while lockers_at(path).into_iter().any(&is_awaited) && start.elapsed() < IDLE_LIMIT {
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
    let Some(LockOwner::Held(processes)) = owner_of(file.file(), file.path()) else {
        return false;
    };
    !processes.is_empty() && processes.iter().all(will_exit)
}

/// Returns true for a boltfs process that ends without the user's help.
fn will_exit(process: &Process) -> bool {
    if process.is_detached_daemon {
        return true;
    }
    is_other_boltfs(process.pid) && !procfs::is_mount_daemon(process.pid)
}

/// Lists the visible processes that hold a lock on `file`.
pub fn holders_of(file: &dyn Lockable) -> Vec<u32> {
    holders::visible_holders(file.file())
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tempfile::NamedTempFile;

    use super::*;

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
}
