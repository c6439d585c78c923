//! Changes to a database, one after the other, by path. What was changed in an exported directory
//! is made a second time in the database itself, as the same steps.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use os_display::Quotable;
use rustix::fs::{Mode, OFlags};
#[cfg(target_os = "linux")]
use rustix::{
    fs::{CWD, ResolveFlags, openat2},
    io::Errno,
};

use super::path::{PathEntry, each_inside, find_exact, names};
use super::refused;
use super::value::content;
use crate::bolt::limits::MAX_VALUE;
use crate::host::failure::{Failure, Result};
use crate::ops::worktree::sequence_xattr::SEQUENCE;
use crate::overlay::{Content, Ino};
use crate::store::open_store::Store;
use crate::vfs::{self, Error, RenameMode, SetAttr, SetXattr, Vfs};

/// A change. Paths are those of a mount, from its root down.
#[derive(Debug, Clone)]
pub enum Step {
    /// Make a bucket, if it is not there.
    Make(PathBuf),
    /// Store the value that this key has where the step was first made.
    Store(PathBuf),
    /// Delete a key, or a bucket with all that is in it, if it is there.
    Remove(PathBuf),
    /// Give a bucket this sequence number.
    Number {
        /// Where it is.
        path: PathBuf,
        /// The number.
        number: u64,
    },
    /// Move a bucket.
    Move {
        /// Where it is.
        from: PathBuf,
        /// Where it is to be.
        to: PathBuf,
    },
}

impl Step {
    /// Stages the change in `store`. `first` is where the step was first made. Values come from
    /// there: a file may have been saved again since it was read.
    ///
    /// # Errors
    /// The database cannot hold it.
    pub fn perform(&self, store: &Store, first: &Store) -> Result<()> {
        let vfs = store.vfs();
        match self {
            Step::Make(path) => {
                let (dir, name) = place(store, path)?;
                match make_bucket(&vfs, dir, name) {
                    Ok(_) | Err(Error::Exists) => Ok(()),
                    Err(e) => Err(cannot(store, path, &e)),
                }
            }
            Step::Store(path) => {
                let entry = find_exact(first, path.as_os_str())?;
                let value = entry.and_then(|entry| first.vfs().staged_content(entry.attr.ino));
                let value = value.ok_or_else(|| cannot(first, path, &Error::NotFound))?;
                store_at(store, path, value)
            }
            Step::Remove(path) => match find_exact(store, path.as_os_str())? {
                Some(entry) => remove_all(store, entry).map_err(|e| cannot(store, path, &e)),
                None => Ok(()),
            },
            Step::Number { path, number } => {
                let entry = find_exact(store, path.as_os_str())?;
                let entry = entry.ok_or_else(|| cannot(store, path, &Error::NotFound))?;
                let digits = number.to_string();
                let (name, how) = (SEQUENCE.as_bytes(), SetXattr::Any);
                let set = vfs.setxattr(entry.attr.ino, name, digits.as_bytes(), how);
                set.map_err(|e| cannot(store, path, &e))
            }
            Step::Move { from, to } => {
                let entry = find_exact(store, from.as_os_str())?;
                let entry = entry.ok_or_else(|| cannot(store, from, &Error::NotFound))?;
                let (dir, name) = place(store, to)?;
                vfs.rename(entry.dir, &entry.name, dir, name, RenameMode::NoReplace)
                    .map_err(|e| cannot(store, to, &e))
            }
        }
    }
}

/// Reads a file of an exported directory, and stages its content in `store`.
///
/// # Errors
/// The database cannot hold it, or the file cannot be read.
pub fn store_file(store: &Store, path: PathBuf, file: &Path) -> Result<Step> {
    store_at(store, &path, Arc::new(read(file)?.into()))?;
    Ok(Step::Store(path))
}

fn store_at(store: &Store, path: &Path, value: Arc<Content>) -> Result<()> {
    let (dir, name) = place(store, path)?;
    store_value(&store.vfs(), dir, name, value).map_err(|e| cannot(store, path, &e))
}

fn cannot(store: &Store, path: &Path, e: &Error) -> Failure {
    refused(store, &path.to_string_lossy(), e)
}

/// The bucket that a path ends in, and the name there.
fn place<'p>(store: &Store, path: &'p Path) -> Result<(Ino, &'p [u8])> {
    let above = path.parent().map_or(OsStr::new(""), Path::as_os_str);
    let bucket: Option<PathEntry> = find_exact(store, above)?;
    let name = names(path.as_os_str()).pop();
    match (bucket, name) {
        (Some(bucket), Some(name)) => Ok((bucket.attr.ino, name)),
        _ => Err(cannot(store, path, &Error::NotFound)),
    }
}

