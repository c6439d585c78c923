//! `boltfs undo DB [TRANSACTION]`: shows the last transaction of a database, or takes it back.

use std::path::{Path, PathBuf};

use clap::Args;

use super::args::SourceArgs;
use crate::bolt::Snapshot;
use crate::cli::exit::{SUCCESS, failure_if};
use crate::cli::programs::program_of;
use crate::etcd::datadir::path::find_file;
use crate::etcd::open::store::{refuse_rollback_past_wal, refuse_undo_in_data_dir};
use crate::etcd::open::{self, Access, Opened, WalMode};
use crate::fs::commit::destination::Destination;
use crate::fs::commit::report::undo_command;
use crate::fs::overlay::ViewOptions;
use crate::fs::recovery::warn_of_edits;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Message;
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
                format!("To discard the edits: boltfs discard {point}"),
            ));
        }
        let wal = self.source.view.wal.options();
        open::require_database(database, &wal)?;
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
        let command = undo_command(database, txid, &view.wal);
        say(format!("these are the changes of transaction {txid}. To undo them: {command}"));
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
            Some(rollback) => format!(
                "{} restored, {} changed back, {} removed",
                count(rollback.cost.added, "key"),
                rollback.cost.changed,
                rollback.cost.removed
            ),
            None => format!("back to the content of transaction {}", commit.old_txid),
        };
        let text = format!("{done} transaction {txid} {place} {}: {result}", path.maybe_quote());
        say(Message::outcome(text).with_all(commit.notes));
        if !is_verified {
            log::warn!("the result is not verified: it may have a stale page");
        }
        Ok(failure_if(!is_verified))
    }
}
