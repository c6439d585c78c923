//! A file that comes into being whole, or not at all: without a name while it is written, where
//! the file system can do that, and under a hidden one otherwise.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use os_display::Quotable;
use rustix::fs::{AtFlags, CWD, RenameFlags, SeekFrom};
use rustix::io::Errno;

use crate::host::file::xattr::{self, ACCESS_LIST};
use crate::host::process::procfs::path_of_descriptor;
use crate::view::side_file;

/// A file on its way to its place.
pub struct NewFile {
    file: File,
    place: PathBuf,
    /// The hidden name that it has meanwhile.
    hidden: Option<PathBuf>,
}

/// What a new file may take the place of.
#[derive(Clone, Copy)]
pub enum Replace<'a> {
    /// Of nothing: the place must be free.
    Nothing,
    /// Of whatever is there.
    Anything,
    /// Of this file, and of no other one that was put there meanwhile.
    This(&'a File),
}

/// Bytes that are copied before somebody is told of it.
const PART: u64 = 32 << 20;

/// Why a file is not in its place, or may not be.
#[derive(Debug)]
pub enum PutError {
    /// It is not; nothing was changed.
    Not(io::Error),
    /// It is, and the file system does not say that it will be after a power cut.
    Unknown(io::Error),
}

impl NewFile {
    /// Starts a file that is to stand at `place`, for nobody else to read yet.
    ///
    /// # Errors
    /// What the operating system says.
    pub fn start(place: &Path) -> io::Result<NewFile> {
        let (file, hidden) = match without_name(directory(place))? {
            Some(file) => (file, None),
            None => {
                let hidden = hidden_name(place)?;
                (locked(&hidden)?, Some(hidden))
            }
        };
        Ok(NewFile {
            file,
            place: place.to_owned(),
            hidden,
        })
    }

    /// The file.
    pub fn file(&self) -> &File {
        &self.file
    }

    /// Fills it with the content of `source`, sharing its blocks where the file system can. Holes
    /// stay holes. `each` is told how many bytes of how many are copied.
    ///
    /// # Errors
    /// What the operating system says.
    pub fn fill(&self, source: &File, each: &mut dyn FnMut(u64, u64)) -> io::Result<()> {
        if share_blocks(&self.file, source) {
            return Ok(());
        }
        let len = source.metadata()?.len();
        self.file.set_len(len)?;
        self.take(source, 0..len, each)
    }

    /// As [`fill`](Self::fill), but takes only these bytes.
    ///
    /// # Errors
    /// As there.
    pub fn take(
        &self,
        source: &File,
        range: Range<u64>,
        each: &mut dyn FnMut(u64, u64),
    ) -> io::Result<()> {
        let from = opened_anew(source)?;
        let mut at = range.start;
        while let Some((start, end)) = next_data(&from, at, range.end)? {
            at = end.min(start.saturating_add(PART));
            copy_range(&from, &self.file, start, at)?;
            each(at, range.end);
        }
        Ok(())
    }

    /// Gives it owner, group, permissions and access list of `model`, as far as this user can. It
    /// is never more readable than that.
    ///
    /// # Errors
    /// What the operating system says.
    pub fn look_like(&self, model: &File) -> io::Result<()> {
        let wanted = model.metadata()?;
        let mut mode = wanted.mode() & 0o777;
        let mine = self.file.metadata()?;
        if (mine.uid(), mine.gid()) != (wanted.uid(), wanted.gid()) {
            let owner = fchown(&self.file, Some(wanted.uid()), Some(wanted.gid()));
            if owner.is_err() && fchown(&self.file, None, Some(wanted.gid())).is_err() {
                // Those of another group, and those who are no longer kept out with the group.
                let group = mode >> 3 & 7;
                mode &= 0o700 | group;
            }
        }
        // A directory can have given it an access list of its own.
        let copied = match xattr::read(model, ACCESS_LIST) {
            Ok(Some(list)) => xattr::write(&self.file, ACCESS_LIST, &list),
            Err(e) if !xattr::is_unsupported(e) => Err(e),
            _ => xattr::remove(&self.file, ACCESS_LIST),
        };
        if copied.is_err() {
            mode &= 0o700;
        }
        self.file.set_permissions(fs::Permissions::from_mode(mode))
    }

