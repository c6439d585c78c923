//! The sequence of a bucket as an extended attribute of its exported directory, as in a mount.
//! Tools that copy extended attributes preserve it.

use std::fs::File;
use std::io;
use std::path::Path;

use rustix::fs::{XattrFlags, fsetxattr, lgetxattr, lsetxattr};
use rustix::io::Errno;

use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;

/// Name of the attribute.
pub const SEQUENCE: &str = "user.bbolt.sequence";

/// Sets the attribute. On a file system without extended attributes this does nothing; the sequence
/// then survives a move of the directory, but not a copy.
///
/// # Errors
/// `fsetxattr` fails for another reason than missing support or permission.
pub fn write_sequence(directory: &File, number: u64) -> io::Result<()> {
    let digits = number.to_string();
    match fsetxattr(directory, SEQUENCE, digits.as_bytes(), XattrFlags::empty()) {
        Ok(()) | Err(Errno::OPNOTSUPP | Errno::PERM | Errno::ACCESS) => Ok(()),
        Err(e) => Err(e.into()),
    }
}

/// Replaces the attribute, if `directory` has it.
///
/// # Errors
/// `lsetxattr` fails for another reason.
pub fn update_sequence(directory: &Path, number: u64) -> io::Result<()> {
    match lsetxattr(directory, SEQUENCE, number.to_string().as_bytes(), XattrFlags::REPLACE) {
        Ok(()) | Err(Errno::NODATA | Errno::OPNOTSUPP) => Ok(()),
        Err(e) => Err(e.into()),
    }
}

/// Returns the sequence of a directory, if it has the attribute.
///
/// # Errors
/// The attribute cannot be read, or is not a number.
pub fn read_sequence(directory: &Path) -> Result<Option<u64>> {
    // The longest number has 20 digits.
    let mut digits = [0; 32];
    let digits = match lgetxattr(directory, SEQUENCE, &mut digits[..]) {
        Ok(len) => digits.get(..len).unwrap_or_default(),
        Err(Errno::RANGE) => &[],
        Err(Errno::NODATA | Errno::OPNOTSUPP | Errno::PERM | Errno::ACCESS) => return Ok(None),
        Err(e) => {
            let what = format!("cannot read {}: {e}", directory.maybe_quote());
            return Err(Failure::new(what, Note::fact("nothing was changed")));
        }
    };
    let digits = str::from_utf8(digits).ok().map(str::trim_ascii);
    match digits.and_then(|digits| digits.parse().ok()) {
        Some(number) => Ok(Some(number)),
        None => {
            let directory = directory.maybe_quote();
            Err(Failure::new(
                format!("the attribute {SEQUENCE} of {directory} is not a number"),
                Note::hint("set it").run(format!("setfattr -n {SEQUENCE} -v NUMBER {directory}")),
            ))
        }
    }
}
