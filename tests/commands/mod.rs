//! Tests of the commands that need no mount. They also run in a build without FUSE
//! (`--no-default-features --features cli`), except for the comparisons with a mount.

mod advice;
mod check_json;
mod diff;
mod direct;
#[cfg(feature = "mount")]
mod doubts;
mod dump;
mod editor;
mod fast_paths;
#[cfg(feature = "mount")]
mod grep;
#[cfg(feature = "mount")]
mod messages;
mod names;
mod paths;
mod redact;
#[path = "../released/program.rs"]
mod released;
#[cfg(feature = "mount")]
mod suggestions;
mod without_fuse;
mod worktree;

use crate::common::case::{Case, assert_failed};

/// Runs `boltfs` with the words of `command`. Asserts that it exits with 1, that its message
/// contains `reason`, and that the database is unchanged.
#[track_caller]
fn assert_refused(case: &Case, command: &str, reason: &str) {
    let words: Vec<_> = command.split(' ').collect();
    assert_failed(&case.refuses(&words), 1, reason);
}
