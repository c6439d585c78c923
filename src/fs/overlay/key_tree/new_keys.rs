//! Completes the new keys of a key tree: a copy gets the exact stored bytes of its original, and
//! keeps the lease that it was moved or copied with.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::object_cache::TreeVersions;
use crate::fs::overlay::commit::stored_value::StoreRules;
use crate::fs::overlay::merged::Merged;
use crate::fs::program::tree::{LeasedValue, Tree};
use crate::value::text::{self, Note, Stored};
use crate::value::warning::Warning;

/// The new value of each changed key; `None` for a deletion. A value may equal the stored one.
pub type KeyChanges<'a> = BTreeMap<Vec<u8>, Option<NewValue<'a>>>;

/// The new state of a changed key.
pub struct NewValue<'a> {
    /// The value.
    pub stored: Stored<'a>,
    /// The file's lease ID; 0 for none. An existing key keeps its own lease.
    pub lease: i64,
    /// A warning about the lease.
    pub warning: Option<Warning>,
    /// True if the server would delete the object on this update.
    pub deletes_key: bool,
}

impl NewValue<'_> {
    /// Returns the value; `None` if the update deletes the key.
    pub fn bytes(&self) -> Option<&[u8]> {
        (!self.deletes_key).then_some(&self.stored.bytes)
    }
}

/// Completes the changes that create keys.
pub(in crate::fs::overlay) fn complete_new_keys<'a>(
    changes: &mut KeyChanges<'a>,
    tree: Merged<'a>,
    keys: &'a dyn Tree,
    rules: StoreRules<'a>,
) {
    let snapshot = tree.base.longest_history();
    let earlier_records = rules.last_commit.appended();
    let mut new_keys = Vec::new();
    for (key, value) in changes.iter_mut() {
        let committed_value = rules
            .last_commit
            .appended_value(key)
            .unwrap_or_else(|| keys.value(snapshot, key));
        if committed_value.is_none()
            && let Some(value) = value
        {
            new_keys.push((&key[..], value));
        }
    }
    if new_keys.is_empty() {
        return;
    }

    let versions = TreeVersions {
        staged: tree.staged.version(),
        committed: rules.last_commit.staged().version(),
    };
    let originals = rules.object_cache.originals(versions, || {
        let texts: Vec<_> = new_keys
            .iter()
            .map(|(key, value)| (*key, saved_text(value)))
            .collect();
        let texts = texts.iter().map(|(key, text)| (*key, &**text));
        keys.originals(snapshot, earlier_records, &texts.collect())
    });

    let is_raw = tree.base.view().are_objects_raw();
    for (key, value) in new_keys {
        let original = originals.get(key);
        let record =
            original.and_then(|original| keys.original(snapshot, earlier_records, original));
        if let Some(LeasedValue { value: stored, .. }) = record
            && !is_raw
            && value.stored.note != Note::Unchanged
        {
            value.stored = Stored::new(Cow::Borrowed(stored), Note::Unchanged);
        }
        let had_lease = record.is_some_and(|record| record.lease != 0);
        if value.lease != 0 && !tree.has_lease(value.lease) {
            value.lease = 0;
            value.warning = Some(Warning::LeaseEnded);
        } else if value.lease == 0 && had_lease && original.is_some_and(|found| found.is_own) {
            value.warning = Some(Warning::LeaseLeftOff);
        }
    }
}

/// Returns the file content that was saved for a new key.
fn saved_text<'v>(value: &'v NewValue<'_>) -> Cow<'v, [u8]> {
    let NewValue { stored, .. } = value;
    if stored.note == Note::JsonCompacted {
        text::shown(&stored.bytes)
    } else {
        Cow::Borrowed(&stored.bytes)
    }
}
