//! The final action of a mount (commit, discard or keep the staged edits), and the commit report.

use std::path::{Path, PathBuf};

use super::destination::Destination;
use super::report::CommitReport;
use super::request::CommitPolicy;
use super::staged::{CommitOutcome, EditsInCopy};
use super::write::catch_panic;
use crate::fs::copy::Placement;
use crate::fs::overlay::{Change, FileSet, Pending, Selection};
use crate::fs::program::tree::KeyStats;
use crate::fs::recovery::refusals::discard_advice;
use crate::fs::store::Store;
use crate::fs::vfs::JournalState;
use crate::host::failure::{Failure, FailureKind};
use crate::host::file::side_file;
use crate::host::terminal::message::Message;
use crate::host::text::plural;
use crate::host::text::quote::Quotable;

/// The action on the staged edits at the end of a mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FinalAction {
    /// Commit them.
    Commit(CommitPolicy),
    /// Commit them, and drop them on failure: they come from one command, which can be run again.
    Once(CommitPolicy),
    /// Drop them at the user's request.
    Discard,
    /// Keep them in the journal for the next mount, because the user has not decided.
    Keep,
    /// Drop the edits of the mount's command, which failed. Edits that were recovered from an
    /// earlier mount stay in the journal.
    CommandFailed,
    /// Drop the edits as for a failed command, because the user has declined an unsafe edit.
    Declined,
}

/// Ends a mount: applies `action` to the staged edits, releases the lock, and reports.
pub fn finish(store: &Store, action: FinalAction) -> CommitReport {
    store.stop_edits();
    let mut report = match action {
        FinalAction::Commit(policy) => commit_or_copy(store, policy).unwrap_or_else(|failed| {
            let text = format!("{} {}", failed.text, locate_edits(store));
            // After any other failure, the edits are sound, and dropping them is no next step.
            match store.journal().filter(|_| failed.kind == FailureKind::Refused) {
                Some(journal) => {
                    CommitReport::failed(format!("{text}\n{}", discard_advice(&journal)))
                }
                None => CommitReport::failed(text),
            }
        }),
        FinalAction::Once(policy) => commit_or_copy(store, policy).unwrap_or_else(|failed| {
            // Promised only if certain: a rerun of the command must not apply its edits twice.
            if failed.kind == FailureKind::AfterCommit || is_outcome_unknown(store) {
                CommitReport::failed(failed.text)
            } else {
                CommitReport::failed(format!("{} Nothing was changed.", failed.text))
            }
        }),
        FinalAction::Keep => keep_edits(store),
        FinalAction::Discard => discard(store),
        FinalAction::CommandFailed => {
            CommitReport::done(drop_own_edits(store, "the command failed"))
        }
        FinalAction::Declined => {
            CommitReport::failed(drop_own_edits(store, "you declined the commit"))
        }
    };
    if store.destination().output().is_some()
        && store.target().exists()
        && let Some(doubt) = store.doubts().of_copy(false)
    {
        report.is_doubtful_copy = true;
        report.message.notes.push(doubt.describe_copy().into());
    }
    store.release();
    report
}

/// Returns true if a failed commit may have changed the database.
pub fn is_outcome_unknown(store: &Store) -> bool {
    store.written.lock().unknown.is_some()
}

/// Commits the staged edits. The file of `--output` is created even if there are none.
fn commit_or_copy(store: &Store, policy: CommitPolicy) -> Result<CommitReport, FailedCommit> {
    let report = try_commit(store, policy)?;
    if !store.lacks_output() {
        return Ok(report);
    }
    let target = store.target().maybe_quote();
    store
        .copy_unchanged()
        .map_err(|failure| FailedCommit::new(&format!("{target} WAS NOT CREATED"), &failure))?;
    Ok(CommitReport::done(format!(
        "nothing to commit; {target} is a copy of {} as it was mounted",
        store.path().maybe_quote()
    )))
}

/// A commit that has failed, with its message.
struct FailedCommit {
    text: String,
    kind: FailureKind,
}

