//! Tells a database of etcd from any other.

use std::path::Path;

use os_display::Quotable;

use crate::bolt::Snapshot;
use crate::etcd::buckets::{KEY_BUCKET, META_BUCKET, bucket};
use crate::etcd::is_etcd;
use crate::host::failure::{Failure, Result};

/// Refuses a database that is not etcd's.
///
/// # Errors
/// The database belongs to another application, or is too damaged to identify.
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
            format!("See what to do: boltfs check {}", path.maybe_quote()),
        ));
    }
    Err(Failure::new(
        format!("{} is not an etcd database", path.maybe_quote()),
        "Give a data directory, its member/snap/db, or a snapshot.",
    ))
}
