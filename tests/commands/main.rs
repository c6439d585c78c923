//! The commands that need no mount, in a program that may have been built without the crate for
//! FUSE: `--no-default-features --features cli`. What they share with a mount is compared with one
//! where there is one.

#[path = "../common/mod.rs"]
mod common;

mod advice;
mod check_json;
mod databases;
mod dump;
mod exported;
mod foreign_files;
#[cfg(feature = "mount")]
mod guesses;
mod interrupted;
mod merged;
#[cfg(feature = "mount")]
mod messages;
mod names;
mod notes;
mod one_command;
mod redacted;
mod replaced;
mod saved_meanwhile;
mod sequence;
mod whole_buckets;
mod without_fuse;
