//! The warnings and notes of a commit report, and the refusals that warnings cause.

use std::collections::BTreeMap;
use std::path::Path;

use os_display::Quotable;

use crate::bolt::Snapshot;
use crate::bolt::writer::Stats;
use crate::host::failure::Failure;
use crate::keyspace::StartupError;
use crate::overlay::{Change, Selection};
use crate::programs;
use crate::vfs::{StagedSnapshot, Vfs};
use crate::view::info::MountInfo;
use crate::view::remark::Remark;
use crate::view::{name, plural};

/// Collects the warnings about staged changes.
#[derive(Default)]
pub struct NoteCollector {
    /// One line for each change that is shown: the gravest first, otherwise in the order of `add`.
    warnings: Vec<(Gravity, String)>,
    /// Number of further changes with a warning.
    more: u64,
    /// An edit has broken the format of a value.
    breaks: bool,
    /// The highest new ID above the sequence, by the path of its bucket.
    sequences: BTreeMap<Vec<Vec<u8>>, u64>,
}

/// The rank of a warning in a report. The gravest sorts first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Gravity {
    /// The edit can crash or mislead the application.
    Harmful,
    /// The stored value may differ slightly from the intended one.
    Minor,
    /// The key looks like an editor's leftover.
    Leftover,
}

impl Gravity {
    fn of(remark: &Remark) -> Gravity {
        match remark {
            Remark::Leftover => Gravity::Leftover,
            Remark::NewlineLeftOff
            | Remark::EncodingKept
            | Remark::LineEndsKept
            | Remark::EndsInNewline
            | Remark::StoredCompact
            | Remark::OnlyLineEnds
            | Remark::OnlyEscapes => Gravity::Minor,
            _ => Gravity::Harmful,
        }
    }
}

/// The result of inspecting the changes of a commit.
pub struct CommitNotes {
    /// The lines for the user.
    pub notes: Vec<String>,
    /// An edit has broken the format of a value.
    pub breaks: bool,
    /// The counts since the previous commit of this mount, which the writer does not know.
    pub counted: Option<Stats>,
}

impl NoteCollector {
    /// Number of warnings that are shown.
    const MAX_SHOWN: usize = 10;

    /// Adds one change.
    pub fn add(&mut self, change: &Change<'_>) {
        let gravity = change.pending.remarks.iter().map(Gravity::of).min();
        let (Some(gravity), Some(line)) = (gravity, change.pending.note()) else {
            return;
        };
        self.breaks |= change.pending.remarks.iter().any(Remark::is_break);
        for remark in &change.pending.remarks {
            if let (Remark::AboveSequence { id, .. }, [bucket @ .., _]) =
                (remark, &*change.pending.path)
            {
                let highest = self.sequences.entry(bucket.to_vec()).or_default();
                *highest = (*highest).max(*id);
            }
        }
        let at = self
            .warnings
            .partition_point(|(other, _)| *other <= gravity);
        self.warnings.insert(at, (gravity, line));
        if self.warnings.len() > Self::MAX_SHOWN {
            self.warnings.pop();
            self.more += 1;
        }
    }

    /// Returns the notes for a commit to the database that `about` describes.
    pub fn finish(self, about: &MountInfo) -> CommitNotes {
        CommitNotes {
            breaks: self.breaks,
            notes: self.notes(about),
            counted: None,
        }
    }

    /// Returns the lines for the user.
    fn notes(self, about: &MountInfo) -> Vec<String> {
        let mut notes: Vec<_> = self.warnings.into_iter().map(|(_, line)| line).collect();
        if self.more > 0 {
            let more = plural::count(self.more, "more change");
            notes.push(format!("and {more} with a warning"));
        }
        let sequences = self.sequences.iter();
        notes.extend(sequences.map(|(bucket, id)| raise_sequence(about, bucket, *id)));
        notes
    }
}

/// Returns the commands that raise the sequence of `bucket` to `id`.
fn raise_sequence(about: &MountInfo, bucket: &[Vec<u8>], id: u64) -> String {
    let bucket = name::path(bucket.iter().map(Vec::as_slice));
    let database = about.output.as_ref().unwrap_or(&about.database);
    let mut note = format!(
        "raise the sequence: boltfs sequence {} {} {id}",
        database.maybe_quote(),
        bucket.maybe_quote()
    );
    if !about.mountpoint.is_empty() {
        let directory = Path::new(&about.mountpoint).join(bucket);
        note.push_str(&format!(
            "; or, while mounted: setfattr -n user.bbolt.sequence -v {id} {}",
            directory.maybe_quote()
        ));
    }
    note
}

/// Returns the reason to refuse the edits staged at `moment`: the application could not use one,
/// or one has a warning and the mount is strict.
pub fn refusal(vfs: &Vfs, moment: &StagedSnapshot, strict: bool) -> Option<Failure> {
    if !strict && programs::of(vfs.snapshot()).is_none() {
        return None;
    }
    let (mut all, mut refused) = (NoteCollector::default(), NoteCollector::default());
    let seen = vfs.pending_at(moment, Selection::WithoutDeletions, &mut |change| {
        all.add(&change);
        if change.pending.remarks.iter().any(Remark::is_refusal) {
            refused.add(&change);
        }
    });
    match seen {
        // The commit will report the damage and its location.
        Err(_) if !strict => None,
        Err(e) => Some(Failure::new(
            format!("--strict commits nothing that cannot be inspected: {e}"),
            format!(
                "Find the damage with: boltfs check {}. Or commit in a mount without --strict.",
                vfs.options().about.database
            ),
        )),
        Ok(()) if !refused.warnings.is_empty() => Some(Failure::new(
            format!(
                "the application could not use these edits:\n  {}",
                refused.notes(&vfs.options().about).join("\n  ")
            ),
            "\nFix them.\nOr store them anyway: boltfs umount, put, mv, rm, apply and etcd put \
             have the option --force.",
        )),
        Ok(()) if strict && !all.warnings.is_empty() => Some(Failure::new(
            format!(
                "--strict commits nothing while an edit has a warning:\n  {}",
                all.notes(&vfs.options().about).join("\n  ")
            ),
            "\nFix the edits.\nOr commit them in a mount without --strict.",
        )),
        Ok(()) => None,
    }
}

/// Returns the note for a commit that succeeded although its changes could not be inspected.
pub fn failed(why: &str) -> CommitNotes {
    let note = format!("the edits could not be checked for warnings ({why})");
    CommitNotes {
        notes: vec![note],
        breaks: false,
        counted: None,
    }
}

/// Returns the note for edits to the key space of a cluster with several `members`. Some of them
/// may be former members that a restore has left in the database.
pub fn one_of_several(members: usize) -> Option<String> {
    (members > 1).then(|| {
        format!(
            "the database names {members} members that have started: restore each that is still in \
             the cluster from this file, or they serve different data"
        )
    })
}

/// Returns a note if the application could start from the state `before` but cannot from `now`.
pub fn startup_error(before: &Snapshot, now: &Snapshot) -> Option<String> {
    let program = programs::of(before).filter(|program| program.end(before).is_none())?;
    let StartupError { path, why } = program.end(now)?;
    let place = name::path(path.iter().map(Vec::as_slice));
    let title = program.title();
    Some(format!(
        "{title} can no longer start from this database: {place}: {why}"
    ))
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
