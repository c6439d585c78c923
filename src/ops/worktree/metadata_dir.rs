//! `DIRECTORY/.boltfs`, where an exported directory keeps what is no bucket.
//!
//! It is held open, and its files are reached through it: root may apply a directory that another
//! user can exchange for another one at any moment.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use os_display::Quotable;
use rustix::fs::{AtFlags, Mode, OFlags, openat, renameat, unlinkat};

use crate::host::failure::{Failure, Result};

/// Its name.
pub const DIRECTORY: &str = ".boltfs";
/// The copy of what was exported: a database with these buckets.
pub const BASE: &str = "base";
/// What the directory was made from.
pub const ORIGIN: &str = "origin";

/// The open directory.
pub struct MetadataDir {
    open: OwnedFd,
    path: PathBuf,
}

impl MetadataDir {
    /// Opens that of the exported `directory`.
    ///
    /// # Errors
    /// It has none.
    pub fn of(directory: &Path) -> io::Result<MetadataDir> {
        let path = directory.join(DIRECTORY);
        let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let open = rustix::fs::open(&path, flags, Mode::empty())?;
        Ok(MetadataDir { open, path })
    }

    /// Its path, for messages, and for what cannot be opened without one.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Opens a file to be read. A link is not followed.
    fn open(&self, name: &str) -> io::Result<File> {
        let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        Ok(File::from(openat(&self.open, name, flags, Mode::empty())?))
    }

    /// Reads a file.
    ///
    /// # Errors
    /// What the operating system says, or it is a link.
    pub fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.open(name)?.read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    /// Makes a file, which must not be there.
    ///
    /// # Errors
    /// What the operating system says.
    pub fn create(&self, name: &str) -> io::Result<File> {
        let flags = OFlags::CREATE | OFlags::EXCL | OFlags::RDWR | OFlags::CLOEXEC;
        let mode = Mode::RUSR | Mode::WUSR;
        Ok(File::from(openat(&self.open, name, flags, mode)?))
    }

    /// Puts a file with these bytes in the place of another one, whole or not at all.
    ///
    /// # Errors
    /// What the operating system says.
    pub fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let new = format!("{name}.new");
        self.remove(&new);
        let written = self.create(&new)?.write_all(bytes);
        let replaced = written.and_then(|()| self.rename(&new, name));
        if replaced.is_err() {
            self.remove(&new);
        }
        replaced
    }

    /// As [`MetadataDir::replace`], also on a full disk: the bytes are then written over the old
    /// ones, if they need no more blocks.
    ///
    /// # Errors
    /// What the operating system says.
    pub fn replace_or_overwrite(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        /// No file system has smaller ones that matters here.
        const BLOCK: usize = 512;
        let Err(e) = self.replace(name, bytes) else {
            return Ok(());
        };
        let len = self.open(name)?.metadata()?.len();
        let len = usize::try_from(len).map_err(io::Error::other)?;
        if bytes.len() > len.next_multiple_of(BLOCK) {
            return Err(e);
        }
        let flags = OFlags::WRONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = File::from(openat(&self.open, name, flags, Mode::empty())?);
        // One call, so that a signal does not come between; space at the end means nothing.
        let mut bytes = bytes.to_vec();
        bytes.resize(bytes.len().max(len), b'\n');
        file.write_all_at(&bytes, 0)
    }

    /// Puts a file that is complete in the place of another one.
    ///
    /// # Errors
    /// What the operating system says.
    pub fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        Ok(renameat(&self.open, from, &self.open, to)?)
    }

    /// Removes a file, if it is there.
    pub fn remove(&self, name: &str) {
        let _ = unlinkat(&self.open, name, AtFlags::empty());
    }

    /// Whether this open file is the one with this name, and no link leads to it.
    pub fn has(&self, name: &str, file: &File) -> bool {
        let number = |file: &File| file.metadata().map(|file| (file.dev(), file.ino()));
        let there = self.open(name).and_then(|there| number(&there));
        there.is_ok_and(|there| number(file).is_ok_and(|number| number == there))
    }

    /// Makes sure that this user, or root, has exported the directory. Anybody else could have had
    /// it name a database that is none of his business.
    ///
    /// # Errors
    /// Another user has.
    pub fn verify_owner(&self) -> Result<()> {
        let me = nix::unistd::geteuid().as_raw();
        let files = [ORIGIN, BASE].map(|name| self.open(name));
        let this = self.open.try_clone().map(File::from);
        let all = files.into_iter().chain([this]).flatten();
        let mut owners = all.filter_map(|file| Some(file.metadata().ok()?.uid()));
        let Some(other) = owners.find(|&owner| owner != me && owner != 0) else {
            return Ok(());
        };
        Err(Failure::new(
            format!(
                "{} was exported by user {other}, who decides which database it changes",
                self.path.maybe_quote()
            ),
            format!(
                "Apply it as that user, or read {} and take it over: chown -R {me} {}",
                self.path.join(ORIGIN).maybe_quote(),
                self.path.maybe_quote()
            ),
        ))
    }
}
