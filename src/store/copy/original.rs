//! Copies the pages of a database that another program may be writing to.
//!
//! The file is copied once from start to end, to blocks of its own. If a commit has ended
//! meanwhile, [`live::follow`] corrects the pages of one transaction. A copy of a few keys is made
//! by that walk alone. The two exceptions are in [`freeze`](super::freeze) and [`remote`].
//!
//! The application must not notice the copy. So every write is checked against its [`CopyLimits`].

use std::path::Path;
use std::time::Duration;

use super::freeze::{Holders, Paused};
use super::limits::CopyLimits;
use super::remote::{self, Reads};
use super::{NewDatabase, mirror};
use crate::bolt::live::{self, LiveFile, Outcome, RawMetas, Selection};
use crate::bolt::{DbFile, Disk, Error};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::file::{openers, space};
use crate::host::terminal::message::Note;
use crate::host::terminal::progress::{Phase, ProgressReporter};
use crate::host::text::plural;
use crate::host::text::quote::Quotable;
use crate::store::copy;
use crate::store::database::{self, OpenMode};
use crate::store::disks::LimitedDisk;

/// The number of times that a copy is begun if the application keeps replacing its file.
const MAX_ATTEMPTS: u64 = 10;

/// The reason why a copy is consistent.
pub(super) enum Method {
    /// The meta pages were the same before the first byte was read, and after the last.
    NoCommit,
    /// The walk has followed the commits.
    Walk,
    /// The application was paused, as this text says.
    Pause(String),
    /// The file is not local, and two reads gave the same bytes.
    SameTwice,
}

/// A database that is about to be copied.
pub(super) struct Original {
    pub file: DbFile,
    /// No other process had the exclusive lock.
    pub is_idle: bool,
    is_local: bool,
    /// The file has no name, so no other file can take its place.
    is_deleted: bool,
    pub progress: ProgressReporter,
}

/// One attempt to copy an [`Original`].
struct Attempt<'a> {
    original: &'a Original,
    new: &'a NewDatabase,
    /// The file of `new`. All writes go through this.
    disk: LimitedDisk<'a>,
    patience: Duration,
}

/// The reason why an [`Attempt`] has made no copy.
enum NoCopy {
    /// The database cannot be read, or the copy cannot be written.
    Failed(Error),
    /// No consistent state can be had.
    Refused(Failure),
}

impl From<Error> for NoCopy {
    fn from(e: Error) -> NoCopy {
        NoCopy::Failed(e)
    }
}

impl Original {
    /// Opens the database at `path`, and calls `copy`. Starts again if the application has replaced
    /// the file meanwhile, as etcd does when it defragments.
    pub fn while_in_place<T>(
        path: &Path,
        mut copy: impl FnMut(&Original) -> Result<T>,
    ) -> Result<(Original, T)> {
        for _ in 0..MAX_ATTEMPTS {
            let original = Original::open(path)?;
            let result = copy(&original);
            if !original.is_replaced() {
                return Ok((original, result?));
            }
        }
        let what = format!(
            "{} was replaced {MAX_ATTEMPTS} times while it was copied, and there is no copy",
            path.maybe_quote()
        );
        Err(Failure::new(what, "try again when its application no longer defragments it"))
    }

    fn open(path: &Path) -> Result<Original> {
        let is_deleted = database::is_deleted(path);
        let file = database::open_file(path, OpenMode::Read)?;
        let is_unlocked = file.try_lock().unwrap_or(false);
        let is_local = space::is_local(file.file());
        if is_local {
            // An application that starts meanwhile must not wait for the copy.
            let _ = file.file().unlock();
        } else if !is_unlocked {
            return Err(remote::in_use_failure(path));
        }
        let is_idle = is_unlocked && openers::find_writer(file.file(), path).is_none();
        Ok(Original {
            file,
            is_idle,
            is_local,
            is_deleted,
            progress: ProgressReporter::shown(path),
        })
    }

    fn is_replaced(&self) -> bool {
        // The copy of a deleted file may be the last one, whether or not its process still runs.
        !self.is_deleted && !self.file.is_in_place().unwrap_or(false) && self.file.path().exists()
    }

    /// Copies the `selection` to an unnamed file for `place`. Pauses the `holders`, if there are any.
    pub fn copy(
        &self,
        place: &Path,
        selection: &Selection,
        limits: &CopyLimits,
        holders: &Holders,
    ) -> Result<(NewDatabase, Method)> {
        let room = limits.reserve(self.file.path()).room_for(place);
        let new = copy::start_empty(place).map_err(|e| copy::failed(place, &e))?;
        let disk = LimitedDisk { file: &new.file, room: &room };
        let attempt = Attempt { original: self, new: &new, disk, patience: limits.patience };
        match attempt.run(selection, holders) {
            Ok(method) => Ok((new, method)),
            Err(NoCopy::Failed(e)) => Err(copy::failed(place, &e.into())),
            Err(NoCopy::Refused(failure)) => Err(failure),
        }
    }
}

