//! The end of a mount: what is staged is committed, dropped or kept for later, and one report says
//! so.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use os_display::Quotable;

use crate::control::report::Report;
use crate::host::failure::Failure;
use crate::host::terminal::message::Message;
use crate::keyspace::tree::KeyStats;
use crate::overlay::{Change, Pending, Selection};
use crate::panic_message;
use crate::store::commit::destination::Destination;
use crate::store::commit::rescue::Rescued;
use crate::store::commit::staged::CommitOutcome;
use crate::store::open_store::Store;
use crate::vfs::JournalState;
use crate::view::plural;

/// What to do with staged edits at the end of a mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FinalAction {
    /// Commit them.
    Commit {
        /// Even what the program that the database belongs to could not read.
        force: bool,
    },
    /// Commit them, and drop them if that fails: one command has made them, and can be run again.
    Once {
        /// As above.
        force: bool,
    },
    /// Drop them, because a person asked for it.
    Discard,
    /// Keep them in the journal for the next mount, because nobody has decided.
    Keep,
    /// Drop what the mount's command did, because it failed. Edits that were recovered from an
    /// earlier mount stay in the journal.
    CommandFailed,
}

/// Ends a mount: does with the staged edits what `end` says, releases the lock, and reports.
pub fn finish(store: &Store, end: FinalAction) -> Report {
    store.seal();
    let report = match end {
        FinalAction::Commit { force } => {
            let mut report = commit_or_copy(store, force);
            if report.failed {
                report.message.text.push(' ');
                report.message.text.push_str(&what_is_safe(store));
            }
            report
        }
        FinalAction::Once { force } => {
            let mut report = commit_or_copy(store, force);
            // Whoever runs the command again must not do it twice.
            if report.failed && store.written.lock().unknown.is_none() {
                report.message.text.push_str(" Nothing was changed.");
            }
            report
        }
        FinalAction::Keep => kept(store),
        FinalAction::Discard => discard(store),
        FinalAction::CommandFailed => command_failed(store),
    };
    store.release();
    report
}

/// Commits what is staged. If that is nothing, the file of `--output` is made all the same.
fn commit_or_copy(store: &Store, force: bool) -> Report {
    let report = commit(store, force);
    if !report.failed && store.lacks_output() {
        return copied(store);
    }
    report
}

/// Makes the file of `--output` if there was nothing to commit: the person expects it.
fn copied(store: &Store) -> Report {
    let target = store.target().maybe_quote();
    match store.copy_unchanged() {
        Ok(()) => Report::done(format!(
            "nothing to commit; {target} is a copy of {} as it was mounted",
            store.path().maybe_quote()
        )),
        Err(failure) => Report::failed(format!("{target} WAS NOT MADE: {failure}")),
    }
}

/// Keeps the edits in the journal.
fn kept(store: &Store) -> Report {
    if store.staged() == Some(0) {
        return discard(store);
    }
    Report::failed(format!(
        "nothing was committed, {}. {}",
        unchanged(store),
        what_is_safe(store)
    ))
}

/// Names the first pending changes, and says how many more there are.
pub fn names(store: &Store) -> String {
    let mut names = Vec::new();
    let mut note = |change: Change<'_>| {
        let Pending { kind, .. } = &change.pending;
        names.push(format!("{} {}", kind.name(), change.pending.shown_path()));
    };
    match store.vfs().pending(Selection::All, &mut note) {
        Ok(()) => plural::names(&names),
        Err(e) => format!("which cannot be listed: {e}"),
    }
}

/// Drops what a failed command did.
fn command_failed(store: &Store) -> Report {
    let journal = store.vfs().journal_path();
    let message = match (store.keep_recovered(), journal) {
        (Ok(Some(journal)), _) => format!(
            "discarded what the command did, {}. The edits that were recovered are still in {}: \
             {}.",
            unchanged(store),
            journal.maybe_quote(),
            store.how_to_recover()
        ),
        (Err(e), Some(journal)) => format!(
            "what the command did could not be taken out of {} ({e}): it is there with the edits \
             that were recovered",
            journal.maybe_quote()
        ),
        _ => {
            let names = names(store);
            let mut report = discard(store);
            if !names.is_empty() {
                report
                    .message
                    .text
                    .push_str(&format!(", for the command failed: {names}"));
            }
            return report;
        }
    };
    Report::done(message)
}

