//! The questions and refusals about the edits of an earlier mount.

use std::fs::OpenOptions;
use std::io::{self, BufRead, BufReader, IsTerminal, Write};
use std::path::Path;

use super::journal_state::JournalDamage;
use super::operations::summary;
use crate::fs::journal::{Origin, database_of};
use crate::fs::overlay::Values;
use crate::fs::program::ObjectFormat;
use crate::fs::store::Store;
use crate::fs::vfs;
use crate::host::failure::{Failure, Result};
use crate::host::text::quote::Quotable;
use crate::host::text::visible::visible;
use crate::value::name::NameStyle;

/// Advice if not all edits fit the database.
const PARTIAL: &str = "To recover the edits that still fit, mount with --recover-partial.";

/// Returns the line with the command that drops the edits in `journal`.
pub fn discard_advice(journal: &Path) -> String {
    let database = database_of(journal).unwrap_or_default();
    format!("To drop the edits: boltfs discard {}", database.maybe_quote())
}

/// Reports that the file is not a journal, or belongs to another user.
pub fn foreign(path: &Path) -> Failure {
    Failure::new(
        format!("{} is not a boltfs journal, or belongs to another user", path.maybe_quote()),
        "Look at it, and move it away.",
    )
}

/// Reports a damaged header: the base state of the edits is unknown.
pub fn headless(path: &Path) -> Failure {
    let shown = path.maybe_quote();
    Failure::new(
        format!(
            "the start of {shown} is damaged: it holds edits of an earlier mount, and which state \
             of the database they start from is not known"
        ),
        format!("See them with: boltfs journal {shown}. To mount, move it away."),
    )
}

/// Reports that a part of the journal cannot be read.
pub fn unreadable(path: &Path) -> Failure {
    Failure::new(
        format!(
            "{}, which may hold edits of an earlier mount, cannot be read completely: its disk \
             fails, or another program has truncated it",
            path.maybe_quote()
        ),
        "Nothing was changed. Copy its readable part to another disk, and move it away.",
    )
}

/// Reports that the edits start from the state of the meta page that is not mounted.
pub fn other_meta(path: &Path, store: &Store, origin: Origin) -> Failure {
    let journal = path.maybe_quote();
    let database = store.path().maybe_quote();
    let vfs = store.vfs();
    let base = vfs.snapshot();
    let txid = base.meta().txid;
    let (state, advice) = match base.newer() {
        Some(_) => (
            "its current state",
            format!("To recover them, mount without --meta and with --recover. {PARTIAL}"),
        ),
        None => (
            "its older state: it was changed since, or mounted with --meta then",
            format!(
                "{PARTIAL} To recover all of them on top of the older state, mount with --meta {} \
                 and with --recover; a commit then discards transaction {txid}.",
                1 - base.slot().min(1)
            ),
        ),
    };
    Failure::new(
        format!(
            "{journal} holds edits of an earlier mount of {database} that start from transaction \
             {}, {state}; this is transaction {txid}",
            origin.txid
        ),
        format!(
            "They cannot be combined automatically. {}{advice} See them with: boltfs journal \
             {journal}",
            wal_options_hint(store)
        ),
    )
    .with_alternative_line(discard_advice(path))
}

/// Reports that the edits start from a state that the database no longer has.
pub fn outdated(path: &Path, store: &Store, origin: Origin) -> Failure {
    let journal = path.maybe_quote();
    let database = store.path().maybe_quote();
    let txid = store.vfs().snapshot().meta().txid;
    Failure::new(
        format!(
            "{journal} holds edits of an earlier mount that start from transaction {}, but \
             {database} was changed since and shows transaction {txid}",
            origin.txid
        ),
        format!(
            "They cannot be combined automatically. {}{PARTIAL} See them with: boltfs journal \
             {journal}. To mount without them, move the journal away.",
            wal_options_hint(store)
        ),
    )
    .with_alternative_line(discard_advice(path))
}

/// Returns a hint for a data directory, where the base state depends on how much of the WAL is
/// replayed.
fn wal_options_hint(store: &Store) -> &'static str {
    match store.commit_target {
        Some(_) => "If that mount had --include-uncommitted or --ignore-wal, give the same here. ",
        None => "",
    }
}

/// Reports that the database has the base transaction of the edits, but another value at `place`.
pub fn restored(path: &Path, store: &Store, place: &str) -> Failure {
    let journal = path.maybe_quote();
    let database = store.path().maybe_quote();
    Failure::new(
        format!(
            "{journal} holds edits of an earlier mount, and {database} has another value at {} \
             than when it was edited: it was restored from a copy and changed since",
            place.maybe_quote()
        ),
        format!(
            "Nothing was changed. {PARTIAL} See them with: boltfs journal \
             {journal}. To mount without them, move the journal away."
        ),
    )
    .with_alternative_line(discard_advice(path))
}

