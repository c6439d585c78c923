//! Exported directories: `boltfs export` writes plain files, and `boltfs apply` commits the changes
//! to them.
//!
//! The *base copy*, `DIRECTORY/.boltfs/base`, is a database with the exported content. It is the
//! reference for finding changes, and the common ancestor in a three-way merge.

pub mod advice;
pub mod apply;
mod changes;
mod exported;
mod git;
mod intent;
mod merge;
mod moved_files;
mod origin;
pub mod run_command;
mod scan;
pub mod sequence;
mod stat_cache;
pub mod status;
pub mod write;
mod written;
