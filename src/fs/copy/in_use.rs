//! A consistent copy of a database that another program may be writing to.

use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{io, thread};

use os_display::Quotable;

use super::snapshot_hash::{self, SnapshotHash};
use super::{NewDatabase, StandIn};
use crate::bolt::limits::MIN_FILE;
use crate::bolt::meta::MetaError;
use crate::bolt::{
    CommitError, DbFile, Disk, Error, Map, Meta, Metas, OpenError, OpenOptions, Snapshot,
};
use crate::fs::commit::proof::require_sound;
use crate::fs::copy;
use crate::fs::database::advice::unusable;
use crate::fs::database::doubt::Doubts;
use crate::fs::database::{self, OpenDatabase, OpenMode};
use crate::host::failure::{Failure, Result};
use crate::host::file::{blocks, lock};
use crate::host::process::freeze::Frozen;
use crate::host::process::procfs;
use crate::host::terminal::progress::{Phase, Progress};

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
    if !is_idle && !can_prove(&file) {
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
    let page_size = Metas::find(&map).map_err(|e| cannot_use(e.into()))?.page_size;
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
    let copied = copy_live(&file, page_size, place, patience, &progress);
    drop(progress);
    // Dropping `frozen` resumes the processes: the remaining steps use only the copy.
    let pause = frozen_holders.map(|(names, frozen)| (names, frozen.elapsed()));
    let copied = copied.map_err(|e| copy_failed(path, place, e))?;

    if !file.is_in_place().unwrap_or(false) {
        let what = format!("{} was replaced while it was copied", path.maybe_quote());
        return Err(Failure::new(what, "There is no copy. Try again."));
    }
    copied.verify(&doubts).map_err(|e| damaged_failure(path, &e))?;
    let how = if is_idle {
        "nobody was writing to it".to_owned()
    } else {
        describe_consistency(&copied, pause)
    };
    Ok(VerifiedCopy { source: file, copied, how, trailer, doubts })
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
        format!("no commit ended while it was copied, at try {}", copied.tries)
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
            return Ok(Lock::Busy { to_freeze: Vec::new() });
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
    let labels = holders.iter().map(|&pid| format!("{} (pid {pid})", procfs::name(pid)));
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
    let snapshot =
        map.and_then(|map| open_snapshot(&map)).map_err(|e| copy::failed(&place, &e.into()))?;
    // Reopened without the lock, so that applications can use the database.
    let original = database::open_file(path, OpenMode::Read)?;
    Ok(StandIn { original, copy: OpenDatabase { file: copy, snapshot }, doubts: verified.doubts })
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

// A consistent copy of a database that another program writes to.
//
// A commit writes to pages that the last state does not use, and then to its meta page. Only the
// commit after it can overwrite pages of that last state. So while both meta pages are unchanged,
// no page of the current state has changed. A copy is valid if they were the same before its first
// byte was read and after its last one.
//
// A file system with reflinks (Btrfs, XFS) clones the whole file atomically. The clone is
// crash-consistent: its meta pages lead to a committed state, however fast commits come.
//
// Both methods need reads that see writes in the order in which they were made. The page cache of
// one machine guarantees that. A network file system does not.

/// Default time limit for retries.
pub const WAIT_LIMIT: Duration = Duration::from_secs(10);

/// Number of bytes that are read between two checks of the meta pages.
const CHUNK_LEN: usize = 1 << 20;

/// Length of the used part of a meta page, in bytes.
const META_PREFIX_LEN: usize = 80;

/// Both meta pages, as they are in the file.
type RawMetas = [[u8; META_PREFIX_LEN]; 2];

/// The reason why a copy failed.
#[derive(Debug)]
pub enum CopyError {
    /// A commit completed during each of this number of attempts.
    TooFast(u32),
    /// Any other failure.
    Failed(CommitError),
}

impl<E: Into<CommitError>> From<E> for CopyError {
    fn from(e: E) -> CopyError {
        CopyError::Failed(e.into())
    }
}

/// An unnamed copy of a committed state. [`LiveCopy::verify`] checks it for damage.
pub struct LiveCopy {
    /// The unnamed file.
    pub new: NewDatabase,
    /// The meta page of the copied state.
    pub meta: Meta,
    /// Number of attempts.
    pub tries: u32,
    /// True if the copy is a reflink clone.
    pub is_clone: bool,
}

/// Returns true if the file is on a local file system, where a copy is provably consistent.
pub fn can_prove(file: &DbFile) -> bool {
    /// The magic numbers of local file systems, as `statfs(2)` reports them.
    const LOCAL: [u32; 8] = [
        0xEF53,      // ext2 to ext4
        0x5846_5342, // XFS
        0x9123_683E, // Btrfs
        0x0102_1994, // tmpfs
        0xF2F5_2010, // F2FS
        0x2FC1_2FC1, // ZFS
        0x794C_7630, // overlayfs
        0xCA45_1A4E, // bcachefs
    ];
    // The kernel's numbers have 32 bits, and some architectures extend their sign.
    rustix::fs::fstatfs(file.file()).is_ok_and(|s| LOCAL.contains(&(s.f_type as u32)))
}

/// Copies the current state of `file`, whose pages have `page_size` bytes, to an unnamed file for
/// `place`. Other processes may write to `file`. Retries for `patience` if a commit completes
/// during the copy.
///
/// # Errors
/// See [`CopyError`]. No file is left behind.
pub fn copy_live(
    file: &DbFile,
    page_size: u32,
    place: &Path,
    patience: Duration,
    progress: &Progress,
) -> Result<LiveCopy, CopyError> {
    let new = copy::start_empty(place)?;
    if let Some(meta) = try_reflink(file, page_size, &new.file)? {
        return Ok(LiveCopy { new, meta, tries: 1, is_clone: true });
    }
    let started = Instant::now();
    let mut tries = 0;
    loop {
        tries += 1;
        if let Some(meta) = try_copy(file, page_size, &new.file, progress)? {
            return Ok(LiveCopy { new, meta, tries, is_clone: false });
        }
        if started.elapsed() >= patience {
            return Err(CopyError::TooFast(tries));
        }
    }
}

/// Clones `file` with a reflink. Returns the meta page of the cloned state; `None` if the file
/// system has no reflinks.
fn try_reflink(file: &DbFile, page_size: u32, copy: &DbFile) -> Result<Option<Meta>, Error> {
    let write_error = |e| Error::io("write the copy", e);
    if !blocks::share_blocks(copy.file(), file.file()) {
        return Ok(None);
    }
    let metas = read_metas(copy, page_size).map_err(|e| Error::io("read the copy", e))?;
    let (slot, meta) = current_meta(&metas, page_size).ok_or(OpenError::Checksum)?;
    let len = meta.bytes_in_use().ok_or(OpenError::HighWaterMark(meta.hwm))?;
    if copy.size().map_err(write_error)? > len {
        copy.set_len(len).map_err(write_error)?;
    }
    point_metas_at(copy, slot, meta).map_err(write_error)?;
    Ok(Some(meta))
}

/// Returns the slot and content of the current meta page, if either one is valid.
fn current_meta(records: &RawMetas, page_size: u32) -> Option<(u8, Meta)> {
    // A record for another page size is not a meta of this file.
    let read = |record: &[u8]| match Meta::read(record)? {
        meta if meta.page_size == page_size => Ok(meta),
        _ => Err(MetaError::Magic),
    };
    let metas = Metas { page_size, slots: [read(&records[0]), read(&records[1])] };
    let slot = metas.current()?;
    Some((slot, metas.get(slot)?))
}

/// Points both meta pages at the state of `meta`: the previous state may be partly overwritten.
fn point_metas_at(copy: &DbFile, slot: u8, meta: Meta) -> io::Result<()> {
    let older = Meta { txid: meta.txid.saturating_sub(1), ..meta };
    for (slot, meta) in [(slot, meta), (1 - slot.min(1), older)] {
        let offset = u64::from(slot) * u64::from(meta.page_size);
        copy.write_all_at(&meta.to_page(slot), offset)?;
    }
    Ok(())
}

/// Makes one attempt. Returns the meta page of the copied state; `None` if a commit intervened.
fn try_copy(
    file: &DbFile,
    page_size: u32,
    copy: &DbFile,
    progress: &Progress,
) -> Result<Option<Meta>, Error> {
    let read_error = |e| Error::io("read the database", e);
    let write_error = |e| Error::io("write the copy", e);
    let metas_before = read_metas(file, page_size).map_err(read_error)?;
    let Some((slot, meta)) = current_meta(&metas_before, page_size) else {
        // Both reads may have been torn by concurrent writes.
        return if read_metas(file, page_size).map_err(read_error)? == metas_before {
            Err(OpenError::Checksum.into())
        } else {
            Ok(None)
        };
    };
    let len = meta.bytes_in_use().ok_or(OpenError::HighWaterMark(meta.hwm))?;

    copy.set_len(0).map_err(write_error)?;
    let readable_len = file.size().map_err(read_error)?.min(len);
    let mut chunk = vec![0; CHUNK_LEN];
    let mut offset = 0;
    let mut show_progress = progress.of(Phase::Copying);
    // Holes are skipped: every page in use was written earlier, so none is in a hole.
    while let Some(data) =
        blocks::next_data(file.file(), offset, readable_len).map_err(read_error)?
    {
        let start = data.start;
        let chunk_len = usize::try_from(data.end - start).unwrap_or(CHUNK_LEN).min(CHUNK_LEN);
        let read_len = file.file().read_at(&mut chunk[..chunk_len], start).map_err(read_error)?;
        if read_metas(file, page_size).map_err(read_error)? != metas_before {
            return Ok(None);
        }
        if read_len == 0 {
            break; // The file is truncated, which `verify` reports.
        }
        copy.write_all_at(&chunk[..read_len], start).map_err(write_error)?;
        offset = start + read_len as u64;
        show_progress(offset, len);
    }

    copy.set_len(readable_len).map_err(write_error)?;
    if read_metas(file, page_size).map_err(read_error)? != metas_before {
        return Ok(None);
    }
    point_metas_at(copy, slot, meta).map_err(write_error)?;
    Ok(Some(meta))
}

/// Reads both meta pages as they are now.
fn read_metas(file: &DbFile, page_size: u32) -> io::Result<RawMetas> {
    let mut records = [[0; META_PREFIX_LEN]; 2];
    file.read_exact_at(&mut records[0], 0)?;
    file.read_exact_at(&mut records[1], u64::from(page_size))?;
    Ok(records)
}

impl LiveCopy {
    /// Checks the copy for damage before it gets a name, and adds to the `doubts` about its source.
    ///
    /// # Errors
    /// The copy cannot be accessed, or is damaged. In the latter case so is the database.
    pub fn verify(&self, doubts: &Doubts) -> Result<(), Error> {
        let copy = &self.new.file;
        let open = || {
            let map = copy.map().map_err(|e| Error::io("map the copy", e))?;
            Snapshot::open(map, OpenOptions::default())
        };
        // A truncated copy must fail to open before the padding below can hide the truncation.
        drop(open()?);
        let len = copy.size().map_err(|e| Error::io("read the copy", e))?;
        copy.set_len(len.max(MIN_FILE)).map_err(|e| Error::io("write the copy", e))?;
        require_sound(&doubts.check(&open()?, &Progress::default()))
    }
}
