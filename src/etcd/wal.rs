//! etcd's write-ahead log (WAL): the raft entries since the database was last written, and often
//! hours of earlier entries.
//!
//! etcd writes each request to the WAL first and applies it to the database later. After a crash
//! the last writes are therefore only in the WAL. From the lowest layer up:
//!
//! | module | content |
//! | --- | --- |
//! | [`frame`] | framing and CRC of `walpb.Record` |
//! | [`entry`], [`request`] | `raftpb.Entry`, `raftpb.HardState`; `InternalRaftRequest` |
//! | [`snap`] | the raft snapshot in a `.snap` file |
//! | [`read`] | all segments as runs of consecutive entries, without the damaged parts |
//! | `requested_writes` | the puts and deletions that the entries request, whatever their outcome |
//! | `answer`, `timeline` | answers and revisions that are only partly known |
//! | `evaluate` | the operations of a request that etcd executes, for all modules below |
//! | `buckets`, `keys`, `alarms` | the state of the database during a replay |
//! | [`members`], [`lineage`] | the members after each entry; whether a database belongs to another raft log |
//! | [`disarm`] | the end of an alarm that was cleared in the database alone |
//! | `apply` | etcd's state machine, with permissions and the differences between releases |
//! | `verdicts` | the requests that etcd has refused, if the WAL cannot be replayed |
//! | [`replay`] | applies the entries that the database lacks |
//! | [`continuity`] | checks that a WAL continues a snapshot |
//! | `verify` | checks that a database reflects the entries that it has applied |
//! | [`history`] | rebuilds compacted revisions from the requests |
//!
//! WAL bytes are untrusted input, like database bytes. This module opens no files.

pub(crate) mod alarms;
pub(crate) mod answer;
pub(crate) mod apply;
pub(crate) mod buckets;
pub mod continuity;
pub mod disarm;
pub mod entry;
pub(crate) mod evaluate;
pub mod frame;
pub mod history;
mod keys;
pub mod lineage;
pub mod members;
pub mod read;
pub mod replay;
pub mod request;
pub(crate) mod requested_writes;
pub mod snap;
pub(crate) mod timeline;
pub(crate) mod verdicts;
pub(crate) mod verify;

#[cfg(test)]
mod tests;
