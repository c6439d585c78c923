//! `boltfs DB -- COMMAND` where nothing can be mounted: the command works on plain files.

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io::{self, IsTerminal};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::mpsc;

use os_display::Quotable;
use rustix::fs::{FlockOperation, Mode, OFlags, flock};
use rustix::io::{FdFlags, fcntl_setfd};

use super::apply::{ApplyRequest, run_apply};
use super::export::export_to;
use super::exported::Worktree;
use super::ignored::has_unknown;
use super::status::is_exported;
use crate::datadir::key_files::read_keys;
use crate::host::failure::{Failure, Result};
use crate::host::process::command::{Exit, Running};
use crate::host::terminal::logging::say;
use crate::ops::direct::Source;
use crate::store::commit::finish::names;
use crate::store::database;
use crate::view::visible::line;

/// What a command is to work on.
#[derive(Debug, Clone)]
pub struct CommandRequest {
    /// The database. If it is shown read-only, nothing is committed.
    pub source: Source,
    /// The command, with its arguments.
    pub command: Vec<OsString>,
    /// How to commit if it exits with 0.
    pub apply: ApplyRequest,
}

/// Exports the database to a temporary directory, runs the command, and commits what it has changed
/// if it exits with 0. Returns its exit status, and whether the commit has failed.
///
/// # Errors
/// The command was not run.
pub fn run_command(request: &CommandRequest) -> Result<(u8, bool)> {
    let path = database::find(&request.source.database, false)?;
    let view = &request.source.view;
    if view.keys_alone && !read_keys(&view.key_files)?.is_empty() {
        return Err(Failure::new(
            "nothing can be mounted here, and encrypted objects are not written to temporary files",
            "Export them yourself, and apply what you have edited: boltfs export --etcd, boltfs \
             apply",
        ));
    }
    let place = Place::new(&path)?;
    say(&format!(
        "nothing can be mounted here: the command works on plain files, as boltfs export makes \
         them, in {}",
        place.directory.maybe_quote()
    ));
    let (_, interrupt) = export_to(&request.source, &place.directory, &[])?;
    let cannot = |e| {
        Failure::new(
            format!("cannot run the command: {e}"),
            "Nothing was changed.",
        )
    };
    if request.source.view.read_only {
        set_modes(&place.directory, 0o500).map_err(cannot)?;
    }
    let (told, ended) = mpsc::channel();
    let running = Running::start(&request.command, &place.directory, move |status| {
        let _ = told.send(status);
    });
    let running = running.map_err(cannot)?;
    // Ctrl-C ends the command, and not us.
    interrupt.hand_to(move |signal| running.signal(signal));
    let status = ended.recv().map_err(|e| cannot(io::Error::other(e)))?;
    let Exit { status, hung_up } = Exit::of(status, false);
    if request.source.view.read_only {
        let has_edited = place.drops_edits();
        return Ok((status, has_edited && status == 0));
    }
    if status == 0 {
        let applied = run_apply(&place.directory, &request.apply);
        let has_failed = !matches!(applied, Ok(0));
        if let Err(failure) = applied {
            say(&failure);
        }
        // The root of etcd's keys can have any.
        let is_all = request.source.view.keys_alone || !has_unknown(&place.directory);
        if has_failed || !is_all {
            place.keep();
        }
        return Ok((status, has_failed));
    }
    if hung_up || io::stdin().is_terminal() {
        // The last command of a shell may have failed, and not the work of an hour.
        say(&format!(
            "the command ended with exit status {status}, and nothing was committed"
        ));
        place.keep();
    } else {
        say(&format!(
            "discarded what the command did, for it ended with exit status {status}: {} is \
             unchanged",
            path.maybe_quote()
        ));
    }
    Ok((status, false))
}

/// How the names of the private directories begin.
const NAME: &str = "boltfs-files-";

/// A new directory that nobody else can look into. It goes with this, unless it is to be kept.
struct Place {
    private: PathBuf,
    directory: PathBuf,
    /// Held by us and by the command, however long it runs.
    _lock: File,
}

