//! Bulk-loads a new database. The file gets its name only when it is complete and verified.

use std::path::Path;

use super::spool::Spool;
use crate::bolt::check::Report;
use crate::bolt::writer::{Shape, write_whole};
use crate::bolt::{CommitError, Disk, Error, OpenOptions, Snapshot};
use crate::host::failure::Result;
use crate::host::file::new_file::{PutError, Replace};
use crate::host::terminal::progress::{Phase, Progress};
use crate::store::copy;
use crate::store::proof::prove;
use crate::store::recovery::refuse_if_journal_exists;

/// Creates the database `path` with the content of `spool`. An existing file is never replaced.
///
/// # Errors
/// The file cannot be created, or a journal has edits for an earlier file of that name.
pub fn create(path: &Path, spool: &Spool) -> Result<()> {
    refuse_if_journal_exists(path)?;
    write_database(path, spool).map_err(|e| copy::failed(path, &e))
}

fn write_database(path: &Path, spool: &Spool) -> std::result::Result<(), CommitError> {
    let new = copy::start_empty(path)?;
    let shape = Shape {
        // bbolt also uses the page size of the system.
        page_size: u32::try_from(rustix::param::page_size()).unwrap_or(4096),
        txid: 1,
        fill: 100,
    };
    let buckets = spool.summary.buckets;
    let keys = spool.summary.keys;
    let progress = Progress::shown(path);
    let mut tick = progress.each(Phase::Writing, buckets + keys);
    write_whole(&new.file, shape, spool.root().edits(), &mut tick)?;

    let map = new
        .file
        .map()
        .map_err(|e| Error::io("map the new file", e))?;
    let verify_counts = |_: &Snapshot, report: &Report| {
        let counts = &report.counts;
        if (counts.buckets + counts.inline_buckets, counts.keys) == (buckets, keys) {
            return Ok(());
        }
        Err("the numbers of keys and buckets differ from the input".to_owned())
    };
    let written = Snapshot::open(map, OpenOptions::default())?;
    prove(&written, &verify_counts, &progress)?;
    new.unnamed.put(Replace::Nothing).map_err(|e| {
        let (PutError::NotNamed(e) | PutError::NotDurable(e)) = e;
        Error::io("give the new file its name", e).into()
    })
}
