//! Reports the changes that a partial recovery skips.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use os_display::Quotable;

use crate::fs::overlay::three_way::Conflict;
use crate::fs::overlay::{ViewOptions, naming};
use crate::fs::vfs::{SkipReason, Skipped, SkippedEdit};
use crate::host::file::new_file::{NewFile, PutError};
use crate::host::file::side_file;
use crate::host::text::plural;
use crate::host::text::visible::line;

/// The number of changes that are listed on the terminal.
const SHOWN: usize = 50;

/// Lists the `skipped` changes. A long list goes to a file named after the `kept` journal, with the
/// same owner and permissions.
pub fn report(skipped: &[Skipped], view: &ViewOptions, kept: &Path) {
    let lines: Vec<_> = skipped
        .iter()
        .map(|change| describe(change, view))
        .collect();
    // Without the file, the terminal gets the whole list.
    let file = if lines.len() > SHOWN {
        save_list(&lines, kept).ok()
    } else {
        None
    };
    let shown_count = if file.is_some() { SHOWN } else { lines.len() };
    for text in lines.iter().take(shown_count) {
        log::warn!("not recovered: {text}");
    }
    if let Some(file) = file {
        let more = lines.len() - shown_count;
        let file = file.maybe_quote();
        log::warn!("not recovered: {more} more; the whole list is in {file}");
    }
}

/// Warns that the buckets which were moved to `paths` were not compared with their earlier state.
pub fn warn_of_moves(paths: &[Vec<Vec<u8>>], view: &ViewOptions) {
    let bucket_name = |keys: &Vec<Vec<u8>>| format!("{}/", naming::shown_path(keys, view));
    let names: Vec<_> = paths.iter().map(bucket_name).collect();
    if !names.is_empty() {
        let shown = plural::names(&names);
        log::warn!(
            "a moved bucket takes along what was changed in it meanwhile: {}",
            line(&shown)
        );
    }
}

fn save_list(lines: &[String], kept: &Path) -> io::Result<PathBuf> {
    let path = side_file::path(kept, ".txt");
    let new = NewFile::start(&path)?;
    new.file().write_all((lines.join("\n") + "\n").as_bytes())?;
    match new.put_as_copy(&std::fs::File::open(kept)?) {
        Ok(()) => Ok(path),
        Err(PutError::NotNamed(e) | PutError::NotDurable(e)) => Err(e),
    }
}

fn describe(skipped: &Skipped, view: &ViewOptions) -> String {
    let show_path = |keys: &[Vec<u8>]| line(&naming::shown_path(keys, view)).into_owned();
    let path = show_path(&skipped.path);
    let edit = match &skipped.edit {
        SkippedEdit::Write => format!("the write to {path}"),
        SkippedEdit::RemoveKey => format!("the removal of {path}"),
        SkippedEdit::RemoveBucket => format!("the removal of {path}/"),
        SkippedEdit::CreateBucket => format!("the new bucket {path}/"),
        SkippedEdit::Move(from) => format!("the move of {} to {path}", show_path(from)),
        SkippedEdit::Sequence(sequence) => format!("the sequence {sequence} of {path}/"),
    };
    let reason = match &skipped.reason {
        SkipReason::Conflict(Conflict::BothChanged) => "it was changed in the database too",
        SkipReason::Conflict(Conflict::BucketGone) => "its bucket was deleted in the database",
        SkipReason::Conflict(Conflict::SourceChanged) => "the source was changed in the database",
        SkipReason::Unproved => {
            "the journal cannot prove that the value is the one that was edited"
        }
        SkipReason::NotEmpty if skipped.edit == SkippedEdit::RemoveBucket => {
            "the bucket has keys that stay; any removal in it that is not listed is still recovered"
        }
        SkipReason::NotEmpty => "it would replace a bucket with keys that stay",
        SkipReason::HigherSequence => "the database has a higher one",
        SkipReason::PartOfMove => "it depends on a move or a write that is not recovered",
        SkipReason::InSkippedBucket => "the change of its bucket is not recovered",
        SkipReason::CopySkipped => "a copy of the value is not recovered",
        SkipReason::Failed(error) => error,
    };
    format!("{edit} ({})", line(reason))
}
