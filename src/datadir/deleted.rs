//! Finds the files that a running etcd still has open after they were deleted, and says how to save
//! them. The kernel frees such a file when etcd exits, so "stop etcd" would destroy the last copy.
//!
//! The advice stops the process with SIGSTOP, copies the files back, and kills it. The result is
//! the data directory that a crash at the SIGSTOP would have left: it has every acknowledged write.
//! A graceful shutdown would write to the deleted files after the copy.
//!
//! etcd purges old files every 30 seconds, and exits if it cannot list their directory.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, thread};

use crate::etcd::directory::DataDir;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, FailureKind, Result};
use crate::host::file::lock::{InUse, LockError};
use crate::host::file::{openers, resolve};
use crate::host::process::{procfs, timeout};
use crate::host::terminal::message::Note;
use crate::host::text::plural;
use crate::host::text::quote::Quotable;

/// The end of the path of etcd's database.
const DATABASE: &str = "snap/db";
/// The number of components in `default/member/snap/db`, the path of the database below Debian's
/// `/var/lib/etcd`.
const MAX_DEPTH: usize = 4;
/// Time limit of the search. Reading `/proc` can block on a process.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);
/// The time for which a file must stay lost. A healthy etcd has a deleted file open for a moment:
/// a WAL segment that it purges, or its old database until it has opened that of the leader.
const CONFIRM_AFTER: Duration = Duration::from_millis(200);

/// Returns the advice if files of the running etcd of `directory` are missing, and its process
/// cannot be examined.
pub fn if_hidden(directory: &DataDir) -> [Note; 3] {
    [
        Note::warning("if that was deleted, do not stop etcd, which has the last copy open"),
        Note::step("pause etcd at once (SIGSTOP), since it can exit within 30 seconds"),
        Note::step("run as root on the host, outside of any container")
            .run(directory.command("check").without("--snapshot")),
    ]
}

/// Returns the failure for a database that was not locked. The advice to stop its holder is
/// replaced if that is, or may be, an etcd with deleted files.
pub fn lock_failure(error: LockError) -> Failure {
    let LockError::InUse(in_use) = &error else {
        return error.into();
    };
    if let Err(rescue) = refuse(in_use.path()) {
        return rescue;
    }
    match directory_with_hidden_wal(in_use) {
        Some(directory) => in_use
            .statement()
            .with(Note::detail("no WAL is next to it"))
            .with_all(if_hidden(&directory)),
        None => error.into(),
    }
}

/// Returns the data directory of the database if it has no WAL segment at the default place, and
/// the open files of its holder are hidden from this user.
fn directory_with_hidden_wal(in_use: &InUse) -> Option<DataDir> {
    let directory = DataDir::of_database(in_use.path())?;
    let mut entries = fs::read_dir(directory.wal()).into_iter().flatten().flatten();
    let has_segment = entries.any(|entry| entry.path().extension() == Some("wal".as_ref()));
    (!has_segment && in_use.is_holder_hidden()).then_some(directory)
}

/// Refuses to go on if a running etcd holds a deleted database or WAL segment. `path` is its
/// database, its `member`, its data directory or the parent of that, and need not exist any more.
///
/// # Errors
/// There are such files. The message has the command that saves them.
pub fn refuse(path: &Path) -> Result<()> {
    let Some(place) = Place::resolve(path) else {
        return Ok(());
    };
    let confirmed = move |pid| {
        let first = Rescue::find(pid, &place)?;
        thread::sleep(CONFIRM_AFTER);
        let second = Rescue::find(pid, &place)?;
        second.files.keys().any(|path| first.files.contains_key(path)).then_some(second)
    };
    let search = move || procfs::exclusive_lockers().into_iter().find_map(confirmed);
    match timeout::within(SEARCH_TIMEOUT, search).flatten() {
        Some(rescue) => Err(rescue.failure()),
        None => Ok(()),
    }
}

