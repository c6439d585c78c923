//! Finds the revision at which a deletion began, and the value that each key had before it.
//!
//! Rebuilt records are in the order of the WAL even where their revisions are uncertain. So a point
//! in the history is a [`Revision`] with its sub revision, and records are compared with that.

use std::borrow::Cow;

use super::plan::{Databases, PlanError};
use super::target::Target;
use crate::etcd::meta::Compaction;
use crate::etcd::mvcc::history::versions::{Version, Versions};
use crate::etcd::mvcc::record::Revision;
use crate::k8s::deletion_mark::{has_lost_content, is_marked};
use crate::k8s::object_key::ObjectKey;

/// The history of the source, and the live keys of the database.
#[derive(Clone, Copy)]
pub struct History<'a> {
    pub databases: Databases<'a>,
    /// The oldest revision at which all keys are known.
    oldest: i64,
}

/// The point in the history at which a deletion began.
#[derive(Debug, Clone, Copy)]
pub struct Start {
    /// The first record that belongs to the deletion.
    pub at: Revision,
    /// The deletion began even earlier, before the oldest revision.
    pub is_before_history: bool,
    /// The last revision before the previous deletion of the same key.
    pub previous: Option<i64>,
}

/// The state of a key when a deletion began.
pub enum State<'a> {
    /// The key was created later.
    Absent,
    /// The key had been deleted, or marked for deletion.
    Deleted,
    /// The key existed, and its value is older than the history.
    Unknown,
    /// The key had this value.
    Value(Version<'a>),
    /// The key existed, and this is the first value that was written afterwards.
    Later(Version<'a>),
}

impl<'a> History<'a> {
    pub fn new(databases: Databases<'a>) -> History<'a> {
        let oldest = Compaction::read(databases.past).lowest_shown();
        History {
            databases,
            oldest: oldest.unwrap_or(0),
        }
    }

    /// Returns the stored value of `key` in the database that is edited.
    pub fn live(&self, key: &[u8]) -> Option<&'a [u8]> {
        let Databases { live, index, .. } = self.databases;
        Some(index.get(live, index.find(live, key).ok()?)?.value)
    }

    /// Splits the key of an object, below the prefix of its cluster.
    pub fn place<'k>(&self, key: &'k [u8]) -> Option<ObjectKey<'k>> {
        self.databases.roots.object(key)
    }

    /// Returns the plaintext of a stored value; `None` if it cannot be decrypted.
    pub fn plaintext<'v>(&self, key: &[u8], value: &'v [u8]) -> Option<Cow<'v, [u8]>> {
        self.databases.index.keys().decrypt(key, value).ok()
    }

    /// Returns true if a stored value is visibly marked for deletion.
    pub fn is_marked(&self, key: &[u8], value: &[u8]) -> bool {
        self.plaintext(key, value)
            .is_some_and(|value| is_marked(&value))
    }

    /// Returns the position in `versions` at which each deletion of their key began, oldest first.
    pub fn deletions(&self, versions: &[Version<'_>]) -> Vec<usize> {
        let mut deletions = Vec::new();
        let (mut open, mut is_gone) = (None::<usize>, false);
        for (position, version) in versions.iter().enumerate() {
            let is_marked = self.is_marked(version.kv.key, version.kv.value);
            // An update that conflicts with the mark fails, but is in the WAL.
            let is_certain = open.is_some_and(|first| !versions[first].is_guess());
            let has_failed = version.is_guess() && is_certain;
            if !version.is_tombstone && (is_gone || !is_marked && !has_failed) {
                deletions.extend(open.take().filter(|_| is_gone || is_certain));
            }
            if version.is_tombstone || is_marked {
                open.get_or_insert(position);
            }
            is_gone = version.is_tombstone;
        }
        deletions.extend(open);
        deletions
    }

    /// Finds the start of the last deletion of `target`. `versions` has the changes of its keys.
    ///
    /// # Errors
    /// The history has no deletion, or only an encrypted object shows its start.
    pub fn start(&self, target: &Target, versions: &Versions<'_>) -> Result<Start, PlanError> {
        let own = versions.get(&target.key[..]).map_or(&[][..], Vec::as_slice);
        let mut deletions = self.deletions(own);
        let position = deletions.pop();
        let first = match target.is_directory() {
            true => {
                let tombstones = versions.values().flatten().filter(|one| one.is_tombstone);
                tombstones.max_by_key(|tombstone| tombstone.revision)
            }
            false => position.map(|position| &own[position]),
        };
        let Some(first) = first else {
            return match self.databases.is_backup {
                true => Ok(Start::after(i64::MAX)),
                false => Err(PlanError::NotDeleted(target.key.clone())),
            };
        };
        let previous = deletions.last();
        let previous = previous.map(|&position| own[position].revision.main.saturating_sub(1));
        let mut start = Start {
            at: first.revision,
            is_before_history: false,
            previous: previous.filter(|&previous| previous >= self.oldest),
        };
        if !target.has_content() {
            return Ok(start);
        }
        let before = position.and_then(|position| own.get(position.checked_sub(1)?));
        if before.is_some_and(|before| self.may_hide_mark(before)) {
            return Err(PlanError::EncryptedMark(target.key.clone()));
        }
        if first.is_tombstone {
            // Without kube-apiserver there is no mark, and the keys are deleted in any order. The
            // deletion is then the run of tombstones since the last put.
            let run = versions.values().flatten().map(|version| version.revision);
            let run = run.filter(|&revision| revision > first.previous_put);
            start.at = run.min().unwrap_or(start.at).min(start.at);
        }
        let has_lost_content = || {
            let value = self.plaintext(&target.key, first.kv.value);
            value.is_some_and(|value| has_lost_content(&value))
        };
        let is_first_known = position == Some(0) && (first.is_tombstone || has_lost_content());
        if start.at.main < self.oldest || is_first_known && !first.is_tombstone {
            start.at = Revision::first_of(self.oldest);
            start.is_before_history = true;
        }
        // The marks of a namespace whose only record is its tombstone have been compacted.
        start.is_before_history |= is_first_known && self.oldest > 0;
        Ok(start)
    }

    /// Returns true for an updated object that cannot be decrypted.
    pub fn may_hide_mark(&self, version: &Version<'_>) -> bool {
        version.kv.version != 1 && self.plaintext(version.kv.key, version.kv.value).is_none()
    }

    /// Returns the state at `start` of the key with these `versions`.
    pub fn state<'v>(&self, versions: &[Version<'v>], start: &Start) -> State<'v> {
        let split = versions.partition_point(|version| version.revision < start.at);
        let (before, after) = versions.split_at(split);
        let next = after.first().filter(|next| next.kv.version != 1);
        let last_put = before.iter().rfind(|version| !version.is_tombstone);
        match (before.last(), next) {
            (Some(last), _) if !last.is_tombstone => State::Value(*last),
            // The next change shows that the guessed deletion has failed.
            (Some(last), Some(_)) if last.is_guess() => {
                last_put.map_or(State::Unknown, |put| State::Value(*put))
            }
            (Some(_), _) => State::Deleted,
            (None, Some(next)) if next.is_tombstone => State::Unknown,
            (None, Some(next)) => State::Later(*next),
            (None, None) => State::Absent,
        }
    }
}

impl Start {
    /// Returns the point that follows all changes of `revision`.
    pub fn after(revision: i64) -> Start {
        Start {
            at: Revision::first_of(revision.saturating_add(1)),
            is_before_history: false,
            previous: None,
        }
    }

    /// Returns the last main revision before the deletion.
    pub fn revision(&self) -> i64 {
        self.at.main.saturating_sub(1)
    }
}
