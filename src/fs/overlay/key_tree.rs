//! An application's keys as a directory tree (`.etcd/`), with the edits staged in it.

pub mod base_trees;
pub mod key_changes;
pub mod lookup;
pub mod object_cache;
pub mod open_trees;
