//! `boltfs undo DB [TRANSACTION]`: lists the commits that can be undone, or takes one back.

use std::path::{Path, PathBuf};

use clap::Args;
use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::args::SourceArgs;
use crate::bolt::Snapshot;
use crate::bolt::lost_writes::Rollback;
use crate::cli::exit::{SUCCESS, failure_if, reported};
use crate::cli::programs::program_of;
use crate::etcd::datadir::path::find_file;
use crate::etcd::open::store::{refuse_rollback_past_wal, refuse_undo_in_data_dir};
use crate::etcd::open::{self, Access, Opened, WalMode};
use crate::fs::commit::destination::Destination;
use crate::fs::commit::report::undo_command;
use crate::fs::database::lost_writes::list_buckets;
use crate::fs::overlay::ViewOptions;
use crate::fs::recovery::warn_of_edits;
use crate::fs::undo::directory::RecordFile;
use crate::fs::undo::history::Staleness;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::{Message, Note};
use crate::host::terminal::printer::say;
use crate::host::text::plural::count;
use crate::host::text::quote::Quotable;
use crate::ops::diff::databases::{print_differences, stored_view};
use crate::ops::direct::DatabaseSource;
use crate::ops::job::TransactionRequest;
use crate::ops::revert::{Revert, history_of};
use crate::ops::undo::{Undone, state_before, undo};

/// Take back a commit, or list those that can be undone
///
/// Without TRANSACTION, shows the changes of the last transaction, and lists the commits that have
/// an undo record. With TRANSACTION, reverses its changes in a new commit, and keeps all later
/// writes. If these conflict, nothing is written. Without a record, only the last transaction can be
/// rolled back, and DB is kept as DB.old-DATE.
///
/// Records hold deleted data for 14 days, in $XDG_STATE_HOME/boltfs. BOLTFS_UNDO=0 turns them off.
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

    /// Undo the changes that do not conflict with later writes
    #[arg(long, requires = "transaction")]
    partial: bool,

    /// Undo even if the record may belong to another file, the previous state may have a stale
    /// page, or DB.old-DATE cannot be kept
    #[arg(long, requires = "transaction")]
    force: bool,
}

impl UndoArgs {
    /// Lists the commits, or undoes one. Returns the exit status.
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
        let Some(txid) = self.transaction else {
            return self.show(&path).map(|()| SUCCESS);
        };
        // Only a rollback can write to a truncated file.
        let is_cut = || open::peek(&path).is_some_and(|state| state.is_cut());
        match self.revert(txid).run(&path) {
            Ok(Some(report)) => Ok(reported(report)),
            Err(failure) if !is_cut() => Err(failure),
            Ok(None) | Err(_) => self.roll_back(txid),
        }
    }

    /// Prints the changes of the last transaction, and the commits that can be undone.
    fn show(&self, path: &Path) -> Result<()> {
        let options = self.source.view.wal.open_options(&self.source.lock);
        let opened = open::open(path, Access::Read, WalMode::Leave, &options)?;
        warn_of_edits(path);
        let history = history_of(path);
        let last_txid = opened.snapshot.meta().txid;
        let mut records = history.judge(&opened.snapshot);
        // The last transaction is never undone with a stale record of its number.
        records.retain(|(file, staleness)| file.txid() != last_txid || staleness.is_none());
        if records.is_empty() || program_of(&opened.snapshot).is_some() {
            return self.print_last(&opened).map(say);
        }
        let is_recorded = records.iter().any(|(file, _)| file.txid() == last_txid);
        let origin = Note::fact("that transaction has no undo record: it may be the application's");
        match self.print_last(&opened) {
            Ok(last) => say(last.with_all((!is_recorded).then_some(origin))),
            // The records do not need the older state.
            Err(_) => say(Message::outcome("the changes of the last transaction cannot be shown")),
        }
        let undo = CommandLine::on("undo", &self.source.database).placeholder("TRANSACTION");
        say(Message::outcome(format!("{} can be undone", count(records.len() as u64, "commit")))
            .with_all(
                records.iter().rev().map(|&(file, staleness)| describe_record(file, staleness)),
            )
            .with(Note::hint("to see the effect of an undo").run(undo.flag("--dry-run"))));
        Ok(())
    }

    /// Prints the changes of the last transaction. Returns the message with its undo command.
    fn print_last(&self, opened: &Opened) -> Result<Message> {
        let database = &self.source.database;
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
        let outcome =
            Message::outcome(format!("the changes above are those of transaction {txid}"));
        Ok(outcome
            .with(Note::fact("an interrupted commit may have altered the old values shown"))
            .with(next))
    }

    fn revert(&self, txid: u64) -> Revert {
        let backup = self.backup.clone();
        let destination = match self.output.clone() {
            _ if self.dry_run => Destination::DryRun,
            Some(file) => Destination::Output { file, backup },
            None => Destination::Database { backup },
        };
        let source = DatabaseSource { force: self.force, ..self.source.source() };
        Revert { source, destination, txid, partial: self.partial }
    }

    fn roll_back(&self, txid: u64) -> Result<u8> {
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

fn describe_record(file: &RecordFile, staleness: Option<Staleness>) -> Note {
    let time = TimeZone::system().to_datetime(Timestamp::try_from(file.time).unwrap_or_default());
    let doubt = match staleness {
        None => "",
        Some(Staleness::OtherFile) => "  (of another file at this path)",
        Some(Staleness::WentBack) => "  (before the file's history went back)",
    };
    Note::detail(format!("transaction {}  {}{doubt}", file.txid(), time.strftime("%F %T")))
}

/// Counts the keys that a rollback has changed: "1 key restored, 2 removed in users".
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
