//! Single edits of a database, made as a mount would make them. Paths are relative to its root.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read, Seek};
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

#[cfg(target_os = "linux")]
use rustix::fs::{CWD, ResolveFlags, openat2};
use rustix::fs::{Mode, OFlags};
#[cfg(target_os = "linux")]
use rustix::io::Errno;

use super::path::{PathEntry, find_exact, for_each_child, path_components};
use super::value::read_value;
use super::vfs_failure;
use crate::bolt::limits::MAX_VALUE;
use crate::fs::overlay::{Content, Ino};
use crate::fs::vfs::{self, Error, RenameMode, SetAttr, SetXattr, Vfs};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::terminal::progress::Phase;
use crate::host::text::quote::Quotable;
use crate::ops::sequence_xattr::SEQUENCE;
use crate::store::Store;

/// Creates the bucket at `path`.
pub fn make_bucket_at(store: &Store, path: &Path) -> Result<()> {
    let (dir, name) = parent_and_name(store, path)?;
    make_bucket(&store.vfs(), dir, name).map(drop).map_err(|e| edit_failure(store, path, &e))
}

/// Sets the sequence of the bucket at `path`.
pub fn set_sequence_at(store: &Store, path: &Path, number: u64) -> Result<()> {
    let ino = find_existing(store, path)?.attr.ino;
    let digits = number.to_string();
    let set = store.vfs().setxattr(ino, SEQUENCE.as_bytes(), digits.as_bytes(), SetXattr::Any);
    set.map_err(|e| edit_failure(store, path, &e))
}

/// Moves a bucket to the unused path `to`.
pub fn move_bucket(store: &Store, from: &Path, to: &Path) -> Result<()> {
    let entry = find_existing(store, from)?;
    let (dir, name) = parent_and_name(store, to)?;
    let moved = store.vfs().rename(entry.dir, &entry.name, dir, name, RenameMode::NoReplace);
    moved.map_err(|e| edit_failure(store, to, &e))
}

/// Moves a bucket to a temporary name in the root, and returns that name. The search for an unused
/// name starts at `number`.
pub fn set_aside(store: &Store, bucket: &Path, mut number: usize) -> Result<String> {
    loop {
        let name = format!("boltfs-moved-{number}");
        if find_exact(store, name.as_ref())?.is_none() {
            return move_bucket(store, bucket, name.as_ref()).map(|()| name);
        }
        number += 1;
    }
}

fn find_existing(store: &Store, path: &Path) -> Result<PathEntry> {
    find_exact(store, path.as_os_str())?.ok_or_else(|| edit_failure(store, path, &Error::NotFound))
}

/// Reads a file of an exported directory, and stages its content at `path`.
pub fn store_file(store: &Store, path: &Path, file: &Path) -> Result<()> {
    store_at(store, path, Arc::new(read_file(file)?.into()))
}

/// Stages `value` as the content of the file at `path`.
pub fn store_at(store: &Store, path: &Path, value: Arc<Content>) -> Result<()> {
    let (dir, name) = parent_and_name(store, path)?;
    store_value(&store.vfs(), dir, name, value).map_err(|e| edit_failure(store, path, &e))
}

fn edit_failure(store: &Store, path: &Path, e: &Error) -> Failure {
    vfs_failure(store, &path.to_string_lossy(), e)
}

/// Returns the parent bucket and the last component of `path`.
fn parent_and_name<'p>(store: &Store, path: &'p Path) -> Result<(Ino, &'p [u8])> {
    let parent_path = path.parent().map_or(OsStr::new(""), Path::as_os_str);
    let bucket: Option<PathEntry> = find_exact(store, parent_path)?;
    let name = path_components(path.as_os_str()).pop();
    match (bucket, name) {
        (Some(bucket), Some(name)) => Ok((bucket.attr.ino, name)),
        _ => Err(edit_failure(store, path, &Error::NotFound)),
    }
}

/// Creates a bucket as a mount would.
pub fn make_bucket(vfs: &Vfs, dir: Ino, name: &[u8]) -> vfs::Result<vfs::Attr> {
    let options = vfs.options();
    vfs.mkdir(dir, name, options.dir_mode.into(), options.uid, options.gid)
}

/// Stores a value as a mount would, in a new or an existing key. The bytes are shared with every
/// other store that has staged them.
pub fn store_value(vfs: &Vfs, dir: Ino, name: &[u8], value: Arc<Content>) -> vfs::Result<()> {
    let ino = match vfs.lookup(dir, name) {
        Ok(attr) => {
            let empty = SetAttr { size: Some(0), ..SetAttr::default() };
            vfs.setattr(attr.ino, empty)?.ino
        }
        Err(Error::NotFound) => {
            let options = vfs.options();
            let mode = options.file_mode.into();
            vfs.create(dir, name, mode, options.uid, options.gid)?.ino
        }
        Err(e) => return Err(e),
    };
    vfs.fill(ino, value)
}

