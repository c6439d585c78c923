//! The salvage of etcd's files.

pub(crate) mod directory;
pub(crate) mod forecast;
