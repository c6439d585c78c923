//! Creates database files atomically. A new file starts unnamed and locked in the directory of its
//! destination, and gets its name when it is complete and durable.
//!
//! A file that replaces a database inherits all its attributes. A process may already have opened
//! the old file and be waiting for its lock; it would continue in an unlinked file. So the old file
//! is left in a state that bbolt refuses to open, unless a lease shows that only readers wait.

pub mod early;
mod freeze;
pub mod in_use;
pub mod limits;
mod mirror;
pub mod option;
mod original;
mod remote;
pub(super) mod replaced;
pub mod rescue;
pub mod salvaged;

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::database::OpenDatabase;
use super::database::advice::other_temp_dir;
use super::database::doubt::DatabaseDoubts;
use super::database::read_errors;
use super::database::snapshot_hash::{self, SnapshotHash};
use super::write_errors::{kind_of, may_be_written, write_advice};
use crate::bolt::failed_files::is_disk_error;
use crate::bolt::limits::MIN_FILE;
use crate::bolt::{CommitError, DbFile, Disk, Error, Layered, Meta, Snapshot};
use crate::guard::{Consent, rules};
use crate::host::failure::{self, Failure};
use crate::host::file::new_file::{self, NewFile, PutError, Replace};
use crate::host::file::space::{NoRoom, Room};
use crate::host::file::xattr;
use crate::host::terminal::logging;
use crate::host::terminal::message::Note;
use crate::host::terminal::progress::{Phase, ProgressReporter};
use crate::host::text::plural;
use crate::host::text::quote::Quotable;
use early::EarlyCopy;
use option::NewFileOption;
use replaced::invalidate_replaced;

/// Returns a function that turns an I/O error into "could not DOING, and nothing was committed".
fn cannot(doing: &str) -> impl Fn(io::Error) -> CommitError + use<> {
    let doing = doing.to_owned();
    move |e| CommitError::NotCommitted(Error::io(doing.clone(), e))
}

/// A locked database file that has no name yet. The file vanishes if it is dropped unfinished.
pub struct NewDatabase {
    /// The file, for reading and writing. Its path is the name that it will get.
    pub file: DbFile,
    /// The same file, for giving it that name.
    pub unnamed: NewFile,
}

/// A temporary copy that is read in place of a database.
pub struct StandIn {
    /// The database, unlocked.
    pub original: DbFile,
    /// The copy, under the path of the database.
    pub copy: OpenDatabase,
    /// The doubts about the database, which the copy does not show.
    pub doubts: DatabaseDoubts,
}

/// The way in which a new database gets its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Placement {
    /// The name must be free.
    NewName,
    /// The file replaces its source, which can no longer be opened as a database afterwards.
    /// A new file that cannot get the owner of its source is refused.
    OverSource {
        /// The options that may accept another owner, with a warning.
        consent: Consent,
    },
}

/// The file that a new one stands for.
#[derive(Clone, Copy)]
pub struct Model<'a> {
    /// The file whose owner and permissions the new one gets.
    pub file: &'a File,
    /// The result of [`super::database::snapshot_hash::of`] for that file.
    pub trailer: SnapshotHash,
    /// The way in which the new file gets its name.
    pub placement: Placement,
}

impl Model<'_> {
    /// Returns the model for a copy of `file` that gets a free name, and no hash.
    pub fn plain(file: &DbFile) -> Model<'_> {
        Model { file: file.file(), trailer: SnapshotHash::None, placement: Placement::NewName }
    }
}

/// Returns the notes on a new file whose source had a wrong hash.
pub fn hash_left_out() -> [Note; 2] {
    [
        Note::warning(
            "the snapshot's SHA-256 is wrong, and is left out: a check of the result cannot see that",
        ),
        Note::fact("etcdutl restores the result only with --skip-hash-check"),
    ]
}

/// Creates a locked, empty file that [`write`](super::write::write) will name `path`.
pub fn start_empty(path: &Path) -> Result<NewDatabase, CommitError> {
    locked(NewFile::start(path).map_err(cannot_create(path))?, path)
}

