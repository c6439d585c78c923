//! The notes that `check`, `repair`, `salvage` and the other operations share.

use std::path::Path;

use crate::bolt::check::Finding;
use crate::bolt::lost_writes::Rollback;
use crate::host::command_line::CommandLine;
use crate::host::terminal::message::Note;
use crate::store::database::lost_writes;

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

/// Returns the cure for a page of the database at `path` that is too long for bbolt.
pub fn split_overlong_page(path: &Path) -> Note {
    Note::hint("a compaction splits the page; replace the database with the result of")
        .run(CommandLine::on("compact", path).placeholder("OUT"))
}
