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
//! | `buckets`, `keys`, `alarms`, [`members`] | parts of the database while entries are applied |
//! | `apply` | what an entry does; permissions, and the refusals that differ between releases |
//! | `touched` | which keys of the database it asks for |
//! | [`replay`] | what the log adds to a database |
//! | [`continuity`] | whether a WAL continues a snapshot |
//! | [`history`] | compacted revisions, rebuilt from the requests |
//! | [`snap`], [`v2keys`] | a raft snapshot file; the keys of the v2 API |
//! | `v2store`, [`new_cluster`] | the log that a new cluster starts from |
//! | [`force_new_cluster`] | an edited database that goes on as a cluster of one |
//!
//! The bytes of a log are hostile, as those of a database. This module opens no file.

mod alarms;
mod apply;
mod buckets;
pub mod continuity;
pub mod entry;
pub mod force_new_cluster;
pub mod frame;
pub mod history;
mod keys;
pub mod members;
pub mod new_cluster;
pub mod read;
pub mod replay;
pub mod request;
pub mod snap;
mod touched;
pub mod v2keys;
mod v2store;

#[cfg(test)]
mod tests;