impl Place {
    fn new(database: &Path) -> Result<Place> {
        let temporary = std::env::temp_dir();
        look_after_killed(&temporary);
        let make = || -> nix::Result<(PathBuf, File)> {
            loop {
                let private = nix::unistd::mkdtemp(&temporary.join(format!("{NAME}XXXXXX")))?;
                // Another command may have taken it for one that was left.
                if let Some(lock) = lock(&private).filter(|_| private.exists()) {
                    fcntl_setfd(&lock, FdFlags::empty()).map_err(|_| nix::errno::Errno::EBADF)?;
                    return Ok((private, lock));
                }
            }
        };
        let (private, lock) = make().map_err(|e| {
            let what = format!("cannot make a directory for the files: {}", e.desc());
            Failure::new(what, "Name another place for it: TMPDIR=DIRECTORY boltfs …")
        })?;
        Ok(Place {
            directory: private.join(database.file_name().unwrap_or_default()),
            private,
            _lock: lock,
        })
    }

    /// Says what the command has edited though the database was to be read only. Returns whether
    /// there is anything: root can write to all files.
    fn drops_edits(&self) -> bool {
        match edits(&self.directory) {
            Ok(edits) if edits.is_empty() => return false,
            Ok(edits) => say(&format!(
                "DROPPED what the command has edited, for --read-only commits nothing: {}",
                line(&edits)
            )),
            Err(failure) => say(&format!(
                "DROPPED what the command has made of the files, which no database can hold: {}",
                line(failure.what())
            )),
        }
        true
    }

    /// Leaves it there, and says so.
    fn keep(self) {
        let (private, directory) = (self.private.maybe_quote(), self.directory.maybe_quote());
        say(&format!(
            "what the command did is in {directory}: boltfs apply {directory} commits it, rm -r \
             {private} drops it"
        ));
        std::mem::forget(self);
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        remove(&self.private);
    }
}

/// What was edited in an exported directory; empty: nothing.
fn edits(directory: &Path) -> Result<String> {
    let exported = Worktree::open(directory)?;
    exported.stage()?;
    Ok(names(&exported.base))
}

/// Locks a directory of this user, if no process has it.
fn lock(private: &Path) -> Option<File> {
    let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(private, flags, Mode::empty()).ok()?);
    let is_mine = file.metadata().ok()?.uid() == nix::unistd::geteuid().as_raw();
    let locked = flock(&file, FlockOperation::NonBlockingLockExclusive);
    (is_mine && locked.is_ok()).then_some(file)
}

/// Removes the directories of commands that were killed with us. Where something was edited, that
/// is said, and it stays.
fn look_after_killed(temporary: &Path) {
    for found in fs::read_dir(temporary).into_iter().flatten().flatten() {
        let private = found.path();
        let is_ours = found
            .file_name()
            .as_encoded_bytes()
            .starts_with(NAME.as_bytes());
        let Some(_lock) = is_ours.then(|| lock(&private)).flatten() else {
            continue;
        };
        let inside = fs::read_dir(&private).into_iter().flatten().flatten();
        let exported = inside
            .map(|inside| inside.path())
            .find(|path| is_exported(path));
        let has_edits = |directory: &PathBuf| {
            has_unknown(directory) || !edits(directory).is_ok_and(|edits| edits.is_empty())
        };
        match exported.filter(has_edits) {
            Some(directory) => {
                let (private, directory) = (private.maybe_quote(), directory.maybe_quote());
                say(&format!(
                    "note: a command that was killed has left its edits in {directory}: boltfs \
                     apply {directory} commits them, rm -r {private} drops them"
                ));
            }
            None => remove(&private),
        }
    }
}

fn remove(private: &Path) {
    let removed = fs::remove_dir_all(private).or_else(|_| {
        set_modes(private, 0o700)?;
        fs::remove_dir_all(private)
    });
    if let Err(e) = removed {
        log::warn!("{}: {e}: remove it yourself", private.maybe_quote());
    }
}

/// Sets the permissions of a directory and of all that are in it.
fn set_modes(directory: &Path, mode: u32) -> io::Result<()> {
    let mut left = vec![directory.to_owned()];
    while let Some(directory) = left.pop() {
        fs::set_permissions(&directory, Permissions::from_mode(mode))?;
        for found in fs::read_dir(&directory)? {
            let found = found?;
            if found.file_type()?.is_dir() {
                left.push(found.path());
            }
        }
    }
    Ok(())
}
