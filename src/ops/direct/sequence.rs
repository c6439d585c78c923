//! Reads and sets the sequence of a bucket, the counter behind bbolt's `NextSequence`.

use std::ops::ControlFlow;

use super::path::{PathEntry, for_each_child};
use super::vfs_failure;
use crate::guard::{Consent, rules};
use crate::host::failure::{Failure, Result};
use crate::host::text::quote::Quotable;
use crate::store::Store;
use crate::value::ids;

/// Returns the sequence of `bucket`.
pub fn get(store: &Store, bucket: &PathEntry) -> Result<u64> {
    let path = bucket.display_path();
    let sequence = store.vfs().sequence(bucket.attr.ino);
    sequence.map_err(|e| vfs_failure(store, &path, &e))?.ok_or_else(|| {
        Failure::new(
            format!("{} has no sequence", path.maybe_quote()),
            "name a bucket other than the root",
        )
    })
}

/// Stages `number` as the sequence of `bucket`.
///
/// # Errors
/// As [`get`]. Without `consent`, also if the application would assign an ID twice.
pub fn set(store: &Store, bucket: &PathEntry, number: u64, consent: Consent) -> Result<()> {
    let old_sequence = get(store, bucket)?;
    store
        .verify(rules::REUSED_IDS, consent, || refuse_reuse(store, bucket, old_sequence, number))?;
    store
        .vfs()
        .set_sequence(bucket.attr.ino, number)
        .map_err(|e| vfs_failure(store, &bucket.display_path(), &e))
}

/// Refuses a new sequence `number` from which the application would assign an ID a second time.
fn refuse_reuse(store: &Store, bucket: &PathEntry, old_sequence: u64, number: u64) -> Result<()> {
    let mut highest_id = old_sequence;
    let listed = for_each_child(&store.vfs(), bucket, &mut |entry| {
        if let Some(key) = store.vfs().key_of(entry.attr.ino)
            && let Some(id) = ids::ahead_of(number, &key)
        {
            highest_id = highest_id.max(id);
        }
        ControlFlow::Continue(())
    });
    listed.map_err(|e| vfs_failure(store, &bucket.display_path(), &e))?;
    refuse_below(&bucket.display_path(), highest_id, number)
}

/// Refuses a new sequence `number` for the bucket at `path`, which has used IDs up to `highest_id`.
pub fn refuse_below(path: &str, highest_id: u64, number: u64) -> Result<()> {
    if highest_id <= number {
        return Ok(());
    }
    Err(Failure::new(
        format!(
            "{} has used IDs up to {highest_id}: from {number} the application would assign them \
             again",
            path.maybe_quote()
        ),
        format!("give {highest_id}, or add --force"),
    ))
}
