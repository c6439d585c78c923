//! Applies server-side defaults to the objects that were written to a key tree.

use std::borrow::Cow;

use super::new_keys::KeyChanges;
use crate::fs::overlay::commit::stored_value::StoreRules;
use crate::fs::overlay::merged::Merged;
use crate::fs::program::tree::{Finished, Tree};
use crate::value::text::{Note, Stored};

/// Applies the defaults to the changed objects, and marks those that the server would delete.
pub(in crate::fs::overlay) fn finish_objects<'a>(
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
