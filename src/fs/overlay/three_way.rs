//! The decision of a three-way merge, for one change.
//!
//! *Base* is the state that the user started from, *ours* is the user's result, and *theirs* is the
//! database as it is now. `boltfs apply --merge` has a copy of the base, and `--recover-partial`
//! has only the fingerprints in the journal. So the caller compares the states, and [`decide`] says
//! which comparisons count.

use super::staged::NodeKind;

/// The user's edit of one entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UserEdit {
    /// The key or bucket is deleted.
    Delete,
    /// The key gets a value.
    Store,
    /// A new bucket is created here. Its entries are changes of their own.
    CreateBucket,
    /// A bucket of the base is moved here.
    MoveBucket,
    /// The bucket gets another sequence. Each [`MergeFact`] then compares sequences.
    SetSequence,
}

/// One change to merge.
#[derive(Debug, Clone, Copy)]
pub struct MergeChange {
    /// The user's edit.
    pub edit: UserEdit,
    /// The kind of entry that the database has at the same place.
    pub theirs: Option<NodeKind>,
    /// True if a bucket above the entry was deleted in the database.
    pub is_bucket_gone: bool,
}

/// A statement about the three states, which the caller proves. An unproved one counts as false.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MergeFact {
    /// The database still has the entry of the base.
    TheirsIsBase,
    /// The database already has the user's result.
    TheirsIsOurs,
    /// The user's edits cancel each other out.
    OursIsBase,
    /// If the entry was moved here, the database still has it at the old place.
    SourceIsBase,
}

/// The reason why a change cannot be merged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Conflict {
    /// The database has changed the same entry in another way.
    BothChanged,
    /// The database has deleted a bucket above the entry.
    BucketGone,
    /// The database has changed the moved entry at its old place.
    SourceChanged,
}

/// The result of merging one change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MergeOutcome {
    /// The user's edit is made. It overwrites no change in the database.
    Ours,
    /// The entry stays as the database has it. No edit of the user is lost.
    Theirs,
    /// The user's edit would overwrite a change in the database.
    Conflict(Conflict),
}

/// Merges one change. `holds` is called only for the comparisons that the decision needs.
pub fn decide<E>(
    change: MergeChange,
    mut holds: impl FnMut(MergeFact) -> Result<bool, E>,
) -> Result<MergeOutcome, E> {
    let MergeChange { edit, theirs, .. } = change;
    if edit == UserEdit::Delete && theirs.is_none() {
        return Ok(MergeOutcome::Theirs);
    }
    let conflict = if change.is_bucket_gone {
        Conflict::BucketGone
    } else {
        // A new or moved bucket does not build on the entry that it replaces. So there is no
        // conflict if the database has deleted that entry too.
        let is_vacant =
            theirs.is_none() && matches!(edit, UserEdit::CreateBucket | UserEdit::MoveBucket);
        if is_vacant || holds(MergeFact::TheirsIsBase)? {
            if holds(MergeFact::SourceIsBase)? {
                return Ok(MergeOutcome::Ours);
            }
            return Ok(MergeOutcome::Conflict(Conflict::SourceChanged));
        }
        let is_already_applied = match edit {
            // Both sides have created the bucket. Its entries are merged one by one.
            UserEdit::CreateBucket => theirs == Some(NodeKind::Directory),
            UserEdit::MoveBucket => false,
            UserEdit::Delete | UserEdit::Store | UserEdit::SetSequence => {
                holds(MergeFact::TheirsIsOurs)?
            }
        };
        if is_already_applied {
            return Ok(MergeOutcome::Theirs);
        }
        Conflict::BothChanged
    };
    if holds(MergeFact::OursIsBase)? {
        return Ok(MergeOutcome::Theirs);
    }
    Ok(MergeOutcome::Conflict(conflict))
}