    /// Puts it in its place as a copy of `source`, with its owner, permissions and time. Nothing is
    /// replaced.
    ///
    /// # Errors
    /// [`PutError`]; of kind `AlreadyExists` where there is a file.
    pub fn put_as_copy(self, source: &File) -> Result<(), PutError> {
        self.look_like(source).map_err(PutError::Not)?;
        let changed = source.metadata().and_then(|metadata| metadata.modified());
        let changed = changed.and_then(|time| self.file.set_modified(time));
        changed.map_err(PutError::Not)?;
        self.put(Replace::Nothing)
    }

    /// Puts it in its place, durably.
    ///
    /// # Errors
    /// [`PutError`]; of kind `AlreadyExists` where there is a file that it may not replace.
    pub fn put(mut self, over: Replace<'_>) -> Result<(), PutError> {
        self.file.sync_all().map_err(PutError::Not)?;
        self.link(over).map_err(PutError::Not)?;
        // What took the hidden name in exchange is removed; if that fails, once more by `drop`.
        let hidden = self.hidden.take();
        self.hidden = hidden.filter(|hidden| {
            matches!(over, Replace::This(_)) && fs::remove_file(hidden).is_err_and(is_there)
        });
        File::open(directory(&self.place))
            .and_then(|directory| directory.sync_all())
            .map_err(PutError::Unknown)
    }

    fn link(&mut self, over: Replace<'_>) -> io::Result<()> {
        if self.hidden.is_none() {
            if let Replace::Nothing = over {
                return self.name(&self.place);
            }
            let hidden = hidden_name(&self.place)?;
            remove_stale(&self.place)?;
            self.name(&hidden)?;
            self.hidden = Some(hidden);
        }
        let Some(hidden) = &self.hidden else {
            return Err(io::ErrorKind::NotFound.into());
        };
        match over {
            Replace::Anything => fs::rename(hidden, &self.place),
            Replace::This(old) => replace(old, &self.place, hidden),
            Replace::Nothing => match rename(hidden, &self.place, RenameFlags::NOREPLACE)? {
                true => Ok(()),
                // A link refuses an existing name as well.
                false => {
                    fs::hard_link(hidden, &self.place)?;
                    fs::remove_file(hidden)
                }
            },
        }
    }

    /// Gives the file without a name this one, which must be free.
    fn name(&self, name: &Path) -> io::Result<()> {
        let own = path_of_descriptor(&self.file);
        Ok(rustix::fs::linkat(
            CWD,
            own,
            CWD,
            name,
            AtFlags::SYMLINK_FOLLOW,
        )?)
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        if let Some(hidden) = &self.hidden {
            let _ = fs::remove_file(hidden);
        }
    }
}

fn is_there(e: io::Error) -> bool {
    e.kind() != io::ErrorKind::NotFound
}

/// Renames as `flags` say. Returns `false` if the file system does not know them.
fn rename(from: &Path, to: &Path, flags: RenameFlags) -> io::Result<bool> {
    match rustix::fs::renameat_with(CWD, from, CWD, to, flags) {
        Ok(()) => Ok(true),
        Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP) => Ok(false),
        Err(e) => Err(e.into()),
    }
}

/// Puts the file `new` in the place of `old`. Another program may put a file there at any moment:
/// so the two are exchanged, and what has come out is looked at.
fn replace(old: &File, place: &Path, new: &Path) -> io::Result<()> {
    let is_old =
        |path| Ok::<_, io::Error>(number(&fs::metadata(path)?) == number(&old.metadata()?));
    let is_exchanged = rename(new, place, RenameFlags::EXCHANGE)?;
    if is_old(if is_exchanged { new } else { place })? {
        return match is_exchanged {
            true => Ok(()),
            false => fs::rename(new, place),
        };
    }
    if is_exchanged {
        rename(new, place, RenameFlags::EXCHANGE)?;
    }
    let what = "another file was put there meanwhile";
    Err(io::Error::new(io::ErrorKind::AlreadyExists, what))
}

