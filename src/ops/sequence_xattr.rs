//! The sequence of a bucket as an extended attribute of its exported directory, as in a mount.
//! Tools that copy extended attributes preserve it.

use std::fs::{File, ReadDir};
use std::io;
use std::path::Path;

use rustix::fs::{XattrFlags, fsetxattr, lgetxattr, lsetxattr, setxattr};
use rustix::io::Errno;

use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::value::dump::path::decode_name;
use crate::value::ids;
use crate::value::name::Parent;

/// Name of the attribute.
pub const SEQUENCE: &str = "user.bbolt.sequence";

/// Sets the attribute. On a file system without extended attributes this does nothing; the sequence
/// then survives a move of the directory, but not a copy.
pub fn write_sequence(directory: &File, number: u64) -> io::Result<()> {
    let digits = number.to_string();
    match fsetxattr(directory, SEQUENCE, digits.as_bytes(), XattrFlags::empty()) {
        Ok(()) | Err(Errno::OPNOTSUPP | Errno::PERM | Errno::ACCESS) => Ok(()),
        Err(e) => Err(e.into()),
    }
}

/// Sets the attribute on behalf of the user, who must learn of any failure.
pub fn set_sequence(directory: &Path, number: u64) -> io::Result<()> {
    Ok(setxattr(directory, SEQUENCE, number.to_string().as_bytes(), XattrFlags::empty())?)
}

/// Returns the highest ID among `entries` that a bucket at `sequence` would still assign, or 0.
pub fn highest_id_above(sequence: u64, entries: ReadDir) -> io::Result<u64> {
    let mut highest_id = 0;
    for entry in entries {
        // A number of `--int` is read as decimal text, which is the same ID.
        if let Ok(key) = decode_name(&entry?.file_name().to_string_lossy(), Parent::Other)
            && let Some(id) = ids::ahead_of(sequence, &key)
        {
            highest_id = highest_id.max(id);
        }
    }
    Ok(highest_id)
}

/// Replaces the attribute, if `directory` has it.
pub fn update_sequence(directory: &Path, number: u64) -> io::Result<()> {
    match lsetxattr(directory, SEQUENCE, number.to_string().as_bytes(), XattrFlags::REPLACE) {
        Ok(()) | Err(Errno::NODATA | Errno::OPNOTSUPP) => Ok(()),
        Err(e) => Err(e.into()),
    }
}

/// Returns the sequence of a directory, if it has the attribute.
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
