//! The report of a commit or a discard: the outcome, the warnings and the notes.

use std::collections::BTreeMap;
use std::path::Path;

use crate::bolt::writer::Stats;
use crate::bolt::{Committed, Disk, OpenOptions, Snapshot};
use crate::fs::copy::HASH_LEFT_OUT;
use crate::fs::copy::snapshot_hash::SnapshotHash;
use crate::fs::overlay::Pending;
use crate::fs::program::wal::WalOptions;
use crate::fs::program::{Program, StartupError};
use crate::fs::store::{CommitState, Store};
use crate::fs::vfs::StagedSnapshot;
use crate::fs::vfs::options::MountInfo;
use crate::host::terminal::message::Message;
use crate::host::text::plural;
use crate::host::text::quote::Quotable;
use crate::value::warning::{Class, Warning};
use crate::value::{dump, name};

/// The outcome of the edits. Every command that waits for the end of the mount gets it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommitReport {
    /// A commit was due, and failed.
    pub failed: bool,
    /// The file of `--output` was created, and inherits a doubt about the database.
    pub is_doubtful_copy: bool,
    /// The text for the user.
    pub message: Message,
}

impl CommitReport {
    /// Reports success.
    pub fn done(message: impl Into<Message>) -> CommitReport {
        CommitReport { failed: false, is_doubtful_copy: false, message: message.into() }
    }

    /// Reports a failed commit.
    pub fn failed(message: impl Into<Message>) -> CommitReport {
        CommitReport { failed: true, is_doubtful_copy: false, message: message.into() }
    }

    /// Returns the exit status for this report.
    pub fn exit_status(&self) -> u8 {
        (self.failed || self.is_doubtful_copy).into()
    }
}

// The warnings and notes of a commit report.

/// Number of lines that one list of a report has at most.
const MAX_SHOWN: usize = 10;

/// The origin of uncommitted edits, which decides how the user can still correct them.
#[derive(Clone, Copy)]
pub enum EditOrigin<'a> {
    /// A mount that continues at this mount point.
    LiveMount(&'a str),
    /// A mount that is ending.
    EndingMount,
    /// The input of `boltfs load`.
    Load,
    /// Any other command without a mount.
    Command,
}

/// Collects the warnings on staged changes.
#[derive(Default)]
pub struct NoteCollector {
    unsafe_edits: CappedList,
    /// Leftovers are unsafe too. They are listed last, so that they hide no broken value.
    leftovers: CappedList,
    cautions: CappedList,
    notes: CappedList,
    /// The notes by their short form.
    kinds: BTreeMap<String, NoteKind>,
    /// The sequence that a bucket needs, by its path.
    sequences: BTreeMap<Vec<Vec<u8>>, u64>,
}

/// The first lines of a list of changes, and the total number of changes.
#[derive(Default)]
struct CappedList {
    lines: Vec<String>,
    count: u64,
}

impl CappedList {
    fn add(&mut self, pending: &Pending<'_>) {
        self.count += 1;
        if self.lines.len() < MAX_SHOWN {
            self.lines.push(pending.advice());
        }
    }
}

/// The changes that share the same note.
struct NoteKind {
    first_path: String,
    count: u64,
}

/// The result of inspecting the changes of a commit.
pub struct CommitNotes {
    /// The lines for the user.
    pub notes: Vec<String>,
    /// The application would misread an edit.
    pub has_unsafe_edit: bool,
    /// The counts since the previous commit of this mount, which the writer does not know.
    pub stats_since_last_commit: Option<Stats>,
}

impl NoteCollector {
    /// Starts with `warnings`, each about one unsafe edit.
    pub fn with_unsafe(warnings: &[String]) -> NoteCollector {
        NoteCollector {
            unsafe_edits: CappedList {
                lines: warnings.iter().take(MAX_SHOWN).cloned().collect(),
                count: warnings.len() as u64,
            },
            ..NoteCollector::default()
        }
    }

