//! Reads and sets the sequence of a bucket in an export, through the attribute of its directory.

use std::path::Path;
use std::{fs, io};

use super::exported::ExportedDir;
use super::status::is_exported;
use crate::guard::{self, Consent, rules};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::file::resolve;
use crate::host::terminal::message::Note;
use crate::host::terminal::printer::say;
use crate::host::terminal::stdout::print;
use crate::host::text::quote::Quotable;
use crate::ops::direct::path::find_exact;
use crate::ops::direct::{Opener, sequence};
use crate::ops::sequence_xattr::{highest_id_above, read_sequence, set_sequence};

/// Returns true if `path`, which need not exist, is in an exported directory.
pub fn is_in_export(path: &Path) -> bool {
    let mut ancestors = path.ancestors().chain([Path::new(".")]);
    let existing = ancestors.find_map(|ancestor| resolve::canonical(ancestor).ok());
    existing.is_some_and(|path| path.ancestors().any(is_exported))
}

/// Prints the sequence of the exported `bucket`, or sets it to `number` for the next apply.
///
/// # Errors
/// `bucket` is no bucket, or its file system cannot store the attribute. Without `consent`, also if
/// the application would assign an ID twice.
pub fn run(bucket: &Path, number: Option<u64>, consent: Consent, opener: Opener) -> Result<()> {
    let shown = bucket.maybe_quote();
    let to_failure = |e: io::Error| {
        Failure::new(format!("{shown}: {e}"), "give the directory of a bucket, as ls lists it")
    };
    let entries = fs::read_dir(bucket).map_err(to_failure)?;
    let directory = resolve::canonical(bucket).map_err(to_failure)?;
    let old_sequence = match read_sequence(&directory)? {
        Some(sequence) => Some(sequence),
        None => sequence_without_attribute(&directory, opener)?,
    };
    let Some(old_sequence) = old_sequence else {
        let what = format!("{shown} has no sequence");
        return Err(Failure::new(what, "name a bucket other than the root"));
    };
    let Some(number) = number else {
        return print(&format!("{old_sequence}\n"));
    };
    guard::verify(rules::REUSED_IDS, consent, || {
        let highest_id = highest_id_above(number, entries).map_err(to_failure)?;
        sequence::refuse_below(&bucket.to_string_lossy(), highest_id.max(old_sequence), number)
    })?;
    set_sequence(&directory, number).map_err(|e| {
        let set = CommandLine::new("sequence").placeholder("DB").placeholder("BUCKET");
        Failure::of(format!("cannot store the sequence as an extended attribute of {shown}: {e}"))
            .with(Note::fact("nothing was changed"))
            .with(Note::hint("set it in the database instead").run(set.arg(number.to_string())))
    })?;
    say(format!("the sequence of {shown} is {number}, pending until the export is applied"));
    Ok(())
}

/// Returns the sequence that an apply would leave to the canonical `directory`; `None` if it is no
/// bucket. A directory lacks the attribute if it is new, or if its file system has no attributes.
/// It may have been moved, so the whole export is compared.
fn sequence_without_attribute(directory: &Path, opener: Opener) -> Result<Option<u64>> {
    let Some(root) = directory.ancestors().find(|ancestor| is_exported(ancestor)) else {
        return Ok(None);
    };
    let path = directory.strip_prefix(root).unwrap_or(directory);
    let exported = ExportedDir::open(root, opener)?;
    exported.stage()?;
    let bucket = find_exact(&exported.base, path.as_os_str())?;
    bucket.map(|bucket| sequence::get(&exported.base, &bucket)).transpose()
}