impl Attempt<'_> {
    fn run(&self, selection: &Selection, holders: &Holders) -> Result<Method, NoCopy> {
        let file = &self.original.file;
        if !self.original.is_local {
            return self.copy_remote();
        }
        let source = LiveFile::new(file)?;
        let Some(page_size) = source.page_size() else {
            // No application can commit to a file without a valid meta page.
            self.copy_sequentially()?;
            return Ok(Method::NoCommit);
        };
        let read_metas = || RawMetas::read(&source, page_size);
        if !holders.is_empty() {
            let mut show = self.original.progress.of(Phase::Copying);
            let mut write = self.prepare(&mut show)?;
            match holders.copy(file, &read_metas, self.patience, &mut write)? {
                Paused::Copied { len, how } => {
                    self.disk.set_len(len).map_err(unwritable)?;
                    return Ok(Method::Pause(how));
                }
                Paused::TooShort => {
                    return Err(NoCopy::Refused(too_short_failure(file.path(), self.patience)));
                }
                Paused::Refused(failure) => return Err(NoCopy::Refused(failure)),
                Paused::NoEffect => {}
            }
        } else if selection.is_everything() {
            let metas_before = read_metas()?;
            self.copy_sequentially()?;
            if read_metas()? == metas_before {
                return Ok(Method::NoCommit);
            }
        }
        let on_progress = &mut self.original.progress.of(Phase::Comparing);
        match live::follow(&source, page_size, &self.disk, selection, self.patience, on_progress)? {
            Outcome::Copied => Ok(Method::Walk),
            Outcome::TooFast => Err(NoCopy::Refused(too_fast_failure(file.path()))),
        }
    }

    /// Verifies that the whole file fits. Returns the function that writes a piece of the copy.
    fn prepare(
        &self,
        on_progress: &mut dyn FnMut(u64, u64),
    ) -> Result<impl FnMut(u64, &[u8]) -> Result<(), Error>, Error> {
        let source = &self.original.file;
        let unreadable = |e| Error::io("read the database", e);
        let len = source.size().map_err(unreadable)?;
        let needed = mirror::data_len(source.file()).map_err(unreadable)?;
        self.disk.room.verify(needed).and_then(|_| self.disk.set_len(len)).map_err(unwritable)?;
        Ok(move |offset: u64, bytes: &[u8]| {
            self.disk.write_all_at(bytes, offset).map_err(unwritable)?;
            on_progress(offset + bytes.len() as u64, len);
            Ok(())
        })
    }

    fn copy_sequentially(&self) -> Result<(), Error> {
        let source = &self.original.file;
        let write_all = |on_progress: &mut dyn FnMut(u64, u64)| {
            let len = mirror::read_all(source.file(), &mut self.prepare(on_progress)?)?;
            self.disk.set_len(len).map_err(unwritable)
        };
        let on_progress = &mut self.original.progress.of(Phase::Copying);
        // A temporary copy is never synced.
        if self.new.file.path() == copy::temporary() {
            return write_all(on_progress);
        }
        let len = source.size().unwrap_or(0);
        self.new.unnamed.while_syncing(len, on_progress, write_all).map_err(unwritable)?
    }

    fn copy_remote(&self) -> Result<Method, NoCopy> {
        let source = &self.original.file;
        let on_progress = &mut self.original.progress.of(Phase::Copying);
        match remote::copy(source.file(), &mut self.prepare(on_progress)?)? {
            Reads::Same { len } => {
                self.disk.set_len(len).map_err(unwritable)?;
                Ok(Method::SameTwice)
            }
            Reads::Differ => Err(NoCopy::Refused(remote::in_use_failure(source.path()))),
        }
    }
}

fn unwritable(e: std::io::Error) -> Error {
    Error::io("write the copy", e)
}

fn too_fast_failure(path: &Path) -> Failure {
    let shown = path.maybe_quote();
    Failure::new(
        format!("commits to {shown} come faster than boltfs can follow, and there is no copy"),
        Note::hint("try longer with --wait SECONDS, or pause the application for a moment")
            .run(CommandLine::new("snapshot").flag("--freeze").database(path).placeholder("COPY")),
    )
}

fn too_short_failure(path: &Path, limit: Duration) -> Failure {
    let pause = plural::count(limit.as_secs(), "second");
    let what = format!("a pause of {pause} is too short to copy {}", path.maybe_quote());
    Failure::new(what, Note::fact("the application has resumed, and there is no copy"))
        .with(Note::hint("allow a longer pause with --wait SECONDS, or copy without --freeze"))
}
