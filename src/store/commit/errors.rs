//! Error messages for failed commits: the cause, and the next step.

use std::io::{self, ErrorKind};
use std::path::Path;

use crate::bolt::{CommitError, Damage, Error};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, FailureKind};
use crate::host::file::new_file::OwnerLost;
use crate::host::file::space::NoRoom;
use crate::host::process::procfs;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::store::Store;
use crate::store::database::advice::salvage_command;

impl Store {
    /// Explains why a commit failed.
    pub(in crate::store) fn not_committed(&self, e: &CommitError) -> Failure {
        let target = self.target().maybe_quote();
        match e {
            CommitError::NotCommitted(why) => self.explain_unchanged(why),
            CommitError::Changed { what } => {
                let txid = self.vfs.snapshot().meta().txid;
                Failure::of(format!("another program wrote to {target} without taking the lock"))
                    .with(Note::detail(what))
                    .with(Note::fact(format!(
                        "nothing was written to it; your edits fit the database as it was \
                         mounted, transaction {txid}"
                    )))
                    .with(check_advice(self.target()))
            }
            CommitError::Unknown { .. } => may_be_written(self.target(), e),
        }
    }

    /// Explains the failure of a commit that changed nothing.
    fn explain_unchanged(&self, why: &Error) -> Failure {
        let shown = self.path().maybe_quote();
        let bucket = match why {
            Error::Page { pgid, .. } => self.damaged_bucket_prefix(*pgid),
            _ => String::new(),
        };
        let mut notes = match why {
            Error::LostEdit { .. } => vec![Note::hint(WRITE_AGAIN)],
            Error::Io { source, .. } if self.needs_other_disk(source) => self.full_disk_advice(),
            Error::Io { source, .. } => write_advice(source).into_iter().collect(),
            Error::Page { damage: Damage::Unreadable, .. } => avoid_unread_page(self.path()),
            Error::Page { .. } => avoid_damage(),
            _ => Vec::new(),
        };
        // The report of a command without a mount says that nothing was changed.
        if self.is_mount() {
            notes.push(Note::fact(format!("{shown} is as it was")));
        }
        Failure::of(format!("{bucket}{why}")).with_all(notes)
    }

    fn full_disk_advice(&self) -> Vec<Note> {
        let mut hints = vec![Note::hint(MAKE_ROOM)];
        if self.vfs.journal_path().is_some() {
            let recover = self
                .recover_command(self.path())
                .without("--backup")
                .placeholder_option("--output", "FILE");
            let text = "or, once it is unmounted, put the edits into a copy on another disk";
            hints.push(Note::hint(text).run(recover));
        } else if !self.is_mount() {
            // A command without a mount has no journal, and can be run again with another option.
            hints.push(Note::hint("or write a copy to another disk, with --output FILE"));
        }
        hints
    }

    /// Names the bucket in which page `pgid` is damaged, for the start of a message.
    fn damaged_bucket_prefix(&self, pgid: u64) -> String {
        let mut findings = self.check().findings.iter();
        match findings.find(|finding| finding.pgid == Some(pgid)) {
            Some(finding) => format!("{}: ", finding.place),
            None => String::new(),
        }
    }

    /// Returns true if the database's disk is full, so that a commit to a copy elsewhere would
    /// help.
    fn needs_other_disk(&self, e: &io::Error) -> bool {
        let is_full = matches!(e.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded);
        is_full && self.route.writes_database()
    }
}

const MAKE_ROOM: &str = "make room on its disk";

/// Advice if the journal has lost the content of a key.
const WRITE_AGAIN: &str = "write that key again, or restore its old value from .boltfs/base";

/// Returns the advice if an edit cannot be written because its bucket is damaged. `cp -r BUCKET`
/// would stop at the damage and copy nothing.
fn avoid_damage() -> Vec<Note> {
    vec![
        Note::fact("that bucket is damaged, and it or a nested bucket was edited"),
        Note::hint(
            "copy its readable keys (cp -r BUCKET/* NEW/) and remove it \
             (rm -r BUCKET/*, then rmdir)",
        ),
        Note::hint("or undo the edits in it (see .boltfs/base)"),
    ]
}

/// Returns the advice if an edit would copy a page that the disk could not read.
fn avoid_unread_page(database: &Path) -> Vec<Note> {
    vec![
        Note::fact(
            "the edit would copy data that is lost; a damaged value can be deleted or replaced",
        ),
        Note::hint("save the readable keys in a new database, and edit that")
            .run(salvage_command(database)),
    ]
}

/// The description of a panic during a write. It is the source of an [`Error::Io`].
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct Panicked(pub String);

