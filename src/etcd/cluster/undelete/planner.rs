//! Compares the values from before a deletion with the live keys, and decides what to store.

use std::borrow::Cow;
use std::collections::HashSet;

use super::history::{History, Start, State};
use super::plan::{Databases, Finding, Plan, PlanError, Put, TargetOutcome};
use super::target::Target;
use crate::etcd::buckets::{LEASE_BUCKET, bucket};
use crate::etcd::mvcc::append::last_revision;
use crate::etcd::mvcc::history::versions::{Version, Versions, records, versions};
use crate::k8s::deletion_mark::unmarked;
use crate::k8s::encryption::DecryptError;
use crate::k8s::node::Node;
use crate::k8s::object::{self, ENCRYPTED};

/// The state of one run of [`Plan::new`].
pub struct Planner<'a> {
    pub history: History<'a>,
    pub plan: Plan,
}

impl<'a> Planner<'a> {
    pub fn new(history: History<'a>) -> Planner<'a> {
        let plan = Plan::default();
        Planner { history, plan }
    }

    /// Adds the keys of `target`, as they were at `revision` or else before their deletion began.
    ///
    /// # Errors
    /// There is nothing to undo, or a value cannot be decrypted.
    pub fn add(&mut self, target: &Target, revision: Option<i64>) -> Result<(), PlanError> {
        let Databases { past, .. } = self.history.databases;
        let versions = versions(past, |key| target.contains(key));
        let start = match revision {
            Some(revision) => Start::after(revision),
            None => self.history.start(target, &versions)?,
        };
        let mut deleted_earlier = 0;
        for (&key, versions) in &versions {
            let is_own = key == target.key && !target.is_directory();
            match self.history.state(versions, &start) {
                State::Absent | State::Deleted if is_own => {
                    return Err(PlanError::NotAtRevision(key.to_vec(), start.revision()));
                }
                _ if !is_own && self.has_expired(key, versions) => {}
                State::Value(version) if !is_own && self.was_terminating(&version, &start) => {
                    deleted_earlier += u64::from(self.history.live(key).is_none());
                }
                State::Deleted => deleted_earlier += u64::from(self.history.live(key).is_none()),
                state => self.restore(key, &state, is_own)?,
            }
        }
        self.add_volumes(&versions, &start)?;
        self.note_gaps(target, &versions, &start);
        self.plan.targets.push(TargetOutcome {
            key: target.key.clone(),
            revision: last_revision(past)
                .map_or(start.revision(), |last| start.revision().min(last)),
            deleted_earlier,
            previous: start.previous,
        });
        Ok(())
    }

    /// Returns true if the object's own deletion had begun before that of its namespace.
    fn was_terminating(&self, version: &Version<'_>, start: &Start) -> bool {
        !start.is_before_history && self.history.is_marked(version.kv.key, version.kv.value)
    }

    /// Returns true for a key that would have expired by now, such as an old Event.
    fn has_expired(&self, key: &[u8], versions: &[Version<'_>]) -> bool {
        match versions.iter().rfind(|version| !version.is_tombstone) {
            Some(put) if put.kv.lease == 0 => false,
            Some(put) => {
                let leases = bucket(self.history.databases.live, LEASE_BUCKET)
                    .ok()
                    .flatten();
                let id = put.kv.lease.to_be_bytes();
                leases.is_none_or(|leases| matches!(leases.get(&id), Ok(None)))
            }
            None => self
                .history
                .place(key)
                .is_some_and(|object| object.directory == "events"),
        }
    }

    /// Plans to bring `key` back to `state`. `is_own` is true for the key that the user has named.
    ///
    /// # Errors
    /// The value cannot be decrypted with the given keys.
    pub fn restore(
        &mut self,
        key: &[u8],
        state: &State<'_>,
        is_own: bool,
    ) -> Result<(), PlanError> {
        let (version, live) = match (state, self.history.live(key)) {
            (State::Value(version) | State::Later(version), live) => (version, live),
            (State::Unknown, live) => {
                self.plan
                    .note(live.map_or(Finding::NoValue, |_| Finding::Recreated), key);
                return Ok(());
            }
            (State::Absent | State::Deleted, _) => return Ok(()),
        };
        let old = version.kv.value;
        if let Some(live) = live {
            self.keep(key, old, live, is_own);
            return Ok(());
        }
        let Some(value) = self.to_store(key, old)? else {
            self.plan.note(Finding::Undecodable, key);
            return Ok(());
        };
        if version.is_guess() {
            self.plan.note(Finding::Uncertain, key);
        } else if matches!(state, State::Later(_)) && !self.history.is_marked(key, old) {
            self.plan.note(Finding::LaterValue, key);
        }
        if is_own && self.history.may_hide_mark(version) {
            self.plan.note(Finding::MayBeMarked, key);
        }
        let lease = version.kv.lease;
        self.plan.puts.insert(key.to_vec(), Put { value, lease });
        Ok(())
    }

    /// Leaves a live value as it is, except for the mark of the deletion that is undone.
    fn keep(&mut self, key: &[u8], old: &[u8], live: &[u8], is_own: bool) {
        let uid = |value| {
            let object = self.object(key, value)?;
            Some(object.text_at(&["metadata", "uid"]).to_owned()).filter(|uid| !uid.is_empty())
        };
        let is_same = old == live || uid(old).is_some_and(|old| Some(old) == uid(live));
        if !is_same {
            self.plan.note(Finding::Recreated, key);
        }
        if (is_same || is_own) && self.history.is_marked(key, live) {
            match self.without_mark(key, live, is_same.then_some(old)) {
                Some(value) => {
                    self.plan.puts.insert(key.to_vec(), Put { value, lease: 0 });
                    self.plan.note(Finding::Unmarked, key);
                }
                None => self.plan.note(Finding::Undecodable, key),
            }
        }
    }

    /// Returns the bytes to store for the earlier value `old`: the same, unless the object is
    /// marked or must now be encrypted. Returns `None` if a mark cannot be removed.
    fn to_store(&self, key: &[u8], old: &[u8]) -> Result<Option<Vec<u8>>, PlanError> {
        let keys = self.history.databases.index.keys();
        match keys.decrypt(key, old) {
            Ok(_) | Err(DecryptError::Plugin(_)) => {}
            Err(_) if keys.is_empty() => {}
            // One object that it cannot decrypt keeps kube-apiserver from listing the resource.
            Err(e) => return Err(PlanError::Undecryptable(key.to_vec(), e)),
        }
        let value = match self.history.is_marked(key, old) {
            true => self.without_mark(key, old, None),
            false => Some(old.to_vec()),
        };
        // Encryption may have been enabled since the value was written.
        Ok(value.map(|value| {
            let is_plain_object =
                !value.starts_with(ENCRYPTED) && object::kind_of(&value).is_some();
            let encrypted = is_plain_object.then(|| keys.encrypt(key, &value, None).ok());
            encrypted.flatten().map(Cow::into_owned).unwrap_or(value)
        }))
    }

    /// Removes the deletion mark from a stored value, and encrypts the result as the value was.
    fn without_mark(&self, key: &[u8], marked: &[u8], earlier: Option<&[u8]>) -> Option<Vec<u8>> {
        let earlier = earlier.and_then(|earlier| self.history.plaintext(key, earlier));
        let value = unmarked(&self.history.plaintext(key, marked)?, earlier.as_deref())?;
        let keys = self.history.databases.index.keys();
        Some(keys.encrypt(key, &value, Some(marked)).ok()?.into_owned())
    }

    /// Notes the keys of `target` that the history may lack, or may show with a wrong value.
    fn note_gaps(&mut self, target: &Target, versions: &Versions<'_>, start: &Start) {
        let Databases {
            past, uncertainty, ..
        } = self.history.databases;
        if start.is_before_history {
            self.plan.note(Finding::BeganBeforeHistory, &target.key);
        }
        if records(past).any(|record| record.is_none()) {
            self.plan.note(Finding::Unnamed, &target.key);
        }
        let Some(uncertainty) = uncertainty else {
            return;
        };
        let unknown = uncertainty.unknown_keys(start.revision());
        let unknown: HashSet<_> = unknown.filter(|key| target.contains(key)).collect();
        for key in unknown {
            let versions = versions.get(key).map_or(&[][..], Vec::as_slice);
            if self.history.live(key).is_some() || self.has_expired(key, versions) {
                continue;
            }
            match self.history.state(versions, start) {
                State::Value(_) if self.plan.puts.contains_key(key) => {
                    self.plan.note(Finding::Uncertain, key);
                }
                State::Absent | State::Deleted => self.plan.note(Finding::NoValue, key),
                _ => {}
            }
        }
        let mut ranges = uncertainty.incomplete_ranges(start.revision());
        let overlaps = |(first, end): (&[u8], &[u8])| {
            let has_key = |key: &[u8]| first <= key && (key < end || end == b"\0");
            has_key(&target.key)
                || target.contains(first)
                || target.contains(&[first, b"-"].concat())
        };
        if target.has_content() && ranges.any(overlaps) {
            self.plan.note(Finding::Unnamed, &target.key);
        }
    }

    /// Decodes the object in a stored value.
    pub fn object(&self, key: &[u8], value: &[u8]) -> Option<Node> {
        object::read(&self.history.plaintext(key, value)?)
    }

    /// Returns the stored value that `key` has once the plan is committed.
    pub fn result(&self, key: &[u8]) -> Option<&[u8]> {
        let planned = self.plan.puts.get(key).map(|put| &put.value[..]);
        planned.or_else(|| self.history.live(key))
    }
}