/// What tells a file from all others.
fn number(metadata: &fs::Metadata) -> (u64, u64) {
    (metadata.dev(), metadata.ino())
}

/// Makes the directory `partial`, which is to have another name when it is complete. One that a
/// killed process has left is removed. It is locked as long as the returned file is open.
///
/// # Errors
/// [`io::ErrorKind::ResourceBusy`] if another process is writing it; what the operating system
/// says.
pub fn directory_to_fill(partial: &Path) -> io::Result<File> {
    loop {
        match fs::DirBuilder::new().mode(0o700).create(partial) {
            Err(e) if e.kind() != io::ErrorKind::AlreadyExists => return Err(e),
            made => {
                let mut options = OpenOptions::new();
                options.custom_flags(libc::O_NOFOLLOW | libc::O_DIRECTORY);
                let directory = options.read(true).open(partial)?;
                match (lock(&directory, partial)?, made) {
                    (true, Ok(())) => return Ok(directory),
                    (true, Err(_)) => fs::remove_dir_all(partial)?,
                    (false, _) => {}
                }
            }
        }
    }
}

/// Number of names (hard links) that a file has beside the one that it was opened by. A new file
/// that takes its place does not have them.
pub fn other_names(file: &File) -> u64 {
    file.metadata().map_or(0, |m| m.nlink().saturating_sub(1))
}

/// The next bytes of `file` from `at` on, before `len`, that are not in a hole.
///
/// # Errors
/// What the operating system says.
pub fn next_data(file: &File, at: u64, len: u64) -> io::Result<Option<(u64, u64)>> {
    if at >= len {
        return Ok(None);
    }
    let start = match rustix::fs::seek(file, SeekFrom::Data(at)) {
        Ok(start) => start,
        // Nothing but a hole is left.
        Err(Errno::NXIO) => return Ok(None),
        // This file system does not know of holes. If its disk fails, who reads is told.
        Err(_) => return Ok(Some((at, len))),
    };
    let end = rustix::fs::seek(file, SeekFrom::Hole(start))?;
    Ok((start < len).then_some((start, end.min(len))))
}

/// Copies the bytes from `start` to before `end` to the same place.
fn copy_range(from: &File, to: &File, start: u64, end: u64) -> io::Result<()> {
    let mut from = from;
    let mut to = to;
    from.seek(io::SeekFrom::Start(start))?;
    to.seek(io::SeekFrom::Start(start))?;
    // Lets the kernel copy where it can. A file that is cut meanwhile has fewer bytes.
    io::copy(&mut from.take(end - start), &mut to)?;
    Ok(())
}

