//! Copies a database that may be in use, optionally freezing its writer: for `boltfs snapshot` and
//! for a mount with `--snapshot`.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use os_display::Quotable;

use super::StandIn;
use super::live::{self, CopyError, LiveCopy};
use super::snapshot_hash::{self, SnapshotHash};
use crate::bolt::{DbFile, Disk, Error, Map, Metas, OpenOptions, Snapshot};
use crate::fs::copy;
use crate::fs::database::advice::unusable;
use crate::fs::database::doubt::Doubts;
use crate::fs::database::{self, OpenDatabase, OpenMode};
use crate::host::failure::{Failure, Result};
use crate::host::file::lock;
use crate::host::process::freeze::Frozen;
use crate::host::process::procfs;
use crate::host::terminal::progress::Progress;

/// Delay between two checks for the holder of a lock.
const RETRY_AFTER: Duration = Duration::from_millis(5);

/// The treatment of the processes that hold the lock of a database while it is copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Writers {
    /// They keep running, and the copy is repeated if one of them commits meanwhile.
    LeaveRunning,
    /// They are stopped until the copy is done.
    Freeze,
}

/// The result of an attempt to lock a database.
enum Lock {
    /// This process has the lock, so nothing writes to the database.
    Taken,
    /// Other processes have the lock. These PIDs are to be frozen.
    Busy { to_freeze: Vec<u32> },
}

/// An unnamed, verified copy of the last committed state.
pub struct VerifiedCopy {
    /// The database. If its lock was free, the lock is held while this file is open.
    pub source: DbFile,
    /// The copy.
    pub copied: LiveCopy,
    /// The reason why the copy is consistent, for a message.
    pub how: String,
    /// The result of [`snapshot_hash::of`] for the database.
    pub trailer: SnapshotHash,
    /// The doubts about the database.
    pub doubts: Doubts,
}

/// Copies the database at `path` to an unnamed file for `place`. Retries for `patience` if commits
/// complete during the copy.
///
/// # Errors
/// The database is unreadable or damaged, commits come too fast, a holder cannot be stopped, or the
/// copy cannot be written.
pub fn take(
    path: &Path,
    place: &Path,
    patience: Duration,
    writers: Writers,
) -> Result<VerifiedCopy> {
    let file = database::open_file(path, OpenMode::Read)?;
    let lock = try_lock(&file, writers, patience)?;
    let is_idle = matches!(lock, Lock::Taken);
    if !is_idle && !live::can_prove(&file) {
        return Err(Failure::new(
            format!(
                "{} is in use, and its file system may show old and new pages side by side",
                path.maybe_quote()
            ),
            "Stop its application first, or copy it on the machine that has its disk.",
        ));
    }

    let map = database::map(&file)?;
    let cannot_use = |e| unusable(path, &map, None, &e);
    let page_size = Metas::find(&map)
        .map_err(|e| cannot_use(e.into()))?
        .page_size;
    let progress = Progress::shown(path);
    let doubts = Doubts::about(path);
    let trailer = if is_idle {
        let base = open_snapshot(&map).map_err(cannot_use)?;
        // With a writer, an invalid meta page may only be in the middle of its write.
        doubts.add_from_metas(&base);
        snapshot_hash::of(&base, &progress)
    } else {
        SnapshotHash::None
    };
    if trailer == SnapshotHash::Wrong {
        doubts.add_wrong_hash();
    }

    let frozen_holders = match lock {
        Lock::Taken => None,
        Lock::Busy { to_freeze } => freeze_holders(&to_freeze)?,
    };
    let copied = live::copy(&file, page_size, place, patience, &progress);
    drop(progress);
    // Dropping `frozen` resumes the processes: the remaining steps use only the copy.
    let pause = frozen_holders.map(|(names, frozen)| (names, frozen.elapsed()));
    let copied = copied.map_err(|e| copy_failed(path, place, e))?;

    if !file.is_in_place().unwrap_or(false) {
        let what = format!("{} was replaced while it was copied", path.maybe_quote());
        return Err(Failure::new(what, "There is no copy. Try again."));
    }
    copied
        .verify(&doubts)
        .map_err(|e| damaged_failure(path, &e))?;
    let how = if is_idle {
        "nobody was writing to it".to_owned()
    } else {
        describe_consistency(&copied, pause)
    };
    Ok(VerifiedCopy {
        source: file,
        copied,
        how,
        trailer,
        doubts,
    })
}

