//! Compares a journal with a database: its edits are already committed, still fit, or do not fit.

use std::fs::{self, File};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::{fmt, io};

use rustix::fs::OFlags;

use crate::bolt::{Disk, Map, Metas, OpenOptions, Snapshot};
use crate::fs::journal::{self, JournalReader, Op, Origin};
use crate::host::terminal::message::Note;
use crate::host::text::plural;
use crate::store::database::OpenMode;

/// The relation of a journal to a database.
pub enum JournalRelation<'a> {
    /// The journal holds no edit.
    Empty,
    /// The file is not a journal.
    Foreign,
    /// The journal holds edits, but its header is damaged, so their base state is unknown.
    Headless,
    /// The journal's edits were committed to the database by this transaction.
    Committed(u64),
    /// The journal's edits start from the state that is mounted.
    Pending(JournalReader<'a>),
    /// The journal's edits start from the state of the other meta page.
    OtherMeta(Origin),
    /// The journal's edits start from a state that the database no longer has.
    Outdated(Origin),
}

/// A damaged part of a journal. A last record that a crash has truncated is not damage.
pub struct JournalDamage {
    /// Offset of the damage, in bytes. Everything before it is intact.
    pub at: u64,
    /// Length of the rest of the journal from there, in bytes.
    bytes: u64,
    /// Number of edits that were found in that rest.
    edits: u64,
}

impl JournalDamage {
    /// Describes the rest of the journal, which is not recovered.
    pub fn rest(&self) -> Note {
        let edits = match self.edits {
            0 => "no edit".to_owned(),
            n => plural::count(n, "edit"),
        };
        Note::detail(format!("in the {} bytes from there on {edits} can still be seen", self.bytes))
    }
}

impl fmt::Display for JournalDamage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "damaged at byte {}", self.at)
    }
}

/// Compares the journal in `bytes` with the mounted state of a database. Returns its damage as
/// well, if there is any.
pub fn relation_of<'a>(
    bytes: &'a [u8],
    mounted: &Snapshot,
) -> (JournalRelation<'a>, Option<JournalDamage>) {
    let Some(mut reader) = JournalReader::new(bytes) else {
        let relation = if journal::is_begun(bytes) {
            JournalRelation::Empty
        } else if journal::without_header(bytes).is_some() {
            JournalRelation::Headless
        } else {
            JournalRelation::Foreign
        };
        return (relation, None);
    };

    let origin = reader.origin();
    let mut scan = Scan { mounted, origin_txid: origin.txid, committed_txid: None };
    let edits = scan.read_ops(reader.by_ref());
    let damage = if reader.is_damaged() {
        let edits_after_damage = scan.read_ops(reader.search_rest());
        Some(JournalDamage {
            at: reader.valid_len(),
            bytes: reader.rest(),
            edits: edits_after_damage,
        })
    } else {
        None
    };

    let meta = mounted.meta();
    let relation = if let Some(txid) = scan.committed_txid {
        JournalRelation::Committed(txid)
    } else if edits == 0 && damage.is_none() {
        JournalRelation::Empty
    } else if (origin.txid, origin.checksum) == (meta.txid, meta.checksum()) {
        JournalReader::new(bytes).map_or(JournalRelation::Foreign, JournalRelation::Pending)
    } else if has_state(mounted.metas(), origin.txid, origin.checksum) {
        JournalRelation::OtherMeta(origin)
    } else {
        JournalRelation::Outdated(origin)
    };
    (relation, damage)
}

/// A pass over a journal that looks for a commit of its edits in the mounted database.
struct Scan<'a> {
    mounted: &'a Snapshot,
    /// The transaction that the journal starts from.
    origin_txid: u64,
    /// The transaction that has committed the edits, according to the operations read so far.
    committed_txid: Option<u64>,
}

impl Scan<'_> {
    /// Continues the pass with `ops`. Returns the number of edits among them.
    fn read_ops<'j>(&mut self, ops: impl Iterator<Item = Op<'j>>) -> u64 {
        let mut edits = 0;
        for op in ops {
            match op {
                Op::Commit { txid, checksum } => self.check_commit(txid, checksum),
                Op::Bytes { offset, mark } => self.check_new_bytes(offset, mark),
                Op::Directory { .. } | Op::Stored { .. } => {}
                _ => edits += 1,
            }
        }
        edits
    }

    fn check_commit(&mut self, txid: u64, checksum: u64) {
        // A value may contain another journal. Its commit records have a lower transaction ID, or
        // are not in the database.
        let is_own_commit =
            txid > self.origin_txid && has_state(self.mounted.metas(), txid, checksum);
        if is_own_commit && self.committed_txid.is_none() {
            self.committed_txid = Some(txid);
        }
    }

    fn check_new_bytes(&mut self, offset: u64, mark: u64) {
        // A restored and edited copy can have the same meta page, so the new pages must match too.
        if self.committed_txid.is_some() && !has_marked_bytes(self.mounted.map(), offset, mark) {
            self.committed_txid = None;
        }
    }
}

/// Returns true if the bytes of `database` at `offset` have this [`journal::mark`].
fn has_marked_bytes(database: &[u8], offset: u64, mark: u64) -> bool {
    let Ok(start) = usize::try_from(offset) else {
        return false;
    };
    let len = journal::marked_len(mark);
    database
        .get(start..)
        .and_then(|rest| rest.get(..len))
        .is_some_and(|bytes| journal::mark(bytes) == mark)
}

/// Returns true if one of the meta pages belongs to transaction `txid`.
fn has_state(metas: &Metas, txid: u64, checksum: u64) -> bool {
    [metas.get(0), metas.get(1)]
        .iter()
        .flatten()
        .any(|meta| meta.txid == txid && meta.checksum() == checksum)
}

/// Opens a file with the name of a journal for reading, whoever owns it.
pub fn open_to_read(path: &Path) -> io::Result<File> {
    let file = fs::OpenOptions::new()
        .read(true)
        // Opening a FIFO without a writer would block forever.
        .custom_flags(OFlags::NONBLOCK.bits().cast_signed())
        .open(path)?;
    if file.metadata()?.is_file() { Ok(file) } else { Err(io::ErrorKind::InvalidInput.into()) }
}

/// Returns true if the edits in the file `journal` start from a state that the file `database` has.
/// A file that cannot be read does not fit.
pub fn fits(journal: &Path, database: &Path) -> bool {
    let origin = open_to_read(journal)
        .and_then(|file| Map::of(&file))
        .ok()
        .and_then(|bytes| JournalReader::new(&bytes).map(|reader| reader.origin()));
    let options = OpenOptions { meta: None, allow_truncated: true };
    let snapshot = OpenMode::Read
        .open(database)
        .and_then(|file| file.map())
        .ok()
        .and_then(|map| Snapshot::open(map, options).ok());
    match (origin, snapshot) {
        (Some(origin), Some(snapshot)) => has_state(snapshot.metas(), origin.txid, origin.checksum),
        _ => false,
    }
}