/// Makes a bucket as a mount would.
///
/// # Errors
/// As [`Vfs::mkdir`].
pub fn make_bucket(vfs: &Vfs, dir: Ino, name: &[u8]) -> vfs::Result<vfs::Attr> {
    let options = vfs.options();
    vfs.mkdir(dir, name, options.dir_mode.into(), options.uid, options.gid)
}

/// Stores a value as a mount would, in a new key or in one that is there. It is in memory once,
/// wherever else it is staged.
///
/// # Errors
/// As the operations of a mount.
pub fn store_value(vfs: &Vfs, dir: Ino, name: &[u8], value: Arc<Content>) -> vfs::Result<()> {
    let ino = match vfs.lookup(dir, name) {
        Ok(attr) => {
            let empty = SetAttr {
                size: Some(0),
                ..SetAttr::default()
            };
            vfs.setattr(attr.ino, empty)?.ino
        }
        Err(Error::NotFound) => {
            let options = vfs.options();
            let (mode, uid, gid) = (options.file_mode, options.uid, options.gid);
            vfs.create(dir, name, mode.into(), uid, gid)?.ino
        }
        Err(e) => return Err(e),
    };
    vfs.fill(ino, value)
}

/// Makes a copy of `entry`, with what is in it, that is called `name` in `dir`.
pub fn copy_all(vfs: &Vfs, entry: &PathEntry, dir: Ino, name: &[u8]) -> vfs::Result<()> {
    let mut left = vec![(entry.clone(), dir, name.to_vec())];
    while let Some((entry, dir, name)) = left.pop() {
        if let Some(value) = content(vfs, &entry)? {
            store_value(vfs, dir, &name, Arc::new(value.into()))?;
            continue;
        }
        let made = make_bucket(vfs, dir, &name)?.ino;
        each_inside(vfs, &entry, &mut |inside| {
            let name = inside.name.clone();
            left.push((inside, made, name));
            true
        })?;
    }
    Ok(())
}

/// Removes a key, or a bucket with all its content.
pub fn remove_all(store: &Store, entry: PathEntry) -> vfs::Result<()> {
    /// Entries that are listed at once.
    const AT_ONCE: usize = 10_000;
    let vfs = &*store.vfs();
    let mut left = vec![entry];
    while let Some(entry) = left.last().cloned() {
        if !entry.is_bucket() {
            vfs.unlink(entry.dir, &entry.name)?;
            left.pop();
            continue;
        }
        // In a damaged database the listing below refuses to delete content that cannot be read.
        // The commit needs the check anyway, and reuses its result.
        if store.check().free.is_some() && vfs.drop_bucket(entry.dir, &entry.name)? {
            left.pop();
            continue;
        }
        let before = left.len();
        each_inside(vfs, &entry, &mut |inside| {
            left.push(inside);
            left.len() - before < AT_ONCE
        })?;
        if left.len() == before {
            vfs.rmdir(entry.dir, &entry.name)?;
            left.pop();
        }
    }
    Ok(())
}

/// Opens a file of an exported directory, whose path has no links. None is followed, for root may
/// apply a directory where another user can put one in the place of a bucket.
///
/// # Errors
/// It cannot be read.
pub fn open(path: &Path) -> Result<File> {
    let flags = OFlags::NOFOLLOW | OFlags::CLOEXEC;
    #[cfg(target_os = "linux")]
    let opened = match openat2(CWD, path, flags, Mode::empty(), ResolveFlags::NO_SYMLINKS) {
        // Linux before 5.6, or a container that does not let it through.
        Err(Errno::NOSYS | Errno::PERM) => rustix::fs::open(path, flags, Mode::empty()),
        opened => opened,
    };
    #[cfg(not(target_os = "linux"))]
    let opened = rustix::fs::open(path, flags, Mode::empty());
    opened
        .map(File::from)
        .map_err(|e| unreadable(path, &e.into()))
}

fn read(path: &Path) -> Result<Vec<u8>> {
    read_all(open(path)?).map_err(|e| unreadable(path, &e))
}

/// Reads a value, and one byte more if it is too long. Takes no more memory than it needs.
///
/// # Errors
/// It cannot be read, or there is no memory for it.
pub fn read_all(file: File) -> io::Result<Vec<u8>> {
    let len = file.metadata()?.len().min(MAX_VALUE);
    let mut value = Vec::new();
    value.try_reserve_exact(usize::try_from(len).map_err(io::Error::other)?)?;
    file.take(MAX_VALUE.saturating_add(1))
        .read_to_end(&mut value)?;
    Ok(value)
}

/// Says that something in an exported directory cannot be read.
pub fn unreadable(path: &Path, e: &io::Error) -> Failure {
    Failure::new(
        format!("cannot read {}: {e}", path.maybe_quote()),
        "Nothing was changed.",
    )
}
