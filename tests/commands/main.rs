//! The commands that need no mount, in a program that may have been built without the crate for
//! FUSE: `--no-default-features --features cli`. What they share with a mount is compared with one
//! where there is one.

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
#[cfg(feature = "mount")]
mod suggestions;
mod without_fuse;
mod worktree;
