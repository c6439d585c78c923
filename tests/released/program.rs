//! The options, JSON keys and files of the released programs keep working.
//!
//! The directories named after a version hold files that this version wrote. Never regenerate them.
//!
//! | commit | version | directory |
//! | --- | --- | --- |
//! | 18bd872 | 0.1.0 | `0.1.0`: its flags, and format 1 of journals and exports |
//! | f34a799 | 0.1.0 | `0.2.0`, which has its flags, and its format 2 of journals and exports |
//! | 41eb179 | 0.2.0 | `0.2.0`: also JSON keys |
//! | c657931 | 0.3.0 | `0.3.0`: also a dump, and format 3 of exports |
//! | 63d6d7b | 0.4.0 | `0.4.0`: a journal and an export of `--values json` with an edited gob value |

mod dumps;
mod exports;
mod flags;
#[cfg(feature = "mount")]
mod journals;
#[cfg(feature = "mount")]
mod json_keys;

/// The directory with the files of each version.
const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released");
