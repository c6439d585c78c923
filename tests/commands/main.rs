//! Tests of the commands that need no mount. They also run in a build without FUSE
//! (`--no-default-features --features cli`), except for the comparisons with a mount.

#[path = "../common/mod.rs"]
mod common;

mod advice;
mod check_json;
mod diff;
mod direct;
mod dump;
mod fast_paths;
#[cfg(feature = "mount")]
mod messages;
mod names;
mod redact;
#[path = "../released/program.rs"]
mod released;
#[cfg(feature = "mount")]
mod suggestions;
mod without_fuse;
mod worktree;
