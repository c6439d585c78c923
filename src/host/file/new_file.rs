//! Atomic file creation. A file is written without a name (`O_TMPFILE`) where the file system
//! supports that, otherwise under a hidden name, and gets its name when it is complete.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::{io, thread};

use rustix::fs::{AtFlags, CWD, OFlags};

use super::{rename, side_file, xattr};
use crate::host::file::blocks::{copy_range, next_data, reopen, share_blocks};
use crate::host::file::resolve::{file_id, is_at};
use crate::host::file::xattr::POSIX_ACL;
use crate::host::process::procfs::path_of_descriptor;
use crate::host::text::quote::Quotable;

/// A file that is being written, and does not have its final name yet.
pub struct NewFile {
    file: File,
    destination: PathBuf,
    /// The temporary name, if the file has one.
    hidden: Option<PathBuf>,
}

/// The rule for which existing file a new file may replace.
#[derive(Clone, Copy)]
pub enum Replace<'a> {
    /// None: the path must not exist.
    Nothing,
    /// Any file.
    Anything,
    /// Only this file, not one that another process has put there in the meantime.
    This(&'a File),
}

/// Bytes to copy between two progress reports.
const PROGRESS_STEP: u64 = 32 << 20;

/// The reason why a new file does not have its name, or may lose it.
#[derive(Debug)]
pub enum PutError {
    /// The file did not get its name; nothing was changed.
    NotNamed(io::Error),
    /// The file has its name, but the directory could not be synced: a power cut may undo that.
    NotDurable(io::Error),
}

/// The owner and group that a new file could not be given. The source of an [`io::Error`].
#[derive(Debug, thiserror::Error)]
#[error("it belongs to {uid}:{gid}, and this process may not give a new file that owner")]
pub struct OwnerLost {
    /// The user ID of the old file.
    pub uid: u32,
    /// The group ID of the old file.
    pub gid: u32,
}

impl NewFile {
    /// Creates a file, with mode 0600, that will be named `destination`.
    pub fn start(destination: &Path) -> io::Result<NewFile> {
        let (file, hidden) = match create_unnamed(parent_directory(destination))? {
            Some(file) => (file, None),
            None => {
                let hidden = hidden_name(destination)?;
                (create_locked(&hidden)?, Some(hidden))
            }
        };
        Ok(NewFile { file, destination: destination.to_owned(), hidden })
    }

    /// Creates an unnamed file in `directory`, for a destination that [`for_path`](Self::for_path)
    /// sets later. Returns `None` if the file system has no unnamed files.
    pub fn start_unnamed(directory: &Path) -> io::Result<Option<NewFile>> {
        Ok(create_unnamed(directory)?.map(|file| NewFile {
            file,
            destination: PathBuf::new(),
            hidden: None,
        }))
    }

    /// Sets the destination of an unnamed file. It must be on the same file system.
    #[must_use]
    pub fn for_path(mut self, destination: &Path) -> NewFile {
        destination.clone_into(&mut self.destination);
        self
    }

    /// Returns the open file.
    pub fn file(&self) -> &File {
        &self.file
    }

    /// Copies the content of `source`, by reflink where possible. Holes stay holes. `on_progress`
    /// gets the number of bytes copied, and the total.
    pub fn fill(&self, source: &File, on_progress: &mut dyn FnMut(u64, u64)) -> io::Result<()> {
        if share_blocks(&self.file, source) {
            return Ok(());
        }
        let len = source.metadata()?.len();
        self.file.set_len(len)?;
        self.while_syncing(len, on_progress, |on_progress| self.take(source, 0..len, on_progress))?
    }

    /// Runs `write`, which writes about `len` bytes to the file and reports its progress. The disk
    /// writes one part while the next is copied, so the last sync has little to do.
    pub fn while_syncing<T>(
        &self,
        len: u64,
        on_progress: &mut dyn FnMut(u64, u64),
        write: impl FnOnce(&mut dyn FnMut(u64, u64)) -> T,
    ) -> io::Result<T> {
        if len <= PROGRESS_STEP {
            return Ok(write(on_progress));
        }
        thread::scope(|scope| {
            let (part_done, parts) = mpsc::sync_channel(1);
            let sync_parts = move || parts.iter().try_for_each(|()| self.file.sync_data());
            let syncer = thread::Builder::new().spawn_scoped(scope, sync_parts);
            let mut next_part = PROGRESS_STEP;
            let written = write(&mut |done, total| {
                if done >= next_part {
                    next_part = done.saturating_add(PROGRESS_STEP);
                    let _ = part_done.try_send(());
                }
                on_progress(done, total);
            });
            drop(part_done);
            // The kernel reports a failed write to one sync only, so that error must not be lost.
            let synced = match syncer {
                Ok(syncer) => syncer.join().unwrap_or_else(|panic| resume_unwind(panic)),
                Err(_) => Ok(()),
            };
            synced.map(|()| written)
        })
    }