/// Copies `entry` recursively to `name` in `dir`. Within the key tree, a copy keeps its lease.
pub fn copy_all(vfs: &Vfs, entry: &PathEntry, dir: Ino, name: &[u8]) -> vfs::Result<()> {
    let mut stack = vec![(entry.clone(), dir, name.to_vec())];
    while let Some((entry, dir, name)) = stack.pop() {
        if let Some(value) = read_value(vfs, &entry)? {
            store_value(vfs, dir, &name, Arc::new(value.into()))?;
            if let Some(lease) = vfs.lease(entry.attr.ino).filter(|_| dir.is_in_key_tree()) {
                vfs.set_sequence(vfs.lookup(dir, &name)?.ino, lease.cast_unsigned())?;
            }
            continue;
        }
        let new_bucket = make_bucket(vfs, dir, &name)?.ino;
        for_each_child(vfs, &entry, &mut |child| {
            let name = child.name.clone();
            stack.push((child, new_bucket, name));
            ControlFlow::Continue(())
        })?;
    }
    Ok(())
}

/// Removes a key, or a bucket with all its content.
pub fn remove_all(store: &Store, entry: PathEntry) -> vfs::Result<()> {
    /// Maximum number of entries in one listing.
    const BATCH_LEN: usize = 10_000;
    let vfs = &*store.vfs();
    if !entry.is_bucket() {
        return vfs.unlink(entry.dir, &entry.name);
    }
    // A bucket stays on the stack below its children, and is listed again until it is empty.
    let mut stack = vec![entry];
    let tick = store.progress.each_entry(Phase::Staging);
    while let Some(entry) = stack.last().cloned() {
        tick();
        if !entry.is_bucket() {
            vfs.unlink(entry.dir, &entry.name)?;
            stack.pop();
            continue;
        }
        // In a damaged database the listing below refuses to delete content that cannot be read.
        // The commit needs the check anyway, and reuses its result.
        if store.check().free.is_some() && vfs.drop_bucket(entry.dir, &entry.name)? {
            stack.pop();
            continue;
        }
        let len_before = stack.len();
        for_each_child(vfs, &entry, &mut |child| {
            stack.push(child);
            if stack.len() - len_before < BATCH_LEN {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        })?;
        if stack.len() == len_before {
            vfs.rmdir(entry.dir, &entry.name)?;
            stack.pop();
        }
    }
    Ok(())
}

/// Opens a file of an exported directory by its canonical path. Symbolic links are not followed:
/// root may apply a directory in which another user can replace a subdirectory by a link.
pub fn open_without_symlinks(path: &Path) -> Result<File> {
    let flags = OFlags::NOFOLLOW | OFlags::CLOEXEC;
    #[cfg(target_os = "linux")]
    let opened = match open_below_root(path, flags) {
        // Linux before 5.6, or a seccomp filter that blocks openat2.
        Err(Errno::NOSYS | Errno::PERM) => rustix::fs::open(path, flags, Mode::empty()),
        opened => opened,
    };
    #[cfg(not(target_os = "linux"))]
    let opened = rustix::fs::open(path, flags, Mode::empty());
    opened.map(File::from).map_err(|e| read_failure(path, &e.into()))
}

/// Follows no link but the one to the root of a container.
#[cfg(target_os = "linux")]
fn open_below_root(path: &Path, flags: OFlags) -> Result<std::os::fd::OwnedFd, Errno> {
    let (root, rest) = crate::host::file::resolve::split_at_root(path);
    if root == Path::new("/") {
        return openat2(CWD, path, flags, Mode::empty(), ResolveFlags::NO_SYMLINKS);
    }
    let root = rustix::fs::open(root, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?;
    openat2(root, rest, flags, Mode::empty(), ResolveFlags::NO_SYMLINKS)
}

fn read_file(path: &Path) -> Result<Vec<u8>> {
    read_all(open_without_symlinks(path)?).map_err(|e| read_failure(path, &e))
}

/// Reads a value into a buffer of the exact size. Of a pipe, reads at most one byte more than the limit.
pub fn read_all(file: File) -> io::Result<Vec<u8>> {
    let mut len = file.metadata()?.len();
    // Standard input may be a file that was read in part.
    len = len.saturating_sub((&file).stream_position().unwrap_or(0));
    if len > MAX_VALUE {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, Error::TooBig.to_string()));
    }
    let mut value = Vec::new();
    value.try_reserve_exact(usize::try_from(len).map_err(io::Error::other)?)?;
    file.take(MAX_VALUE.saturating_add(1)).read_to_end(&mut value)?;
    Ok(value)
}

/// Returns the failure for an unreadable path in an exported directory.
pub fn read_failure(path: &Path, e: &io::Error) -> Failure {
    Failure::of(format!("cannot read {}: {e}", path.maybe_quote()))
        .with(Note::fact("nothing was changed"))
}
