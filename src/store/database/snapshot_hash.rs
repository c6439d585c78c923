//! The trailer of an etcd snapshot: `etcdctl snapshot save` appends the SHA-256 of the database.
//!
//! ```text
//! pages, hwm * page size bytes (a multiple of 512) | 32 bytes SHA-256 of them
//! ```
//!
//! etcd recognises such a file by its length alone: 32 more than a multiple of 512. boltfs also
//! finds a hash that other bytes follow, such as the text of a redirected command. Otherwise those
//! bytes would switch off the verification.

use crate::bolt::check::{self, Kind, Options, Report};
use crate::bolt::{Metas, Snapshot};
use crate::host::terminal::progress::{Phase, ProgressReporter};
use sha2::{Digest, Sha256};

/// Length of the hash in bytes.
pub const LEN: usize = 32;

/// The pages of a database end at a multiple of this many bytes.
const ALIGNMENT: usize = 512;

/// The cause in a message about a snapshot whose hash is wrong.
pub const WRONG_HASH: &str = "the snapshot's SHA-256 is wrong";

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

/// Returns true if the file has the hash of an etcd snapshot. The hash may be wrong.
pub fn is_snapshot(snapshot: &Snapshot) -> bool {
    split_trailer(snapshot).is_some()
}

/// Returns the size of the database in bytes, without the hash of a snapshot and all after it.
pub fn len_without_hash(snapshot: &Snapshot) -> u64 {
    split_trailer(snapshot).map_or(snapshot.file_len(), |(content, _)| content.len() as u64)
}

/// Returns the length that the file had before bytes were appended to its hash, or text to its
/// pages. Returns `None` if nothing was appended.
pub fn len_before_appended_bytes(snapshot: &Snapshot) -> Option<usize> {
    let file: &[u8] = snapshot.map();
    let len = match split_trailer(snapshot) {
        Some((content, _)) => content.len() + LEN,
        None if file.len().is_multiple_of(ALIGNMENT) => return None,
        None => Some(start_of_last_text(file, in_use(snapshot)?))
            .filter(|&start| is_text(&file[start..]))?,
    };
    (len < file.len()).then_some(len)
}

/// Returns true if `bytes` can be the output of a program for a terminal.
pub fn is_text(bytes: &[u8]) -> bool {
    !bytes.is_empty() && str::from_utf8(bytes).is_ok() && !bytes.iter().any(|&byte| is_binary(byte))
}

/// Returns true for a control character other than BEL to CR, and ESC.
fn is_binary(byte: u8) -> bool {
    byte < b' ' && !matches!(byte, 0x07..=b'\r' | 0x1b)
}

/// Verifies the hash at the end of the file. Reads all of an etcd snapshot.
pub fn of(snapshot: &Snapshot, progress: &ProgressReporter) -> SnapshotHash {
    match split_trailer(snapshot) {
        None => SnapshotHash::None,
        Some((content, hash)) if hash_of(content, progress) == *hash => SnapshotHash::Right,
        Some(_) => SnapshotHash::Wrong,
    }
}

