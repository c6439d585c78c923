//! Operations on whole databases and data directories. A command parses its arguments, calls one
//! of these, and prints the result.

pub mod compact;
pub mod diff;
pub mod direct;
pub mod dump;
pub mod etcd_compact;
pub mod job;
pub mod key_index;
pub mod kube_api;
pub mod load;
pub mod opener;
pub mod redact;
pub mod remaining_values;
pub mod repair;
pub mod restore;
pub mod salvage;
pub mod snapshot;
pub mod undelete;
pub mod wipe;
pub mod worktree;
