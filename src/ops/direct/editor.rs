//! `boltfs edit`: edits one value in the user's editor.
//!
//! The editor works on a file in a private temporary directory, and only that file is read back. So
//! its swap files and backups never become keys. Each saved text is staged, and thus journaled,
//! before the user is asked anything.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, IsTerminal};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, Sender};

use nix::sys::signal::Signal;
use os_display::Quotable;

use super::commit::finish_with_progress;
use super::edit::{MissingBucket, put};
use super::path::{PathEntry, find_exact, not_found_failure, resolve_etcd_key};
use super::steps::read_all;
use super::value::read_value;
use super::vfs_failure;
use crate::fs::commit::finish::{self, FinalAction};
use crate::fs::commit::request::CommitPolicy;
use crate::fs::store::Store;
use crate::host::failure::{Failure, Result};
use crate::host::process::command::{Exit, Running};
use crate::host::process::signals;
use crate::host::terminal::logging::say;
use crate::host::terminal::prompt;

/// A directory in memory, for the plaintext of an encrypted object.
const MEMORY_DIR: &str = "/dev/shm";

/// The end of an edit.
pub enum EditOutcome {
    /// The editor has exited with this status, and the edits were handled as that status or the
    /// user demands.
    Exited(u8),
    /// The edits were refused, declined or kept for later, or the commit failed.
    NotCommitted,
}

/// Opens the key at `typed` in `$EDITOR`, commits the result, and prints the report. The key may
/// be new.
///
/// # Errors
/// `typed` cannot be a key, or the editor cannot be started, or its file cannot be read.
pub fn edit(store: &Store, typed: &OsStr) -> Result<EditOutcome> {
    let (action, status) = Editor::open(store, typed)
        .and_then(Editor::run)
        .inspect_err(|_| drop(finish::finish(store, FinalAction::CommandFailed)))?;
    let report = finish_with_progress(store, action);
    say(&report.message);
    Ok(if report.failed { EditOutcome::NotCommitted } else { EditOutcome::Exited(status) })
}

enum Event {
    Signal(Signal),
    EditorExited(Exit),
}

/// The step after the editor has exited.
#[derive(Clone, Copy)]
enum Next {
    EditAgain,
    Finish(FinalAction),
}

/// The file of one key. Dropping it removes its directory.
struct Editor<'a> {
    store: &'a Store,
    /// The path of the key.
    path: String,
    directory: PathBuf,
    file: PathBuf,
    /// The text that the file system has for the key; `None` if the key does not exist.
    text: Option<Vec<u8>>,
}