impl FailedCommit {
    /// Describes `failure`. The text starts with `outcome`, unless the file may be written.
    fn new(outcome: &str, failure: &Failure) -> FailedCommit {
        let may_be_written = failure.kind() == FailureKind::AfterCommit;
        let text =
            if may_be_written { failure.to_string() } else { format!("{outcome}: {failure}") };
        FailedCommit { text, kind: failure.kind() }
    }
}

/// Keeps the edits in the journal.
fn keep_edits(store: &Store) -> CommitReport {
    if store.staged_count() == Some(0) {
        return discard(store);
    }
    CommitReport::failed(format!(
        "nothing was committed, {}. {}",
        describe_target(store),
        locate_edits(store)
    ))
}

/// Lists the first pending changes, and counts the rest.
pub fn list_pending(store: &Store) -> String {
    let mut names = Vec::new();
    let mut add_name = |change: Change<'_>| {
        let Pending { kind, .. } = &change.pending;
        names.push(format!("{} {}", kind.name(), change.pending.shown_path()));
    };
    match store.vfs().pending(Selection::All, &mut add_name) {
        Ok(()) => plural::names(&names),
        Err(e) => format!("which cannot be listed: {e}"),
    }
}

/// Drops the edits, except for those recovered from an earlier mount. Returns the report's text.
fn drop_own_edits(store: &Store, reason: &str) -> String {
    let journal = store.vfs().journal_path();
    match (store.keep_recovered(), journal) {
        (Ok(Some(journal)), _) => format!(
            "discarded the command's edits, {}. The edits that were recovered are still in {}: \
             {}.",
            describe_target(store),
            journal.maybe_quote(),
            store.how_to_recover()
        ),
        (Err(e), Some(journal)) => format!(
            "the command's edits could not be removed from {} ({e}): they remain there with the \
             recovered edits",
            journal.maybe_quote()
        ),
        _ => {
            let names = list_pending(store);
            let mut text = discard(store).message.text;
            if !names.is_empty() {
                text.push_str(&format!(", because {reason}: {names}"));
            }
            text
        }
    }
}

/// Describes where the uncommitted edits are. If the journal is unreliable, first rescues them into
/// a new file.
fn locate_edits(store: &Store) -> String {
    if *store.destination() == Destination::DryRun {
        return "It was a dry run: the edits are dropped.".to_owned();
    }
    let journal_path = store.journal();
    let journal = journal_path.as_ref().map(|path| path.maybe_quote());
    let recover = store.how_to_recover();
    let state = store.vfs().journal_state();
    if let (Some(journal), JournalState::Safe) = (&journal, state) {
        return format!("Your edits are safe in {journal}: {recover}.");
    }

    let rescued = match catch_panic(|| store.rescue()) {
        Ok(Some(rescued)) => Some(describe_rescued(store, &rescued)),
        Ok(None) | Err(_) => None,
    };
    let Some(journal) = journal else {
        let lost = if store.written.lock().unknown.is_some() {
            "Any edits that the database lacks are lost with this mount."
        } else {
            "The staged edits are lost with this mount."
        };
        return rescued.unwrap_or_else(|| lost.to_owned());
    };

    let lead_in = match (rescued, state) {
        (Some(rescued), _) => format!("{rescued} The rest of the journal is also kept, in"),
        (None, JournalState::Unknown) => "The edits that fsync has acknowledged are in".to_owned(),
        (None, _) => "The remaining edits are in".to_owned(),
    };
    let next = match state {
        JournalState::Unknown => {
            format!("its disk fails to read or sync it. Once it works, {recover}.")
        }
        _ => format!(
            "see it with `boltfs journal {journal}`, and {recover} to get the edits before the \
             damage."
        ),
    };
    format!("{lead_in} {journal}: {next}")
}

fn describe_rescued(store: &Store, rescued: &Rescued) -> String {
    let path = rescued.path.maybe_quote();
    let next = how_to_use_rescued(store, &rescued.path);
    if rescued.lost_keys.is_empty() {
        return format!(
            "Your edits are safe: {path} is the database as it was mounted, plus your edits. {next}"
        );
    }
    format!(
        "{path} is the database as it was mounted, plus your edits, except the content written to \
         {}, which is lost. {next}",
        plural::names(&rescued.lost_keys)
    )
}

