//! A `.snap` file, the raft snapshot from which etcd replays the WAL: a `snappb.Snapshot` with a
//! CRC, around a `raftpb.Snapshot`.

use crate::etcd::proto::{SnapFile, Snapshot, SnapshotMetadata};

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
        let file = SnapFile::from_bytes_lossy(file);
        if file.crc != u64::from(crc32c::crc32c(file.data)) {
            return None;
        }
        let snapshot = Snapshot::from_bytes(file.data).ok()?;
        let metadata = SnapshotMetadata::from_bytes(snapshot.metadata).ok()?;
        Some(RaftSnapshot { index: metadata.index?, term: metadata.term, v2_store: snapshot.data })
    }
}
