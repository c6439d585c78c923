//! Tells a database of etcd from any other, refuses an untested release, and builds the key index.

use std::path::Path;
use std::sync::Once;

use crate::bolt::Snapshot;
use crate::etcd::buckets::{KEY_BUCKET, META_BUCKET, bucket};
use crate::etcd::is_etcd;
use crate::etcd::mvcc::index::{Index, IndexError};
use crate::etcd::release::Version;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging;
use crate::host::terminal::message::{Message, Note};
use crate::host::text::quote::Quotable;

/// Refuses a database that is not etcd's.
pub fn verify_etcd(path: &Path, snapshot: &Snapshot) -> Result<()> {
    if is_etcd(snapshot) {
        return Ok(());
    }
    // An etcd database that has lost pages may be unrecognizable.
    let read_buckets = || {
        if let Some(records) = bucket(snapshot, KEY_BUCKET)?
            && let Some(Err(e)) = records.iter().next()
        {
            return Err(e);
        }
        bucket(snapshot, META_BUCKET).map(drop)
    };
    if let Err(e) = read_buckets() {
        return Err(Failure::new(
            format!("{} is damaged: {e}", path.maybe_quote()),
            Note::hint("see what to do").run(CommandLine::on("check", path)),
        ));
    }
    Err(Failure::new(
        format!("{} is not an etcd database", path.maybe_quote()),
        "give a data directory, its member/snap/db, or a snapshot",
    ))
}

// Guards against the database of an etcd release that is newer than the tested ones. Its format
// may have changed in ways that boltfs does not notice.

const TESTED: Version = Version::NEWEST_TESTED;

fn untested_version(database: &Snapshot) -> Option<Version> {
    Version::of_database(database).filter(|&version| version > TESTED && is_etcd(database))
}

/// Warns if `database` is of an untested release. A command that opens it several times warns once.
pub(super) fn warn_if_untested(database: &Snapshot) {
    static WARNING: Once = Once::new();
    if let Some(version) = untested_version(database) {
        WARNING.call_once(|| {
            let what = format!(
                "storage version {version} is newer than the tested ones (up to etcd {TESTED})"
            );
            logging::warn(
                Message::warning(what).with(Note::detail("boltfs may misread this database")),
            );
        });
    }
}

/// Refuses to write `database`, which was read from `path`, if it is of an untested release.
pub fn refuse_untested(path: &Path, database: &Snapshot) -> Result<()> {
    let Some(version) = untested_version(database) else {
        return Ok(());
    };
    Err(Failure::new(
        format!(
            "{} is from etcd {version}, which may not start from what this boltfs writes",
            path.maybe_quote()
        ),
        "use a newer boltfs, or keep a copy and add --force",
    )
    .with(Note::fact("nothing was written")))
}

// The index of etcd's keys, with failures that say what to do.

/// Builds the index of the keys at `revision`, or at the latest revision.
pub fn build_index(snapshot: &Snapshot, revision: Option<i64>) -> Result<Index> {
    let index = match revision {
        Some(revision) => Index::at(snapshot, revision),
        None => Index::latest(snapshot),
    };
    index.map_err(|e| index_failure(&e))
}

/// Adds advice to an error from building the index.
pub fn index_failure(e: &IndexError) -> Failure {
    let next = match e {
        IndexError::Compacted { .. } | IndexError::Future { .. } => "give another revision",
        IndexError::NotEtcd | IndexError::Damaged(_) => "look for damage with `boltfs check`",
    };
    Failure::new(e.to_string(), next)
}