/// Returns the step that puts a rescued file to use. The mount is gone, so no commit can follow.
fn how_to_use_rescued(store: &Store, rescued: &Path) -> String {
    let rescued = rescued.maybe_quote();
    let target = store.target().maybe_quote();
    if store.commit_target.is_some() {
        return format!("To start etcd from that file: boltfs etcd restore {rescued} DIR.");
    }
    let warning = if store.has_base() {
        ""
    } else {
        " (keep a copy of the current file: it has changed since it was mounted)"
    };
    format!("Fix the cause, then put that file in place of {target}{warning}.")
}

/// Describes the state of the target: unchanged, or as the last commit left it.
fn describe_target(store: &Store) -> String {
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
        (None, Destination::Output { .. }) => format!("{target} was not created"),
        (None, _) => format!("{target} is unchanged"),
    }
}

/// Returns the report for `count` discarded changes; `None` if they were not counted.
pub fn describe_discarded(count: Option<u64>) -> String {
    match count {
        Some(n) => format!("discarded {}", plural::count(n, "change")),
        None => "discarded all changes".to_owned(),
    }
}

fn discard(store: &Store) -> CommitReport {
    let outcome = match store.staged_count() {
        Some(0) => "nothing to discard".to_owned(),
        count => describe_discarded(count),
    };
    let message = format!("{outcome}, {}", describe_target(store));
    store.drop_edits();
    CommitReport::done(message)
}

/// Commits the staged edits, and reports.
pub fn commit(store: &Store, policy: CommitPolicy) -> CommitReport {
    try_commit(store, policy).unwrap_or_else(|failed| CommitReport::failed(failed.text))
}

fn try_commit(store: &Store, policy: CommitPolicy) -> Result<CommitReport, FailedCommit> {
    // `Store::commit` handles a panic itself once it has begun to write.
    let result = catch_panic(|| store.commit(policy))
        .unwrap_or_else(|panic| Err(Failure::new(panic, "The state before the commit is intact.")));
    let mut undo = None;
    let mut report = match result {
        Ok(None) => {
            let more = match store.vfs().committed_txid() {
                Some(_) => " more",
                None => "",
            };
            CommitReport::done(format!("nothing{more} to commit, {}", describe_target(store)))
        }
        Ok(Some(outcome)) => {
            let text = describe_outcome(&outcome, store.target(), store.path());
            let mut notes = outcome.notes;
            undo = outcome.undo;
            notes.retain(|note| Some(note) != undo.as_ref());
            CommitReport::done(Message::outcome(text).with_all(notes))
        }
        Err(failure) => return Err(FailedCommit::new("NOT COMMITTED", &failure)),
    };
    let refused = store.vfs().take_refused_mappings();
    report.message.notes.extend(refused.into_iter().map(Into::into));
    // A report of unsafe edits ends with the undo command.
    if let Some(undo) = undo {
        report.message.notes.push(undo.into());
    }
    Ok(report)
}

/// Lists the counts that are not zero: "2 keys added, 1 deleted". Only the first has the `noun`.
fn list_counts(noun: Option<&str>, counts: [(u64, &str); 3]) -> Option<String> {
    let mut parts = Vec::new();
    for (count, verb) in counts {
        if count == 0 {
            continue;
        }
        let amount = match noun {
            Some(noun) if parts.is_empty() => plural::count(count, noun),
            _ => count.to_string(),
        };
        parts.push(format!("{amount} {verb}"));
    }
    (!parts.is_empty()).then(|| parts.join(", "))
}

/// Describes the changes to an application's own key space.
fn describe_key_space(keys: &KeyStats) -> String {
    let program = keys.program;
    let first = keys.first_revision;
    let last = keys.last_revision;
    let revisions = if first == last {
        format!("revision {first}")
    } else {
        format!("revisions {first} to {last}")
    };
    let compacts = if keys.compacts {
        format!("; {program} compacts up to there when it starts")
    } else {
        String::new()
    };
    let changes = [(keys.added, "added"), (keys.changed, "changed"), (keys.deleted, "deleted")];
    let changes = list_counts(None, changes).unwrap_or_else(|| "unchanged".to_owned());
    format!("{program} keys: {changes}, {revisions}{compacts}")
}

