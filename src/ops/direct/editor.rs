//! `boltfs edit`: edits one value in the user's editor.
//!
//! The editor works on a file in a private temporary directory, and only that file is read back. So
//! its swap files and backups never become keys. Each saved text is staged, and thus journaled,
//! before the user is asked anything. The directory is removed only if that loses no typing.

mod command;
mod draft;

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, IsTerminal};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::mpsc::{self, Receiver, Sender};

use nix::sys::signal::Signal;

use super::commit::finish_with_progress;
use super::edit::{MissingBucket, put};
use super::path::{PathEntry, find_exact, not_found_failure, resolve_etcd_key};
use super::steps::read_all;
use super::value::{ValuesHint, read_value};
use super::vfs_failure;
use crate::fs::commit::destination::Destination;
use crate::fs::commit::finish::{self, FinalAction};
use crate::fs::commit::request::CommitPolicy;
use crate::fs::store::Store;
use crate::host::failure::{Failure, Result};
use crate::host::process::command::{Exit, Running};
use crate::host::process::signals;
use crate::host::terminal::printer::say;
use crate::host::terminal::prompt;
use crate::host::text::quote::Quotable;
use crate::host::text::visible::line;
use crate::value::text::is_text;
use draft::Draft;

/// The parameters of an edit.
pub struct EditRequest<'a> {
    /// The path of the key, as typed. The key may be new.
    pub path: &'a OsStr,
    /// Store a binary value to which the editor seems to have appended a newline.
    pub force: bool,
    /// The user's command, for advice on how to repeat it.
    pub command_line: String,
}

/// The end of an edit.
pub enum EditOutcome {
    /// The editor has exited with this status, and the edits were handled as that status or the
    /// user demands.
    Exited(u8),
    /// The edits were refused, declined or kept for later, or the commit failed.
    NotCommitted,
}

/// Opens a key in the user's editor, commits the result, and prints the report.
///
/// # Errors
/// The path cannot be a key, the editor cannot be started, or its text cannot be staged.
pub fn edit(store: &Store, request: &EditRequest<'_>) -> Result<EditOutcome> {
    let give_up = || drop(finish::finish(store, FinalAction::CommandFailed));
    let mut editor = Editor::open(store, request).inspect_err(|_| give_up())?;
    let (ending, status) = match editor.run() {
        Ok(decided) => decided,
        Err(failure) => {
            give_up();
            editor.close(Saved::Unstored);
            return Err(failure);
        }
    };
    let action = match ending {
        Ending::Commit => FinalAction::Commit(CommitPolicy::default()),
        Ending::Keep => FinalAction::Keep,
        Ending::Discard if status == 0 => FinalAction::Declined,
        Ending::Discard | Ending::EditorFailed => FinalAction::CommandFailed,
    };
    let report = finish_with_progress(store, action);
    say(&report.message);
    let is_stored = !report.failed && *store.destination() != Destination::DryRun;
    editor.close(match ending {
        Ending::Discard => Saved::Settled,
        Ending::Commit if is_stored && store.vfs().committed_txid().is_some() => Saved::Settled,
        Ending::Commit if is_stored => Saved::SameValue,
        Ending::Commit | Ending::Keep | Ending::EditorFailed => Saved::Unstored,
    });
    if report.failed {
        return Ok(EditOutcome::NotCommitted);
    }
    Ok(EditOutcome::Exited(status.max(report.exit_status())))
}

enum Event {
    Signal(Signal),
    EditorExited(Exit),
}

/// The step after the editor has exited.
#[derive(Clone, Copy)]
enum Next {
    EditAgain,
    Finish(Ending),
}

/// The decision about the staged edit.
#[derive(Clone, Copy)]
enum Ending {
    Commit,
    /// Keep it in the journal.
    Keep,
    /// Drop it, as the user has answered.
    Discard,
    /// Drop it without asking.
    EditorFailed,
}

/// The fate of the text that the editor has saved.
#[derive(Clone, Copy)]
enum Saved {
    /// The text was committed, or the user has discarded it.
    Settled,
    /// The text means the stored value, so there was nothing to commit.
    SameValue,
    /// The database lacks the text.
    Unstored,
}

/// The edit of one key.
struct Editor<'a> {
    store: &'a Store,
    request: &'a EditRequest<'a>,
    /// The path of the key.
    path: String,
    draft: Draft,
    /// The text that the file system has for the key; `None` if the key does not exist.
    text: Option<Vec<u8>>,
    /// True if a signal has ended the editor's command. If that was a shell, the editor itself may
    /// still be writing a rescue file.
    was_killed: bool,
}

