//! Finds, opens, locks and creates database files. Each error has a cause and a next step.

pub mod advice;
pub mod archive;
pub mod directory;
pub mod doubt;
pub mod file_type;
pub mod last_write;
pub mod lost_commit;
pub mod lost_writes;
pub mod marked_archive;
pub mod read_errors;
pub mod snapshot_hash;
pub mod verdict;

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::io::Errno;

use crate::bolt::{DbFile, Disk, Map, Metas, OpenOptions, Snapshot, empty_database};
use crate::host::failure::{Failure, Result};
use crate::host::file::{openers, resolve};
use lost_commit::damaged_newer_meta;

use crate::host::command_line::CommandLine;
use crate::host::file::lock::{self, LockError, Lockable};
use crate::host::file::new_file::{NewFile, PutError, Replace};
use crate::host::terminal::logging;
use crate::host::terminal::message::{Message, Note};
use crate::host::text::quote::Quotable;
use advice::{for_path_error, unusable};
use archive::{ArchiveFormat, openshift};
use directory::no_permission;

impl Lockable for DbFile {
    fn path(&self) -> &Path {
        DbFile::path(self)
    }

    fn file(&self) -> &File {
        DbFile::file(self)
    }

    fn try_lock(&self) -> io::Result<bool> {
        DbFile::try_lock(self)
    }
}

/// The way in which a database file is opened. The mode also selects the file's lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenMode {
    /// Read-only, with a shared lock.
    Read,
    /// Read-write, with the exclusive lock.
    Write,
}

impl OpenMode {
    /// Opens the file at `path` as it is, even if it is an archive. Takes no lock.
    pub(super) fn open(self, path: &Path) -> io::Result<DbFile> {
        DbFile::open(path, self == OpenMode::Write)
    }
}

/// A database file, and a state that was read from it.
#[derive(Clone)]
pub struct OpenDatabase {
    /// The file.
    pub file: DbFile,
    /// The state.
    pub snapshot: Snapshot,
}

/// Returns the canonical path of the regular file or the directory at `user_path`. A deleted file
/// has none, and keeps its path in `/proc`.
///
/// # Errors
/// There is no such file. `if_missing` is the advice for a path that does not exist.
pub fn locate(user_path: &Path, if_missing: &str) -> Result<PathBuf> {
    let shown = user_path.maybe_quote();
    let path = resolve::canonical(user_path).map_err(|e| match e.kind() {
        io::ErrorKind::NotFound if user_path.exists() => no_canonical_path(user_path),
        io::ErrorKind::NotFound => Failure::new(format!("{shown} does not exist"), if_missing),
        io::ErrorKind::PermissionDenied => no_permission(user_path, "reached"),
        _ => Failure::new(format!("{shown}: {e}"), for_path_error(&e)),
    })?;

    let kind = fs::metadata(&path)
        .map_err(|e| Failure::new(format!("{shown}: {e}"), for_path_error(&e)))?
        .file_type();
    if !kind.is_file() && !kind.is_dir() {
        return Err(Failure::new(format!("{shown} is not a regular file"), "give a database file"));
    }
    Ok(path)
}

/// Returns true if `path` leads to the entry in `/proc/PID/fd` of a file that was deleted.
pub(super) fn is_deleted(path: &Path) -> bool {
    path.is_file() && resolve::canonical(path).is_ok_and(|resolved| resolved.is_symlink())
}

/// Returns the error for a file that exists but has no canonical path: a pipe, or a path relative
/// to a deleted working directory.
fn no_canonical_path(user_path: &Path) -> Failure {
    let shown = user_path.maybe_quote();
    if user_path.is_relative() && resolve::working_directory().is_err() {
        return Failure::new(
            format!("{shown} cannot be found from here: the current directory was deleted"),
            "change to another directory (cd) and try again",
        );
    }
    Failure::new(
        format!("{shown} is a pipe, and a database must be a file"),
        "save its output to a file first",
    )
}

fn deleted_failure(path: &Path) -> Failure {
    let shown = path.maybe_quote();
    Failure::new(
        format!("{shown} was deleted, and a process still has it open"),
        Note::hint("save it before that process ends")
            .run(CommandLine::on("snapshot", path).arg("saved.db")),
    )
}

/// Opens the database, takes its lock, and reads the state that `options` ask for. Waits at most
/// `patience` for the lock.
pub fn open(
    path: &Path,
    mode: OpenMode,
    options: OpenOptions,
    patience: Duration,
) -> Result<OpenDatabase, LockError> {
    let file = lock(path, mode, patience)?;
    let snapshot = read(&file, options)?;
    Ok(OpenDatabase { file, snapshot })
}

/// Opens the file and takes its lock. Waits at most `patience`.
pub fn lock(path: &Path, mode: OpenMode, patience: Duration) -> Result<DbFile, LockError> {
    if is_deleted(path) {
        return Err(deleted_failure(path).into());
    }
    let started = Instant::now();
    loop {
        let file = open_file(path, mode)?;
        lock::take(&file, patience.saturating_sub(started.elapsed()))?;
        // The program that held the lock may have replaced the file.
        if file.is_in_place().unwrap_or(true) {
            return Ok(file);
        }
    }
}