    /// As [`fill`](Self::fill), for one range of bytes.
    pub fn take(
        &self,
        source: &File,
        range: Range<u64>,
        on_progress: &mut dyn FnMut(u64, u64),
    ) -> io::Result<()> {
        let from = reopen(source)?;
        let mut offset = range.start;
        while let Some(Range { start, end }) = next_data(&from, offset, range.end)? {
            offset = end.min(start.saturating_add(PROGRESS_STEP));
            copy_range(&from, &self.file, start, offset)?;
            on_progress(offset, range.end);
        }
        Ok(())
    }

    /// Copies owner, group, mode and ACL from `model`, as far as this user may. The file never
    /// becomes readable for more users than `model` is.
    pub fn copy_permissions_from(&self, model: &File) -> io::Result<()> {
        let model_stat = model.metadata()?;
        let mut mode = model_stat.mode() & 0o777;
        let own_stat = self.file.metadata()?;
        if (own_stat.uid(), own_stat.gid()) != (model_stat.uid(), model_stat.gid()) {
            let chown_result = fchown(&self.file, Some(model_stat.uid()), Some(model_stat.gid()));
            if chown_result.is_err() && fchown(&self.file, None, Some(model_stat.gid())).is_err() {
                // The file has another group, which gets no access. The members of the model's
                // group now count as others, so others get no more than that group had.
                let group_bits = (mode >> 3) & 0o7;
                mode &= 0o700 | group_bits;
            }
        }
        // The file may have inherited a default ACL from its directory.
        let acl_result = match xattr::read(model, POSIX_ACL) {
            Ok(Some(acl)) => xattr::write(&self.file, POSIX_ACL, &acl),
            Err(e) if !xattr::is_unsupported(e) => Err(e),
            _ => xattr::remove(&self.file, POSIX_ACL),
        };
        if acl_result.is_err() {
            // The ACL may grant more than that of the model, so only the owner keeps access.
            mode &= 0o700;
        }
        self.file.set_permissions(fs::Permissions::from_mode(mode))
    }

    /// Verifies that everybody who could open `model` as its owner or through its group can open
    /// this file, after [`copy_permissions_from`](Self::copy_permissions_from).
    ///
    /// # Errors
    /// [`OwnerLost`]; any I/O error.
    pub fn verify_same_owner(&self, model: &File) -> io::Result<()> {
        let (own, model) = (self.file.metadata()?, model.metadata()?);
        let group_has_more = (model.mode() >> 3) & !model.mode() & 0o7 != 0;
        if own.uid() == model.uid() && (own.gid() == model.gid() || !group_has_more) {
            return Ok(());
        }
        let lost = OwnerLost { uid: model.uid(), gid: model.gid() };
        Err(io::Error::new(io::ErrorKind::PermissionDenied, lost))
    }

    /// Names the file as a copy of `source`, with its owner, permissions and modification time. No
    /// existing file is replaced.
    ///
    /// # Errors
    /// [`PutError`]; of kind `AlreadyExists` where there is a file.
    pub fn put_as_copy(self, source: &File) -> Result<(), PutError> {
        self.copy_permissions_from(source).map_err(PutError::NotNamed)?;
        source
            .metadata()
            .and_then(|metadata| metadata.modified())
            .and_then(|time| self.file.set_modified(time))
            .map_err(PutError::NotNamed)?;
        self.put(Replace::Nothing)
    }

    /// Gives the file its name, durably.
    ///
    /// # Errors
    /// [`PutError`]; of kind `AlreadyExists` where there is a file that it may not replace.
    pub fn put(mut self, replace_rule: Replace<'_>) -> Result<(), PutError> {
        self.file.sync_all().map_err(PutError::NotNamed)?;
        self.move_into_place(replace_rule).map_err(PutError::NotNamed)?;
        // The replaced file has the hidden name now, and is removed; `drop` tries again on failure.
        if let Some(hidden) = self.hidden.take()
            && matches!(replace_rule, Replace::This(_))
            && fs::remove_file(&hidden).is_err_and(|e| e.kind() != io::ErrorKind::NotFound)
        {
            self.hidden = Some(hidden);
        }
        File::open(parent_directory(&self.destination))
            .and_then(|directory| directory.sync_all())
            .map_err(PutError::NotDurable)
    }

