//! The sequence number of a bucket, as an attribute of its directory. A mount shows it so too:
//! whatever copies attributes keeps it.

use std::fs::File;
use std::io;
use std::path::Path;

use os_display::Quotable;
use rustix::fs::{XattrFlags, fsetxattr, lgetxattr};
use rustix::io::Errno;

use crate::host::failure::{Failure, Result};

/// Its name.
pub const SEQUENCE: &str = "user.bbolt.sequence";

/// Gives an exported directory the number of its bucket. On a file system without attributes, only
/// a directory that is moved keeps it.
///
/// # Errors
/// What the operating system says.
pub fn set_number(directory: &File, number: u64) -> io::Result<()> {
    let digits = number.to_string();
    match fsetxattr(directory, SEQUENCE, digits.as_bytes(), XattrFlags::empty()) {
        Ok(()) | Err(Errno::OPNOTSUPP | Errno::PERM | Errno::ACCESS) => Ok(()),
        Err(e) => Err(e.into()),
    }
}

/// The number that a directory has, if it has any.
///
/// # Errors
/// It is no number.
pub fn number_of(directory: &Path) -> Result<Option<u64>> {
    // The longest number has 20 digits.
    let mut digits = [0; 32];
    let digits = match lgetxattr(directory, SEQUENCE, &mut digits[..]) {
        Ok(len) => digits.get(..len).unwrap_or_default(),
        Err(Errno::RANGE) => &[],
        Err(Errno::NODATA | Errno::OPNOTSUPP | Errno::PERM | Errno::ACCESS) => return Ok(None),
        Err(e) => {
            let what = format!("cannot read {}: {e}", directory.maybe_quote());
            return Err(Failure::new(what, "Nothing was changed."));
        }
    };
    let digits = str::from_utf8(digits).ok().map(str::trim_ascii);
    match digits.and_then(|digits| digits.parse().ok()) {
        Some(number) => Ok(Some(number)),
        None => {
            let directory = directory.maybe_quote();
            Err(Failure::new(
                format!("the attribute {SEQUENCE} of {directory} is no number"),
                format!("Nothing was changed. Set it: setfattr -n {SEQUENCE} -v 1 {directory}"),
            ))
        }
    }
}