/// Returns the hash that belongs at the end of a snapshot with this content.
pub fn hash_of(content: &[u8], progress: &ProgressReporter) -> [u8; LEN] {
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

/// Returns the content of an etcd snapshot, and its hash.
fn split_trailer(snapshot: &Snapshot) -> Option<(&[u8], &[u8; LEN])> {
    let file: &[u8] = snapshot.map();
    let start = find_hash(file, in_use(snapshot)?)?;
    // Without etcd's buckets, only etcd's own rule gives a reason to take bytes for a hash.
    if start + LEN != file.len() && lacks_etcd_buckets(snapshot) {
        return None;
    }
    let (content, trailer) = file.split_at_checked(start)?;
    Some((content, trailer.first_chunk()?))
}

/// Returns true if the root bucket is readable, and has neither `key` nor `members`.
///
/// In such a file, only the last 32 bytes can be a hash.
fn lacks_etcd_buckets(snapshot: &Snapshot) -> bool {
    let lacks = |name: &[u8]| matches!(snapshot.root().get(name), Ok(None));
    lacks(b"key") && lacks(b"members")
}

/// Returns the offset of the hash in `file`, whose pages in use end at the offset `in_use`.
///
/// For example, the pages end at 32,768, and are followed by 32 random bytes and 15 bytes of text.
/// The hash is then at 32,768, although etcd would not find it. The result is wrong for a plain
/// database to which exactly 32 bytes of text were appended: as in etcd, they count as a hash.
fn find_hash(file: &[u8], in_use: usize) -> Option<usize> {
    let after_hash = bytes_after_hash(file, in_use);
    if let Some(rest) = after_hash
        && (is_text(rest) || is_padding(rest))
    {
        // Text or zeros were appended to a snapshot.
        return Some(in_use);
    }
    let after_unused_pages = start_of_last_text(file, in_use);
    if let Some(rest) = bytes_after_hash(file, after_unused_pages)
        && is_text(rest)
    {
        // A hash that was appended to a copy of `member/snap/db` follows unused pages.
        return Some(after_unused_pages);
    }
    if file.len() % ALIGNMENT == LEN {
        // This is etcd's own rule. It comes after the cases above, because appended bytes can give
        // the file such a length by chance.
        return Some(file.len() - LEN);
    }
    if after_hash.is_some() && !file.len().is_multiple_of(ALIGNMENT) {
        // bbolt leaves no such length, so the bytes are not those of an interrupted commit.
        return Some(in_use);
    }
    None
}

/// Returns the rest of `file` after a hash at `start`; `None` if nothing there looks like a hash.
fn bytes_after_hash(file: &[u8], start: usize) -> Option<&[u8]> {
    let (hash, rest) = file.get(start..)?.split_first_chunk::<LEN>()?;
    if looks_like_hash(hash) { Some(rest) } else { None }
}

fn is_padding(bytes: &[u8]) -> bool {
    !bytes.is_empty() && bytes.iter().all(|&byte| byte == 0)
}

/// Returns the number of bytes in use; `None` if the file is truncated. The state of a rollback can
/// fit a truncated file, whose last bytes are no hash, so the newest meta page counts too.
fn in_use(snapshot: &Snapshot) -> Option<usize> {
    let in_use = snapshot.meta().bytes_in_use()?;
    let newest = Metas::find(snapshot.map()).ok().and_then(|metas| metas.get(metas.current()?));
    let needed = newest.and_then(|meta| meta.bytes_in_use()).unwrap_or(0).max(in_use);
    (needed <= snapshot.file_len()).then_some(in_use as usize)
}

/// Returns the last possible end of a page, from `in_use` on, that has no more than one partial
/// block of binary bytes after it.
fn start_of_last_text(file: &[u8], in_use: usize) -> usize {
    let last_binary = file[in_use..].iter().rposition(|&byte| is_binary(byte));
    in_use + last_binary.map_or(0, |last| (last + 1) / ALIGNMENT * ALIGNMENT)
}

/// Returns false for text, and for a page header with its many zeros. A SHA-256 is like either
/// less than once in 10^9 times.
fn looks_like_hash(bytes: &[u8; LEN]) -> bool {
    const MAX_ZEROS: usize = 7;
    // The last character of a text may be cut.
    let is_text = (0..4).any(|cut| is_text(&bytes[..LEN - cut]));
    !is_text && bytes.iter().filter(|&&byte| byte == 0).count() <= MAX_ZEROS
}

/// Checks the whole database, including the hash of an etcd snapshot.
pub fn check(snapshot: &Snapshot, progress: &ProgressReporter) -> Report {
    let mut show_progress = progress.of(Phase::Checking);
    check::check(snapshot, check_options(), &mut |position| {
        show_progress(position.done, position.pages);
    })
}

/// Returns the options of a check that also verifies the hash of an etcd snapshot.
pub fn check_options() -> Options {
    Options { trailing: Some(describe_trailer), ..Options::default() }
}

/// Returns the finding of a check about the hash of an etcd snapshot; `None` if it is not a
/// snapshot.
fn describe_trailer(snapshot: &Snapshot) -> Option<(Kind, String)> {
    let (kind, text) = match of(snapshot, &ProgressReporter::default()) {
        SnapshotHash::None => return None,
        SnapshotHash::Right if len_before_appended_bytes(snapshot).is_some() => (
            Kind::Trailing,
            "is an etcd snapshot with bytes after its SHA-256, so etcdutl refuses it",
        ),
        SnapshotHash::Right => {
            (Kind::Trailing, "ends in a SHA-256 that matches all bytes before it: an etcd snapshot")
        }
        SnapshotHash::Wrong => (
            Kind::SnapshotHash,
            "the SHA-256 of the etcd snapshot is wrong: it was changed, or values are damaged",
        ),
    };
    Some((kind, text.to_owned()))
}