    /// Moves or links the file to its destination, as `replace_rule` allows.
    fn move_into_place(&mut self, replace_rule: Replace<'_>) -> io::Result<()> {
        if self.hidden.is_none() {
            if let Replace::Nothing = replace_rule {
                return self.link_as(&self.destination);
            }
            let hidden = hidden_name(&self.destination)?;
            remove_stale(&self.destination)?;
            self.link_as(&hidden)?;
            self.hidden = Some(hidden);
        }
        let Some(hidden) = &self.hidden else {
            return Err(io::ErrorKind::NotFound.into());
        };
        match replace_rule {
            Replace::Anything => fs::rename(hidden, &self.destination),
            Replace::This(old) => replace(old, &self.destination, hidden),
            Replace::Nothing => rename::without_replacing(hidden, &self.destination),
        }
    }

    /// Links the unnamed file to `name`, which must not exist.
    fn link_as(&self, name: &Path) -> io::Result<()> {
        let proc_path = path_of_descriptor(&self.file);
        Ok(rustix::fs::linkat(CWD, proc_path, CWD, name, AtFlags::SYMLINK_FOLLOW)?)
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        if let Some(hidden) = &self.hidden {
            let _ = fs::remove_file(hidden);
        }
    }
}

/// Replaces `old` by the file `new`. Another program may put a file there at any moment, so the two
/// paths are exchanged, and the file that comes out is verified to be `old`.
fn replace(old: &File, destination: &Path, new: &Path) -> io::Result<()> {
    let old_id = file_id(&old.metadata()?);
    let is_exchanged = rename::try_exchange(new, destination)?;
    let replaced = if is_exchanged { new } else { destination };
    // The caller takes an error to mean that `destination` is unchanged. So a failure of this call
    // is returned only after the exchange is undone.
    let replaced_id = fs::metadata(replaced).map(|metadata| file_id(&metadata));
    if replaced_id.as_ref().is_ok_and(|id| *id == old_id) {
        if !is_exchanged {
            fs::rename(new, destination)?;
        }
        return Ok(());
    }
    if is_exchanged {
        rename::try_exchange(new, destination)?;
    }
    replaced_id?;
    let what = "another file was put there meanwhile";
    Err(io::Error::new(io::ErrorKind::AlreadyExists, what))
}

/// Creates the directory `partial`, which is renamed when it is complete. A leftover of a killed
/// process is removed first. The directory is locked as long as the returned file is open.
///
/// # Errors
/// [`io::ErrorKind::ResourceBusy`] if another process is writing it; any I/O error.
pub fn create_locked_directory(partial: &Path) -> io::Result<File> {
    loop {
        let is_leftover = match fs::DirBuilder::new().mode(0o700).create(partial) {
            Ok(()) => false,
            Err(e) if e.kind() == io::ErrorKind::AlreadyExists => true,
            Err(e) => return Err(e),
        };
        let mut options = OpenOptions::new();
        options.custom_flags((OFlags::NOFOLLOW | OFlags::DIRECTORY).bits().cast_signed());
        let directory = options.read(true).open(partial)?;
        if !lock(&directory, partial)? {
            continue;
        }
        if !is_leftover {
            return Ok(directory);
        }
        fs::remove_dir_all(partial)?;
    }
}

/// Counts the other hard links of a file. They keep the old content when the file is replaced.
pub fn count_other_links(file: &File) -> u64 {
    file.metadata().map_or(0, |m| m.nlink().saturating_sub(1))
}

/// Creates an unnamed file in `directory`. Returns `None` if the file system does not support that,
/// or if `/proc` is missing, which is needed to name the file later.
#[cfg(target_os = "linux")]
fn create_unnamed(directory: &Path) -> io::Result<Option<File>> {
    use rustix::fs::Mode;
    use rustix::io::Errno;

    if !Path::new("/proc/self/fd").exists() {
        return Ok(None);
    }
    let flags = OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC;
    match rustix::fs::open(directory, flags, Mode::RUSR | Mode::WUSR) {
        Ok(file) => Ok(Some(File::from(file))),
        // Old kernels take the flag for a directory to be written.
        Err(Errno::OPNOTSUPP | Errno::ISDIR | Errno::INVAL | Errno::NOENT) => Ok(None),
        Err(e) => Err(e.into()),
    }
}

#[cfg(not(target_os = "linux"))]
fn create_unnamed(_directory: &Path) -> io::Result<Option<File>> {
    Ok(None)
}

