//! The index of etcd's keys, with failures that say what to do.

use crate::bolt::Snapshot;
use crate::etcd::mvcc::index::{Index, IndexError};
use crate::host::failure::{Failure, Result};

/// Builds the index of the keys at `revision`, or at the latest revision.
///
/// # Errors
/// The revision is compacted or in the future, or the records are damaged.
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
        IndexError::Compacted { .. } | IndexError::Future { .. } => "Give another revision.",
        IndexError::NotEtcd | IndexError::Damaged(_) => "Look for damage: boltfs check DB",
    };
    Failure::new(e.to_string(), next)
}