/// A path that need not exist.
struct Place {
    /// The nearest ancestor that exists, without symbolic links.
    existing: PathBuf,
    /// The components below that ancestor.
    missing: PathBuf,
}

impl Place {
    fn resolve(path: &Path) -> Option<Place> {
        let path = resolve::absolute(path).ok()?;
        path.ancestors().find_map(|ancestor| {
            Some(Place {
                existing: resolve::canonical(ancestor).ok()?,
                missing: path.strip_prefix(ancestor).ok()?.to_owned(),
            })
        })
    }

    /// Translates `existing` into the mount namespace of the process `pid`. Returns `None` unless
    /// `database`, a path in that namespace, is at or below this place.
    ///
    /// A container can mount the directory at another path, or another directory at the same path.
    fn path_in_namespace<'d>(&self, pid: u32, database: &'d Path) -> Option<&'d Path> {
        let ours = fs::metadata(&self.existing).ok()?;
        let is_through_overlay = |path: &Path| {
            path.file_name() == self.existing.file_name()
                && openers::leads_to(&procfs::path_in_root(pid, path), &self.existing)
                    .unwrap_or(false)
        };
        let is_same_directory = |path: &Path| match fs::metadata(procfs::path_in_root(pid, path)) {
            Ok(theirs) if (theirs.dev(), theirs.ino()) == (ours.dev(), ours.ino()) => true,
            Ok(_) if is_through_overlay(path) => true,
            // The directory that is mounted into the container was deleted, and perhaps made anew.
            _ => path == self.existing && !self.is_reachable(pid, path),
        };
        database.ancestors().find(|&ancestor| {
            let below = database.strip_prefix(ancestor.join(&self.missing));
            below.is_ok_and(|below| below.components().count() <= MAX_DEPTH)
                && is_same_directory(ancestor)
        })
    }

    /// Returns true if the process has a directory of its own at this place, below `ancestor`.
    fn is_reachable(&self, pid: u32, ancestor: &Path) -> bool {
        let theirs = procfs::path_in_root(pid, &ancestor.join(&self.missing));
        fs::metadata(theirs).is_ok_and(|theirs| theirs.nlink() > 0)
    }
}

/// A file that a process has open.
struct OpenFile {
    /// The entry in `/proc/PID/fd`.
    descriptor: PathBuf,
    /// The path in the mount namespace of the process.
    path: PathBuf,
    is_deleted: bool,
}

fn open_files(pid: u32) -> Vec<OpenFile> {
    let mut files = Vec::new();
    for (_, descriptor) in procfs::descriptors(pid) {
        let Ok(target) = fs::read_link(&descriptor) else {
            continue;
        };
        let bytes = target.as_os_str().as_bytes();
        let former_path = bytes.strip_suffix(b" (deleted)");
        files.push(OpenFile {
            path: OsStr::from_bytes(former_path.unwrap_or(bytes)).into(),
            is_deleted: former_path.is_some(),
            descriptor,
        });
    }
    files
}

/// The deleted files of one etcd.
struct Rescue {
    pid: u32,
    /// The path of the database as boltfs sees it.
    database: PathBuf,
    /// For each deleted file, the path to put it back at, and its entry in `/proc/PID/fd`.
    files: BTreeMap<PathBuf, PathBuf>,
}

