//! Renames that need a flag of `renameat2`. NFS, CephFS, 9p and many FUSE file systems reject all
//! flags.

use std::path::Path;
use std::{fs, io};

use rustix::fs::{CWD, RenameFlags};
use rustix::io::Errno;

use super::{private_dir, space};

/// Renames the file or directory `from` to the free name `to`.
///
/// # Errors
/// [`io::ErrorKind::AlreadyExists`] if the name is taken; any I/O error.
pub fn without_replacing(from: &Path, to: &Path) -> io::Result<()> {
    if try_rename(from, to, RenameFlags::NOREPLACE)? {
        return Ok(());
    }
    if !from.is_dir() {
        // A link refuses an existing name as well.
        return match fs::hard_link(from, to) {
            Ok(()) => fs::remove_file(from),
            Err(e) if e.kind() == io::ErrorKind::AlreadyExists => Err(e),
            // File systems without links answer EPERM, ENOSYS, EOPNOTSUPP or even EIO.
            Err(_) => over_placeholder(from, to),
        };
    }
    if to.symlink_metadata().is_ok() {
        return Err(Errno::EXIST.into());
    }
    // If the name is taken meanwhile, nothing is lost: a directory replaces only an empty one.
    fs::rename(from, to)
}

/// Reserves the name `to` with an empty file, and renames the file `from` over it. This is the last
/// resort, because other programs can see the empty file, and a crash can leave it behind.
fn over_placeholder(from: &Path, to: &Path) -> io::Result<()> {
    drop(fs::File::create_new(to)?);
    fs::rename(from, to).inspect_err(|_| {
        // After a failed rename, the name still belongs to the placeholder.
        let _ = fs::remove_file(to);
    })
}

/// Exchanges two entries in one step. Returns `false` if the file system cannot do that.
pub fn try_exchange(one: &Path, other: &Path) -> io::Result<bool> {
    try_rename(one, other, RenameFlags::EXCHANGE)
}

/// Tests whether the file system could exchange `directory` for another one.
pub fn can_exchange(directory: &Path) -> io::Result<bool> {
    if space::is_native(directory) {
        // Only a sandbox can be in the way. This call changes nothing, and asks no file system.
        return try_exchange(directory, directory);
    }
    let probe = private_dir::create(directory.parent().unwrap_or(directory), ".boltfs-probe-")?;
    let (one, other) = (probe.join("one"), probe.join("other"));
    let result = fs::create_dir(&one)
        .and_then(|()| fs::create_dir(&other))
        .and_then(|()| try_exchange(&one, &other));
    let _ = fs::remove_dir_all(&probe);
    result
}

/// Renames with `flags`. Returns `false` if the file system does not support them.
fn try_rename(from: &Path, to: &Path, flags: RenameFlags) -> io::Result<bool> {
    match rustix::fs::renameat_with(CWD, from, CWD, to, flags) {
        Ok(()) => Ok(true),
        Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP) => Ok(false),
        Err(e) => Err(e.into()),
    }
}