    /// Adds one change.
    pub fn add(&mut self, pending: &Pending<'_>) {
        match pending.class() {
            None => {}
            Some(Class::Unsafe) if pending.warnings.iter().any(Warning::is_leftover) => {
                self.leftovers.add(pending);
            }
            Some(Class::Unsafe) => {
                self.unsafe_edits.add(pending);
                self.add_sequences(pending);
            }
            Some(Class::Caution) => self.cautions.add(pending),
            Some(Class::Note) => {
                self.notes.add(pending);
                for short in pending.short_warnings() {
                    let kind = self
                        .kinds
                        .entry(short)
                        .or_insert_with(|| NoteKind { first_path: pending.shown_path(), count: 0 });
                    kind.count += 1;
                }
            }
        }
    }

    fn add_sequences(&mut self, pending: &Pending<'_>) {
        for warning in &pending.warnings {
            let (bucket, needed_sequence) = match (warning, &*pending.path) {
                (Warning::AboveSequence { id, .. }, [bucket @ .., _]) => (bucket, *id),
                (Warning::SequenceLost(id) | Warning::SequenceMissing(id), bucket) => (bucket, *id),
                _ => continue,
            };
            let sequence = self.sequences.entry(bucket.to_vec()).or_default();
            *sequence = (*sequence).max(needed_sequence);
        }
    }

    /// Returns the number of unsafe edits.
    pub fn unsafe_count(&self) -> u64 {
        self.unsafe_edits.count + self.leftovers.count
    }

    /// Returns the unsafe edits of a commit that has not happened yet, as an indented list. Each of
    /// its lines starts with a line feed.
    pub fn unsafe_list(&self, info: &MountInfo, origin: EditOrigin<'_>) -> String {
        let mut lines = self.warnings();
        lines.extend(
            self.sequence_advice(|bucket, id| sequence_fix_before_commit(info, origin, bucket, id)),
        );
        lines.iter().flat_map(|line| ["\n  ", line]).collect()
    }

    /// Returns the notes for a commit to the database that `info` describes. `mount_point` is
    /// given if the mount continues.
    pub fn finish(self, info: &MountInfo, mount_point: Option<&str>) -> CommitNotes {
        let mut notes: Vec<_> =
            self.warnings().into_iter().map(|line| format!("warning: {line}")).collect();
        notes.extend(self.sequence_advice(|bucket, id| {
            sequence_fix_after_commit(info, mount_point, bucket, id)
        }));
        let cautions = self.cautions.lines.clone();
        notes.extend(append_omitted_count(cautions, self.cautions.count, "a note"));
        if let Some(note) = self.storage_note() {
            notes.push(note);
        }
        CommitNotes {
            notes,
            has_unsafe_edit: self.unsafe_count() > 0,
            stats_since_last_commit: None,
        }
    }

    fn warnings(&self) -> Vec<String> {
        let lines = self.unsafe_edits.lines.iter().chain(&self.leftovers.lines);
        let shown = lines.take(MAX_SHOWN).cloned().collect();
        append_omitted_count(shown, self.unsafe_count(), "a warning")
    }

    /// Returns one line for each bucket whose sequence is too low. `command_for` gives the
    /// commands.
    fn sequence_advice(&self, command_for: impl Fn(&str, u64) -> String) -> Vec<String> {
        let mut lines = Vec::new();
        for (bucket, &id) in self.sequences.iter().take(MAX_SHOWN) {
            let bucket = name::path(bucket.iter().map(Vec::as_slice));
            lines.push(format!("raise the sequence: {}", command_for(&bucket, id)));
        }
        if self.sequences.len() > MAX_SHOWN {
            let more = plural::count((self.sequences.len() - MAX_SHOWN) as u64, "more bucket");
            lines.push(format!(
                "and that of {more}; cp -a, rsync -aX and tar --xattrs copy sequences"
            ));
        }
        lines
    }