/// Like [`lock`](fn@lock) for a write, and also waits for an application whose lock is invisible.
pub fn lock_unused(path: &Path, patience: Duration) -> Result<DbFile, LockError> {
    let started = Instant::now();
    loop {
        let file = lock(path, OpenMode::Write, patience.saturating_sub(started.elapsed()))?;
        match openers::refuse_writer(file.file(), path) {
            Ok(()) => return Ok(file),
            Err(failure) if started.elapsed() >= patience => return Err(failure.into()),
            Err(_) => drop(file),
        }
        std::thread::sleep(lock::RETRY_INTERVAL);
    }
}

/// Maps the file into memory.
pub fn map(file: &DbFile) -> Result<Map> {
    file.map().map(Map::without_holes).map_err(|e| {
        let what = format!("cannot map {}: {e}", file.path().maybe_quote());
        Failure::new(what, "copy it to a local disk and try there")
    })
}

/// Reads the state that `options` ask for.
pub fn read(file: &DbFile, options: OpenOptions) -> Result<Snapshot> {
    let path = file.path();
    let shown = path.maybe_quote();
    let map = map(file)?;
    let snapshot =
        Snapshot::open(map.clone(), options).map_err(|e| unusable(path, &map, options.meta, &e))?;
    // A damaged newer meta page is a doubt, which the caller reports.
    if let Some(slot) = snapshot.metas().slots.iter().position(|slot| slot.is_err())
        && damaged_newer_meta(&snapshot).is_none()
    {
        logging::warn(format!(
            "meta page {slot} of {shown} is damaged; using transaction {} of the other meta page",
            snapshot.meta().txid
        ));
    }
    Ok(snapshot)
}

/// Opens the file without taking its lock. For an archive or a backup folder, opens the database
/// that it holds.
pub fn open_file(path: &Path, mode: OpenMode) -> Result<DbFile> {
    refuse_link_to_host(path)?;
    let backup = openshift::backup_in(path)?;
    let inner = backup.as_ref().map_or(path, |backup| &backup.snapshot);
    let open = |mode: OpenMode| -> Result<DbFile> {
        let file = mode.open(inner).map_err(|e| cannot_open(inner, mode, &e))?;
        read_errors::watch(file.file(), inner);
        Ok(file)
    };
    let file = open(mode);
    // An archive that the user may not write gets the same refusal as any other.
    let format = match &file {
        Ok(file) => archive_format(file),
        Err(_) => open(OpenMode::Read).ok().as_ref().and_then(archive_format),
    };
    if format.is_none() && backup.is_none() {
        return file;
    }
    if mode == OpenMode::Write {
        return Err(archive::write_refusal(path));
    }
    let file = file?;
    let database = match format {
        Some(format) => archive::unpack(file.file(), format, inner)?,
        None => file.file().try_clone().map_err(|e| cannot_open(inner, mode, &e))?,
    };
    Ok(DbFile::contained_in(database, path))
}

/// Refuses an unresolved `snap/db` of a container if the kernel would follow a link to the host.
fn refuse_link_to_host(path: &Path) -> Result<()> {
    let inside = resolve::confined(path);
    if inside == path {
        return Ok(());
    }
    Err(Failure::new(
        format!("{} passes through a link that is valid only in its container", path.maybe_quote()),
        format!("give the file itself: {}", inside.as_os_str().maybe_quote()),
    ))
}

/// Returns the format of `file`, if it is an archive and no database.
fn archive_format(file: &DbFile) -> Option<ArchiveFormat> {
    // etcd unpacks nothing: in a data directory an archive is damage.
    if file.path().ends_with("snap/db") {
        return None;
    }
    let format = ArchiveFormat::of(file.file())?;
    // A misdirected write may have replaced the first page of a database.
    let has_meta_page = file.map().is_ok_and(|map| Metas::find(&map).is_ok());
    (!has_meta_page).then_some(format)
}

fn cannot_open(path: &Path, mode: OpenMode, e: &io::Error) -> Failure {
    let shown = path.maybe_quote();
    let is_only_readable = mode == OpenMode::Write && OpenMode::Read.open(path).is_ok();
    match Errno::from_io_error(e) {
        Some(Errno::ACCESS | Errno::PERM | Errno::ROFS) if is_only_readable => Failure::new(
            format!("{shown} cannot be written: {e}"),
            "to edit it, run boltfs as a user with write access, or commit to a copy with \
             --output FILE",
        )
        .with(Note::hint("to browse it").run(advice::read_only_mount_command(path, None))),
        Some(Errno::ACCESS | Errno::PERM) => no_permission(path, "opened"),
        _ => Failure::new(format!("cannot open {shown}: {e}"), for_path_error(e)),
    }
}

