//! etcd's write-ahead log: what clients have asked for since the database was last written, and
//! often for hours before.
//!
//! etcd first writes each request to its log, and applies it to the database later. So after a
//! crash the last writes are in the log alone. Floors, lower first:
//!
//! | module | owns |
//! | --- | --- |
//! | [`frame`] | how records stand in a file, and their checksums |
//! | [`entry`], [`request`] | what a record says; what a client asked for |
//! | [`read`] | all files of a log as one list of entries, without what is damaged |
//! | `buckets`, `keys`, `alarms`, [`crate::etcd::membership::members`] | parts of the database while entries are applied |
//! | `apply` | what an entry does; permissions, and the refusals that differ between releases |
//! | `touched_keys` | which keys of the database it asks for |
//! | [`replay`] | what the log adds to a database |
//! | [`continuity`] | whether a WAL continues a snapshot |
//! | [`history`] | compacted revisions, rebuilt from the requests |
//! | [`snap`], [`crate::etcd::membership::v2keys`] | a raft snapshot file; the keys of the v2 API |
//! | `crate::etcd::membership::v2store`, [`crate::etcd::membership::new_cluster`] | the log that a new cluster starts from |
//! | [`crate::etcd::membership::force_new_cluster`] | an edited database that goes on as a cluster of one |
//!
//! The bytes of a log are hostile, as those of a database. This module opens no file.

mod alarms;
pub(super) mod apply;
pub(super) mod buckets;
pub mod continuity;
pub mod entry;
pub mod frame;
pub mod history;
mod keys;
pub mod read;
pub mod replay;
pub mod request;
pub mod snap;
mod touched_keys;

#[cfg(test)]
mod tests;
