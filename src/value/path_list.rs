//! Parses the list of paths for `boltfs rm --files-from`.
//!
//! A name is UTF-8 without control characters, so a line ending is never a part of a path. Any other
//! such byte shows that the input is no list of paths, which `rm -f` must not ignore.

use std::borrow::Cow;

use super::encoding::to_plain_utf8;
use crate::host::failure::{Failure, Result};

/// An editor may put this before the first path, but a name can start with it too.
pub const BYTE_ORDER_MARK: char = '\u{feff}';

/// Returns the paths in `list`, each of which ends in `separator`. Blank entries are skipped.
///
/// CRLF, a byte order mark, repeated paths and an empty list are accepted.
pub fn parse(list: &[u8], separator: u8) -> Result<Vec<String>> {
    // PowerShell redirects output as UTF-16.
    let converted = str::from_utf8(list).is_err().then(|| to_plain_utf8(list)).flatten();
    let list = converted.map_or(Cow::Borrowed(list), Cow::Owned);
    let mut paths = Vec::new();
    for (index, entry) in list.split(|&byte| byte == separator).enumerate() {
        match str::from_utf8(entry).map(|text| text.trim_end_matches(['\r', '\n'])) {
            Ok(text) if text.trim_start_matches(BYTE_ORDER_MARK).trim_ascii().is_empty() => {}
            Ok(text) if !text.contains(char::is_control) => paths.push(text.to_owned()),
            _ => return Err(invalid_entry(index + 1, entry)),
        }
    }
    Ok(paths)
}

fn invalid_entry(number: usize, entry: &[u8]) -> Failure {
    let (fault, next) = if entry.contains(&0) {
        ("has a zero byte", "if zero bytes separate the paths, add -0")
    } else if entry.contains(&b'\n') {
        ("has several lines", "if each line is a path, leave out -0")
    } else {
        ("is not printable UTF-8", "give paths as `boltfs ls` prints them")
    };
    Failure::new(format!("entry {number} of the list {fault}"), next)
}