/// Says why the copy of a database in use is consistent. `pause` has the names of the processes
/// that were frozen, and for how long.
fn describe_consistency(copied: &LiveCopy, pause: Option<(String, Duration)>) -> String {
    if let Some((names, time)) = pause {
        let seconds = time.as_secs_f64();
        format!("{names} was stopped for {seconds:.2} s while it was copied, and has resumed")
    } else if copied.is_clone {
        "the file system cloned it atomically".to_owned()
    } else if copied.tries == 1 {
        "no commit ended while it was copied".to_owned()
    } else {
        format!(
            "no commit ended while it was copied, at try {}",
            copied.tries
        )
    }
}

/// Tries to lock `file`. If it is busy and its `writers` are to be frozen, finds them. boltfs
/// mounts are left out: they write only when they commit. A process may hold the lock only briefly,
/// so the search is repeated for `patience`.
fn try_lock(file: &DbFile, writers: Writers, patience: Duration) -> Result<Lock> {
    let started = Instant::now();
    loop {
        if file.try_lock().unwrap_or(false) {
            return Ok(Lock::Taken);
        }
        if writers == Writers::LeaveRunning {
            return Ok(Lock::Busy {
                to_freeze: Vec::new(),
            });
        }
        let mut holders = lock::holders_of(file);
        if !holders.is_empty() {
            holders.retain(|&pid| procfs::name(pid) != "boltfs");
            return Ok(Lock::Busy { to_freeze: holders });
        }
        if started.elapsed() >= patience {
            let what = "is in use by a process that cannot be seen from here";
            return Err(Failure::new(
                format!("{} {what}", file.path().maybe_quote()),
                advice_for_unstoppable(),
            ));
        }
        thread::sleep(RETRY_AFTER);
    }
}

/// Returns the advice for a process that cannot be stopped.
fn advice_for_unstoppable() -> String {
    let first = if rustix::process::geteuid().is_root() {
        "Run boltfs outside of containers"
    } else {
        "Run boltfs as root, outside of containers"
    };
    format!("{first}, or copy without --freeze.")
}

/// Freezes these processes, and returns their names with the guard; `None` if none is alive.
fn freeze_holders(holders: &[u32]) -> Result<Option<(String, Frozen)>> {
    let is_alive = |pid: &&u32| procfs::is_alive(**pid);
    let holders: Vec<_> = holders.iter().filter(is_alive).copied().collect();
    if holders.is_empty() {
        return Ok(None);
    }
    let labels = holders
        .iter()
        .map(|&pid| format!("{} (pid {pid})", procfs::name(pid)));
    let names = labels.collect::<Vec<_>>().join(", ");
    match Frozen::new(&holders) {
        Ok(frozen) => Ok(Some((names, frozen))),
        Err(_) if !holders.iter().any(|&pid| procfs::is_alive(pid)) => Ok(None),
        Err(e) => {
            let what = format!("{names} cannot be stopped: {e}");
            Err(Failure::new(what, advice_for_unstoppable()))
        }
    }
}

/// Opens a temporary copy of the database at `path`.
///
/// # Errors
/// As [`take`].
pub fn open_copy(path: &Path, patience: Duration) -> Result<StandIn> {
    let place = copy::temporary();
    let verified = take(path, &place, patience, Writers::LeaveRunning)?;
    let copy = verified
        .copied
        .new
        .stand_in_for(&verified.source)
        .map_err(|e| copy::failed(&place, &e.into()))?;
    let map = copy.map().map_err(|e| Error::io("map the copy", e));
    let snapshot = map
        .and_then(|map| open_snapshot(&map))
        .map_err(|e| copy::failed(&place, &e.into()))?;
    // Reopened without the lock, so that applications can use the database.
    let original = database::open_file(path, OpenMode::Read)?;
    Ok(StandIn {
        original,
        copy: OpenDatabase {
            file: copy,
            snapshot,
        },
        doubts: verified.doubts,
    })
}

fn open_snapshot(map: &Map) -> std::result::Result<Snapshot, Error> {
    Snapshot::open(map.clone(), OpenOptions::default())
}

fn damaged_failure(path: &Path, e: &Error) -> Failure {
    let shown = path.maybe_quote();
    Failure::new(
        format!("{shown} itself is damaged, and there is no copy: {e}"),
        format!("Stop what uses it, and see what is wrong: boltfs check {shown}"),
    )
}

fn copy_failed(path: &Path, place: &Path, e: CopyError) -> Failure {
    let shown = path.maybe_quote();
    match e {
        CopyError::Failed(e) => copy::failed(place, &e),
        CopyError::TooFast(tries) => Failure::new(
            format!(
                "commits to {shown} come faster than it can be copied, and there is no copy \
                 (tries: {tries})"
            ),
            format!(
                "etcd makes a copy itself: etcdctl snapshot save FILE. Any other program can be \
                 stopped until the copy is made: boltfs snapshot --freeze {shown} FILE. Or try \
                 longer with --wait SECONDS."
            ),
        ),
    }
}
