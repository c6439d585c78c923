//! Stages the value of a line.

use std::sync::Arc;

use crate::fs::overlay::Ino;
use crate::fs::vfs::{self, Vfs};
use crate::value::dump::shown::LineValue;

/// Stages `value` at `key` of `dir`.
pub(super) fn put(vfs: &Vfs, dir: Ino, key: &[u8], value: LineValue) -> vfs::Result<()> {
    let file = vfs.put_key(dir, key, Arc::new(value.bytes.into()))?;
    if value.is_shown { vfs.mark_as_shown(file) } else { Ok(()) }
}
