//! Finds the uncommitted edits of a database. All mounts and commands use [`find`].

use std::path::{Path, PathBuf};

use super::journal_file::{find_other_journals, is_in_use};
use super::journal_state::{JournalRelation, open_to_read, relation_of};
use super::journal_xattr::{self, RecordedJournal};
use super::refusals::discard_advice;
use crate::bolt::{Map, OpenOptions, Snapshot};
use crate::fs::database::OpenMode;
use crate::fs::journal::{database_of, path_of};
use crate::host::failure::{Failure, Result};
use crate::host::text::quote::Quotable;

/// A journal of a database.
#[derive(Debug, PartialEq, Eq)]
pub struct Uncommitted {
    /// The path of the journal.
    pub journal: PathBuf,
    /// The journal's relation to the database.
    pub relation: Relation,
}

/// The evidence that a journal belongs to a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Relation {
    /// The journal is named after the database, or after a hard link to it.
    Own,
    /// The journal fits, and the file that it is named after does not exist. The database records a
    /// journal in its xattr, or cannot have one: it was probably renamed.
    Renamed,
    /// Likewise, but the database records no journal. The journal may belong to a copy, or to a
    /// mount with `--output`.
    Unsure,
}

/// Returns the journal of `database`, whichever name the database was mounted by.
pub fn find(database: &Path) -> Option<Uncommitted> {
    let beside = path_of(database);
    if beside.symlink_metadata().is_ok() {
        return Some(Uncommitted { journal: beside, relation: Relation::Own });
    }
    let others = find_other_journals(database);
    if others.has_links_elsewhere {
        log::warn!(
            "{} has hard links in other directories, and its file system keeps no extended \
             attributes: edits that a mount by one of those left behind are not seen here",
            database.maybe_quote()
        );
    }
    if let Some(journal) = others.of_link {
        return Some(Uncommitted { journal, relation: Relation::Own });
    }
    let orphan = others.orphan?;
    let relation = match journal_xattr::read(database) {
        RecordedJournal::Nothing => Relation::Unsure,
        RecordedJournal::At(_) | RecordedJournal::Unsupported => Relation::Renamed,
    };
    Some(Uncommitted { journal: orphan, relation })
}

/// Warns that `database` lacks the edits of a journal, if there is one.
pub fn warn_of_edits(database: &Path) {
    let Some(uncommitted) = find(database) else {
        return;
    };
    if uncommitted.relation != Relation::Own {
        return warn_of_orphan(database, &uncommitted.journal);
    }
    warn_of_hidden(database, &uncommitted.journal, current_state(database).as_ref());
}

/// Returns the last commit of `database`, without taking its lock.
pub(super) fn current_state(database: &Path) -> Option<Snapshot> {
    let options = OpenOptions { meta: None, allow_truncated: true };
    let map = OpenMode::Read.open(database).and_then(|file| Map::of(file.file())).ok()?;
    Snapshot::open(map, options).ok()
}

/// The way to get the edits of a journal into a database.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Recovery {
    /// The database lacks no edit.
    NotNeeded,
    /// `--recover`.
    Whole,
    /// `--recover-partial`, because the edits start from another state.
    Partial,
    /// The start of the journal is damaged, or the file is no journal.
    Impossible,
}

fn needed_recovery(journal: &Path, snapshot: Option<&Snapshot>) -> Recovery {
    let bytes = open_to_read(journal).and_then(|file| Map::of(&file));
    let (Ok(bytes), Some(snapshot)) = (bytes, snapshot) else {
        return Recovery::Whole;
    };
    let (relation, _) = relation_of(&bytes, snapshot);
    // After a read error, the relation is unreliable.
    if bytes.has_lost_any() {
        return Recovery::Whole;
    }
    match relation {
        JournalRelation::Empty | JournalRelation::Committed(_) => Recovery::NotNeeded,
        JournalRelation::Pending(_) => Recovery::Whole,
        JournalRelation::OtherMeta(_) | JournalRelation::Outdated(_) => Recovery::Partial,
        JournalRelation::Foreign | JournalRelation::Headless => Recovery::Impossible,
    }
}