/// Creates and locks the file `hidden`, so that no other process removes it as a leftover.
fn create_locked(hidden: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create_new(true).mode(0o600);
    loop {
        remove_leftover(hidden)?;
        let file = match options.open(hidden) {
            Ok(file) => file,
            Err(e) if e.kind() == io::ErrorKind::AlreadyExists => continue,
            Err(e) => return Err(e),
        };
        if lock(&file, hidden)? {
            return Ok(file);
        }
    }
}

/// Locks the file that was opened by the name `hidden`. Returns `false` if it has lost that name
/// meanwhile.
fn lock(file: &File, hidden: &Path) -> io::Result<bool> {
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => {
            let what = format!("another process is writing {}", hidden.maybe_quote());
            return Err(io::Error::new(io::ErrorKind::ResourceBusy, what));
        }
        // On a file system without locks, concurrent writers are not excluded.
        Err(TryLockError::Error(e)) => log::debug!("{}: {e}", hidden.maybe_quote()),
        Ok(()) => {}
    }
    is_at(file, hidden)
}

/// Removes the temporary file that a killed process may have left next to `destination`.
///
/// # Errors
/// [`io::ErrorKind::ResourceBusy`] if another process is writing it; any I/O error.
pub fn remove_stale(destination: &Path) -> io::Result<()> {
    remove_leftover(&hidden_name(destination)?)
}

/// Removes the file `hidden`, unless another process has it locked.
fn remove_leftover(hidden: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.custom_flags((OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed());
    let opened = match options.read(true).open(hidden) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(()),
        opened => opened,
    };
    // An entry that cannot be opened, such as a symbolic link, is not being written.
    if let Ok(file) = &opened
        && !lock(file, hidden)?
    {
        return Ok(());
    }
    match fs::remove_file(hidden) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => {
            let what = format!("{} is in the way: {e}", hidden.maybe_quote());
            Err(io::Error::new(e.kind(), what))
        }
        _ => Ok(()),
    }
}

fn parent_directory(destination: &Path) -> &Path {
    match destination.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    }
}

/// Returns the temporary name of a new file for `destination`. After an exchange, the replaced file
/// has this name until it is removed.
pub fn hidden_name(destination: &Path) -> io::Result<PathBuf> {
    let name = destination.file_name().ok_or(io::ErrorKind::InvalidInput)?;
    let hidden = side_file::name(".", name, ".boltfs-new");
    Ok(destination.with_file_name(hidden))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hidden_file_belongs_to_one_process_until_that_has_ended() {
        let directory = tempfile::tempdir().unwrap();
        let destination = directory.path().join("db");
        let hidden = hidden_name(&destination).unwrap();
        let file = create_locked(&hidden).unwrap();
        for refused in [create_locked(&hidden).map(drop), remove_stale(&destination)] {
            let e = refused.unwrap_err();
            assert_eq!(e.kind(), io::ErrorKind::ResourceBusy);
            assert!(e.to_string().starts_with("another process is writing /"));
        }
        // As if it was killed.
        drop(file);
        drop(create_locked(&hidden).unwrap());
        remove_stale(&destination).unwrap();
        assert!(!hidden.exists());
        remove_stale(&destination).unwrap();
        fs::create_dir(&hidden).unwrap();
        let e = remove_stale(&destination).unwrap_err().to_string();
        assert!(e.contains("db.boltfs-new is in the way: "), "{e}");
    }

    #[test]
    fn a_destination_that_cannot_be_identified_stays() {
        let directory = tempfile::tempdir().unwrap();
        let destination = directory.path().join("db");
        let old = tempfile::tempfile().unwrap();
        let new = NewFile::start(&destination).unwrap();
        std::os::unix::fs::symlink("missing", &destination).unwrap();

        let result = new.put(Replace::This(&old));
        assert!(matches!(result, Err(PutError::NotNamed(_))));
        assert!(destination.is_symlink());
    }

    #[test]
    fn only_the_file_that_was_meant_is_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let destination = directory.path().join("db");
        let other = directory.path().join("other");
        fs::write(&destination, "old").unwrap();
        let old = File::open(&destination).unwrap();
        let put = |content: &str| {
            let new = NewFile::start(&destination).unwrap();
            fs::write(path_of_descriptor(new.file()), content).unwrap();
            new.put(Replace::This(&old))
        };
        put("new").unwrap();
        assert_eq!(fs::read(&destination).unwrap(), b"new");
        fs::write(&other, "of somebody else").unwrap();
        fs::rename(&other, &destination).unwrap();
        assert!(matches!(put("newer"), Err(PutError::NotNamed(_))));
        assert_eq!(fs::read(&destination).unwrap(), b"of somebody else");
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
    }
}
