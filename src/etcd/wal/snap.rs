//! A `.snap` file, the raft snapshot from which etcd replays the WAL: a `snappb.Snapshot` with a
//! CRC, around a `raftpb.Snapshot`.

use crate::codec::protobuf::{Field, Fields};
use crate::etcd::proto::{raft_snapshot, snap_file, snapshot_metadata};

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
        let snapshot = field(file, snap_file::DATA)?.bytes().ok()?;
        let crc = varint_or_zero(file, snap_file::CRC)?;
        if crc != u64::from(crc32c::crc32c(snapshot)) {
            return None;
        }
        let metadata = field(snapshot, raft_snapshot::METADATA)?.bytes().ok()?;
        Some(RaftSnapshot {
            index: field(metadata, snapshot_metadata::INDEX)?.varint().ok()?,
            term: varint_or_zero(metadata, snapshot_metadata::TERM)?,
            v2_store: match field(snapshot, raft_snapshot::DATA) {
                Some(data) => data.bytes().ok()?,
                None => &[],
            },
        })
    }
}

/// Returns a varint field, which is 0 if it is missing. Returns `None` if it has another type.
fn varint_or_zero(message: &[u8], number: u32) -> Option<u64> {
    match field(message, number) {
        Some(field) => field.varint().ok(),
        None => Some(0),
    }
}

/// Finds field `number` of a protobuf message.
pub(in crate::etcd) fn field(message: &[u8], number: u32) -> Option<Field<'_>> {
    Fields::new(message)
        .map_while(Result::ok)
        .find(|field| field.number == number)
}
