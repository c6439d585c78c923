//! The options, JSON keys and files of the released programs keep working.
//!
//! The directories named after a version hold files that this version wrote. Never regenerate them.

mod exports;
mod flags;
#[cfg(feature = "mount")]
mod journals;
#[cfg(feature = "mount")]
mod json_keys;

/// The directory with the files of each version.
const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released");