/// The first words of the message about a commit that may or may not be in the database.
pub(super) const OUTCOME_UNKNOWN: &str = "OUTCOME UNKNOWN";

/// Puts `outcome` before the cause that `failure` gives, unless the file may be written.
pub(super) fn with_outcome(outcome: &str, failure: &Failure) -> Failure {
    if failure.kind() == FailureKind::AfterCommit {
        return failure.clone();
    }
    Failure::of(format!("{outcome}: {}", failure.what()))
        .with_all(failure.notes().iter().cloned())
        .with_kind(failure.kind())
}

/// Returns the hint for a database whose content is in doubt.
pub(super) fn check_advice(path: &Path) -> Note {
    Note::hint("see what it holds now").run(CommandLine::on("check", path))
}

/// Explains `e`, after which the file at `path` has the transaction, or may have it.
pub fn may_be_written(path: &Path, e: &CommitError) -> Failure {
    let shown = path.maybe_quote();
    let failure = match e {
        CommitError::Unknown { why, txid, .. } if e.is_committed() => Failure::of(format!(
            "{shown}: transaction {txid} is committed, but a later step failed"
        ))
        .with(Note::detail(why.to_string())),
        CommitError::Unknown { why, shows, txid } => Failure::of(format!(
            "{OUTCOME_UNKNOWN}: {shown}: it is not known whether transaction {txid} is durable"
        ))
        .with(Note::detail(why.to_string()))
        .with(Note::fact(match shows {
            Some(shows) => format!("the file shows transaction {shows}"),
            None => "the meta pages cannot be read back".to_owned(),
        }))
        .with(Note::fact("the state before is intact on every page but the meta")),
        _ => Failure::of(format!("{OUTCOME_UNKNOWN}: {shown}")).with(Note::detail(e.to_string())),
    };
    let source = match e {
        CommitError::Unknown { why: Error::Io { source, .. }, .. } => Some(source),
        _ => None,
    };
    let is_panic = source.and_then(io::Error::get_ref).is_some_and(|why| why.is::<Panicked>());
    let disk_fails = !e.is_committed() && !is_panic;
    let first = source
        .and_then(write_advice)
        .or_else(|| disk_fails.then(|| Note::hint("its disk fails: copy the file to another one")));
    failure.with_all(first).with(check_advice(path)).with_kind(FailureKind::AfterCommit)
}

/// Returns the error for a database that is no longer at its path.
pub(in crate::store) fn replaced_failure(path: &Path) -> Failure {
    let shown = path.maybe_quote();
    if let Some((pid, _)) = procfs::split_root(path).filter(|&(pid, _)| !procfs::is_alive(pid)) {
        let what = format!("{shown} cannot be reached, because process {pid} has ended");
        return Failure::new(what, Note::fact("nothing was written to it")).with(Note::fact(
            "on the host, the database and its journal are in the container's volume",
        ));
    }
    let what = match path.symlink_metadata() {
        Ok(_) => format!("another file was put in the place of {shown} while it was mounted"),
        Err(_) => format!("{shown} was moved or deleted while it was mounted"),
    };
    Failure::new(what, Note::fact("nothing was written to it"))
}

/// Returns the advice for a file that could not grow or get its owner; `None` for any other error.
pub fn write_advice(e: &io::Error) -> Option<Note> {
    if let Some(NoRoom::Memory { is_reserved, .. }) = NoRoom::of(e) {
        let or_force =
            if is_reserved { ", or give up the application's reserve with --force" } else { "" };
        return Some(Note::hint(format!(
            "write to a disk (for temporary files, try TMPDIR=/var/tmp){or_force}"
        )));
    }
    if let Some(NoRoom::Reserved { .. }) = NoRoom::of(e) {
        return Some(Note::hint(format!(
            "{MAKE_ROOM}, write to another disk, or give up the reserve with --force"
        )));
    }
    if e.get_ref().is_some_and(|cause| cause.is::<OwnerLost>()) {
        return Some(Note::hint("run boltfs as that user, or as root with CAP_CHOWN"));
    }
    match e.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Some(Note::hint(MAKE_ROOM)),
        ErrorKind::FileTooLarge => Some(Note::hint("try again with a higher limit (ulimit -f)")),
        _ => None,
    }
}

/// Returns the kind of the failure for a write that ended with `e`.
pub fn kind_of(e: &Error) -> FailureKind {
    match e {
        Error::Io { source, .. } if source.kind() == ErrorKind::StorageFull => {
            FailureKind::DiskFull
        }
        _ => FailureKind::Other,
    }
}
