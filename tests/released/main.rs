//! Programs and files of the released versions keep working.
//!
//! The directories named after a version hold files that this version wrote. Never regenerate them.

#[cfg(feature = "cli")]
#[path = "../common/mod.rs"]
mod common;
#[cfg(feature = "cli")]
mod exports;
#[cfg(feature = "cli")]
mod flags;
#[cfg(feature = "mount")]
mod journals;
#[cfg(feature = "mount")]
mod json_keys;
mod library;

/// The directory with the files of each version.
#[cfg(feature = "cli")]
const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released");
