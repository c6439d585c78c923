//! `DIRECTORY/.boltfs`, the metadata directory of an export.
//!
//! The metadata files are accessed through a directory file descriptor, because root may apply a
//! directory that another user can replace at any moment.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use os_display::Quotable;
use rustix::fs::{AtFlags, Mode, OFlags, openat, renameat, unlinkat};

use crate::host::failure::{Failure, Result};

/// Name of the metadata directory.
pub const DIRECTORY: &str = ".boltfs";
/// Name of the base copy: a database with the exported buckets.
pub const BASE: &str = "base";
/// Name of the file that records the source database and its state.
pub const ORIGIN: &str = "origin";

/// The open directory.
pub struct MetadataDir {
    fd: OwnedFd,
    path: PathBuf,
}

impl MetadataDir {
    /// Opens the metadata directory of the exported `directory`.
    ///
    /// # Errors
    /// The metadata directory is missing, inaccessible or a symbolic link.
    pub fn open(directory: &Path) -> io::Result<MetadataDir> {
        let path = directory.join(DIRECTORY);
        let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let fd = rustix::fs::open(&path, flags, Mode::empty())?;
        Ok(MetadataDir { fd, path })
    }

    /// Returns the path, for messages and for code that can only open files by path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Opens a file for reading. A symbolic link is not followed.
    fn open_file(&self, name: &str) -> io::Result<File> {
        let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        Ok(File::from(openat(&self.fd, name, flags, Mode::empty())?))
    }

    /// Reads a file.
    ///
    /// # Errors
    /// The file cannot be read, or is a symbolic link.
    pub fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.open_file(name)?.read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    /// Creates a file.
    ///
    /// # Errors
    /// The file exists, or cannot be created.
    pub fn create(&self, name: &str) -> io::Result<File> {
        let flags = OFlags::CREATE | OFlags::EXCL | OFlags::RDWR | OFlags::CLOEXEC;
        let mode = Mode::RUSR | Mode::WUSR;
        Ok(File::from(openat(&self.fd, name, flags, mode)?))
    }

    /// Atomically and durably replaces the content of a file.
    ///
    /// # Errors
    /// The new file cannot be written or renamed.
    pub fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let new = format!("{name}.new");
        self.remove(&new);
        // The file is closed before it is renamed.
        let written = self.create(&new).and_then(|mut file| {
            file.write_all(bytes)?;
            file.sync_data()
        });
        let replaced = written.and_then(|()| self.rename(&new, name));
        if replaced.is_err() {
            self.remove(&new);
        }
        replaced
    }

    /// Like [`MetadataDir::replace`], but on a full disk overwrites the file in place, if that
    /// needs no new block.
    ///
    /// # Errors
    /// The file can be neither replaced nor overwritten.
    pub fn replace_or_overwrite(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        /// The smallest block size of any relevant file system.
        const BLOCK: usize = 512;
        let Err(e) = self.replace(name, bytes) else {
            return Ok(());
        };
        let old_len = self.open_file(name)?.metadata()?.len();
        let old_len = usize::try_from(old_len).map_err(io::Error::other)?;
        if bytes.len() > old_len.next_multiple_of(BLOCK) {
            return Err(e);
        }
        let flags = OFlags::WRONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = File::from(openat(&self.fd, name, flags, Mode::empty())?);
        // One write, so that a signal cannot leave half of it. The padding is JSON white space.
        let mut bytes = bytes.to_vec();
        if bytes.len() < old_len {
            bytes.resize(old_len, b'\n');
        }
        file.write_all_at(&bytes, 0)?;
        file.sync_data()
    }

    /// Durably renames `from` over `to`.
    ///
    /// # Errors
    /// The rename or the sync fails.
    pub fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        renameat(&self.fd, from, &self.fd, to)?;
        Ok(rustix::fs::fsync(&self.fd)?)
    }

    /// Writes all files of the export to disk. One sync for each file would take far longer.
    ///
    /// # Errors
    /// The file system has failed to write a file.
    pub fn sync_file_system(&self) -> io::Result<()> {
        #[cfg(target_os = "linux")]
        rustix::fs::syncfs(&self.fd)?;
        #[cfg(not(target_os = "linux"))]
        rustix::fs::sync();
        Ok(())
    }

    /// Removes a file, if it exists.
    pub fn remove(&self, name: &str) {
        let _ = unlinkat(&self.fd, name, AtFlags::empty());
    }

    /// Returns true if `name` is the open `file` itself, and not a symbolic link to it.
    pub fn is_same_file(&self, name: &str, file: &File) -> bool {
        let file_id = |file: &File| file.metadata().map(|stat| (stat.dev(), stat.ino()));
        let named_id = self.open_file(name).and_then(|named| file_id(&named));
        named_id.is_ok_and(|named_id| file_id(file).is_ok_and(|id| id == named_id))
    }

    /// Verifies that this user or root has exported the directory. Another user could make `origin`
    /// name a database that they are not allowed to write.
    ///
    /// # Errors
    /// Another user owns the directory, `origin` or the base copy.
    pub fn verify_owner(&self) -> Result<()> {
        const ROOT_UID: u32 = 0;
        let own_uid = rustix::process::geteuid().as_raw();
        let files = [ORIGIN, BASE].map(|name| self.open_file(name));
        let directory = self.fd.try_clone().map(File::from);
        let mut owners = files
            .into_iter()
            .chain([directory])
            .flatten()
            .filter_map(|file| Some(file.metadata().ok()?.uid()));
        let Some(other_uid) = owners.find(|&owner| owner != own_uid && owner != ROOT_UID) else {
            return Ok(());
        };
        Err(Failure::new(
            format!(
                "{} was exported by user {other_uid}, who decides which database it changes",
                self.path.maybe_quote()
            ),
            format!(
                "Apply it as that user, or read {} and take it over: chown -R {own_uid} {}",
                self.path.join(ORIGIN).maybe_quote(),
                self.path.maybe_quote()
            ),
        ))
    }
}