/// Says where the edits are that could not be committed. If the journal cannot be relied on, they
/// are put into a new file.
fn what_is_safe(store: &Store) -> String {
    if *store.destination() == Destination::DryRun {
        return "It was a dry run: the edits are dropped.".to_owned();
    }
    let journal = store.journal();
    let journal = journal.as_ref().map(|path| path.maybe_quote());
    let (recover, state) = (store.how_to_recover(), store.vfs().journal_state());
    if let (Some(journal), JournalState::Safe) = (&journal, state) {
        return format!("Your edits are safe in {journal}: {recover}.");
    }
    let mut safe = match catch_panic(|| store.rescue()) {
        Ok(Some(Rescued { path, without })) if without.is_empty() => format!(
            "Your edits are safe: {} is the database as it was mounted, plus your edits. {}",
            path.maybe_quote(),
            how_to_use_rescued(store, &path)
        ),
        Ok(Some(Rescued { path, without })) => format!(
            "{} is the database as it was mounted, plus your edits, except the content written to \
             {}, which is lost. {}",
            path.maybe_quote(),
            plural::names(&without),
            how_to_use_rescued(store, &path)
        ),
        _ if journal.is_none() => "What was staged is lost with this mount.".to_owned(),
        _ => String::new(),
    };
    if let Some(journal) = journal {
        let also = match (safe.is_empty(), state) {
            (true, JournalState::Unknown) => "What fsync has acknowledged of your edits is in",
            (true, _) => "What is left of your edits is in",
            (false, _) => " What is left of the journal is kept too, in",
        };
        let next = match state {
            JournalState::Unknown => {
                format!(
                    "its disk fails to read it or to make it durable. Once it works, {recover}."
                )
            }
            _ => format!(
                "see it with `boltfs journal {journal}`, and {recover} to have what comes before \
                 the damage."
            ),
        };
        safe.push_str(&format!("{also} {journal}: {next}"));
    }
    safe
}

/// Returns the step that puts a rescued file to use. The mount is gone, so no commit can follow.
fn how_to_use_rescued(store: &Store, rescued: &Path) -> String {
    let (rescued, target) = (rescued.maybe_quote(), store.target().maybe_quote());
    if store.commit_target.is_some() {
        return format!("To start etcd from that file: boltfs etcd restore {rescued} DIR.");
    }
    let warning = match store.has_base() {
        true => "",
        false => " (keep a copy of the current file: it has changed since it was mounted)",
    };
    format!("Fix the cause, then put that file in place of {target}{warning}.")
}

/// Describes the state of the target: unchanged, or as the last commit left it.
fn unchanged(store: &Store) -> String {
    let target = store.target().maybe_quote();
    if store.written.lock().unknown.is_some() {
        return format!(
            "{target} may have edits of the commit that failed: see boltfs -r {target} MOUNTPOINT"
        );
    }
    match (store.vfs().committed_txid(), store.destination()) {
        (Some(txid), _) => {
            format!("{target} stays at transaction {txid}, which this mount committed")
        }
        (None, Destination::Output { .. }) => format!("{target} was not made"),
        (None, _) => format!("{target} is unchanged"),
    }
}

/// Says that `count` changes are dropped; `None`: all, without counting them.
pub fn discarded(count: Option<u64>) -> String {
    match count {
        Some(n) => format!("discarded {}", plural::count(n, "change")),
        None => "discarded all changes".to_owned(),
    }
}

fn discard(store: &Store) -> Report {
    let what = match store.staged() {
        Some(0) => "nothing to discard".to_owned(),
        count => discarded(count),
    };
    let message = format!("{what}, {}", unchanged(store));
    store.drop_edits();
    Report::done(message)
}

/// Runs `step`. Returns the message of a panic in it as an error, so that whoever waits for the
/// outcome hears of it.
fn catch_panic<T>(step: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(step)).map_err(|panic| panic_message::of(&*panic).to_owned())
}

