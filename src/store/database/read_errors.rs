//! Tells which of the user's files the disk has failed to read.
//!
//! A read error surfaces far from the command: as SIGBUS in a map, in a copy, or in a file that is
//! then skipped. So each reader only records the error, and `cli/read_errors.rs` reports it once.
//! Only the files that were [watched](watch) count, and not temporary copies or outputs.
//!
//! A result that needs no lost byte keeps its exit status, but `check` exits with
//! at least 1.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

use crate::bolt::Snapshot;
use crate::bolt::failed_files::{self, FileKey};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::{Command, Message, Note, NoteKind};
use crate::host::text::quote::Quotable;

/// The path with which each watched file was first opened.
static WATCHED: Mutex<BTreeMap<FileKey, PathBuf>> = Mutex::new(BTreeMap::new());

/// Makes a read error in `file`, a database, a WAL segment or a `.snap` file, count for `path`.
pub fn watch(file: &File, path: &Path) {
    if let Some(key) = FileKey::of(file) {
        WATCHED.lock().entry(key).or_insert_with(|| path.to_owned());
    }
}

/// Runs `read` on the file at `path`, and records its read error.
pub fn read_with<T>(path: &Path, read: impl FnOnce(&File) -> io::Result<T>) -> io::Result<T> {
    let file = File::open(path)?;
    read(&file).inspect_err(|e| {
        watch(&file, path);
        failed_files::record_error(&file, e);
    })
}

/// Reads the whole file at `path`, and records its read error.
pub fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    read_with(path, |mut file| {
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes).map(|_| bytes)
    })
}

/// Reads `source` up to its first error, and records that. An error of `copy_file_range(2)` or of a
/// decoder does not tell whether the source has failed.
pub fn probe(source: &File) {
    let mut buffer = vec![0; 1 << 20];
    let mut offset = 0;
    loop {
        match source.read_at(&mut buffer, offset) {
            Ok(0) => return,
            Ok(count) => offset += count as u64,
            Err(e) => return failed_files::record_error(source, &e),
        }
    }
}

/// Returns true if a watched file has had a read error that was not [taken](take) yet.
pub fn exist() -> bool {
    WATCHED.lock().keys().any(|key| key.has_failed())
}

/// Returns the watched files that have had a read error, sorted, and stops watching them.
pub fn take() -> Vec<PathBuf> {
    let mut failed = Vec::new();
    WATCHED.lock().retain(|key, path| {
        let has_failed = key.has_failed();
        if has_failed {
            failed.push(path.clone());
        }
        !has_failed
    });
    failed.sort();
    failed
}

/// Refuses the backup at `path` if the disk has failed to read a part of its `state`. Call this after
/// the check of the backup, and after its last use. The command then ends with the next step.
pub fn verify_backup(path: &Path, state: &Snapshot) -> Result<()> {
    if !state.map().has_read_error() {
        return Ok(());
    }
    let what = format!("the backup {} cannot be read completely", path.maybe_quote());
    Err(Failure::new(what, Note::fact("nothing was changed")))
}

/// Drops the hints of a `message` that a command prints itself, if the advice on a read error
/// will follow.
pub fn drop_outdated_hints(message: Message) -> Message {
    if !exist() {
        return message;
    }
    Message { notes: without_hints(&message.notes), ..message }
}

/// Returns `notes` without the advice and its details. Advice that leads to kept edits stays whole,
/// because its steps depend on each other.
pub fn without_hints(notes: &[Note]) -> Vec<Note> {
    let leads_to_edits = |note: &Note| match &note.command {
        Some(Command::Boltfs(command)) => command.leads_to_kept_edits(),
        _ => false,
    };
    if notes.iter().any(leads_to_edits) {
        return notes.to_vec();
    }
    let groups = notes.chunk_by(|_, next| next.kind == NoteKind::Detail);
    groups.filter(|group| !group[0].is_advice()).flatten().cloned().collect()
}
