//! Reads and sets the sequence of a bucket in a mount, through the attribute of its directory.

use std::path::Path;
use std::{fs, io};

use super::connect::describe_error;
use crate::guard::{self, Consent, rules};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::mount::mountinfo::{self, PathLocation};
use crate::host::terminal::message::Note;
use crate::host::terminal::printer::say;
use crate::host::terminal::stdout::print;
use crate::host::text::quote::Quotable;
use crate::ops::direct::sequence::refuse_below;
use crate::ops::sequence_xattr::{highest_id_above, read_sequence, set_sequence};

/// Returns true if `path`, which need not exist, is in a boltfs mount.
pub fn is_in_mount(path: &Path) -> bool {
    let location = mountinfo::table().and_then(|table| mountinfo::locate(path, &table));
    matches!(location, Ok(PathLocation::Ours(_)))
}

/// Prints the sequence of the mounted `bucket`, or stages `number` as its sequence.
///
/// # Errors
/// `bucket` is no bucket, or the mount refuses the edit. Without `consent`, also if the application
/// would assign an ID twice.
pub fn run_sequence(bucket: &Path, number: Option<u64>, consent: Consent) -> Result<()> {
    let shown = bucket.maybe_quote();
    let to_failure = |e: io::Error| access_failure(bucket, &e);
    let entries = fs::read_dir(bucket).map_err(to_failure)?;
    // With the final slash, a symbolic link to the bucket is followed.
    let Some(old_sequence) = read_sequence(&bucket.join(""))? else {
        let what = format!("{shown} has no sequence");
        return Err(Failure::new(what, "name a bucket other than the root"));
    };
    let Some(number) = number else {
        return print(&format!("{old_sequence}\n"));
    };
    guard::verify(rules::REUSED_IDS, consent, || {
        let highest_id = highest_id_above(number, entries).map_err(to_failure)?;
        refuse_below(&bucket.to_string_lossy(), highest_id.max(old_sequence), number)
    })?;
    set_sequence(bucket, number).map_err(to_failure)?;
    say(format!("the sequence of {shown} is {number}, pending until the mount commits"));
    Ok(())
}

fn access_failure(bucket: &Path, e: &io::Error) -> Failure {
    let next = match e.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => {
            Note::hint("give the directory of a bucket, as the mount lists it")
        }
        _ => Note::hint("see the state of the mount").run(CommandLine::new("status").path(bucket)),
    };
    Failure::new(format!("{}: {}", bucket.maybe_quote(), describe_error(e)), next)
}
