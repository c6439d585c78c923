//! Applies server-side defaults to the objects that were written to a key tree.

use super::new_keys::KeyChanges;
use crate::keyspace::tree::{Finished, Tree};
use crate::overlay::commit::stored_value::StoreRules;
use crate::overlay::merged::Merged;
use crate::view::text::{Note, Stored};
use std::borrow::Cow;

/// Applies the defaults to the changed objects, and marks those that the server would delete.
pub(in crate::overlay) fn finish_objects<'a>(
    changes: &mut KeyChanges<'a>,
    tree: Merged<'a>,
    keys: &dyn Tree,
    rules: StoreRules<'a>,
) {
    if tree.base.view().are_objects_raw() {
        return;
    }
    let snapshot = tree.base.snapshot();
    for (key, value) in changes.iter_mut() {
        let Some(value) = value else {
            continue;
        };
        if value.stored.note == Note::Unchanged {
            continue;
        }
        let committed_value = rules
            .last_commit
            .appended_value(key)
            .unwrap_or_else(|| keys.value(snapshot, key));
        match keys.finish(snapshot, key, &value.stored.bytes, committed_value) {
            Finished::AsWritten => {}
            Finished::Value(bytes) => {
                value.stored = Stored::new(Cow::Owned(bytes), Note::AsWritten);
            }
            Finished::Removed => value.deletes_key = true,
        }
    }
}