    /// Returns the one line on how values are stored.
    fn storage_note(&self) -> Option<String> {
        if self.notes.count <= 1 {
            return self.notes.lines.first().cloned();
        }
        let kinds = self.kinds.iter().map(|(short, kind)| match kind.count - 1 {
            0 => format!("{short} ({})", kind.first_path),
            more => format!("{short} ({} and {more} more)", kind.first_path),
        });
        let kinds = kinds.collect::<Vec<_>>().join("; ");
        Some(format!("how {} values are stored: {kinds}", self.notes.count))
    }
}

/// Appends a line that counts the changes which `lines` leaves out. Each of them has `warning`.
fn append_omitted_count(mut lines: Vec<String>, count: u64, warning: &str) -> Vec<String> {
    let more = count.saturating_sub(lines.len() as u64);
    if more > 0 {
        let more = plural::count(more, "more change");
        lines.push(format!("and {more} with {warning}"));
    }
    lines
}

/// Says how to raise the sequence of `bucket` to `id` while the edits are not committed.
fn sequence_fix_before_commit(
    info: &MountInfo,
    origin: EditOrigin<'_>,
    bucket: &str,
    id: u64,
) -> String {
    match origin {
        EditOrigin::LiveMount(point) => setfattr_command(&Path::new(point).join(bucket), id),
        EditOrigin::EndingMount => format!(
            "mount again with --recover, and run in the mount point: {}",
            setfattr_command(Path::new(bucket), id)
        ),
        EditOrigin::Load => dump::write::sequence_advice(bucket, id),
        EditOrigin::Command => format!(
            "{}; or, in an exported directory: {}",
            sequence_command(info, bucket, id),
            setfattr_command(Path::new(bucket), id)
        ),
    }
}

/// Says how to raise the sequence of `bucket` to `id` after the commit.
fn sequence_fix_after_commit(
    info: &MountInfo,
    mount_point: Option<&str>,
    bucket: &str,
    id: u64,
) -> String {
    let command = sequence_command(info, bucket, id);
    let Some(point) = mount_point else {
        return command;
    };
    let setfattr = setfattr_command(&Path::new(point).join(bucket), id);
    format!("{command}; or, while mounted: {setfattr}")
}

fn sequence_command(info: &MountInfo, bucket: &str, id: u64) -> String {
    let database = info.output.as_ref().unwrap_or(&info.database).maybe_quote();
    format!("boltfs sequence {database} {} {id}", bucket.maybe_quote())
}

fn setfattr_command(directory: &Path, id: u64) -> String {
    let directory = directory.maybe_quote();
    format!("setfattr -n user.bbolt.sequence -v {id} {directory}")
}

/// Returns the note for a commit that succeeded although its changes could not be inspected.
pub fn inspection_failed(why: &str) -> CommitNotes {
    let note = format!("the check for unsafe edits failed ({why})");
    CommitNotes { notes: vec![note], has_unsafe_edit: false, stats_since_last_commit: None }
}

/// Returns the note for edits to the key space of a cluster with several `members`. Some of them
/// may be former members that a restore has left in the database.
pub fn several_members(members: usize) -> Option<String> {
    (members > 1).then(|| {
        format!(
            "the database names {members} members that have started: restore each that is still in \
             the cluster from this file, or they serve different data"
        )
    })
}

/// Returns a note if `program` could start from the state `before` but cannot from `now`.
pub fn startup_error(program: &dyn Program, before: &Snapshot, now: &Snapshot) -> Option<String> {
    if program.find_startup_error(before).is_some() {
        return None;
    }
    let StartupError { path, why } = program.find_startup_error(now)?;
    let place = name::path(path.iter().map(Vec::as_slice));
    let title = program.title();
    Some(format!("{title} can no longer start from this database: {place}: {why}"))
}

/// Returns the note on `count` pages that damage keeps out of the freelist; `None` for 0.
pub fn unlisted_pages(count: u64) -> Option<String> {
    if count == 0 {
        return None;
    }
    let pages = plural::subject(count, "page");
    Some(format!(
        "{pages} neither in use nor in the freelist, because they may belong to the damaged part: \
         `bbolt check` counts them as \"unreachable unfreed\". bbolt ignores them; once the damage \
         is gone, `boltfs repair` adds them to the freelist"
    ))
}