fn cannot_create(path: &Path) -> impl Fn(io::Error) -> CommitError + use<> {
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    cannot(&format!("write a new file in {}", directory.unwrap_or(Path::new(".")).maybe_quote()))
}

fn locked(unnamed: NewFile, path: &Path) -> Result<NewDatabase, CommitError> {
    let file = unnamed.file().try_clone().map_err(cannot_create(path))?;
    let file = DbFile::from_file(file, path);
    // Locked before it has a name: a process that opens it waits until boltfs is done.
    let cannot_lock = cannot("lock the new file");
    match file.try_lock() {
        Ok(true) => Ok(NewDatabase { file, unnamed }),
        Ok(false) => Err(cannot_lock(io::ErrorKind::WouldBlock.into())),
        Err(e) => Err(cannot_lock(e)),
    }
}

/// Creates a locked copy of `source`, at least `min_len` bytes long, that [`write`](super::write::write)
/// will name `path`.
pub fn start(
    source: &DbFile,
    path: &Path,
    min_len: u64,
    progress: &ProgressReporter,
) -> Result<NewDatabase, CommitError> {
    resume(None, source, path, min_len, progress)
}

/// Like [`start`], but continues the `early` copy of `source` if that is usable.
pub fn resume(
    early: Option<EarlyCopy>,
    source: &DbFile,
    path: &Path,
    min_len: u64,
    progress: &ProgressReporter,
) -> Result<NewDatabase, CommitError> {
    let failed = cannot_create(path);
    let new = if let Some(copied) = early.and_then(|early| early.finish(source.file())) {
        add_layer(&copied, source, progress).map_err(&failed)?;
        locked(copied.for_path(path), path)?
    } else {
        let new = start_empty(path)?;
        copy_content(&new.unnamed, path, source, progress).map_err(&failed)?;
        new
    };
    if new.file.size().map_err(&failed)? < min_len {
        // The last commit may have shortened the file; the pages of the mounted state need more.
        new.file.set_len(min_len).map_err(&failed)?;
    }
    Ok(new)
}

/// Converts the error of a commit to a copy that has no name yet. Whatever became of the copy's
/// meta page, the copy is thrown away, so the outcome is known: nothing was committed.
pub fn abandoned(e: CommitError) -> CommitError {
    match e {
        CommitError::Unknown { why, .. } => CommitError::NotCommitted(why),
        e => e,
    }
}

/// Fills `new`, which will be named `path`, with the content of `source`.
fn copy_content(
    new: &NewFile,
    path: &Path,
    source: &DbFile,
    progress: &ProgressReporter,
) -> io::Result<()> {
    let size = source.file().metadata()?;
    Room::within_memory(path).verify(size.len().min(size.blocks().saturating_mul(512)))?;
    new.fill(source.file(), &mut progress.of(Phase::Copying)).inspect_err(|e| {
        if is_disk_error(e) {
            read_errors::probe(source.file());
        }
    })?;
    add_layer(new, source, progress)
}

/// Adds the writes in the layer of `source` to `new`, a copy of the file below that layer.
fn add_layer(new: &NewFile, source: &DbFile, progress: &ProgressReporter) -> io::Result<()> {
    let mut show_progress = progress.of(Phase::Copying);
    let Some((layer, below)) = source.layer() else {
        return Ok(());
    };
    let len = layer.metadata()?.len();
    // Drop the old bytes past the last page in use.
    new.file().set_len(below.end)?;
    new.file().set_len(len)?;
    new.take(layer, 0..below.start, &mut show_progress)?;
    new.take(layer, below.end..len, &mut show_progress)
}

