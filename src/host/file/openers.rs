//! Finds out whether other processes have a file open. The caller must hold no [`Lease`] on the file.

use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use super::lease::{Lease, NoLease};
use super::{resolve, space};
use crate::host::failure::{Failure, FailureKind, Result};
use crate::host::process::{procfs, timeout};
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;

/// Time limit for examining a file of another process, whose file system may hang.
const STAT_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns true if `file`, at `path`, may be open elsewhere too.
pub fn is_open_elsewhere(file: &File, path: &Path) -> bool {
    // Unlike `/proc`, a lease sees into other containers.
    match Lease::take(file) {
        Ok(_) => false,
        Err(NoLease::OpenElsewhere) => true,
        Err(NoLease::Unavailable) => {
            !Path::new("/proc/self/fd").exists() || !pids_from_proc(path).is_empty()
        }
    }
}

/// Names the other processes that have `path` open, as far as `/proc` shows them.
pub fn names(path: &Path) -> String {
    let name = |&pid: &u32| format!("{} (pid {pid})", procfs::name(pid));
    match &pids_from_proc(path)[..] {
        [] => "a process that cannot be seen from here".to_owned(),
        pids => pids.iter().map(name).collect::<Vec<_>>().join(", "),
    }
}

/// Finds another process that has `file`, at `path`, mapped and exclusively locked, as bbolt has.
/// The mapping alone proves nothing: a mount daemon releases its lock before it exits.
///
/// The lock can be invisible at `path`: an application in a container takes it on the inode of the
/// overlay, which is not the inode of the same file in the upper directory. The same holds for a
/// union in FUSE, such as mergerfs or fuse-overlayfs.
pub fn find_writer(file: &File, path: &Path) -> Option<u32> {
    if Lease::take(file).is_ok() {
        return None;
    }
    let inode = file.metadata().ok()?.ino();
    let path = resolve::canonical_or_same(path);
    let name = path.file_name()?;
    procfs::other_pids().into_iter().find(|&pid| {
        let mapped = procfs::shared_mappings(pid, name);
        !mapped.is_empty()
            && procfs::locked_descriptors(pid, name).into_iter().any(|link| {
                let path = path.clone();
                let is_same_file = move || {
                    leads_to(&link, &path).unwrap_or(false) || leads_through_fuse(&link, &path)
                };
                timeout::within(STAT_TIMEOUT, is_same_file).unwrap_or(mapped.contains(&inode))
            })
    })
}

/// Returns true if `link`, a path in `/proc`, leads to the file or directory at `path`, through any
/// file system. The caller has compared their names.
pub fn leads_to(link: &Path, path: &Path) -> io::Result<bool> {
    let (before, theirs, after) = (fs::metadata(path)?, fs::metadata(link)?, fs::metadata(path)?);
    if theirs.dev() != before.dev() && space::is_on_overlay(link) {
        // A file that was copied up keeps the inode number of the lower file, but shows the times
        // of the upper one. The application may write between the three calls.
        let changed = |file: &Metadata| (file.ctime(), file.ctime_nsec());
        return Ok(theirs.created().ok() == before.created().ok()
            && (changed(&before)..=changed(&after)).contains(&changed(&theirs)));
    }
    // The snapshot of a volume has other files with the same inode numbers.
    Ok(theirs.ino() == before.ino() && (theirs.dev() == before.dev() || !space::is_native(link)))
}

/// Returns true if `link`, an open file in `/proc`, is on a FUSE file system that may serve it from the
/// file at `path`. Such a file system has its own inode numbers, and caches times. But its daemon has
/// the underlying file open as long as the application has. The caller has compared the names.
fn leads_through_fuse(link: &Path, path: &Path) -> bool {
    let serves_file = |pid| procfs::serves_fuse(pid) && procfs::has_open(pid, path);
    space::is_on_fuse(link) && procfs::other_pids().into_iter().any(serves_file)
}

/// Refuses a write to the locked `file`, at `path`, if an application uses it all the same.
pub fn refuse_writer(file: &File, path: &Path) -> Result<()> {
    let Some(pid) = find_writer(file, path) else {
        return Ok(());
    };
    let name = procfs::name(pid);
    Err(Failure::of(format!("{} is in use by {name} (pid {pid})", path.maybe_quote()))
        .with_kind(FailureKind::InUse)
        .with(Note::fact("no lock shows at this path, as below an overlay or a mergerfs pool"))
        .with(Note::hint(format!(
            "stop {name} first; --force writes anyway, which can corrupt the database"
        ))))
}

fn pids_from_proc(path: &Path) -> Vec<u32> {
    procfs::other_pids().into_iter().filter(|&pid| procfs::has_open(pid, path)).collect()
}