// The notes that a commit adds to its report: on its edits, its transaction, and how to undo it.

impl Store {
    /// Returns the notes on a transaction that do not concern its edits.
    pub(super) fn notes_on_transaction(
        &self,
        written: &CommitState,
        committed: &Committed,
    ) -> Vec<String> {
        let mut notes = Vec::new();
        let base = self.vfs.snapshot();
        let is_first_commit = written.prior.is_none();
        if is_first_commit && let Some(newer) = base.newer() {
            notes.push(format!(
                "the commit starts from transaction {} (meta page {}), and gives up transaction \
                 {}, which was newer",
                base.meta().txid,
                base.slot(),
                newer.txid
            ));
        }
        // The freelist of an older state is never used, so errors in it do not matter.
        if committed.freelist_abandoned && base.newer().is_none() {
            notes.push(
                "the stored freelist was wrong and was dropped; bbolt rebuilds it when it opens \
                 the database"
                    .to_owned(),
            );
        }
        if let Some(note) = unlisted_pages(committed.pages_unlisted) {
            notes.push(note);
        }
        if self.writes_new_file() && self.trailer() == SnapshotHash::Wrong {
            notes.push(HASH_LEFT_OUT.to_owned());
        }
        notes
    }

    /// Returns a note if the commit has left the database empty, or unusable for its application.
    pub(super) fn note_on_result(
        &self,
        written: &CommitState,
        committed: &Committed,
    ) -> Option<String> {
        let map = written.file_or(&self.base).map().ok()?;
        let now = Snapshot::open(map, OpenOptions::default()).ok()?;
        let before = self.vfs.snapshot();
        let is_empty = |snapshot: &Snapshot| snapshot.root().iter().next().is_none();
        if self.destination.writes_database() && is_empty(&now) && !is_empty(before) {
            let how = self.rollback_advice(committed.meta.txid);
            return Some(format!("the database is now empty. To undo that, {how}"));
        }
        startup_error(self.vfs.program()?, before, &now)
    }

    /// Collects the warnings for the report. After the first commit of a mount, also counts the
    /// changes since the last one.
    pub(super) fn survey(&self, staged: &StagedSnapshot) -> CommitNotes {
        let mut collector = NoteCollector::with_unsafe(&self.known_unsafe.lock());
        let survey_result =
            self.vfs.survey_at(staged, &mut |change| collector.add(&change.pending));
        let mut commit_notes = collector.finish(&self.vfs.options().about, self.live_mount_point());
        match survey_result {
            Ok(stats) => commit_notes.stats_since_last_commit = stats,
            Err(e) => commit_notes.notes.extend(inspection_failed(&e.to_string()).notes),
        }
        commit_notes
    }

    /// Returns the note on how to undo the last commit; `None` after a dry run.
    pub(super) fn how_to_undo(&self) -> Option<String> {
        if let Some(commit_target) = &self.commit_target {
            return commit_target.undo();
        }
        let txid = self.written.lock().prior.as_ref()?.meta.txid;
        let how = self.rollback_advice(txid);
        Some(format!("to undo this commit, {how}"))
    }

    /// Returns the end of a sentence with the command that undoes transaction `txid`.
    fn rollback_advice(&self, txid: u64) -> String {
        // A mount holds the lock. Its later edits must not be committed over the previous state.
        let unmount = self.live_mount_point().map_or(String::new(), |point| {
            format!("boltfs umount --discard {}; ", point.maybe_quote())
        });
        let undo = undo_command(self.target(), txid, &self.vfs.options().view.wal);
        format!("before anything else is committed: {unmount}{undo}")
    }
}

/// Returns the command that undoes transaction `txid` of `database`, which was opened with `wal`.
pub fn undo_command(database: &Path, txid: u64, wal: &WalOptions) -> String {
    let option = if wal.ignore { " --ignore-wal" } else { "" };
    format!("boltfs undo {} {txid}{option}", database.maybe_quote())
}
