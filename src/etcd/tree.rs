//! etcd's keys as the directory tree `.etcd/` of a mount.

pub mod appended;
pub mod directories;
pub mod mounted;
pub mod originals;
