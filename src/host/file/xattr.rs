//! Extended attributes of files. Not every file system has them.

use std::fs::File;
use std::path::Path;

use rustix::fs::XattrFlags;
use rustix::io::Errno;

/// Longest extended attribute, in bytes (linux/limits.h).
const MAX_VALUE_LEN: usize = 64 << 10;

/// The extended attribute that holds the POSIX ACL.
pub const POSIX_ACL: &str = "system.posix_acl_access";

/// The errno for a missing attribute.
#[cfg(not(target_vendor = "apple"))]
const ABSENT: Errno = Errno::NODATA;
#[cfg(target_vendor = "apple")]
const ABSENT: Errno = Errno::NOATTR;

/// Returns the attribute `name` of `file`; `None` if it has none.
///
/// # Errors
/// [`is_unsupported`], or any other errno.
pub fn read(file: &File, name: &str) -> Result<Option<Vec<u8>>, Errno> {
    read_with(|buffer| rustix::fs::fgetxattr(file, name, buffer))
}

/// Returns the attribute `name` of the file at `path`, which need not be readable.
///
/// # Errors
/// The same errors as [`read`].
pub fn read_at(path: &Path, name: &str) -> Result<Option<Vec<u8>>, Errno> {
    read_with(|buffer| rustix::fs::getxattr(path, name, buffer))
}

fn read_with(
    get: impl FnOnce(&mut [u8]) -> Result<usize, Errno>,
) -> Result<Option<Vec<u8>>, Errno> {
    let mut value = vec![0; MAX_VALUE_LEN];
    match get(&mut value) {
        Ok(length) => {
            value.truncate(length);
            Ok(Some(value))
        }
        Err(ABSENT) => Ok(None),
        Err(e) => Err(e),
    }
}

/// Gives `file` an attribute.
///
/// # Errors
/// [`is_unsupported`], or any other errno.
pub fn write(file: &File, name: &str, value: &[u8]) -> Result<(), Errno> {
    rustix::fs::fsetxattr(file, name, value, XattrFlags::empty())
}

/// Removes an attribute, if it is there.
pub fn remove(file: &File, name: &str) -> Result<(), Errno> {
    match rustix::fs::fremovexattr(file, name) {
        Err(e) if e == ABSENT || is_unsupported(e) => Ok(()),
        other => other,
    }
}

/// Copies the attributes of `from` other than its ACL, as far as this user may. Returns those that
/// could not be copied, with the reason.
pub fn copy_others(from: &File, to: &File) -> Vec<(String, Errno)> {
    let mut names = vec![0; MAX_VALUE_LEN];
    let length = rustix::fs::flistxattr(from, &mut names[..]).unwrap_or(0);
    names.truncate(length);
    let names = names.split(|&byte| byte == 0).filter_map(|name| std::str::from_utf8(name).ok());
    // Signatures (IMA, EVM) of the old content would be wrong.
    let is_wanted = |name: &&str| {
        !name.is_empty() && ![POSIX_ACL, "security.ima", "security.evm"].contains(name)
    };
    let mut failed = Vec::new();
    for name in names.filter(is_wanted) {
        let Ok(Some(value)) = read(from, name) else {
            continue;
        };
        let is_copied = read(to, name).is_ok_and(|there| there.as_deref() == Some(&value));
        if !is_copied && let Err(e) = write(to, name, &value) {
            failed.push((name.to_owned(), e));
        }
    }
    failed
}

/// Returns true if the error means that the file system has no extended attributes.
pub fn is_unsupported(e: Errno) -> bool {
    e == Errno::OPNOTSUPP || e == Errno::NOTSUP
}