/// Warns if the mounted state is not the newest.
pub fn warn_of_newer(path: &Path, snapshot: &Snapshot, read_only: bool) {
    let Some(newer) = snapshot.newer() else {
        return;
    };
    let mut warning = Message::warning(format!(
        "this is the older state of {}: transaction {}, of meta page {}",
        path.maybe_quote(),
        snapshot.meta().txid,
        snapshot.slot(),
    ));
    let txid = newer.txid;
    if read_only {
        warning = warning.with(Note::fact(format!("transaction {txid} is newer")));
    } else {
        let loss =
            format!("a commit discards transaction {txid}, which is newer: its changes are lost");
        warning =
            warning.with(Note::warning(loss)).with(Note::hint("to keep a copy, add --backup FILE"));
    }
    logging::warn(warning);
}

/// A database that this process has created. The file was locked before it had a name.
pub struct CreatedDatabase(DbFile);

impl CreatedDatabase {
    /// Opens the database under its canonical `path`. The lock stays held.
    pub fn open(&self, path: &Path, options: OpenOptions) -> Result<OpenDatabase> {
        let file = self.0.file().try_clone().map_err(|e| {
            let what = format!("cannot open {}: {e}", path.maybe_quote());
            Failure::new(what, "try again")
        })?;
        let file = DbFile::from_file(file, path);
        let snapshot = read(&file, options)?;
        Ok(OpenDatabase { file, snapshot })
    }

    /// Removes the database, unless another file has replaced it.
    pub fn remove(self) {
        if self.0.is_in_place().unwrap_or(false) {
            let _ = fs::remove_file(self.0.path());
        }
    }
}

/// Creates an empty database. After a crash the file is either complete or absent.
pub fn create(path: &Path) -> Result<CreatedDatabase> {
    let shown = path.maybe_quote();
    let cannot_create = |e: io::Error| match e.kind() {
        io::ErrorKind::AlreadyExists => Failure::new(
            format!("{shown} exists already"),
            "mount it without --create, or give another name",
        ),
        _ => Failure::new(format!("cannot create {shown}: {e}"), "check its directory"),
    };
    if path.symlink_metadata().is_ok() {
        return Err(cannot_create(io::ErrorKind::AlreadyExists.into()));
    }
    let new = NewFile::start(path).map_err(cannot_create)?;
    let file = write_empty_database(&new).map_err(cannot_create)?;
    let created = CreatedDatabase(DbFile::from_file(file, path));
    match new.put(Replace::Nothing) {
        Ok(()) => Ok(created),
        Err(PutError::NotNamed(e)) => Err(cannot_create(e)),
        Err(PutError::NotDurable(e)) => {
            created.remove();
            Err(cannot_create(e))
        }
    }
}

/// Locks a new file, and writes an empty database to it.
fn write_empty_database(new: &NewFile) -> io::Result<fs::File> {
    let mut file = new.file().try_clone()?;
    file.try_lock()?;
    // bbolt also uses the page size of the system.
    let page_size = u32::try_from(rustix::param::page_size()).unwrap_or(4096);
    file.write_all(&empty_database(page_size))?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_database_is_whole_and_replaces_nothing() {
        let temporary = tempfile::tempdir().unwrap();
        let directory = temporary.path();
        let path = directory.join("db");
        let created = create(&path).unwrap();
        let locked = open(&path, OpenMode::Write, OpenOptions::default(), Duration::ZERO);
        assert!(locked.is_err(), "a new database must stay locked");
        let OpenDatabase { file: _file, snapshot } =
            created.open(&path, OpenOptions::default()).unwrap();
        assert_eq!(snapshot.meta().txid, 1);
        assert_eq!(snapshot.root().iter().count(), 0);
        assert_eq!(
            create(&path).err().unwrap().to_string(),
            format!(
                "{} exists already\nhint: mount it without --create, or give another name",
                path.maybe_quote()
            )
        );
        assert_eq!(fs::read_dir(directory).unwrap().count(), 1, "a temporary file was left");
        assert!(create(&directory.join("no/db")).is_err());
        // A file that has replaced the database is not removed.
        fs::rename(&path, directory.join("moved")).unwrap();
        fs::write(&path, "another").unwrap();
        created.remove();
        assert_eq!(fs::read(&path).unwrap(), b"another");
        fs::remove_file(&path).unwrap();
        create(&path).unwrap().remove();
        assert!(!path.exists());
    }

    #[test]
    fn a_file_that_is_not_a_database_gets_advice() {
        let temporary = tempfile::tempdir().unwrap();
        let directory = temporary.path();
        let file = directory.join("file");
        let open_error = |content: &[u8]| {
            fs::write(&file, content).unwrap();
            let opened = open(&file, OpenMode::Write, OpenOptions::default(), Duration::ZERO);
            Failure::from(opened.err().unwrap()).to_string()
        };
        assert!(open_error(b"").contains("the file is empty (0 bytes)\nhint: take another copy"));
        for text in [&[b'a'; 9000][..], b"text"] {
            assert!(open_error(text).contains("not a bbolt database\nnote: bbolt databases have"));
        }
        assert!(open_error(&[0; 16384]).contains("never finished\nhint: take another copy"));
        let whole = empty_database(4096);
        let torn = open_error(&whole[..whole.len() - 1]);
        assert!(torn.contains("take another: boltfs snapshot ORIGINAL COPY"), "{torn}");
    }
}
