//! Follows a database that is renamed after the unmount.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, io};

use crate::bolt::DbFile;
use crate::host::file::resolve::is_at;
use crate::host::process::procfs;

/// The paths that the database has had since the unmount.
///
/// The methods take the `file` that must be at the database's path. Their caller holds the lock on
/// the commit state, so only one thread follows a rename at a time.
#[derive(Default)]
pub(in crate::store) struct Renames {
    /// The database was still at its path when it was unmounted.
    are_followed: AtomicBool,
    paths: PathList,
}

impl Renames {
    /// Records that the mount has ended. An earlier rename means to keep the old state, as in
    /// `mv db db.bak`. A later one means to put the result in place.
    pub fn note_unmount(&self, file: &DbFile) {
        self.are_followed.store(self.is_in_place(file).unwrap_or(false), Ordering::SeqCst);
    }

    /// Returns the path of the database, if it was renamed after the unmount.
    pub fn new_path(&self) -> Option<&Path> {
        self.paths.last()
    }

    /// Returns true if `file` is at its path, or at the one that it was renamed to after the unmount.
    pub fn find(&self, file: &DbFile) -> io::Result<bool> {
        Ok(self.is_in_place(file)? || self.follow(file))
    }

    /// Adopts the new path of `file`, if it was renamed after the unmount. Returns true if the path has
    /// changed. A deleted file has no path.
    pub fn follow(&self, file: &DbFile) -> bool {
        if !self.are_followed.load(Ordering::SeqCst) {
            return false;
        }
        if self.is_in_place(file).unwrap_or(true) {
            return false;
        }
        let Ok(path) = fs::read_link(procfs::path_of_descriptor(file.file())) else {
            return false;
        };
        if !is_at(file.file(), &path).unwrap_or(false) {
            return false;
        }
        self.paths.push(path);
        true
    }

    /// Returns true if `file` is at the last path that is known.
    fn is_in_place(&self, file: &DbFile) -> io::Result<bool> {
        match self.new_path() {
            Some(path) => is_at(file.file(), path),
            None => file.is_in_place(),
        }
    }
}

/// A list that only grows, so that `Store::path` can lend its paths out.
#[derive(Default)]
struct PathList(OnceLock<Box<(PathBuf, PathList)>>);

impl PathList {
    fn last(&self) -> Option<&Path> {
        let (path, later) = &**self.0.get()?;
        later.last().or(Some(path))
    }

    fn push(&self, path: PathBuf) {
        match self.0.get() {
            Some(first) => first.1.push(path),
            None => drop(self.0.set(Box::new((path, PathList::default())))),
        }
    }
}
