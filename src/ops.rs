//! Operations on whole databases and data directories. A command parses its arguments, calls one
//! of these, and prints the result.

pub mod defragment;
pub mod diff;
pub mod direct;
pub mod dump;
pub mod kube_api;
pub mod load;
pub mod redact;
pub mod repair;
pub mod repair_file;
pub mod restore;
pub mod undelete;
pub mod worktree;
