//! The payloads of WAL records: `etcdserverpb.Metadata`, `raftpb.HardState`, `raftpb.Entry` and
//! `walpb.Snapshot`.

use crate::codec::protobuf::{Fields, WireError};
use crate::etcd::proto::raft_entry;

/// The type of a `raftpb.Entry` with a request.
const ENTRY_NORMAL: u64 = 0;

/// An `etcdserverpb.Metadata`: identifies the member that wrote the WAL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Metadata {
    /// The member ID.
    pub member: u64,
    /// The cluster ID.
    pub cluster: u64,
}

/// A `raftpb.HardState`: the raft state that a member persists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct HardState {
    /// The current term.
    pub term: u64,
    /// The ID of the member that this one voted for in that term.
    pub vote: u64,
    /// The committed index: the last entry known to be stored on a quorum.
    pub commit: u64,
}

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

impl Metadata {
    pub(super) fn read(data: &[u8]) -> Result<Metadata, WireError> {
        let [member, cluster] = parse_varint_fields(data)?;
        Ok(Metadata { member, cluster })
    }
}

impl HardState {
    pub(super) fn read(data: &[u8]) -> Result<HardState, WireError> {
        let [term, vote, commit] = parse_varint_fields(data)?;
        Ok(HardState { term, vote, commit })
    }
}

impl<'a> RaftEntry<'a> {
    pub(super) fn read(data: &'a [u8]) -> Result<RaftEntry<'a>, WireError> {
        let mut kind = ENTRY_NORMAL;
        let mut term = 0;
        let mut index = 0;
        let mut content: &[u8] = &[];
        for field in Fields::new(data) {
            let field = field?;
            match field.number {
                raft_entry::TYPE => kind = field.varint()?,
                raft_entry::TERM => term = field.varint()?,
                raft_entry::INDEX => index = field.varint()?,
                raft_entry::DATA => content = field.bytes()?,
                _ => {}
            }
        }
        Ok(RaftEntry {
            index,
            term,
            content: match kind {
                ENTRY_NORMAL => EntryData::Request(content),
                _ => EntryData::ConfChange(content),
            },
        })
    }

    /// Parses a `walpb.Snapshot`: the index and term of the last entry that the snapshot covers.
    pub(super) fn read_snapshot(data: &[u8]) -> Result<[u64; 2], WireError> {
        parse_varint_fields(data)
    }
}

/// Parses fields 1 to `N` of a message as varints.
pub(super) fn parse_varint_fields<const N: usize>(data: &[u8]) -> Result<[u64; N], WireError> {
    let mut numbers = [0; N];
    for field in Fields::new(data) {
        let field = field?;
        let place = field.number as usize - 1; // no field has the number 0
        if let Some(number) = numbers.get_mut(place) {
            *number = field.varint()?;
        }
    }
    Ok(numbers)
}