impl Rescue {
    /// Returns `None` unless the process is the etcd of `place`, and has deleted files open.
    fn find(pid: u32, place: &Place) -> Option<Rescue> {
        // A mount daemon rescues its database itself. k3s has etcd in a process of another name.
        if procfs::name(pid) == "boltfs" {
            return None;
        }
        let their_files = open_files(pid);
        let mut databases = their_files.iter().filter(|file| file.path.ends_with(DATABASE));
        let (database, their_directory) = databases.find_map(|file| {
            let their_directory = place.path_in_namespace(pid, &file.path)?;
            Some((&file.path, their_directory))
        })?;
        let to_our_path = |their_path: &Path| match their_path.strip_prefix(their_directory) {
            Ok(below) => place.existing.join(below).components().collect(),
            Err(_) if procfs::shares_mounts(pid) => their_path.to_owned(),
            Err(_) => procfs::path_in_root(pid, their_path),
        };

        // A follower renames the leader's database over its own, and closes the old one later. So a
        // file is not lost if etcd also has the file at its path open.
        let is_lost = |path: &Path| their_files.iter().all(|it| it.is_deleted || it.path != path);
        let is_needed = |path: &Path| path == database || path.extension() == Some("wal".as_ref());
        let mut lost: Vec<_> = their_files
            .iter()
            .filter(|file| is_needed(&file.path) && is_lost(&file.path))
            .collect();
        // Of two deleted files with one path, the map keeps the one that was created last. etcd can
        // write to the old one while it closes it.
        lost.sort_by_cached_key(|file| {
            fs::metadata(&file.descriptor).and_then(|it| it.created().or(it.modified())).ok()
        });
        let files: BTreeMap<_, _> = lost
            .into_iter()
            .map(|file| (to_our_path(&file.path), file.descriptor.clone()))
            .collect();
        if files.is_empty() {
            return None;
        }
        Some(Rescue { pid, database: to_our_path(database), files })
    }

    fn failure(&self) -> Failure {
        let has_database = self.files.contains_key(&self.database);
        let segments = self.files.keys().filter(|path| **path != self.database).count();
        let mut deleted = Vec::new();
        if has_database {
            deleted.push("the database".to_owned());
        }
        if segments > 0 {
            deleted.push(plural::count(segments as u64, "WAL segment"));
        }
        let deleted = deleted.join(" and ");

        // The database is `member/snap/db`.
        let member = self.database.ancestors().nth(2).unwrap_or(&self.database);
        let what = format!(
            "{} has lost {deleted}: deleted, but still in use by {} (pid {})",
            member.maybe_quote(),
            procfs::name(self.pid),
            self.pid
        );
        let rescue = "run this at once: it pauses etcd, copies the files back, and ends etcd, \
            losing no write";
        let check =
            CommandLine::on("check", DataDir::of_member(member).root()).without("--snapshot");
        Failure::of(what)
            .with(Note::warning("do NOT stop or restart etcd: that destroys the last copy"))
            .with(Note::warning("etcd can exit by itself within 30 seconds"))
            .with(Note::step(rescue).run(self.shell_commands().join(" && ")))
            .with(Note::step("check the data directory").run(check))
            .with_kind(FailureKind::DeletedWhileInUse)
    }

    /// Returns the shell commands that put the files back. If one fails, etcd stays paused. The
    /// paths are absolute, since the commands may be run in a shell of root.
    fn shell_commands(&self) -> Vec<String> {
        let pid = self.pid;
        let mut steps = vec![format!("kill -STOP {pid}")];
        let parents = self.files.keys().flat_map(|path| path.ancestors().skip(1));
        let missing_directories: BTreeSet<_> = parents.filter(|parent| !parent.exists()).collect();
        let owner = self.files.values().find_map(|file| fs::metadata(file).ok());
        if let Some(owner) = owner
            && !missing_directories.is_empty()
        {
            let quoted: Vec<_> = missing_directories
                .iter()
                .map(|path| path.as_os_str().maybe_quote().to_string())
                .collect();
            steps.push(format!(
                "install -d -m 700 -o {} -g {} {}",
                owner.uid(),
                owner.gid(),
                quoted.join(" ")
            ));
        }
        for (path, descriptor) in &self.files {
            let shown = path.as_os_str().maybe_quote();
            if path.exists() {
                steps.push(format!("mv {shown} {shown}.replaced-{pid}"));
            }
            steps.push(format!("cp -p {} {shown}", descriptor.as_os_str().maybe_quote()));
        }
        steps.push(format!("sync && kill -KILL {pid}"));
        steps
    }
}
