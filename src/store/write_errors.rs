//! Error messages for a failed write to any database file: its outcome, and the next step.

use std::io::{self, ErrorKind};
use std::path::Path;

use crate::bolt::{CommitError, Error};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, FailureKind};
use crate::host::file::new_file::OwnerLost;
use crate::host::file::space::NoRoom;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;

/// The advice for a full disk.
pub(super) const MAKE_ROOM: &str = "make room on its disk";

/// The description of a panic during a write. It is the source of an [`Error::Io`].
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct Panicked(pub String);

/// The first words of the message about a commit that may or may not be in the database.
pub(super) const OUTCOME_UNKNOWN: &str = "OUTCOME UNKNOWN";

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
