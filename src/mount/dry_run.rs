//! The list of changes that precedes the report of a mount's dry run.

use crate::host::terminal::message::Note;
use crate::ops::direct::commit::list_changes;
use crate::store::Store;
use crate::store::commit::report::CommitReport;

/// Runs `commit`. If that is a dry run, adds the list of its changes to the report.
pub fn with_listing(store: &Store, commit: impl FnOnce() -> CommitReport) -> CommitReport {
    // The end of a mount drops the edits, so they are listed first.
    let listing = store.route().is_dry_run().then(|| list_changes(store));
    let mut report = commit();
    match listing {
        Some(Ok(listing)) => report.listing = listing,
        Some(Err(failure)) => {
            report.failed = true;
            report.message.notes.push(Note::error(failure.what()));
        }
        None => {}
    }
    report
}