impl<'a> Editor<'a> {
    fn open(store: &'a Store, typed: &OsStr) -> Result<Editor<'a>> {
        let (entry, text) = read_key(store, typed)?;
        let is_secret = store.vfs().is_encrypted_in_journal(entry.attr.ino);
        let (parent, next) = if is_secret {
            (
                PathBuf::from(MEMORY_DIR),
                "Plaintext is not written to a disk: use boltfs cat and boltfs put.",
            )
        } else {
            (std::env::temp_dir(), "Choose another location: TMPDIR=DIRECTORY boltfs edit …")
        };
        let failure = |e: io::Error| {
            Failure::new(format!("cannot create a file in {}: {e}", parent.maybe_quote()), next)
        };
        let directory = nix::unistd::mkdtemp(&parent.join("boltfs-edit-XXXXXX"))
            .map_err(|e| failure(e.into()))?;
        let editor = Editor {
            store,
            file: directory.join(OsStr::from_bytes(&entry.name)),
            directory,
            path: entry.path,
            text,
        };
        if let Some(text) = &editor.text {
            fs::write(&editor.file, text).map_err(failure)?;
        }
        Ok(editor)
    }

    /// Runs the editor until the edits are decided. Also returns its last exit status.
    fn run(mut self) -> Result<(FinalAction, u8)> {
        let failure = |e: io::Error| {
            Failure::new(format!("cannot start the editor: {e}"), "Nothing was changed.")
        };
        let had_terminal = io::stdin().is_terminal();
        let (sender, events) = mpsc::channel();
        let signal_sender = sender.clone();
        signals::block()
            .map_err(|e| failure(e.into()))?
            .wait_each(move |signal| drop(signal_sender.send(Event::Signal(signal))))
            .map_err(failure)?;
        loop {
            let exit = self.run_editor(sender.clone(), &events).map_err(failure)?;
            self.stage()?;
            let next = if exit.hung_up || (had_terminal && !io::stdin().is_terminal()) {
                Next::Finish(FinalAction::Keep)
            } else {
                self.decide(exit.status, &events)
            };
            if let Next::Finish(action) = next {
                return Ok((action, exit.status));
            }
        }
    }

    fn run_editor(&self, sender: Sender<Event>, events: &Receiver<Event>) -> io::Result<Exit> {
        let shell = ["/bin/sh", "-c", "exec ${EDITOR:-vi} \"$0\""];
        let mut command = shell.map(OsString::from).to_vec();
        command.push(self.file.clone().into());
        let on_exit = move |status| drop(sender.send(Event::EditorExited(Exit::of(status))));
        let editor = Running::start_with(&command, &[], on_exit)?;
        loop {
            match events.recv().map_err(io::Error::other)? {
                Event::Signal(signal) => editor.signal(signal),
                Event::EditorExited(exit) => return Ok(exit),
            }
        }
    }

    /// Stages the file, if the editor has changed it.
    fn stage(&mut self) -> Result<()> {
        let saved = match File::open(&self.file).and_then(read_all) {
            Ok(saved) => saved,
            Err(e) if e.kind() == io::ErrorKind::NotFound && self.text.is_none() => return Ok(()),
            Err(e) => return Err(unreadable(&self.file, &e)),
        };
        if self.text.as_ref() != Some(&saved) {
            put(self.store, self.path.as_ref(), saved.clone(), MissingBucket::Refuse)?;
            self.text = Some(saved);
        }
        Ok(())
    }

    /// Decides as a mount does when its command exits. At a terminal, the user can also correct an
    /// edit that would be refused, or would be unsafe.
    fn decide(&self, status: u8, events: &Receiver<Event>) -> Next {
        let store = self.store;
        let commit = FinalAction::Commit(CommitPolicy::default());
        let (unasked, on_discard) = match status {
            0 => (commit, FinalAction::Declined),
            _ => (FinalAction::CommandFailed, FinalAction::CommandFailed),
        };
        if !prompt::is_possible() || store.staged_count() == Some(0) {
            return Next::Finish(unasked);
        }
        let refusal = store.refusal(&store.vfs().staged_snapshot(), CommitPolicy::default());
        let mut reasons = Vec::new();
        if status != 0 {
            reasons
                .push(format!("the editor ended with exit status {status}, after it had saved."));
        }
        reasons.extend(match &refusal {
            Some(refusal) => Some(refusal.what().to_owned()),
            None => store.unsafe_edits_to_confirm_at_end(),
        });
        if reasons.is_empty() {
            return Next::Finish(commit);
        }
        let keep = Next::Finish(FinalAction::Keep);
        let mut choices = vec![
            ("edit", Next::EditAgain),
            ("", Next::EditAgain),
            ("discard", Next::Finish(on_discard)),
            ("keep", keep),
        ];
        let mut question = "Edit again [Enter], ".to_owned();
        if refusal.is_none() {
            choices.push(("commit", Next::Finish(commit)));
            question.push_str("commit [c], ");
        }
        question.push_str("discard [d], or keep the edit in the journal for later [k]?");
        let is_interrupted = || events.try_recv().is_ok();
        prompt::choose(&reasons.join("\n"), &question, choices, is_interrupted).unwrap_or(keep)
    }
}

impl Drop for Editor<'_> {
    fn drop(&mut self) {
        if let Err(e) = fs::remove_dir_all(&self.directory) {
            log::warn!("{}: {e}: remove it yourself", self.directory.maybe_quote());
        }
    }
}

/// Returns the key at `typed` and its text, which is `None` for a new key.
fn read_key(store: &Store, typed: &OsStr) -> Result<(PathEntry, Option<Vec<u8>>)> {
    let vfs = store.vfs();
    let path = resolve_etcd_key(store, typed);
    if let Some(entry) = find_exact(store, &path)? {
        let shown = entry.display_path();
        let text = read_value(&vfs, &entry).map_err(|e| vfs_failure(store, &shown, &e))?;
        if text.is_none() {
            let database = store.path().maybe_quote();
            let shown = shown.maybe_quote();
            let next = format!("List it: boltfs ls {database} {shown}");
            return Err(Failure::new(format!("{shown} is a bucket"), next));
        }
        return Ok((entry, text));
    }
    // Create the key on trial, so that a path that cannot be stored fails before the user types.
    put(store, &path, Vec::new(), MissingBucket::Refuse)?;
    let entry = find_exact(store, &path)?.ok_or_else(|| not_found_failure(store, typed))?;
    vfs.unlink(entry.dir, &entry.name).map_err(|e| vfs_failure(store, &entry.path, &e))?;
    Ok((entry, None))
}

fn unreadable(file: &Path, e: &io::Error) -> Failure {
    Failure::new(
        format!("cannot read the editor's file {}: {e}", file.maybe_quote()),
        "Nothing was changed. To delete a key, use boltfs rm.",
    )
}
