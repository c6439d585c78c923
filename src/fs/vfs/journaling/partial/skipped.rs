//! A change that a partial recovery skips, and the reason.

use crate::fs::overlay::three_way::Conflict;
use crate::fs::vfs::Error;

/// A change that is not recovered.
#[derive(Debug, Clone)]
pub struct Skipped {
    /// The keys from the root down, as the earlier mount had them.
    pub path: Vec<Vec<u8>>,
    /// The change.
    pub edit: SkippedEdit,
    /// The reason.
    pub reason: SkipReason,
}

/// The kind of a skipped change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SkippedEdit {
    /// A new or changed key.
    Write,
    /// The removal of a key.
    RemoveKey,
    /// The removal of a bucket.
    RemoveBucket,
    /// A new bucket.
    CreateBucket,
    /// The move of a key or bucket from this path.
    Move(Vec<Vec<u8>>),
    /// This sequence of a bucket.
    Sequence(u64),
}

/// The reason why a change is skipped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SkipReason {
    /// The change conflicts with one in the database.
    Conflict(Conflict),
    /// The journal has no fingerprint of the value that was edited.
    Unproved,
    /// The bucket to remove has entries that stay.
    NotEmpty,
    /// The database has a higher sequence.
    HigherSequence,
    /// A move from or to this place is skipped.
    PartOfMove,
    /// The creation, move or replacement of a bucket above is skipped.
    InSkippedBucket,
    /// The user has copied the value, and the copy is skipped.
    CopySkipped,
    /// The database cannot be read or edited here. This is the text of the error.
    Failed(String),
}

impl From<Error> for SkipReason {
    fn from(e: Error) -> SkipReason {
        SkipReason::Failed(e.to_string())
    }
}
