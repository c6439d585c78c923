//! Error messages for failed commits: the cause, and the next step.

use std::io::{self, ErrorKind};
use std::path::Path;

use crate::bolt::{CommitError, Damage, Error};
use crate::host::failure::{Failure, FailureKind};
use crate::host::process::procfs;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::store::Store;
use crate::store::database::advice::salvage_command;
use crate::store::write_errors::{MAKE_ROOM, check_advice, may_be_written, write_advice};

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
        let failure = Failure::of(format!("{bucket}{why}")).with_all(notes);
        match why {
            Error::Io { source, .. } if source.raw_os_error().is_some() => failure,
            // The check of the new pages names the bucket of a fault.
            Error::Io { doing, .. } => failure.quoting_data(&format!("cannot {doing}")),
            Error::Open(_) | Error::Limit(_) => failure,
            Error::Page { .. } => failure.quoting_data(&why.to_string()),
            _ => failure.quoting_data("an edit cannot be written"),
        }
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

/// Puts `outcome` before the cause that `failure` gives, unless the file may be written.
pub(super) fn with_outcome(outcome: &str, failure: &Failure) -> Failure {
    if failure.kind() == FailureKind::AfterCommit {
        return failure.clone();
    }
    failure.clone().after(outcome)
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
