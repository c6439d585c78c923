//! A `.snap` file, the raft snapshot from which etcd replays the WAL:
//! `snappb.Snapshot {1 crc, 2 data}` around a
//! `raftpb.Snapshot {1 data, 2 metadata {1 conf_state, 2 index, 3 term}}`.

use crate::codec::protobuf::{Field, Fields};

/// A raft snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RaftSnapshot<'a> {
    /// Index of the last raft entry that the snapshot includes.
    pub index: u64,
    /// The term of that entry.
    pub term: u64,
    /// The v2 store, as JSON.
    pub v2_store: &'a [u8],
}

impl<'a> RaftSnapshot<'a> {
    /// Parses the content of a `.snap` file. Returns `None` if it is corrupted.
    pub fn read(file: &'a [u8]) -> Option<RaftSnapshot<'a>> {
        let snapshot = field(file, 2)?.bytes().ok()?;
        let crc = field(file, 1).map_or(Some(0), |crc| crc.varint().ok())?;
        if crc != u64::from(crc32c::crc32c(snapshot)) {
            return None;
        }
        let metadata = field(snapshot, 2)?.bytes().ok()?;
        Some(RaftSnapshot {
            index: field(metadata, 2)?.varint().ok()?,
            term: field(metadata, 3).map_or(Some(0), |term| term.varint().ok())?,
            v2_store: field(snapshot, 1).map_or(Some(&[][..]), |data| data.bytes().ok())?,
        })
    }
}

/// Finds field `number` of a protobuf message.
pub(in crate::etcd) fn field(message: &[u8], number: u32) -> Option<Field<'_>> {
    Fields::new(message)
        .map_while(Result::ok)
        .find(|field| field.number == number)
}
