//! A consistent copy of a database that another program may be writing to.
//!
//! A file system with reflinks (Btrfs, XFS) clones the file atomically. Elsewhere the file is
//! copied once from start to end. If a commit has ended meanwhile, [`live::follow`] corrects the
//! pages of one transaction. A copy of a few keys is made by that walk alone.

use std::path::Path;
use std::time::Duration;

use super::NewDatabase;
use super::freeze::{Holders, Pause};
use super::snapshot_hash::{self, SnapshotHash};
use crate::bolt::limits::MIN_FILE;
use crate::bolt::live::{self, LiveFile, Outcome, RawMetas, Selection, Source};
use crate::bolt::{CommitError, DbFile, Disk, Error, Meta, Metas, OpenOptions, Snapshot};
use crate::fs::commit::proof::{cause_of, require_sound};
use crate::fs::copy;
use crate::fs::database::advice::unusable;
use crate::fs::database::doubt::{self, Doubts};
use crate::fs::database::{self, OpenMode};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::file::blocks;
use crate::host::terminal::message::Note;
use crate::host::terminal::progress::{Phase, Progress};
use crate::host::text::quote::Quotable;

/// Default time limit of a walk that misses commits.
pub const WAIT_LIMIT: Duration = Duration::from_secs(10);

/// The treatment of the processes that hold the lock of a database while it is copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Writers {
    /// The processes keep running.
    LeaveRunning,
    /// The processes are stopped during the walk.
    Freeze,
}

/// An unnamed, checked copy of the last committed state.
pub struct VerifiedCopy {
    /// The database.
    pub source: DbFile,
    /// The copy.
    pub new: NewDatabase,
    /// The meta page of the copied state.
    pub meta: Meta,
    /// The reason why the copy is consistent, for a message.
    pub how: String,
    /// The result of [`snapshot_hash::of`] for the database.
    pub trailer: SnapshotHash,
    /// The doubts about the database.
    pub doubts: Doubts,
    /// The first error that the check has found. Only a database in use is copied with damage.
    pub damage: Option<String>,
}

/// A temporary copy that is read in place of a database, with any damage of that database.
#[derive(Debug, Clone)]
pub struct TemporaryCopy {
    /// The database, unlocked.
    pub original: DbFile,
    /// The copy, under the path of the database.
    pub file: DbFile,
    /// Only the selected keys can be read.
    pub is_partial: bool,
}

/// The reason why a copy is consistent.
enum Method {
    /// The file system has cloned the file.
    Clone,
    /// The meta pages were the same before the first byte was read, and after the last.
    NoCommit,
    /// The walk has followed the commits.
    Walk,
}

/// A database that is about to be copied.
struct Original {
    file: DbFile,
    /// No other process had the exclusive lock.
    is_idle: bool,
    progress: Progress,
}

impl Original {
    fn open(path: &Path) -> Result<Original> {
        let file = database::open_file(path, OpenMode::Read)?;
        let is_idle = file.try_lock().unwrap_or(false);
        if can_prove(&file) {
            // An application that starts meanwhile must not wait for the copy.
            let _ = file.file().unlock();
        } else if !is_idle {
            return Err(Failure::new(
                format!(
                    "{} is in use, and its file system may show old and new pages side by side",
                    path.maybe_quote()
                ),
                "stop its application first, or copy it on the machine that has its disk",
            ));
        }
        Ok(Original { file, is_idle, progress: Progress::shown(path) })
    }