impl NewDatabase {
    /// Gives the file its name, with the attributes of `model`. `meta` describes the new state.
    /// Returns the file, which stays locked while it is open.
    ///
    /// # Errors
    /// [`CommitError::Unknown`] if the file has its name. After any other error it has none.
    pub(super) fn publish(
        self,
        model: Option<Model<'_>>,
        meta: &Meta,
        progress: &ProgressReporter,
    ) -> Result<DbFile, CommitError> {
        let NewDatabase { file, unnamed } = self;
        let place = file.path().maybe_quote();
        let mut replace = Replace::Nothing;
        if let Some(model) = model {
            renew_trailer(&file, meta, model.trailer, progress)
                .map_err(cannot("put the hash at the end of the new file"))?;
            unnamed
                .copy_permissions_from(model.file)
                .map_err(cannot("give the new file its owner and permissions"))?;
            if let Placement::OverSource { consent } = model.placement {
                match unnamed.verify_same_owner(model.file) {
                    Ok(()) => {}
                    Err(e) if consent.overrides(rules::OTHER_OWNER) => logging::warn(format!(
                        "{place} loses its owner, and may need chown before its application starts: {e}"
                    )),
                    Err(e) => return Err(cannot("replace the database")(e)),
                }
                for (name, e) in xattr::copy_others(model.file, unnamed.file()) {
                    logging::warn(format!(
                        "{place} is a new file, which cannot keep the attribute {name}: {e}"
                    ));
                }
                replace = Replace::This(model.file);
            }
        }
        unnamed.put(replace).map_err(|e| {
            let doing = format!("put the new file in its place, {place}");
            match e {
                PutError::NotNamed(e) => Error::io(doing, e).into(),
                PutError::NotDurable(e) => CommitError::Unknown {
                    why: Error::io(doing, e),
                    shows: Some(meta.txid),
                    txid: meta.txid,
                },
            }
        })?;
        if let Replace::This(old) = replace
            && let Err(e) = invalidate_replaced(old, meta.page_size)
        {
            logging::warn(
                "stop any process that was waiting for the lock: it would use the old content",
            );
            return Err(cannot("invalidate the replaced file")(e).after_commit(meta.txid));
        }
        Ok(file)
    }

    /// Turns the file into a stand-in for `source`, with its path (for messages), owner,
    /// permissions and modification time. The file never gets a name.
    pub fn stand_in_for(self, source: &DbFile) -> Result<DbFile, Error> {
        let failed = |e| Error::io("give the copy the database's owner and time", e);
        self.unnamed.copy_permissions_from(source.file()).map_err(failed)?;
        let modified = source.file().metadata().and_then(|m| m.modified());
        let file = self.file.file().try_clone().map_err(failed)?;
        file.set_modified(modified.map_err(failed)?).map_err(failed)?;
        Ok(DbFile::from_file(file, source.path()))
    }
}

/// Returns a note if the database `old` at `path`, which a new file replaces, has other hard links.
pub fn note_other_names(old: &File, path: &Path) -> Option<Note> {
    let others = new_file::count_other_links(old);
    (others > 0).then(|| {
        Note::fact(format!(
            "{} is a new file now; its old content remains under {} (hard links)",
            path.maybe_quote(),
            plural::count(others, "other name")
        ))
    })
}

/// Creates a copy-on-write layer over the state `base` of `source`. Writes go to an unnamed file
/// next to `source` or in the temporary directory.
pub fn layer(source: &DbFile, base: &Snapshot) -> Result<Layered, CommitError> {
    in_scratch_file(source, base, |file| Layered::new(source, base, file))
}

/// Creates an unnamed file in the place that a [`layer`] over `source` would get.
pub fn scratch_file(source: &DbFile, base: &Snapshot) -> Result<File, CommitError> {
    in_scratch_file(source, base, Ok)
}

/// Runs `prepare` on an unnamed file next to `source`, or on one in the temporary directory.
fn in_scratch_file<T>(
    source: &DbFile,
    base: &Snapshot,
    prepare: impl Fn(File) -> io::Result<T>,
) -> Result<T, CommitError> {
    let start = |place: &Path| prepare(NewFile::start(place)?.file().try_clone()?);
    // On a nearly full disk the remaining space is left to the result. The layer over an empty
    // database can grow as large as a WAL segment.
    const SEGMENT: u64 = 64 << 20;
    let mut places = [source.path().to_owned(), temporary()];
    if free_bytes_beside(source) / 2 < base.file_len().max(SEGMENT) {
        places.reverse();
    }
    let [preferred, fallback] = places;
    // A user who may only read the database cannot create a file next to it.
    start(&preferred)
        .or_else(|_| start(&fallback))
        .map_err(cannot("create a temporary file for the changes"))
}