/// Reports that operation `number` cannot be replayed.
pub fn not_replayed(path: &Path, number: u64, e: &vfs::Error) -> Failure {
    let journal = path.maybe_quote();
    Failure::new(
        format!("operation {number} of {journal} cannot be replayed: {e}"),
        format!(
            "Nothing was changed. {PARTIAL} See the operations with: boltfs journal {journal}. \
             --discard drops them."
        ),
    )
}

/// Reports that the edits and this mount differ in `option`, so that the same content would be
/// stored differently. `was_given` is true if the earlier mount had the option.
pub fn option_differs(path: &Path, option: &str, was_given: bool) -> Failure {
    let journal = path.maybe_quote();
    let (with, change) = if was_given { ("with", "Add") } else { ("without", "Omit") };
    Failure::new(
        format!(
            "the edits in {journal} were made {with} {option}, and would be misread in this mount"
        ),
        format!("{change} {option} to recover them; --discard drops them."),
    )
}

/// Reports that the edits were made with the form `written` of binary values, not with `wanted`.
pub fn values_differ(path: &Path, written: Values, wanted: Values) -> Failure {
    let option = |values: Values| format!("--values {}", values.name());
    if written == Values::Binary {
        return option_differs(path, &option(wanted), false);
    }
    let failure = option_differs(path, &option(written), true);
    if wanted == Values::Binary {
        return failure;
    }
    let next = format!("Use {} to recover them; --discard drops them.", option(written));
    Failure::new(failure.what(), next)
}

/// Reports that the edits were made with another format of Kubernetes objects; `None` is a format
/// that this version does not know.
pub fn format_differs(path: &Path, objects: Option<ObjectFormat>) -> Failure {
    let name = objects.map_or("of a later version", ObjectFormat::name);
    Failure::new(
        format!(
            "the edits in {} were made with -o k8s={name}, and would be misread in this mount",
            path.maybe_quote()
        ),
        format!("Mount with -o k8s={name} to recover them; --discard drops them."),
    )
}

/// Reports that the edits and this mount differ in `--encryption-config`: the edited files had
/// other content.
pub fn encryption_differs(path: &Path, encrypted: bool) -> Failure {
    let journal = path.maybe_quote();
    let (with, next) = if encrypted {
        ("with", "Give the same key file to recover them")
    } else {
        ("without", "Omit it to recover them")
    };
    Failure::new(
        format!(
            "the edits in {journal} were made {with} --encryption-config, and would be misread in \
             this mount"
        ),
        format!("{next}; --discard drops them."),
    )
}

// Prompts the user to recover or discard the edits of an earlier mount.

/// The user's decision about the edits of an earlier mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// Make them pending again.
    Recover,
    /// Recover the edits that fit the database, and keep the journal.
    RecoverPartial,
    /// Drop them.
    Discard,
}

/// Summarizes the journal at `path`, and prompts on the terminal.
///
/// # Errors
/// There is no terminal, or the user quits. The message names the options to mount with.
pub fn ask_about_edits(
    path: &Path,
    journal: &[u8],
    damage: Option<&JournalDamage>,
    names: NameStyle,
) -> Result<Decision> {
    let shown = path.maybe_quote();
    let summary = summary(journal, names);
    let (holds, next) = match damage {
        None => (
            format!("{shown} holds {summary}, never committed"),
            "Mount with --recover to make them pending again, or with --discard to drop them.",
        ),
        Some(damage) => (
            format!("{shown} is {damage}. Before that it holds {summary}, never committed"),
            "Mount with --recover to restore the edits before the damage (the damaged journal is \
             kept under another name), or with --discard to drop all of them.",
        ),
    };
    let undecided = || {
        let next = format!("{next} See them all: boltfs journal {shown}");
        Failure::new(&holds, next).with_alternative_line(discard_advice(path))
    };
    if !io::stderr().is_terminal() {
        return Err(undecided());
    }
    let Ok(terminal) = OpenOptions::new().read(true).write(true).open("/dev/tty") else {
        return Err(undecided());
    };
    let mut answers = BufReader::new(&terminal).lines();
    let question = format!(
        "boltfs: {holds}.\nRecover them [r], discard them [d], or leave all as it is [q]? "
    );
    while (&terminal).write_all(visible(&question).as_bytes()).is_ok() {
        let answer = answers.next().and_then(io::Result::ok);
        match answer.as_deref().map(str::trim) {
            Some("r" | "R" | "recover") => return Ok(Decision::Recover),
            Some("d" | "D" | "discard") => return Ok(Decision::Discard),
            Some("q" | "Q") | None => break,
            Some(_) => {}
        }
    }
    Err(undecided())
}