    /// Copies the `selection` to an unnamed file for `place`. `before_walk` is called after the
    /// sequential copy, and its result is dropped after the walk.
    fn copy<G>(
        &self,
        place: &Path,
        selection: &Selection,
        patience: Duration,
        before_walk: impl FnOnce() -> Result<G>,
    ) -> Result<(NewDatabase, Method, Option<G>)> {
        let failed = |e: Error| copy::failed(place, &e.into());
        let new = copy::start_empty(place).map_err(|e| copy::failed(place, &e))?;
        if blocks::share_blocks(new.file.file(), self.file.file()) {
            return Ok((new, Method::Clone, None));
        }
        let source = LiveFile::new(&self.file).map_err(failed)?;
        let Some(page_size) = source.page_size() else {
            // No application can commit to a file without a valid meta page.
            self.copy_sequentially(&new, place).map_err(failed)?;
            return Ok((new, Method::NoCommit, None));
        };
        let read_metas = || RawMetas::read(&source, page_size).map_err(failed);
        let metas_before = read_metas()?;
        if selection.is_everything() {
            self.copy_sequentially(&new, place).map_err(failed)?;
        }
        let is_complete = selection.is_everything() && read_metas()? == metas_before;
        let guard = before_walk()?;
        let method = if is_complete {
            source.verify().map_err(|e| failed(Error::io("read the database", e)))?;
            Method::NoCommit
        } else {
            let on_progress = &mut self.progress.of(Phase::Comparing);
            match live::follow(&source, page_size, &new.file, selection, patience, on_progress) {
                Ok(Outcome::Copied) => Method::Walk,
                Ok(Outcome::TooFast) => return Err(too_fast_failure(self.file.path())),
                Err(e) => return Err(failed(e)),
            }
        };
        Ok((new, method, Some(guard)))
    }

    fn copy_sequentially(&self, new: &NewDatabase, place: &Path) -> std::result::Result<(), Error> {
        let source = self.file.file();
        let on_progress = &mut self.progress.of(Phase::Copying);
        // `fill` also starts to sync, which a temporary copy does not need.
        let copied = if place == copy::temporary() {
            self.file.size().and_then(|len| {
                new.file.set_len(len)?;
                new.unnamed.take(source, 0..len, on_progress)
            })
        } else {
            new.unnamed.fill(source, on_progress)
        };
        copied.map_err(|e| Error::io("write the copy", e))
    }

    /// Fails if the application has replaced the file, as etcd does when it defragments.
    fn verify_in_place(&self) -> Result<()> {
        // The copy of a deleted file may be the last one, whether or not its process still runs.
        let path = self.file.path();
        if self.file.is_in_place().unwrap_or(false) || !path.exists() {
            return Ok(());
        }
        let what = format!(
            "{} was replaced while it was copied, and there is no copy",
            path.maybe_quote()
        );
        Err(Failure::new(what, "try again"))
    }
}

/// Copies the database at `path` to an unnamed file for `place`, and checks the copy. Gives up if
/// commits are still missed after `patience`.
///
/// # Errors
/// The database is unreadable, or idle and damaged; commits come too fast; a holder cannot be
/// stopped; or the copy cannot be written.
pub fn take(
    path: &Path,
    place: &Path,
    patience: Duration,
    writers: Writers,
) -> Result<VerifiedCopy> {
    let original = Original::open(path)?;
    let map = database::map(&original.file)?;
    let cannot_use = |e| unusable(path, &map, None, &e);
    Metas::find(&map).map_err(|e| cannot_use(e.into()))?;
    let holders = match writers {
        Writers::Freeze if !original.is_idle => Holders::find(&original.file, patience)?,
        _ => Holders::default(),
    };
    let (new, method, frozen) =
        original.copy(place, &Selection::everything(), patience, || holders.freeze())?;
    // The remaining steps use only the copy.
    let pause = frozen.flatten().map(Pause::end);
    original.verify_in_place()?;

    let Original { file: source, is_idle, progress } = original;
    let doubts = Doubts::about(path);
    let options = OpenOptions { meta: None, allow_truncated: !is_idle };
    let state = Snapshot::open(database::map(&new.file)?, options).map_err(cannot_use)?;
    let mut trailer = SnapshotHash::None;
    // With a writer, an invalid meta page may only be in the middle of its write.
    if is_idle {
        doubts.add_from_metas(&state);
        trailer = snapshot_hash::of(&state, &progress);
    }
    if trailer == SnapshotHash::Wrong {
        doubts.add_wrong_hash();
    }
    let meta = *state.meta();
    trim(&new.file, state).map_err(|e| copy::failed(place, &e))?;
    let damage = verify(&new.file, &doubts, &progress).err().map(|e| cause_of(&e));
    if is_idle && let Some(e) = damage {
        let shown = path.maybe_quote();
        return Err(Failure::of(format!("{shown} itself is damaged, and there is no copy"))
            .with(Note::detail(e))
            .with(Note::hint("see what is wrong").run(CommandLine::on("check", path))));
    }
    let how = match (pause, method) {
        (Some(pause), _) => pause,
        (None, Method::Walk) => "its application kept committing meanwhile".to_owned(),
        (None, _) if is_idle => "nobody was writing to it".to_owned(),
        (None, Method::Clone) => "the file system cloned it atomically".to_owned(),
        (None, Method::NoCommit) => "no commit ended while it was copied".to_owned(),
    };
    Ok(VerifiedCopy { source, new, meta, how, trailer, doubts, damage })
}

