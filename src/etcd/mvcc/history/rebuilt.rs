//! Marks on the MVCC records that were rebuilt from the WAL (`wal::history`).

use crate::etcd::mvcc::record::Revision;

/// Records that are rebuilt from the WAL have sub revisions from this one on if their order within
/// the revision is unknown. etcd itself never gets near it.
pub const UNORDERED_SUB: i64 = 1 << 32;
/// Rebuilt records have sub revisions from this one on if they are guesses: the request may have
/// failed, or have created another revision.
pub const GUESSED_SUB: i64 = 1 << 33;

/// Returns true for the revision of a rebuilt record that is a guess.
pub fn is_guess(revision: Revision) -> bool {
    revision.sub >= GUESSED_SUB
}
