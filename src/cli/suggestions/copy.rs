//! The spellings of `boltfs cp`, which is no command.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use crate::cli::aliases::{fitting_guess, is_certainly_database};
use crate::host::command_line::CommandLine;
use crate::host::terminal::message::Note;

/// The options of cp(1) that ask for what each suggested command does anyway.
const IMPLIED_OPTIONS: [&str; 5] = ["-r", "-R", "-a", "-p", "--recursive"];

/// Returns the command that makes the copy, if `word` and its `args` ask for one.
pub(super) fn hint(word: &str, args: &[OsString]) -> Option<Note> {
    if word != "cp" && word != "copy" {
        return None;
    }
    let args = args.iter().filter(|arg| !IMPLIED_OPTIONS.iter().any(|option| arg == option));
    let mut operands: Vec<_> = args.flat_map(|arg| split_after_database(arg)).collect();
    // Leave out a repeated database or path.
    if let [source, from, target, to] = &operands[..] {
        if source == target {
            operands.remove(2);
        } else if Path::new(from) == Path::new(to) {
            operands.pop();
        }
    }
    fitting_guess(word, &operands).or_else(|| general_form(&operands))
}

/// Splits `DB:PATH` and `DB/PATH` in two. Returns any other `operand` as it is.
fn split_after_database(operand: &OsStr) -> Vec<OsString> {
    let is_database = |bytes| is_certainly_database(Path::new(OsStr::from_bytes(bytes)));
    let bytes = operand.as_bytes();
    let ends_database = |&at: &usize| b":/".contains(&bytes[at]) && is_database(&bytes[..at]);
    // A file in a data directory is no path in its database.
    let end = (0..bytes.len()).rfind(ends_database).filter(|_| !Path::new(operand).exists());
    let Some(end) = end else {
        return vec![operand.to_owned()];
    };
    let parts = [&bytes[..end], &bytes[end + 1..]].into_iter().filter(|part| !part.is_empty());
    parts.map(|part| OsStr::from_bytes(part).to_owned()).collect()
}

/// Returns the copy between the two databases among `operands`, with a placeholder for the rest.
fn general_form(operands: &[OsString]) -> Option<Note> {
    let mut databases = operands.iter().map(Path::new).filter(|path| is_certainly_database(path));
    let dump = CommandLine::on("dump", databases.next()?).placeholder("PATH");
    let load = CommandLine::on("load", databases.next()?);
    Some(
        Note::hint("to copy a bucket or key into the other database")
            .run(format!("{dump} | {load}")),
    )
}