/// Makes a file without a name in `directory`; `None` if its file system cannot do that, or if it
/// could not get a name later, which takes `/proc`.
#[cfg(target_os = "linux")]
fn without_name(directory: &Path) -> io::Result<Option<File>> {
    use rustix::fs::{Mode, OFlags};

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
fn without_name(_directory: &Path) -> io::Result<Option<File>> {
    Ok(None)
}

/// Has `to` share all blocks of `from`. Returns `false` if their file system cannot do that.
#[cfg(target_os = "linux")]
pub fn share_blocks(to: &File, from: &File) -> bool {
    rustix::fs::ioctl_ficlone(to, from).is_ok()
}

/// Only Linux shares the blocks of files that are open.
#[cfg(not(target_os = "linux"))]
pub fn share_blocks(_to: &File, _from: &File) -> bool {
    false
}

/// The same file with a position of its own, even if its name is gone.
#[cfg(target_os = "linux")]
fn opened_anew(file: &File) -> io::Result<File> {
    match File::open(path_of_descriptor(file)) {
        // Without /proc they share the position, which only one thread uses here.
        Err(e) if e.kind() == io::ErrorKind::NotFound => file.try_clone(),
        opened => opened,
    }
}

/// The same file. It shares its position, which only one thread uses here.
#[cfg(not(target_os = "linux"))]
fn opened_anew(file: &File) -> io::Result<File> {
    file.try_clone()
}

/// Makes the file `hidden`, locked: nobody takes it for one that a killed process has left.
fn locked(hidden: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create_new(true).mode(0o600);
    loop {
        remove_left(hidden)?;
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
        // A file system without locks: there two at a time are not kept apart.
        Err(TryLockError::Error(e)) => log::debug!("{}: {e}", hidden.maybe_quote()),
        Ok(()) => {}
    }
    match fs::symlink_metadata(hidden) {
        Ok(there) => Ok(number(&there) == number(&file.metadata()?)),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(e) => Err(e),
    }
}

/// Removes what a process that was killed may have left beside `place`.
///
/// # Errors
/// [`io::ErrorKind::ResourceBusy`] if another process is writing it; what the operating system
/// says.
pub fn remove_stale(place: &Path) -> io::Result<()> {
    remove_left(&hidden_name(place)?)
}

fn remove_left(hidden: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK);
    let opened = match options.read(true).open(hidden) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(()),
        opened => opened,
    };
    // What cannot be opened, such as a link, nobody is writing.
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

fn directory(place: &Path) -> &Path {
    match place.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    }
}

/// Returns the name that a new file for `place`, and then the replaced file, has for a moment.
pub fn hidden_name(place: &Path) -> io::Result<PathBuf> {
    let name = place.file_name().ok_or(io::ErrorKind::InvalidInput)?;
    let hidden = side_file::name(".", name, ".boltfs-new");
    Ok(place.with_file_name(hidden))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hidden_file_belongs_to_one_process_until_that_has_ended() {
        let directory = std::env::temp_dir().join(format!("boltfs-hidden-{}", std::process::id()));
        fs::create_dir_all(&directory).unwrap();
        let place = directory.join("db");
        let hidden = hidden_name(&place).unwrap();
        let file = locked(&hidden).unwrap();
        for refused in [locked(&hidden).map(drop), remove_stale(&place)] {
            let e = refused.unwrap_err();
            assert_eq!(e.kind(), io::ErrorKind::ResourceBusy);
            assert!(e.to_string().starts_with("another process is writing /"));
        }
        // As if it was killed.
        drop(file);
        drop(locked(&hidden).unwrap());
        remove_stale(&place).unwrap();
        assert!(!hidden.exists());
        remove_stale(&place).unwrap();
        fs::create_dir(&hidden).unwrap();
        let e = remove_stale(&place).unwrap_err().to_string();
        assert!(e.contains("db.boltfs-new is in the way: "), "{e}");
        fs::remove_dir_all(&directory).unwrap();
    }

    #[test]
    fn only_the_file_that_was_meant_is_replaced() {
        let directory = std::env::temp_dir().join(format!("boltfs-over-{}", std::process::id()));
        fs::create_dir_all(&directory).unwrap();
        let (place, other) = (directory.join("db"), directory.join("other"));
        fs::write(&place, "old").unwrap();
        let old = File::open(&place).unwrap();
        let put = |content: &str| {
            let new = NewFile::start(&place).unwrap();
            fs::write(path_of_descriptor(new.file()), content).unwrap();
            new.put(Replace::This(&old))
        };
        put("new").unwrap();
        assert_eq!(fs::read(&place).unwrap(), b"new");
        fs::write(&other, "of somebody else").unwrap();
        fs::rename(&other, &place).unwrap();
        assert!(matches!(put("newer"), Err(PutError::Not(_))));
        assert_eq!(fs::read(&place).unwrap(), b"of somebody else");
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
        fs::remove_dir_all(&directory).unwrap();
    }
}
