//! Estimates the size of a commit's undo record from its edits.

use std::ops::ControlFlow;

use super::format::entry_size;
use crate::fs::vfs::StagedSnapshot;
use crate::store::Store;

/// Estimates the size of the record in bytes. Stops counting above `limit`. Calls `tick` for each
/// entry.
pub(super) fn record_size(
    store: &Store,
    staged: &StagedSnapshot,
    limit: u64,
    tick: &dyn Fn(),
) -> u64 {
    if let Some(plan) = &store.undo {
        return plan.record_size();
    }
    let mut total = 0;
    store.vfs.for_each_affected(staged, &mut |entry| {
        tick();
        total += entry_size(entry.key, entry.old_value, entry.gets_value);
        if total > limit { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    total
}
