//! The notes that `check`, `repair`, `salvage` and the other operations share.

use crate::bolt::check::Finding;
use crate::bolt::lost_writes::Rollback;
use crate::fs::database::lost_writes;
use crate::host::terminal::message::Note;

/// Returns the note of a refusal that came before any write.
pub fn nothing_written() -> Note {
    Note::fact("nothing was written")
}

/// Returns the details that say what `rollback` costs, in keys and buckets.
pub fn cost_of(rollback: &Rollback) -> Vec<Note> {
    let mut details = vec![Note::detail(lost_writes::describe_cost(rollback))];
    details.extend(lost_writes::differing_buckets(rollback));
    details
}

/// Returns the details that quote `finding`, if there is one.
pub fn quote_finding(finding: Option<&Finding>) -> Vec<Note> {
    finding.iter().map(|f| Note::detail(format!("{}: {}", f.place, f.text))).collect()
}
