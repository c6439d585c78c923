//! `boltfs wipe DB`: overwrites deleted data, for secrets that must not stay in the file.

use std::cell::RefCell;
use std::path::{Path, PathBuf};

use clap::Args;
use os_display::Quotable;

use super::size::size;
use crate::bolt::check::{Report, Severity};
use crate::bolt::wipe::{Unused, overwrite, renew};
use crate::bolt::{Disk, Error};
use crate::commands::args::{ForceArgs, LockArgs, WalArgs};
use crate::commands::etcd::compact::remaining_values;
use crate::commands::exit::SUCCESS;
use crate::host::failure::{Failure, Result};
use crate::host::file::new_file;
use crate::host::terminal::logging::say;
use crate::host::terminal::message::Message;
use crate::host::terminal::progress::Phase;
use crate::keyspace::wal::WalOptions;
use crate::open;
use crate::store::commit::errors::space_advice;
use crate::store::commit::transaction::TransactionRequest;
use crate::store::copy::snapshot_hash;
use crate::store::lost_writes;
use crate::view::plural::count;

/// Erase deleted data: overwrite free pages with zeros
///
/// Use this for secrets that must not stay in the file. The current content is safe even if the
/// machine crashes; the state before the last commit is erased. A damaged database is refused. Exit
/// status: 0 done; 1 refused, or some deleted data remains.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs wipe db --backup db.before")]
pub struct WipeArgs {
    /// Database file, etcd snapshot or etcd data directory
    #[arg(value_name = "DB")]
    database: PathBuf,

    /// Copy DB to a new FILE first, including the deleted data
    #[arg(long, value_name = "FILE", conflicts_with = "dry_run")]
    backup: Option<PathBuf>,

    /// Show how much would be overwritten, and write nothing
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    overwrite: ForceArgs,

    #[command(flatten)]
    wal: WalArgs,

    #[command(flatten)]
    lock: LockArgs,
}

impl WipeArgs {
    /// Overwrites the unreferenced parts of the database, and prints what was done.
    ///
    /// # Errors
    /// The wipe was refused or is incomplete. The current content is intact in either case.
    pub fn run(self) -> Result<u8> {
        let request = TransactionRequest {
            database: self.database,
            meta: None,
            backup: self.backup,
            output: None,
            dry_run: self.dry_run,
            force: self.overwrite.force,
            wait: self.lock.wait,
        };
        run_wipe(&request, &self.wal.options()).map(|()| SUCCESS)
    }
}

fn run_wipe(request: &TransactionRequest, wal: &WalOptions) -> Result<()> {
    let transaction = open::transaction(request, wal.clone())?;
    let (base, report) = (&transaction.base, &transaction.report);
    let path = transaction.path();
    if report.findings.count(Severity::Error) > 0 {
        return Err(refused(path, report));
    }
    if !request.force {
        lost_writes::refuse_stale(path, base, report)?;
    }
    remove_leftover(path, transaction.is_dry_run())?;
    let progress = &transaction.progress;
    let trailer = match snapshot_hash::is_snapshot(base) {
        true => snapshot_hash::LEN as u64,
        false => 0,
    };
    let all = base.file_len().saturating_sub(trailer);
    let mut advance = progress.of(Phase::Reading);
    let mut tick = |done| advance(done, all);
    let unused = Unused::find(transaction.file(), base, report, all, &mut tick);
    let unused = unused.map_err(|e| unreadable(path, &e))?;
    if base.map().has_lost_since(0) {
        return Err(unreadable(path, &Error::lost()));
    }
    if unused.free == 0 || transaction.is_dry_run() {
        say(&match unused.free {
            0 => format!("nothing to wipe in {}", path.maybe_quote()),
            bytes => format!(
                "dry run, nothing was written; {} of {} hold deleted or replaced data",
                size(bytes),
                path.maybe_quote()
            ),
        });
        for note in remaining_values(path, base, Some(wal)) {
            say(&format!("note: {note}"));
        }
        return report_slack(path, &unused);
    }
    // An etcd snapshot is replaced by a new file, so its hard links would keep the old data.
    if trailer > 0 && transaction.output().is_none() {
        refuse_other_names(path, new_file::other_names(transaction.file().file()))?;
    }
    let overwritten = RefCell::new(Ok(0));
    let write = |disk: &dyn Disk| {
        let done = renew(disk, base, report)?;
        let mut advance = progress.of(Phase::Wiping);
        let mut tick = |done| advance(done, unused.free);
        *overwritten.borrow_mut() = overwrite(disk, base, report, &done, &mut tick);
        Ok(done)
    };
    let done = transaction.commit(write, &|_, now| match now.counts.keys {
        keys if keys == report.counts.keys => Ok(()),
        keys => Err(format!("it has {keys} keys, {} before", report.counts.keys)),
    })?;
    let bytes = overwritten.into_inner().map_err(|e| incomplete(path, &e))?;
    let text = format!(
        "wiped {}: {} of unused space overwritten with zeros; transaction {} has all content of \
         transaction {}",
        path.maybe_quote(),
        size(bytes),
        done.committed.meta.txid,
        base.meta().txid
    );
    let mut notes = done.notes;
    notes.extend(remaining_values(path, base, Some(wal)));
    say(&Message { text, notes });
    report_slack(path, &unused)
}