fn describe_outcome(outcome: &CommitOutcome, target: &Path, database: &Path) -> String {
    let CommitOutcome { txid, stats, keys, .. } = outcome;
    let done = if outcome.dry { "dry run: would commit" } else { "committed" };
    let copy = if target == database {
        String::new()
    } else {
        format!(", a copy of {}", database.maybe_quote())
    };
    let in_buckets = [
        (stats.keys_added, "added"),
        (stats.keys_changed, "changed"),
        (stats.keys_deleted, "deleted"),
    ];
    let buckets = [
        (stats.buckets_added, "added"),
        (stats.buckets_moved, "moved"),
        (stats.buckets_deleted, "deleted"),
    ];
    let parts = [
        list_counts(Some("key"), in_buckets),
        keys.as_ref().map(describe_key_space),
        list_counts(Some("bucket"), buckets),
    ];
    let parts: Vec<_> = parts.into_iter().flatten().collect();
    let changes = if parts.is_empty() { "no key changed".to_owned() } else { parts.join("; ") };
    format!("{done} transaction {txid} to {}{copy}: {changes}", target.maybe_quote())
}

// Saves the edits that could not be committed at the end of a mount in a copy of the database.

/// A new file with the edits that could not be committed.
pub struct Rescued {
    /// The path of the file.
    pub path: PathBuf,
    /// Keys whose edits are lost, and not in the file.
    pub lost_keys: Vec<String>,
}

impl Store {
    /// Writes a copy of the database with the uncommitted edits, next to the database or else in a
    /// temporary directory. Returns `None` if that fails too. Only for the end of a mount.
    pub fn rescue(&self) -> Option<Rescued> {
        let target = self.target();
        let suffix = format!(".rescued-{}", std::process::id());
        let name = side_file::name("", target.file_name()?, &suffix);
        let written = self.written.lock();
        // The temporary directories may be on another disk, if this one is full or failing.
        let directories =
            [target.parent()?.to_owned(), std::env::temp_dir(), PathBuf::from("/var/tmp")];
        for directory in directories {
            let path = directory.join(&name);
            let lost_files = FileSet::default();
            let edits = EditsInCopy::Rescue(&lost_files);
            match self.write_copy(&written, &path, Placement::NewName, edits) {
                Ok((committed, _)) => {
                    let lost_keys = self.vfs.paths(&lost_files.all());
                    // If this file replaces the database, the next mount finds the journal next to
                    // it, and must see that the edits are already committed.
                    if lost_keys.is_empty()
                        && let Err(e) = self.vfs.record_commit(&committed.meta, &[])
                    {
                        log::warn!("cannot note in the journal that its edits are rescued: {e}");
                    }
                    return Some(Rescued { path, lost_keys });
                }
                Err(e) => {
                    let e = self.not_committed(&e);
                    log::warn!("cannot put the edits into {}: {e}", path.maybe_quote());
                }
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bolt::writer::Stats;

    #[test]
    fn the_report_leaves_out_counts_of_zero() {
        let stats = Stats { keys_changed: 1, keys_deleted: 2, ..Stats::default() };
        let outcome = CommitOutcome { txid: 1234, stats, keys: None, ..CommitOutcome::default() };
        assert_eq!(
            describe_outcome(&outcome, Path::new("/db"), Path::new("/db")),
            "committed transaction 1234 to /db: 1 key changed, 2 deleted"
        );
        let stats = Stats { keys_added: 1, buckets_added: 1, ..Stats::default() };
        let outcome = CommitOutcome { txid: 1, stats, keys: None, ..CommitOutcome::default() };
        assert_eq!(
            describe_outcome(&outcome, Path::new("/db"), Path::new("/db")),
            "committed transaction 1 to /db: 1 key added; 1 bucket added"
        );
    }
}
