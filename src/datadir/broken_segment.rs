//! The copy of a WAL segment that etcd keeps as `NAME.wal.broken` before it truncates the segment.
//!
//! etcd takes zeros in the middle of the last segment for an interrupted write, and discards every
//! later entry. The copy still has those entries.

use std::fs::File;
use std::path::{Path, PathBuf};

use crate::bolt::Map;
use crate::etcd::directory::DataDir;
use crate::etcd::wal::entry::{EntryData, RaftEntry};
use crate::etcd::wal::read::{Segment, Wal};
use crate::etcd::wal::request::Request;
use crate::host::command_line::CommandLine;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;

const BROKEN: &str = "wal.broken";
/// The extension that the truncated segment gets when the user puts the copy back.
const TRUNCATED: &str = "wal.truncated";

/// Committed entries that etcd has removed from the WAL.
#[derive(Debug, Clone)]
pub struct Discarded {
    /// The truncated segment.
    segment: PathBuf,
    /// The raft commit index in the copy.
    commit_index: u64,
    /// etcd has taken other writes since, so the entries cannot be put back.
    is_overwritten: bool,
}

impl Discarded {
    /// States the fault, without a full stop.
    pub fn describe(&self) -> String {
        format!(
            "etcd has discarded committed entries up to raft index {}; they are in {}",
            self.commit_index,
            self.segment.with_extension(BROKEN).maybe_quote()
        )
    }

    /// Returns the next step. Its paths are valid only until `member` is replaced.
    pub fn advice(&self) -> Vec<Note> {
        let segment = &self.segment;
        let copy = segment.with_extension(BROKEN);
        let shown = copy.maybe_quote();
        if self.is_overwritten {
            let name = segment.file_name().unwrap_or_default().maybe_quote();
            let get = CommandLine::new("etcd get").placeholder("OLD").flag("--keep-later");
            vec![
                Note::warning(
                    "etcd has taken other writes since, so the discarded ones cannot be replayed",
                ),
                Note::hint("to read their keys").run(format!(
                    "mkdir -p OLD/member/wal && cp {shown} OLD/member/wal/{name} && {get}"
                )),
                Note::hint("to accept their loss, move the .broken file out of the WAL directory"),
            ]
        } else {
            vec![Note::hint("put the entries back, and check again").run(format!(
                "mv {0} {1} && mv {shown} {0}",
                segment.maybe_quote(),
                segment.with_extension(TRUNCATED).maybe_quote()
            ))]
        }
    }
}

impl DataDir {
    /// Describes the committed entries that only the `.broken` copy of the last segment of `wal`
    /// has, if any. `applied_index` is the `consistent_index` of the database.
    pub fn discarded_entries(&self, wal: &Wal<'_>, applied_index: u64) -> Option<Discarded> {
        let segment = self.last_segment(wal)?;
        let path = segment.with_extension(BROKEN);
        let bytes = map_file(&path)?;
        let broken_copy = read_segment(&bytes);

        // etcd has kept the entries before the first damage in the middle of the segment.
        let damage = broken_copy.damage.iter().find(|damage| !damage.is_last)?;
        let kept_len = usize::try_from(damage.at).ok()?;
        let kept_part = read_segment(bytes.get(..kept_len)?);
        let last_kept_index = kept_part.last_entry().map_or(0, |entry| entry.index);

        let commit_index = broken_copy.hard_state.commit;
        let last_committed_entry = broken_copy.entry(commit_index).or(broken_copy.last_entry())?;
        // The leader sends a follower the same entries again, or a snapshot.
        let is_resent = match wal.entry(last_committed_entry.index) {
            Some(entry) => entry == last_committed_entry,
            None => wal.snapshot >= last_committed_entry.index,
        };
        if commit_index <= last_kept_index || is_resent {
            return None;
        }
        // etcd does not apply new entries until the WAL has reached the `consistent_index`.
        let reaches_database = wal.last_entry().is_some_and(|entry| entry.index >= applied_index);
        let mut later_entries = wal.all_entries().filter(|entry| entry.index > last_kept_index);
        Some(Discarded {
            is_overwritten: reaches_database && later_entries.any(is_client_write),
            commit_index,
            segment,
        })
    }

    /// Returns true if the `.broken` copy was put back, and the database may have applied entries
    /// of the truncated segment. `applied_index` then says nothing about the damaged entries.
    pub(super) fn has_run_truncated(&self, wal: &Wal<'_>, applied_index: u64) -> bool {
        let path = self.last_segment(wal);
        let Some(bytes) = path.and_then(|path| map_file(&path.with_extension(TRUNCATED))) else {
            return false;
        };
        let entry = read_segment(&bytes).entry(applied_index);
        entry.is_some() && entry != wal.entry(applied_index)
    }

    fn last_segment(&self, wal: &Wal<'_>) -> Option<PathBuf> {
        Some(self.wal().join(wal.files().last()?))
    }
}

fn map_file(path: &Path) -> Option<Map> {
    let file = File::open(path).ok()?;
    Map::of(&file).ok()
}

fn read_segment(bytes: &[u8]) -> Wal<'_> {
    Wal::read(vec![Segment { name: "", bytes }])
}

/// Returns false for the entries that etcd appends by itself after a start.
fn is_client_write(entry: RaftEntry<'_>) -> bool {
    let EntryData::Request(data) = entry.content else {
        return true;
    };
    !matches!(
        Request::read(data),
        Ok(Request::Nothing | Request::V2 { .. } | Request::ClusterVersion(_) | Request::Member(_))
    )
}
