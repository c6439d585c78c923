//! Bulk-loads a new database. The file gets its name only when it is complete and verified.

use std::path::Path;

use super::spool::Spool;
use crate::bolt::check::Report;
use crate::bolt::writer::{Shape, write_whole};
use crate::bolt::{CommitError, Snapshot};
use crate::fs::commit::proof::VerifyingDisk;
use crate::fs::commit::write::{Target, write};
use crate::fs::copy;
use crate::fs::recovery::refuse_if_journal_exists;
use crate::host::failure::Result;
use crate::host::terminal::progress::{Phase, Progress};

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
    let verify_counts = |_: &Snapshot, report: &Report| {
        let counts = &report.counts;
        if (counts.buckets + counts.inline_buckets, counts.keys) == (buckets, keys) {
            return Ok(());
        }
        Err("the numbers of keys and buckets differ from the input".to_owned())
    };
    write(Target::New(new), &progress, |file| {
        let disk = VerifyingDisk::empty(file, &verify_counts, &progress);
        let meta = write_whole(&disk, shape, spool.root().edits(), &mut tick);
        Ok((disk.explain_refusal(meta.map_err(CommitError::from))?, ()))
    })
    .map(drop)
}
