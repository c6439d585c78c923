//! Exported directories: `boltfs export` writes plain files, and `boltfs apply` commits the changes
//! made to them.

pub mod apply;
pub mod export;
pub mod exported;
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
