//! `boltfs undo DB [TRANSACTION]`: shows the last transaction of a database, or takes it back.

use std::path::{Path, PathBuf};

use clap::Args;

use super::args::SourceArgs;
use crate::bolt::Snapshot;
use crate::bolt::lost_writes::Rollback;
use crate::cli::exit::{SUCCESS, failure_if};
use crate::cli::programs::program_of;
use crate::etcd::datadir::path::find_file;
use crate::etcd::open::store::{refuse_rollback_past_wal, refuse_undo_in_data_dir};
use crate::etcd::open::{self, Access, Opened, WalMode};
use crate::fs::commit::destination::Destination;
use crate::fs::commit::report::undo_command;
use crate::fs::database::lost_writes::list_buckets;
use crate::fs::overlay::ViewOptions;
use crate::fs::recovery::warn_of_edits;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::{Message, Note};
use crate::host::terminal::printer::say;
use crate::host::text::plural::count;
use crate::host::text::quote::Quotable;
use crate::ops::diff::databases::{print_differences, stored_view};
use crate::ops::job::TransactionRequest;
use crate::ops::undo::{Undone, state_before, undo};

/// Show the last transaction, or take it back
///
/// Without TRANSACTION, shows the changes of the last transaction and the command that undoes it.
/// With TRANSACTION, refuses unless that is still the last one. An undo cannot be undone: to keep
/// the changes, give --backup.
///
/// Exit status: 0 shown or undone; 1 refused, failed, or forced to a state that is not verified.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs undo db")]
#[command(mut_args(|arg| {
    if arg.get_id() == "database" { arg.help("Database file or etcd snapshot") } else { arg }
}))]
pub struct UndoArgs {
    #[command(flatten)]
    source: SourceArgs,

    /// The number of the transaction, from the report of its commit
    #[arg(value_name = "TRANSACTION")]
    transaction: Option<u64>,

    /// Copy DB to a new FILE before the undo
    #[arg(long, value_name = "FILE", requires = "transaction")]
    backup: Option<PathBuf>,

    /// Write the result to a new FILE instead of DB
    #[arg(long, value_name = "FILE", requires = "transaction")]
    output: Option<PathBuf>,

    /// Show what would be done, and write nothing
    #[arg(short = 'n', long)]
    dry_run: bool,

    /// Undo even if the previous state may have a stale page
    #[arg(long, requires = "transaction")]
    force: bool,
}

impl UndoArgs {
    /// Shows or undoes the last transaction. Returns the exit status.
    ///
    /// # Errors
    /// The database cannot be opened, or the undo was refused or failed.
    pub fn run(self) -> Result<u8> {
        let database = &self.source.database;
        if database.join(".boltfs/control").exists() {
            let point = database.maybe_quote();
            return Err(Failure::new(
                format!("{point} is a mount point"),
                Note::hint("to discard the edits").run(CommandLine::new("discard").path(database)),
            ));
        }
        let wal = self.source.view.wal.options();
        let path = find_file(database)?;
        refuse_undo_in_data_dir(&path, &wal)?;
        match self.transaction {
            Some(txid) => self.take_back(txid),
            None => self.show(&path).map(|()| SUCCESS),
        }
    }

    /// Prints the changes of the last transaction, and the command that undoes it.
    fn show(&self, path: &Path) -> Result<()> {
        let database = &self.source.database;
        let options = self.source.view.wal.open_options(&self.source.lock);
        let opened = open::open(path, Access::Read, WalMode::Leave, &options)?;
        warn_of_edits(path);
        let txid = opened.snapshot.meta().txid;
        let previous = state_before(database, &opened.snapshot, txid)?;
        let view = ViewOptions { read_only: true, ..self.source.source().view };
        let store_of = |state: Snapshot| {
            let view = ViewOptions { program: program_of(&state), ..stored_view(&view) };
            let alone = Opened::alone(opened.file.clone(), state);
            alone.into_store(view, Destination::DryRun, Path::new(""))
        };
        print_differences(&store_of(previous)?, &store_of(opened.snapshot.clone())?, &view, false)?;
        let next = Note::hint("to undo them").run(undo_command(database, txid));
        say(Message::outcome(format!("these are the changes of transaction {txid}")).with(next));
        Ok(())
    }

    fn take_back(&self, txid: u64) -> Result<u8> {
        let request = TransactionRequest {
            database: self.source.database.clone(),
            meta: None,
            backup: self.backup.clone(),
            output: self.output.clone(),
            dry_run: self.dry_run,
            force: self.force,
            wait: self.source.lock.wait,
        };
        // The number is compared under the lock that the rollback is written under.
        let (path, mut opened, destination) =
            open::transaction(&request, self.source.view.wal.options(), false)?;
        opened.snapshot = state_before(&request.database, &opened.snapshot, txid)?;
        refuse_rollback_past_wal(&request, &opened)?;
        let program = program_of(&opened.snapshot);
        let Undone { commit, is_verified } =
            undo(&path, opened.locked(program), destination, &request)?;

        let done = if self.dry_run { "dry run: would undo" } else { "undid" };
        let place = match &self.output {
            Some(output) => format!("in {}, a copy of", output.maybe_quote()),
            None => "of".to_owned(),
        };
        // The records in the buckets of an application such as etcd are not its keys.
        let result = match commit.rollback.filter(|_| program.is_none()) {
            Some(rollback) => describe_changes(&rollback),
            None => format!("back to the content of transaction {}", commit.old_txid),
        };
        let text = format!("{done} transaction {txid} {place} {}: {result}", path.maybe_quote());
        let doubt = Note::warning("the result is not verified: it may have a stale page");
        say(Message::outcome(text)
            .with_all(commit.notes)
            .with_all((!is_verified).then_some(doubt)));
        Ok(failure_if(!is_verified))
    }
}

/// Counts the keys that an undo has changed: "1 key restored, 2 removed in users".
fn describe_changes(rollback: &Rollback) -> String {
    let cost = &rollback.cost;
    let counts =
        [(cost.added, "restored"), (cost.changed, "changed back"), (cost.removed, "removed")];
    let mut changes = counts.into_iter().filter(|&(keys, _)| keys > 0);
    let Some((keys, change)) = changes.next() else {
        return "no key changed".to_owned();
    };
    let mut parts = vec![format!("{} {change}", count(keys, "key"))];
    parts.extend(changes.map(|(keys, change)| format!("{keys} {change}")));
    let place = match cost.bucket_count {
        1 => list_buckets(&cost.buckets, 1),
        buckets => count(buckets, "bucket"),
    };
    format!("{} in {place}", parts.join(", "))
}
