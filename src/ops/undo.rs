//! Takes back the last transaction of a database file, by a [repair](super::repair) that rolls back
//! to the other meta page. This is the undo of a transaction without a [record](super::revert).
//!
//! The rollback is a transaction with a higher ID, and leaves the same tree in both meta pages. So
//! the ID of an undone transaction is never the last one again, and a rollback cannot be undone.

use std::path::Path;

use super::job::{Job, LockedDatabase, TransactionRequest};
use super::notes::nothing_written;
use super::repair::{FileRefusal, FileRepair, RepairCommit, Trust};
use crate::bolt::meta::other_slot;
use crate::bolt::{OpenOptions, Snapshot};
use crate::guard::rules;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::store::commit::destination::Destination;
use crate::store::database::snapshot_hash::is_snapshot;
use crate::store::undo::history::History;

/// The outcome of an undo.
pub struct Undone {
    /// The transaction of the rollback.
    pub commit: RepairCommit,
    /// False if the state may have a stale page, and was restored only because of `--force`.
    pub is_verified: bool,
}

/// Returns the state before transaction `txid`. `current` is the state of the database at `path`.
pub fn state_before(path: &Path, current: &Snapshot, txid: u64) -> Result<Snapshot> {
    let shown = path.maybe_quote();
    let last = current.meta().txid;
    let slot = other_slot(current.slot());
    let has_one_state =
        current.metas().get(slot).is_some_and(|other| other.root == current.meta().root);
    if txid != last {
        let why = if txid < last {
            format!("{shown} has been written since (now {last})")
        } else {
            format!("the last transaction of {shown} is {last}")
        };
        let next = if has_one_state {
            Note::fact("the file has no earlier state, as after a rollback")
        } else {
            Note::hint(format!(
                "you have no record of {txid} for this file; see what can be undone"
            ))
            .run(CommandLine::on("undo", path).next_step())
        };
        return Err(Failure::new(format!("cannot undo transaction {txid}: {why}"), next));
    }
    if has_one_state {
        return Err(Failure::new(
            format!("nothing to undo: {shown} has no other state than that of transaction {last}"),
            Note::fact(
                "that is so after a rollback, repair, compact, wipe, or an empty transaction",
            ),
        ));
    }
    let options = OpenOptions { meta: Some(slot), allow_truncated: true };
    Snapshot::open(current.map().clone(), options).map_err(|e| {
        Failure::of(format!("cannot read the state of {shown} before transaction {last}"))
            .with(Note::detail(e.to_string()))
            .with(nothing_written())
            .with(Note::hint("see what is damaged").run(CommandLine::on("check", path)))
    })
}

/// Makes the state of `source`, which is from [`state_before`], the current one.
///
/// # Errors
/// The database has a journal, the state is damaged or in doubt, or the write failed.
pub fn undo(
    path: &Path,
    source: LockedDatabase,
    destination: Destination,
    request: &TransactionRequest,
) -> Result<Undone> {
    let slot = source.snapshot.slot();
    let request = TransactionRequest { meta: Some(slot), ..request.clone() };
    // An etcd snapshot is replaced by a new file, which takes over its records.
    let is_replaced = destination.writes_database() && is_snapshot(&source.snapshot);
    let history = is_replaced.then(|| valid_history(path, &source.snapshot)).flatten();
    let accepts_doubt = request.consent.overrides(rules::UNTRUSTED_STATE);
    let can_be_forced = match FileRepair::decide(Job::start(path, source, destination)?, &request) {
        Ok(repair) if repair.trust == Trust::Verified || accepts_doubt => {
            let is_verified = repair.trust == Trust::Verified;
            let mut commit = repair.write(&request)?;
            if let Some(Err(e)) = history.map(|history| history.carry_over(path)) {
                commit
                    .notes
                    .push(Note::fact(format!("the undo records were not carried over: {e}")));
            }
            return Ok(Undone { commit, is_verified });
        }
        Ok(_) | Err(FileRefusal::Excessive(_) | FileRefusal::ZeroedValues(_)) => true,
        Err(FileRefusal::Damaged { can_be_forced, .. }) => can_be_forced,
    };
    let shown = request.database.maybe_quote();
    let check = CommandLine::on("check", &request.database);
    let check_previous = check.clone().option("--meta", slot);
    Err(Failure::of(format!(
        "{shown} shows signs of damage, so its previous state cannot be trusted"
    ))
    .with(nothing_written())
    .with_all(can_be_forced.then(|| Note::hint("--force undoes the transaction anyway")))
    .with(Note::hint("see the current state").run(check))
    .with(Note::hint("see the previous state").run(check_previous)))
}

/// Returns the records of the database at `path`, after marking the stale ones. `state` is any
/// state of that file.
fn valid_history(path: &Path, state: &Snapshot) -> Option<History> {
    let mut history = History::load(path).ok()?;
    history.mark_stale(&Snapshot::open(state.map().clone(), OpenOptions::default()).ok()?).ok()?;
    Some(history)
}
