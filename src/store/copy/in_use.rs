//! Copies a database that may be in use, and says how that went: for `boltfs snapshot`, and for a
//! mount of such a copy.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use os_display::Quotable;

use crate::bolt::{DbFile, Disk, Error, Map, Metas, OpenOptions, Snapshot};
use crate::host::failure::{Failure, Result};
use crate::host::file::lock;
use crate::host::process::freeze::Frozen;
use crate::host::process::procfs;
use crate::host::terminal::progress::Progress;
use crate::store::advice::unusable;
use crate::store::copy::live::{self, CopyError, LiveCopy};
use crate::store::copy::snapshot_hash::{self, SnapshotHash};
use crate::store::{copy, database};

/// How long to wait before looking again who has a lock.
const LOOK_AGAIN: Duration = Duration::from_millis(5);

/// A sound copy of the last committed state, without a name.
pub struct VerifiedCopy {
    /// The database. Nobody begins to write to it while this is open, if nobody did before.
    pub source: DbFile,
    /// The copy.
    pub copied: LiveCopy,
    /// Why it is consistent, for a message.
    pub how: String,
    /// What [`snapshot_hash::of`] says of the database.
    pub trailer: SnapshotHash,
}

/// Copies the database at `path` to a file that is to stand at `place`. If commits end
/// meanwhile, it tries again for `patience`. `freeze`: who has the database open is stopped until
/// it is copied.
///
/// # Errors
/// Why there is no copy, with what to do.
pub fn take(path: &Path, place: &Path, patience: Duration, freeze: bool) -> Result<VerifiedCopy> {
    let file = database::open_file(path, false)?;
    let (alone, holders) = look(&file, freeze, patience)?;
    if !alone && !live::can_prove(&file) {
        return Err(Failure::new(
            format!(
                "{} is in use, and its file system may show old and new pages side by side",
                path.maybe_quote()
            ),
            "Stop its program first, or copy it on the machine that has its disk.",
        ));
    }
    let map = file.map().map_err(|e| {
        let what = format!("cannot map {}: {e}", path.maybe_quote());
        Failure::new(what, "Copy it to a local disk and try there.")
    })?;
    let wrong = |e| unusable(path, &map, None, &e);
    let page_size = Metas::find(&map).map_err(|e| wrong(e.into()))?.page_size;
    let progress = Progress::shown(path);
    let trailer = match alone {
        true => snapshot_hash::of(&open(&map).map_err(wrong)?, &progress),
        false => SnapshotHash::None,
    };
    let stopped = stop(&holders)?;
    let copied = live::copy(&file, page_size, place, patience, &progress);
    drop(progress);
    // They go on now: what is left to do concerns the copy alone.
    let stopped = stopped.map(|(names, frozen)| (names, frozen.elapsed()));
    let copied = copied.map_err(|e| missed(path, place, e))?;
    if !file.is_in_place().unwrap_or(false) {
        let what = format!("{} was replaced while it was copied", path.maybe_quote());
        return Err(Failure::new(what, "There is no copy. Try again."));
    }
    copied.verify().map_err(|e| damaged(path, &e))?;
    let how = match (stopped, copied.tries) {
        _ if alone => "nobody was writing to it".to_owned(),
        (Some((names, time)), _) => {
            let seconds = time.as_secs_f64();
            format!("{names} was stopped for {seconds:.2} s while it was copied, and goes on")
        }
        _ if copied.is_shared => "the file system has copied it at one moment".to_owned(),
        (None, 1) => "no commit ended while it was copied".to_owned(),
        (None, n) => format!("no commit ended while it was copied, at try {n}"),
    };
    Ok(VerifiedCopy {
        source: file,
        copied,
        how,
        trailer,
    })
}

/// Takes the lock on `file`, if nobody has it. Otherwise, if they are to be stopped, returns the
/// processes that have it: without mounts of ours, which write only when they commit. A program may
/// have it for a moment only, so this looks again for `patience`.
fn look(file: &DbFile, freeze: bool, patience: Duration) -> Result<(bool, Vec<u32>)> {
    let started = Instant::now();
    loop {
        let alone = file.try_lock().unwrap_or(false);
        if alone || !freeze {
            return Ok((alone, Vec::new()));
        }
        let mut holders = lock::holders_of(file);
        if !holders.is_empty() {
            holders.retain(|&pid| procfs::name(pid) != "boltfs");
            return Ok((false, holders));
        }
        if started.elapsed() >= patience {
            let what = "is in use by a process that cannot be seen from here";
            return Err(Failure::new(
                format!("{} {what}", file.path().maybe_quote()),
                how_to_stop(),
            ));
        }
        thread::sleep(LOOK_AGAIN);
    }
}

/// What to do about a process that cannot be stopped.
fn how_to_stop() -> String {
    let first = match nix::unistd::geteuid().is_root() {
        true => "Run boltfs outside of containers",
        false => "Run boltfs as root, outside of containers",
    };
    format!("{first}, or copy without --freeze.")
}

/// Stops these processes. Returns their names, too; `None` if there are none, or none any more.
fn stop(holders: &[u32]) -> Result<Option<(String, Frozen)>> {
    let is_alive = |pid: &&u32| procfs::is_alive(**pid);
    let holders: Vec<_> = holders.iter().filter(is_alive).copied().collect();
    if holders.is_empty() {
        return Ok(None);
    }
    let named = holders
        .iter()
        .map(|&pid| format!("{} (pid {pid})", procfs::name(pid)));
    let names = named.collect::<Vec<_>>().join(", ");
    match Frozen::new(&holders) {
        Ok(frozen) => Ok(Some((names, frozen))),
        Err(_) if !holders.iter().any(|&pid| procfs::is_alive(pid)) => Ok(None),
        Err(e) => {
            let what = format!("{names} cannot be stopped: {e}");
            Err(Failure::new(what, how_to_stop()))
        }
    }
}

/// Opens a copy of the database at `path` that goes with this process. Returns the database,
/// without a lock, and the copy, which is called by the database's path.
///
/// # Errors
/// As [`take`].
pub fn open_copy(path: &Path, patience: Duration) -> Result<(DbFile, DbFile, Snapshot)> {
    let place = copy::temporary();
    let taken = take(path, &place, patience, false)?;
    let copy = copy::stand_in(taken.copied.new, &taken.source);
    let copy = copy.map_err(|e| copy::failed(&place, &e.into()))?;
    let map = copy.map().map_err(|e| Error::io("map the copy", e));
    let snapshot = map.and_then(|map| open(&map));
    let snapshot = snapshot.map_err(|e| copy::failed(&place, &e.into()))?;
    // Opened anew, without the lock: programs may begin to use it.
    let source = database::open_file(path, false)?;
    Ok((source, copy, snapshot))
}

fn open(map: &Map) -> std::result::Result<Snapshot, Error> {
    Snapshot::open(map.clone(), OpenOptions::default())
}

fn damaged(path: &Path, e: &Error) -> Failure {
    let shown = path.maybe_quote();
    Failure::new(
        format!("{shown} itself is damaged, and there is no copy: {e}"),
        format!("Stop what uses it, and see what is wrong: boltfs check {shown}"),
    )
}

fn missed(path: &Path, place: &Path, e: CopyError) -> Failure {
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