/// Warns of a journal that fits `database` and is named after a file that does not exist.
pub(super) fn warn_of_orphan(database: &Path, journal: &Path) {
    log::warn!(
        "{0} holds edits of an earlier mount that fit {1}. {2}. See them with: boltfs journal {0}",
        journal.maybe_quote(),
        database.maybe_quote(),
        describe_both_recoveries(database, journal)
    );
}

/// Warns that `--recover` treats an orphaned journal as the journal of `database` itself.
pub(super) fn warn_of_orphan_recovery(database: &Path, journal: &Path) {
    let other = database_of(journal).unwrap_or_default();
    let database = database.maybe_quote();
    let other = other.maybe_quote();
    log::warn!(
        "the edits in {0} will be committed to {database} itself, which is right if {other} was \
         renamed to {database}. If they were meant for a copy, run: cp {0} SAVED; boltfs umount \
         --discard MOUNTPOINT; mv SAVED {0}; boltfs --output {other} --recover {database} \
         MOUNTPOINT",
        journal.maybe_quote()
    );
}

/// Returns both ways to recover a journal that is named after a missing file. Only the user
/// knows whether that file is the old name of `database` or an output that was never created.
fn describe_both_recoveries(database: &Path, journal: &Path) -> String {
    let other = database_of(journal).unwrap_or_default();
    let database = database.maybe_quote();
    let other = other.maybe_quote();
    format!(
        "If they were meant for a copy: boltfs --output {other} --recover {database} MOUNTPOINT. \
         If {other} was renamed to {database}: boltfs --recover {database} MOUNTPOINT"
    )
}

/// Warns that the edits in `journal` are not shown, unless `snapshot` has all of them.
pub(super) fn warn_of_hidden(database: &Path, journal: &Path, snapshot: Option<&Snapshot>) {
    let shown = database.maybe_quote();
    if is_in_use(journal) {
        log::warn!(
            "{shown} is mounted for editing now. The uncommitted edits of that mount are left out \
             here: see them with boltfs status"
        );
        return;
    }
    let path = journal.maybe_quote();
    let next = match needed_recovery(journal, snapshot) {
        Recovery::NotNeeded => return,
        Recovery::Whole => format!("To recover them: boltfs --recover {shown} MOUNTPOINT"),
        Recovery::Partial => format!(
            "They start from another state of the database. To recover those that still fit: \
             boltfs --recover-partial {shown} MOUNTPOINT"
        ),
        Recovery::Impossible => {
            format!("The file is damaged. See them with: boltfs journal {path}")
        }
    };
    log::warn!(
        "{path} has edits of an earlier mount that were never committed; they are left out here. \
         {next}"
    );
}

/// Refuses to change a database that has a journal: its edits would no longer fit.
///
/// # Errors
/// There is a journal.
pub fn refuse_if_journal_exists(database: &Path) -> Result<()> {
    let Some(Uncommitted { journal, relation }) = find(database) else {
        return Ok(());
    };
    let target = database.maybe_quote();
    let next = match relation {
        Relation::Own if is_in_use(&journal) => {
            return Err(Failure::new(
                format!("{target} is the output of a mount that is in use"),
                "Give another name, or unmount that first. See what is mounted: boltfs status",
            ));
        }
        Relation::Own => {
            let option = match needed_recovery(&journal, current_state(database).as_ref()) {
                Recovery::Partial => "--recover-partial",
                _ => "--recover",
            };
            format!("Commit them first: mount {target} with {option}, and unmount it.")
        }
        Relation::Renamed => format!(
            "Commit them first, or move the journal to another directory. {}",
            describe_both_recoveries(database, &journal)
        ),
        Relation::Unsure => {
            warn_of_orphan(database, &journal);
            return Ok(());
        }
    };
    let or_discard = discard_advice(&journal);
    let journal = journal.maybe_quote();
    let what =
        format!("{journal} holds edits of an earlier mount, which fit {target} only as it is");
    Err(Failure::new(what, next).with_alternative_line(or_discard))
}
