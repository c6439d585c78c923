//! Writes all content of a database as JSON Lines, in key order. Memory use grows only with the
//! depth of the buckets.

use std::io::{self, Write};
use std::path::Path;

use os_display::Quotable;

use crate::bolt::{self, Snapshot};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::progress::Progress;
use crate::open::Opened;
use crate::store::lost_writes;
use crate::view::dump::{path, write};
use crate::view::name::Parent;

/// The reason why a dump ended before its last line.
#[derive(Debug, thiserror::Error)]
pub enum DumpError {
    /// The database cannot be read.
    #[error(transparent)]
    Read(#[from] bolt::Error),
    /// The output cannot be written.
    #[error(transparent)]
    Write(#[from] io::Error),
}

/// Checks the database at `path` before it is dumped. A cursor alone would miss a stale page.
///
/// # Errors
/// Content is damaged.
pub fn examine(path: &Path, opened: &Opened) -> Result<()> {
    let progress = Progress::shown(path);
    let examination =
        lost_writes::examine_checked(&opened.snapshot, opened.check(&progress), &progress);
    if examination.is_tree_damaged() {
        let first = examination.report.findings.iter().next();
        let first = first.map(|first| format!("{}: {}", first.place, first.text));
        return Err(damage_failure(path, &first.unwrap_or_default()));
    }
    // The application itself may have caused a hint, so it is only a warning, as in `boltfs check`.
    if let Some(hint) = examination.hints.first() {
        let shown = path.maybe_quote();
        let place = &hint.place;
        let text = &hint.text;
        log::warn!("{place}: {text}. Details: boltfs check {shown}");
    }
    Ok(())
}

/// Returns the failure for a database whose content cannot be read in full.
pub fn damage_failure(path: &Path, why: &str) -> Failure {
    let shown = path.maybe_quote();
    Failure::new(
        format!("{shown} is damaged, so a dump would be incomplete: {why}"),
        format!("Salvage it, and dump the result: boltfs salvage {shown} saved.db"),
    )
}

/// Writes the dump of `state`, which has passed [`examine`], and flushes `out`.
///
/// # Errors
/// A read or a write fails. The dump then lacks its last line.
pub fn dump(state: &Snapshot, out: &mut impl Write) -> std::result::Result<(), DumpError> {
    write::start(out)?;
    let mut path = Vec::new();
    // The buckets from the root down, each with its cursor and the length of its path.
    let mut stack = vec![(state.root().iter(), 0)];
    while let Some((cursor, len)) = stack.last_mut() {
        let Some(element) = cursor.next().transpose()? else {
            stack.pop();
            continue;
        };
        path.truncate(*len);
        let at_root = path.is_empty();
        if !at_root {
            path.push(b'/');
        }
        path::push_name(&mut path, element.key, Parent::root_if(at_root));
        if element.is_bucket() {
            let bucket = state.bucket(state.bucket_ref(&element)?);
            write::bucket(out, &path, bucket.sequence())?;
            stack.push((bucket.iter(), path.len()));
        } else {
            write::key(out, &path, element.value)?;
        }
        // Bytes that another program has cut off read as zeros.
        if state.map().has_lost_any() {
            return Err(bolt::Error::lost().into());
        }
    }
    write::end(out)?;
    Ok(out.flush()?)
}