/// Leaves only `state` in `copy`: both meta pages point at it, and the file ends with its pages.
fn trim(copy: &DbFile, state: Snapshot) -> std::result::Result<(), CommitError> {
    let (slot, meta) = (state.slot(), *state.meta());
    // Padding would hide a truncation.
    let min_len = if state.is_cut() { 0 } else { MIN_FILE };
    let len = doubt::bytes_to_check(&state).max(min_len);
    drop(state);
    let trimmed = copy.set_len(len).and_then(|()| live::point_metas_at(copy, slot, meta));
    Ok(trimmed.map_err(|e| Error::io("write the copy", e))?)
}

/// Checks `copy` for damage, and adds to the `doubts` about its source.
fn verify(copy: &DbFile, doubts: &Doubts, progress: &Progress) -> std::result::Result<(), Error> {
    let map = copy.map().map_err(|e| Error::io("map the copy", e))?;
    require_sound(&doubts.check(&Snapshot::open(map, OpenOptions::default())?, progress))
}

/// Makes a temporary copy of the database at `path` that has at least the `selection`. Gives up if
/// commits are still missed after `patience`.
///
/// # Errors
/// The database is unreadable, commits come too fast, or the copy cannot be written.
pub fn open_copy(path: &Path, selection: &Selection, patience: Duration) -> Result<TemporaryCopy> {
    let original = Original::open(path)?;
    // Nothing writes to a backup, and an archive was unpacked to a temporary file already.
    if original.file.is_contained() {
        let file = original.file;
        return Ok(TemporaryCopy { original: file.clone(), file, is_partial: false });
    }
    // A small, idle database is read whole, and so is checked as it is without a copy.
    let is_small = original.file.size().is_ok_and(|len| len <= doubt::SMALL);
    let everything = Selection::everything();
    let selection = if original.is_idle && is_small { &everything } else { selection };

    let place = copy::temporary();
    let (new, method, _) = original.copy(&place, selection, patience, || Ok(()))?;
    original.verify_in_place()?;
    let _ = original.file.file().unlock();
    Ok(TemporaryCopy {
        file: new.stand_in_for(&original.file).map_err(|e| copy::failed(&place, &e.into()))?,
        original: original.file,
        is_partial: matches!(method, Method::Walk) && !selection.is_everything(),
    })
}

/// Returns true if another process has the exclusive lock of the database at `path`.
pub fn is_locked(path: &Path) -> bool {
    DbFile::open(path, false).is_ok_and(|file| matches!(file.try_lock(), Ok(false)))
}

fn too_fast_failure(path: &Path) -> Failure {
    let shown = path.maybe_quote();
    Failure::new(
        format!("commits to {shown} come faster than boltfs can follow, and there is no copy"),
        Note::hint("try longer with --wait SECONDS, or pause the application for a moment")
            .run(CommandLine::new("snapshot").flag("--freeze").database(path).placeholder("COPY")),
    )
}

/// Returns true if the file is on a local file system, where reads see writes in their order.
fn can_prove(file: &DbFile) -> bool {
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