impl<'a> Editor<'a> {
    fn open(store: &'a Store, request: &'a EditRequest<'a>) -> Result<Editor<'a>> {
        let (entry, text) = read_key(store, request.path)?;
        let hint = ValuesHint::new(&store.vfs(), true);
        hint.meet(text.as_deref().unwrap_or_default());
        hint.print();
        let is_secret = store.vfs().is_encrypted_in_journal(entry.attr.ino);
        let draft = Draft::create(OsStr::from_bytes(&entry.name), text.clone(), is_secret)?;
        Ok(Editor { store, request, path: entry.path, draft, text, was_killed: false })
    }

    /// Removes the editor's directory, or names it if it may have text that the user still needs.
    fn close(self, saved: Saved) {
        let draft = self.draft;
        let is_needed = match saved {
            Saved::Settled => false,
            Saved::SameValue => draft.has_other_files(),
            Saved::Unstored => self.was_killed || draft.is_changed() || draft.has_other_files(),
        };
        if is_needed {
            say(format!("the editor's files are kept in {}", draft.directory.maybe_quote()));
        } else {
            draft.remove();
        }
    }

    /// Runs the editor until the edits are decided. Also returns its last exit status.
    fn run(&mut self) -> Result<(Ending, u8)> {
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
            self.was_killed = exit.is_by_signal();
            self.stage()?;
            let next = if exit.hung_up || (had_terminal && !io::stdin().is_terminal()) {
                Next::Finish(Ending::Keep)
            } else {
                self.decide(exit.status, &events)
            };
            if let Next::Finish(ending) = next {
                return Ok((ending, exit.status));
            }
        }
    }

    fn run_editor(&self, sender: Sender<Event>, events: &Receiver<Event>) -> io::Result<Exit> {
        let command = command::to_edit(&self.draft.file);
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
        let saved = match File::open(&self.draft.file).and_then(read_all) {
            Ok(saved) => saved,
            Err(e) if e.kind() == io::ErrorKind::NotFound && self.text.is_none() => return Ok(()),
            Err(e) => return Err(unreadable(&self.draft.file, &e)),
        };
        if self.text.as_ref() == Some(&saved) {
            return Ok(());
        }
        let file = self.draft.file.maybe_quote();
        let original = self.draft.original.as_deref().unwrap_or_default();
        if !self.request.force && has_appended_newline(original, &saved) {
            let command = self.command_with(&format!("head -c {} {file} >", saved.len() - 1));
            return Err(Failure::with_lines(
                format!("{} is binary, and the editor has appended a newline.", line(&self.path)),
                [
                    "Nothing was changed; --force stores the newline. `vim -b` appends none."
                        .to_owned(),
                    format!("To store your edit without it: {command}"),
                ],
            ));
        }
        put(self.store, self.path.as_ref(), saved.clone(), MissingBucket::Refuse).map_err(|e| {
            let command = self.command_with(&format!("cp {file}"));
            Failure::new(e.what(), "Nothing was changed.")
                .with_alternative_line(format!("Fix the cause, then store your text: {command}"))
        })?;
        self.text = Some(saved);
        Ok(())
    }

    /// Returns the user's command with another editor. Unlike a `boltfs put`, it has all options.
    fn command_with(&self, editor: &str) -> String {
        format!(
            "EDITOR={} {}",
            crate::host::text::quote::always_quoted(&editor),
            self.request.command_line
        )
    }

    /// Decides as a mount does when its command exits. At a terminal, the user can also correct an
    /// edit that would be refused, or would be unsafe.
    fn decide(&self, status: u8, events: &Receiver<Event>) -> Next {
        let store = self.store;
        if !prompt::is_possible() || store.staged_count() == Some(0) {
            return Next::Finish(if status == 0 { Ending::Commit } else { Ending::EditorFailed });
        }
        let refusal = store.refusal(&store.vfs().staged_snapshot(), CommitPolicy::default());
        let mut reasons = Vec::new();
        if status != 0 {
            reasons
                .push(format!("the editor ended with exit status {status}, after it had saved."));
        }
        reasons.extend(match &refusal {
            Some(refusal) => Some(refusal.to_string()),
            None => store.unsafe_edits_to_confirm_at_end().map(|edits| edits.to_string()),
        });
        if reasons.is_empty() {
            return Next::Finish(Ending::Commit);
        }
        let keep = Next::Finish(Ending::Keep);
        let mut choices = vec![
            ("edit", Next::EditAgain),
            ("", Next::EditAgain),
            ("discard", Next::Finish(Ending::Discard)),
            ("keep", keep),
        ];
        let mut question = "Edit again [Enter], ".to_owned();
        if refusal.is_none() {
            choices.push(("commit", Next::Finish(Ending::Commit)));
            question.push_str("commit [c], ");
        }
        question.push_str("discard [d], or keep the edit in the journal for later [k]?");
        let is_interrupted = || events.try_recv().is_ok();
        prompt::choose(&reasons.join("\n"), &question, choices, is_interrupted).unwrap_or(keep)
    }
}

/// Returns true if `saved` is an edit of the binary value `original`, and ends in a newline that a
/// text editor seems to have appended. The commit drops that newline only from text, and from a
/// value that is otherwise unchanged.
fn has_appended_newline(original: &[u8], saved: &[u8]) -> bool {
    let Some(body) = saved.strip_suffix(b"\n") else {
        return false;
    };
    if is_text(original) || is_text(saved) || original.ends_with(b"\n") || body == original {
        return false;
    }
    // At the same length, the last byte was overwritten, unless a deletion has moved it forward.
    saved.len() != original.len() || (body.last() == original.last() && !original.starts_with(body))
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
