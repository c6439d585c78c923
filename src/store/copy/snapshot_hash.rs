//! The trailer of an etcd snapshot: `etcdctl snapshot save` appends the SHA-256 of the database.
//!
//! ```text
//! pages, hwm * page size bytes (a multiple of 512) | 32 bytes SHA-256 of them
//! ```
//!
//! etcd recognises such a file by its length alone: 32 more than a multiple of 512.

use crate::bolt::Snapshot;
use crate::bolt::check::{self, Kind, Options, Report};
use crate::host::terminal::progress::{Phase, Progress};
use sha2::{Digest, Sha256};

/// Length of the hash in bytes.
pub const LEN: usize = 32;

/// The start of a message about a snapshot whose hash is wrong.
pub const WRONG_HASH: &str =
    "the SHA-256 at the end of the etcd snapshot does not match its content";

/// The state of the SHA-256 at the end of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SnapshotHash {
    /// The file has no hash: it is not an etcd snapshot.
    None,
    /// The hash matches the content.
    Right,
    /// The hash does not match the content.
    Wrong,
}

/// Returns true if the file has the length of an etcd snapshot. The hash may be wrong.
pub fn is_snapshot(snapshot: &Snapshot) -> bool {
    split_trailer(snapshot).is_some()
}

/// Verifies the hash at the end of the file. Reads all of an etcd snapshot.
pub fn of(snapshot: &Snapshot, progress: &Progress) -> SnapshotHash {
    match split_trailer(snapshot) {
        None => SnapshotHash::None,
        Some((content, hash)) if hash_of(content, progress) == *hash => SnapshotHash::Right,
        Some(_) => SnapshotHash::Wrong,
    }
}

/// Returns the hash that belongs at the end of a snapshot with this content.
pub fn hash_of(content: &[u8], progress: &Progress) -> [u8; LEN] {
    /// Number of bytes between two progress reports.
    const CHUNK_LEN: usize = 16 << 20;
    let mut show_progress = progress.of(Phase::Hashing);
    let mut hash = Sha256::new();
    let mut hashed_bytes = 0;
    for part in content.chunks(CHUNK_LEN) {
        hash.update(part);
        hashed_bytes += part.len() as u64;
        show_progress(hashed_bytes, content.len() as u64);
    }
    hash.finalize().into()
}

fn split_trailer(snapshot: &Snapshot) -> Option<(&[u8], &[u8; LEN])> {
    let file: &[u8] = snapshot.map();
    let (content, hash) = file.split_last_chunk()?;
    let in_use = snapshot.meta().bytes_in_use()?;
    (content.len() % 512 == 0 && content.len() as u64 >= in_use).then_some((content, hash))
}

/// Checks the whole database, including the hash of an etcd snapshot.
pub fn check(snapshot: &Snapshot, progress: &Progress) -> Report {
    let mut show_progress = progress.of(Phase::Checking);
    check::check(snapshot, check_options(), &mut |position| {
        show_progress(position.done, position.pages);
    })
}

/// Returns the options of a check that also verifies the hash of an etcd snapshot.
pub fn check_options() -> Options {
    Options {
        trailing: Some(describe_trailer),
        ..Options::default()
    }
}

/// Returns the finding of a check about the hash of an etcd snapshot; `None` if it is not a
/// snapshot.
fn describe_trailer(snapshot: &Snapshot) -> Option<(Kind, String)> {
    let (kind, text) = match of(snapshot, &Progress::default()) {
        SnapshotHash::None => return None,
        SnapshotHash::Right => (
            Kind::Trailing,
            "ends in a SHA-256 that matches all bytes before it: an etcd snapshot",
        ),
        SnapshotHash::Wrong => (
            Kind::SnapshotHash,
            "ends in 32 bytes as an etcd snapshot does, and they are not the SHA-256 of \
             its content: it was changed after it was taken, or values in it are \
             damaged. `etcdutl snapshot restore` (before etcd 3.5 `etcdctl`) refuses it \
             without --skip-hash-check",
        ),
    };
    Some((kind, text.to_owned()))
}