/// Removes the hidden copy of the database that a killed command has left next to it. That file
/// contains deleted data too.
fn remove_leftover(path: &Path, dry_run: bool) -> Result<()> {
    let hidden = new_file::hidden_name(path).ok();
    let Some(hidden) = hidden.filter(|hidden| hidden.symlink_metadata().is_ok()) else {
        return Ok(());
    };
    let leftover = format!(
        "{}, a copy that an interrupted command left behind",
        hidden.maybe_quote()
    );
    if dry_run {
        say(&format!("dry run: would remove {leftover}"));
        return Ok(());
    }
    new_file::remove_stale(path).map_err(|e| {
        let next = "Nothing was written. Remove that file, then wipe again.";
        Failure::new(format!("cannot remove {leftover}: {e}"), next)
    })?;
    say(&format!("removed {leftover}"));
    Ok(())
}

/// Returns the refusal for a damaged database, whose lost data may be on pages that look free.
fn refused(path: &Path, report: &Report) -> Failure {
    let shown = path.maybe_quote();
    let first = report.findings.iter().next();
    let first = first.map_or(String::new(), |f| format!(": {}: {}", f.place, f.text));
    Failure::new(
        format!("{shown} is damaged, and lost data may be on pages that look free{first}"),
        format!("Nothing was written. See what to do: boltfs check {shown}"),
    )
}

/// Refuses an etcd snapshot with hard links, which would keep the deleted data.
fn refuse_other_names(path: &Path, others: u64) -> Result<()> {
    if others == 0 {
        return Ok(());
    }
    let shown = path.maybe_quote();
    Err(Failure::new(
        format!(
            "{shown} has {} (hard links), which would keep the deleted data",
            count(others, "other name")
        ),
        format!(
            "Nothing was written. Find them with `find / -samefile {shown}`, and remove them first."
        ),
    ))
}

fn unreadable(path: &Path, e: &Error) -> Failure {
    let what = format!("not all of {} can be read: {e}", path.maybe_quote());
    Failure::new(what, "Nothing was written. Copy it to another disk first.")
}

fn incomplete(path: &Path, e: &Error) -> Failure {
    let shown = path.maybe_quote();
    let room = match e {
        Error::Io { source, .. } => space_advice(source),
        _ => None,
    };
    Failure::new(
        format!("{shown} has all of its content, but some deleted data remains: {e}"),
        room.map_or_else(|| format!("Try again: boltfs wipe {shown}"), str::to_owned),
    )
}

/// Fails if pages in use have stale bytes after their content. Those bytes cannot be overwritten in
/// place, because a power failure might damage the page.
fn report_slack(path: &Path, unused: &Unused) -> Result<()> {
    let shown = path.maybe_quote();
    if unused.slack == 0 {
        return Ok(());
    }
    let (hold, their) = match unused.slack {
        1 => ("holds", "its"),
        _ => ("hold", "their"),
    };
    let pages = count(unused.slack, "page");
    Err(Failure::new(
        format!("{pages} in use of {shown} still {hold} stale data after {their} content"),
        format!("To rewrite all pages: boltfs compact --in-place {shown}"),
    ))
}
