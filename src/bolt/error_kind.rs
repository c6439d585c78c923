//! Decides which [`ErrorKind`] an [`Error`] has.

use std::io;

use super::error::{Damage, EditError, Error, ErrorKind, KindMarker, OpenError};
use super::example::example;
use super::writer::CommitError;

impl Error {
    /// Returns the category of this error.
    ///
    /// A commit that fails has committed nothing, unless the kind is [`ErrorKind::AfterCommit`] or
    /// [`ErrorKind::OutcomeUnknown`].
    ///
    /// A page that another program overwrites despite the lock can appear as
    /// [`ErrorKind::Corrupted`], because a reader cannot tell the difference.
    ///
    #[doc = example!(db)]
    /// # let path = directory.path().join("new.db");
    /// use boltfs::bolt::error::ErrorKind;
    ///
    /// let db = match Db::open(&path) {
    ///     Err(e) if e.kind() == ErrorKind::NoSuchFile => Db::create(&path)?,
    ///     opened => opened?,
    /// };
    /// assert_eq!(Db::open(&path).unwrap_err().kind(), ErrorKind::Locked);
    #[doc = example!(end)]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Error::Io { source, .. } => io_kind(source),
            Error::Open(why) => open_kind(*why),
            Error::Page { damage: Damage::Gone, .. } => ErrorKind::Changed,
            Error::Page { damage: Damage::Unreadable, .. } => ErrorKind::Io,
            Error::Page { .. } => ErrorKind::Corrupted,
            Error::Edit { why: EditError::NoBucket, .. } => ErrorKind::NoSuchBucket,
            Error::Edit { why: EditError::Exists, .. } => ErrorKind::AlreadyExists,
            Error::Edit { .. } => ErrorKind::InvalidEdit,
            // The source is about the caller's storage, so `NotFound` does not mean the database.
            Error::LostEdit { .. } => ErrorKind::Io,
            Error::Limit(_) => ErrorKind::LimitExceeded,
            Error::Contradiction(_) => ErrorKind::Other,
            Error::Other(_) => match self.as_commit_error() {
                Some(outcome) => commit_kind(outcome),
                None => ErrorKind::Other,
            },
        }
    }
}

fn io_kind(source: &io::Error) -> ErrorKind {
    if let Some(kind) = KindMarker::kind_of(source) {
        return kind;
    }
    match source.kind() {
        io::ErrorKind::NotFound => ErrorKind::NoSuchFile,
        io::ErrorKind::AlreadyExists => ErrorKind::AlreadyExists,
        _ => ErrorKind::Io,
    }
}

fn open_kind(why: OpenError) -> ErrorKind {
    match why {
        OpenError::Empty | OpenError::NeverInitialised | OpenError::NotBolt => {
            ErrorKind::NotADatabase
        }
        OpenError::BigEndian | OpenError::Version(_) => ErrorKind::Unsupported,
        // This may also be a file of another format. But a caller that is told "not a database"
        // might replace a file whose data can be salvaged.
        OpenError::MetasLost { .. } => ErrorKind::Corrupted,
        OpenError::Checksum
        | OpenError::PageSize(_)
        | OpenError::PageSizeConflict(..)
        | OpenError::Truncated { .. }
        | OpenError::HighWaterMark(_)
        | OpenError::Root { .. }
        | OpenError::NoSuchMeta(_) => ErrorKind::Corrupted,
    }
}

fn commit_kind(outcome: &CommitError) -> ErrorKind {
    match outcome {
        CommitError::Changed { .. } => ErrorKind::Changed,
        CommitError::Unknown { .. } if outcome.is_committed() => ErrorKind::AfterCommit,
        CommitError::Unknown { .. } => ErrorKind::OutcomeUnknown,
        // The caller has aborted this transaction with the error of another commit. The outcome of
        // that commit must not be taken for the outcome of this one.
        CommitError::NotCommitted(why) if why.as_commit_error().is_some() => ErrorKind::Other,
        CommitError::NotCommitted(why) => why.kind(),
    }
}
