//! Exported directories: `boltfs export` writes plain files, and `boltfs apply` commits the changes
//! to them.
//!
//! The *base copy*, `DIRECTORY/.boltfs/base`, is a database with the exported content. It is the
//! reference for finding changes, and the common ancestor in a three-way merge.

pub mod apply;
pub mod export;
pub mod exported;
mod git;
pub mod ignored;
pub mod intent;
pub mod interrupted;
pub mod merge;
pub mod metadata_dir;
pub mod origin;
pub mod run_command;
pub mod scan;
pub mod sequence_xattr;
pub mod stat_cache;
pub mod status;
