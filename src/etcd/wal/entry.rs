//! The payloads of WAL records: `etcdserverpb.Metadata`, `raftpb.HardState` and `raftpb.Entry`.

use crate::etcd::proto::Entry;
pub use crate::etcd::proto::{HardState, Metadata};
use crate::value::codec::protobuf::WireError;

/// The type of a `raftpb.Entry` with a request.
const ENTRY_NORMAL: u64 = 0;

/// A `raftpb.Entry`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RaftEntry<'a> {
    /// The raft index. Indexes have no gaps.
    pub index: u64,
    /// The term in which the leader appended the entry.
    pub term: u64,
    /// The payload.
    pub content: EntryData<'a>,
}

/// The payload of a raft entry, by entry type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EntryData<'a> {
    /// An encoded `InternalRaftRequest`; empty in the first entry of a new leader.
    Request(&'a [u8]),
    /// An encoded `raftpb.ConfChange`: a membership change.
    ConfChange(&'a [u8]),
}

impl<'a> RaftEntry<'a> {
    pub(super) fn read(bytes: &'a [u8]) -> Result<RaftEntry<'a>, WireError> {
        let Entry { kind, term, index, data } = Entry::from_bytes(bytes)?;
        let content = match kind {
            ENTRY_NORMAL => EntryData::Request(data),
            _ => EntryData::ConfChange(data),
        };
        Ok(RaftEntry { index, term, content })
    }
}
