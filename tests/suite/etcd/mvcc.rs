//! etcd's MVCC records: the index, appending, compaction and revision bumps.

pub mod append;
mod bump_revision;
mod compact;
mod index;