/// Commits what is staged, and reports. `force` is that of [`FinalAction::Commit`].
pub fn commit(store: &Store, force: bool) -> Report {
    let commit = catch_panic(|| store.commit(force)).unwrap_or_else(|panic| {
        Err(Failure::new(
            format!("boltfs failed in its own code ({panic}); please report this"),
            "The state before the commit is intact.",
        ))
    });
    let mut report = match commit {
        Ok(None) => {
            let more = match store.vfs().committed_txid() {
                Some(_) => " more",
                None => "",
            };
            Report::done(format!("nothing{more} to commit, {}", unchanged(store)))
        }
        Ok(Some(outcome)) => Report::done(Message {
            text: describe(&outcome, store.target(), store.path()),
            notes: outcome.notes,
        }),
        Err(failure) => return Report::failed(format!("NOT COMMITTED: {failure}")),
    };
    let refused = store.vfs().take_refused_mappings();
    report.message.notes.extend(refused);
    report
}

/// What was changed of a program's own keys.
fn of_program(keys: &KeyStats) -> String {
    let program = keys.program;
    let revisions = match keys.revisions {
        (first, last) if first == last => format!("revision {first}"),
        (first, last) => format!("revisions {first} to {last}"),
    };
    let compacts = match keys.compacts {
        true => format!("; {program} compacts up to there when it starts"),
        false => String::new(),
    };
    format!(
        "{} of {program} added, {} changed, {} deleted, {revisions}{compacts}",
        plural::count(keys.added, "key"),
        keys.changed,
        keys.deleted
    )
}

fn describe(outcome: &CommitOutcome, target: &Path, database: &Path) -> String {
    let CommitOutcome {
        txid, stats, keys, ..
    } = outcome;
    let done = if outcome.dry {
        "dry run, nothing was written; what would have been committed as"
    } else {
        "committed"
    };
    let copy = if target == database {
        String::new()
    } else {
        format!(", a copy of {}", database.maybe_quote())
    };
    let mut text = format!(
        "{done} transaction {txid} to {}{copy}: ",
        target.maybe_quote()
    );
    let in_buckets = stats.keys_added + stats.keys_changed + stats.keys_deleted > 0;
    if in_buckets || keys.is_none() {
        text.push_str(&format!(
            "{} added, {} changed, {} deleted",
            plural::count(stats.keys_added, "key"),
            stats.keys_changed,
            stats.keys_deleted
        ));
    }
    if let Some(keys) = keys {
        let before = if in_buckets { "; " } else { "" };
        text.push_str(&format!("{before}{}", of_program(keys)));
    }
    if stats.buckets_added + stats.buckets_moved + stats.buckets_deleted > 0 {
        text.push_str(&format!(
            "; {} added, {} moved, {} deleted",
            plural::count(stats.buckets_added, "bucket"),
            stats.buckets_moved,
            stats.buckets_deleted
        ));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bolt::writer::Stats;

    #[test]
    fn a_panic_is_an_outcome() {
        assert_eq!(catch_panic(|| 7), Ok(7));
        assert_eq!(
            catch_panic(|| panic!("at {}", 7)),
            Err::<(), _>("at 7".to_owned())
        );
        assert_eq!(
            catch_panic(|| panic!("plain")),
            Err::<(), _>("plain".to_owned())
        );
    }

    #[test]
    fn the_line_counts_what_was_done() {
        let stats = Stats {
            keys_changed: 1,
            keys_deleted: 2,
            ..Stats::default()
        };
        let outcome = CommitOutcome {
            txid: 1234,
            stats,
            keys: None,
            notes: Vec::new(),
            dry: false,
        };
        assert_eq!(
            describe(&outcome, Path::new("/db"), Path::new("/db")),
            "committed transaction 1234 to /db: 0 keys added, 1 changed, 2 deleted"
        );
        let stats = Stats {
            keys_added: 1,
            buckets_added: 1,
            ..Stats::default()
        };
        let outcome = CommitOutcome {
            txid: 1,
            stats,
            keys: None,
            notes: Vec::new(),
            dry: false,
        };
        assert_eq!(
            describe(&outcome, Path::new("/db"), Path::new("/db")),
            "committed transaction 1 to /db: 1 key added, 0 changed, 0 deleted; \
             1 bucket added, 0 moved, 0 deleted"
        );
    }
}
