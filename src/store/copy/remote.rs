//! Copies a database from a network or FUSE file system.
//!
//! There, the lock of an application on another machine need not show, the page cache hides its
//! commits, and its writes may arrive in any order. So the walk of [`live`](crate::bolt::live)
//! proves nothing, and only an idle database is copied. The file is read twice past the page cache,
//! and the copy counts only if both reads gave the same bytes. The meta pages come first in each
//! read, and a transaction ID never recurs. So no commit has ended during the first read.

use std::fs::File;
use std::io;
use std::path::Path;

use super::mirror::{self, Mirror, Sink};
use crate::bolt::Error;
use crate::host::failure::Failure;
use crate::host::file::blocks::open_uncached;
use crate::host::text::quote::Quotable;

/// The result of [`copy`].
pub(super) enum Reads {
    /// Both reads gave the same file, of this length.
    Same { len: u64 },
    /// The file has changed, and the copy is undefined.
    Differ,
}

/// Passes the content of `file` to `sink`, and compares it with a second read.
pub(super) fn copy(file: &File, sink: &mut Sink<'_>) -> Result<Reads, Error> {
    let mut mirror = Mirror::default();
    let len = read(file, &mut mirror, sink)?;
    if has_changed(file, &mut mirror, len)? { Ok(Reads::Differ) } else { Ok(Reads::Same { len }) }
}

/// Each read has its own descriptor: a client can keep a buffer for each open file.
fn read(file: &File, mirror: &mut Mirror, sink: &mut Sink<'_>) -> Result<u64, Error> {
    let file = open_uncached(file).map_err(|e| Error::io("read the database", e))?;
    mirror::read_all(&file, &mut |offset, bytes| mirror.update(offset, bytes, sink))
}

fn has_changed(file: &File, mirror: &mut Mirror, len: u64) -> Result<bool, Error> {
    let mut has_changed = false;
    let result = read(file, mirror, &mut |_, _| {
        has_changed = true;
        // Ends the read.
        Err(Error::io("compare", io::ErrorKind::Interrupted.into()))
    });
    if has_changed { Ok(true) } else { Ok(result? != len) }
}

/// Returns the refusal for a database that is locked, or has changed.
pub(super) fn in_use_failure(path: &Path) -> Failure {
    let what = format!(
        "{} is in use, and its file system may show old and new pages side by side",
        path.maybe_quote()
    );
    Failure::new(what, "stop its application first, or copy it on the machine that has its disk")
}