/// Returns the free space in the directory of `database`, or `u64::MAX` if that is unknown.
fn free_bytes_beside(database: &DbFile) -> u64 {
    // The path comes first, because the file can be a stand-in on another disk.
    let disk = match database.path().parent().map(rustix::fs::statvfs) {
        Some(Ok(disk)) => Ok(disk),
        _ => rustix::fs::fstatvfs(database.file()),
    };
    disk.map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// Returns the nominal path of a temporary copy. The file stays unnamed, and vanishes on exit.
pub fn temporary() -> PathBuf {
    std::env::temp_dir().join(format!("boltfs-{}", std::process::id()))
}

/// Explains why the new file for `place` cannot be created.
pub fn failed(place: &Path, e: &CommitError) -> Failure {
    let shown = place.maybe_quote();
    let CommitError::NotCommitted(why) = e else {
        return may_be_written(place, e);
    };
    let advice = match why {
        Error::Io { source, .. } => write_advice(source),
        _ => None,
    };
    let what = match why {
        Error::Io { source, .. } if NoRoom::of(source).is_some() => match place.parent() {
            Some(directory) if place == temporary() => {
                format!("a temporary copy does not fit in {}: {source}", directory.maybe_quote())
            }
            _ => format!("{shown} does not fit: {source}"),
        },
        _ => format!("{shown} cannot be created: {why}"),
    };
    if place == temporary() {
        return Failure::of(what).with_all(advice).with(other_temp_dir());
    }
    Failure::new(what, advice.unwrap_or_else(|| Note::hint("give a file on another disk")))
        .with_kind(kind_of(why))
}

/// Truncates the copy of an etcd snapshot to its pages in use, and appends their hash. If the old
/// hash was wrong, no new one is written, since it would vouch for damaged values.
fn renew_trailer(
    copy: &DbFile,
    meta: &Meta,
    trailer: SnapshotHash,
    progress: &ProgressReporter,
) -> io::Result<()> {
    if trailer == SnapshotHash::None {
        return Ok(());
    }
    let in_use = meta.bytes_in_use().ok_or(io::ErrorKind::FileTooLarge)?;
    let len = in_use.max(MIN_FILE);
    copy.set_len(len)?;
    if trailer == SnapshotHash::Right {
        let hash = snapshot_hash::hash_of(&copy.map()?, progress);
        copy.write_all_at(&hash, len)?;
    }
    Ok(())
}

/// Copies the database in `source` to the new file `path`. Returns a note on the copy.
pub fn back_up(source: &DbFile, path: &Path, progress: &ProgressReporter) -> failure::Result<Note> {
    unchanged(source, path, NewFileOption::Backup, progress)?;
    let shown = path.maybe_quote();
    Ok(Note::fact(format!("the database as it was before is kept in {shown}")))
}

/// Creates the file that `option` names: an unedited copy of the database in `source`.
pub fn unchanged(
    source: &DbFile,
    path: &Path,
    option: NewFileOption,
    progress: &ProgressReporter,
) -> failure::Result<()> {
    let copy = || {
        let new = NewFile::start(path).map_err(PutError::NotNamed)?;
        copy_content(&new, path, source, progress).map_err(PutError::NotNamed)?;
        new.put_as_copy(source.file())
    };
    copy().map_err(|e| {
        let (PutError::NotNamed(e) | PutError::NotDurable(e)) = e;
        let what = format!("the {option} {} cannot be created: {e}", path.maybe_quote());
        let next = match e.kind() {
            io::ErrorKind::AlreadyExists => Note::hint("it is never replaced: move it away"),
            _ => write_advice(&e).unwrap_or_else(|| Note::fact("the database is unchanged")),
        };
        Failure::new(what, next)
    })
}
