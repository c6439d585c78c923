//! The readings of an operand that is no etcd key: the paths that its usual spellings lead to.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use super::path::resolve_etcd_key;
use super::spelling::{self, Reading, Readings, Spellings};
use crate::fs::store::Store;
use crate::host::failure::{Failure, Result};
use crate::host::text::quote::Quotable;

/// Returns the readings of `typed` with the usual spellings, unless it is an etcd key.
pub fn readings(store: &Store, typed: &OsStr) -> Option<Readings> {
    let is_etcd_key = resolve_etcd_key(store, typed) != typed;
    (!is_etcd_key).then(|| spelling::read(&store.vfs(), typed.as_bytes(), Spellings::Usual))
}

/// Returns the reading of `typed` whose spellings lead further than `typed` does as a path.
///
/// # Errors
/// There are several.
pub fn sole_spelling(store: &Store, typed: &OsStr) -> Result<Option<Reading>> {
    let Some(Readings { exact: None, mut spelled }) = readings(store, typed) else {
        return Ok(None);
    };
    if spelled.len() > 1 {
        let what = format!("{} spells {}", typed.maybe_quote(), shown_paths(&spelled, " and "));
        return Err(Failure::new(what, "give one of these paths"));
    }
    Ok(spelled.pop())
}

/// Returns the paths of `readings` for a message.
pub fn shown_paths(readings: &[Reading], separator: &str) -> String {
    let paths = readings.iter().map(|reading| OsStr::from_bytes(&reading.path).maybe_quote());
    paths.map(|path| path.to_string()).collect::<Vec<_>>().join(separator)
}
