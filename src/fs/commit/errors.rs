//! Error messages for failed commits: the cause, and the next step.

use std::io::{self, ErrorKind};
use std::path::Path;

use crate::bolt::{CommitError, Error};
use crate::fs::store::Store;
use crate::host::failure::{Failure, FailureKind};
use crate::host::text::quote::Quotable;

impl Store {
    /// Explains why a commit failed.
    pub(in crate::fs) fn not_committed(&self, e: &CommitError) -> Failure {
        let target = self.target().maybe_quote();
        match e {
            CommitError::NotCommitted(why) => self.explain_unchanged(why),
            CommitError::Changed { what } => Failure::new(
                format!(
                    "another program wrote to {target} while it was mounted, without taking the \
                     lock ({what})"
                ),
                format!(
                    "Nothing was written to it. See what it holds now: boltfs check {target} (your \
                     edits fit the database as it was mounted, transaction {}).",
                    self.vfs.snapshot().meta().txid
                ),
            ),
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
        let next = match why {
            Error::LostEdit { .. } => WRITE_AGAIN.to_owned(),
            Error::Io { source, .. } if self.needs_other_disk(source) => self.full_disk_advice(),
            Error::Io { source, .. } => space_advice(source).unwrap_or_default().to_owned(),
            Error::Page { .. } => AVOID_DAMAGE.to_owned(),
            _ => String::new(),
        };
        Failure::new(format!("{bucket}{why}. {shown} is as it was"), next)
    }

    fn full_disk_advice(&self) -> String {
        if self.vfs.journal_path().is_some() {
            let shown = self.path().maybe_quote();
            format!(
                "Make room on its disk. Or, once it is unmounted, put the edits into a copy on \
                 another disk: boltfs --recover --output FILE {shown} MOUNTPOINT."
            )
        } else if self.vfs.options().about.mountpoint.is_empty() {
            // A command without a mount has no journal, and can be run again with another option.
            "Make room on its disk, or write a copy to another one: --output FILE.".to_owned()
        } else {
            "Make room on its disk.".to_owned()
        }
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
        is_full && self.destination.writes_database()
    }
}

/// Advice if the journal has lost the content of a key.
const WRITE_AGAIN: &str = "Write that key again, or restore its old value (see .boltfs/base), \
                           and commit again.";

/// Advice if an edit cannot be written because its bucket is damaged. `cp -r BUCKET` would stop at
/// the damage and copy nothing.
const AVOID_DAMAGE: &str = "That bucket is damaged, and it or a nested bucket was edited. Copy its \
                            readable keys to a new bucket (cp -r BUCKET/* NEW/) and remove it \
                            (rm -r, then rmdir), or undo the edits in it (see .boltfs/base). Then \
                            commit again.";

/// The operation that the error for a panic names: "cannot finish the write: internal error …".
pub(in crate::fs) const FINISH_WRITE: &str = "finish the write";

/// The first words of the message about a commit that may or may not be in the database.
pub(super) const OUTCOME_UNKNOWN: &str = "OUTCOME UNKNOWN";

/// Explains `e`, after which the file at `path` has the transaction, or may have it.
pub fn may_be_written(path: &Path, e: &CommitError) -> Failure {
    let shown = path.maybe_quote();
    let (is_panic, space) = match e {
        CommitError::Unknown { why: Error::Io { doing, source }, .. } => {
            (doing == FINISH_WRITE, space_advice(source))
        }
        _ => (false, None),
    };
    let first = if e.is_committed() || is_panic {
        space
    } else {
        space.or(Some("Its disk fails: copy the file to another one."))
    };
    let first = first.map_or(String::new(), |advice| format!("{advice} "));
    let next = format!("{first}See what it holds now: `boltfs check {shown}`.");
    let what = if e.is_committed() {
        format!("{shown}: {e}")
    } else {
        format!("{OUTCOME_UNKNOWN}: {shown}: {e}")
    };
    Failure::new(what, next).with_kind(FailureKind::AfterCommit)
}

/// Returns the error for a database that is no longer at its path.
pub(in crate::fs) fn replaced_failure(path: &Path) -> Failure {
    let shown = path.maybe_quote();
    let what = match path.symlink_metadata() {
        Ok(_) => format!("another file was put in the place of {shown} while it was mounted"),
        Err(_) => format!("{shown} was moved or deleted while it was mounted"),
    };
    Failure::new(what, "Nothing was written to it.")
}

/// Returns the advice for a file that could not grow; `None` for any other error.
pub fn space_advice(e: &io::Error) -> Option<&'static str> {
    match e.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Some("Make room on its disk."),
        ErrorKind::FileTooLarge => Some("Try again with a higher limit (ulimit -f)."),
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
