//! Tests of the commands that work on any bbolt file without a mount. They also run in a build
//! without FUSE (`--no-default-features --features cli`), except for the comparisons with a mount.

mod diff;
#[cfg(feature = "mount")]
mod differential;
mod direct;
mod discard;
mod dump;
mod editor;
mod emptied_buckets;
mod export;
mod path_list;
mod pattern;
mod redact;
mod spelling;
mod undo;
// Quick tier: needs bbolt, fuse.
#[cfg(feature = "mount")]
mod undo_model;
mod without_links;

use crate::common::case::{Case, assert_failed};

/// Runs `boltfs` with the words of `command`. Asserts that it exits with 1, that its message
/// contains `reason`, and that the database is unchanged.
#[track_caller]
pub fn assert_refused(case: &Case, command: &str, reason: &str) {
    let words: Vec<_> = command.split(' ').collect();
    assert_failed(&case.refuses(&words), 1, reason);
}
