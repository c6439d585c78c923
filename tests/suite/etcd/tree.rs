//! etcd's keys as the directory tree `.etcd/` of a mount.

mod client_equivalence;
mod conflicts;
pub mod edit;
mod exact;
mod key_and_prefix;
mod keys_only_mount;
mod raw_edits;
mod read;
mod rename;
