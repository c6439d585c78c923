//! A database of etcd, opened to look.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use os_display::Quotable;

use crate::bolt::{OpenOptions, Snapshot};
use crate::commands::args::Lock;
use crate::datadir::history::HistoryRange;
use crate::datadir::state;
use crate::etcd::buckets::{KEY_BUCKET, META_BUCKET, bucket};
use crate::etcd::index::{Index, IndexError};
use crate::etcd::is_etcd;
use crate::etcd::meta::Compaction;
use crate::host::failure::{Failure, Result};
use crate::store::database;
use crate::store::recovery::warn_of_edits;

// A doc comment here would become the help of the commands.
#[derive(Debug, Args)]
pub struct DatabaseArgs {
    /// The database file, a snapshot, or etcd's data directory
    #[arg(value_name = "DB")]
    pub database: PathBuf,

    #[command(flatten)]
    pub lock: Lock,
}

/// Opens a database, which must be etcd's.
pub(super) fn open(file: &DatabaseArgs) -> Result<Snapshot> {
    Ok(open_with_log(file)?.snapshot)
}

/// As [`open`], with what is known of a log beside it.
pub(super) fn open_with_log(file: &DatabaseArgs) -> Result<state::Opened> {
    let path = database::find(&file.database, false)?;
    let options = OpenOptions::default();
    let opened = state::open(&path, false, options, file.lock.wait)?;
    verify_etcd(&path, &opened.snapshot)?;
    warn_of_edits(&path);
    Ok(opened)
}

/// As [`open`], to look at `revision`. If that is compacted, etcd's log may still tell of it: then
/// also how far it does.
pub(super) fn open_at(
    file: &DatabaseArgs,
    revision: Option<i64>,
) -> Result<(Snapshot, Option<Arc<HistoryRange>>)> {
    let snapshot = open(file)?;
    let compacted = Compaction::read(&snapshot).lowest_shown();
    let Some(asked) = revision.filter(|&asked| compacted.is_some_and(|least| asked < least)) else {
        return Ok((snapshot, None));
    };
    let (snapshot, reach) = open_past(file)?;
    let Some(reach) = reach.filter(|reach| reach.first <= asked) else {
        return Ok((snapshot, None));
    };
    if let Some(failure) = reach.refusal(asked) {
        return Err(failure);
    }
    log::warn!(
        "revision {asked} is compacted in the database: this is what etcd's log tells of that time"
    );
    Ok((snapshot, Some(reach)))
}

/// As [`open`], with what etcd's log tells of revisions that are compacted, and how far that is.
pub(super) fn open_past(file: &DatabaseArgs) -> Result<(Snapshot, Option<Arc<HistoryRange>>)> {
    let path = database::find(&file.database, false)?;
    let (opened, reach) = state::open_past(&path, file.lock.wait)?;
    verify_etcd(&path, &opened.snapshot)?;
    Ok((opened.snapshot, reach))
}

/// Refuses a database that is not etcd's.
pub(super) fn verify_etcd(path: &Path, snapshot: &Snapshot) -> Result<()> {
    if is_etcd(snapshot) {
        return Ok(());
    }
    // It may have been, before it lost pages.
    let look = || {
        if let Some(records) = bucket(snapshot, KEY_BUCKET)? {
            records.iter().next().transpose()?;
        }
        bucket(snapshot, META_BUCKET).map(drop)
    };
    if let Err(e) = look() {
        return Err(Failure::new(
            format!("{} is damaged: {e}", path.maybe_quote()),
            format!("See what to do: boltfs check {}", path.maybe_quote()),
        ));
    }
    Err(Failure::new(
        format!("{} is not a database of etcd", path.maybe_quote()),
        "etcd's lies in its data directory as member/snap/db; a snapshot is one, too.",
    ))
}

/// The keys at `revision`, or at the latest one.
pub(super) fn index(snapshot: &Snapshot, revision: Option<i64>) -> Result<Index> {
    let index = match revision {
        Some(revision) => Index::at(snapshot, revision),
        None => Index::latest(snapshot),
    };
    index.map_err(|e| no_index(&e))
}

/// Says why there are no keys, and what to do.
pub(super) fn no_index(e: &IndexError) -> Failure {
    let next = match e {
        IndexError::Compacted { .. } | IndexError::Future { .. } => "Give another revision.",
        IndexError::NotEtcd | IndexError::Damaged(_) => "Look for damage: boltfs check DB",
    };
    Failure::new(e.to_string(), next)
}
