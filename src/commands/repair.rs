//! `boltfs repair DB`: rebuilds the freelist and the meta pages in one transaction that changes no
//! content, so that bbolt can open, check and write the file again. A damaged etcd data directory
//! gets a new `member` instead.

mod directory;
mod outcome;

use std::path::{Path, PathBuf};

use clap::Args;
use os_display::Quotable;

use self::directory::DirectoryArgs;
use self::outcome::Outcome;
use crate::bolt::Committed;
use crate::bolt::check::{Kind, OtherState, Report, Severity};
use crate::bolt::repair::Plan;
use crate::commands::args::{LockArgs, WalArgs};
use crate::etcd::is_etcd;
use crate::host::failure::{Failure, Result};
use crate::host::process::signals;
use crate::host::terminal::logging::say;
use crate::host::terminal::message::Message;
use crate::keyspace::wal::WalOptions;
use crate::open;
use crate::store::advice::read_only_mount_command;
use crate::store::commit::notes::unlisted_pages;
use crate::store::commit::transaction::{Transaction, TransactionRequest};
use crate::view::plural::subject;

/// Returns the command line that repairs the database at `path`. With `meta`, that command rolls
/// back to the state of the given meta page.
pub fn command(path: &Path, meta: Option<u8>) -> String {
    let meta = meta.map_or(String::new(), |slot| format!(" --meta {slot}"));
    format!("boltfs repair {}{meta}", path.maybe_quote())
}

/// Repair an etcd data directory, a freelist or a meta page
///
/// If etcd would not start from a data directory, or would serve wrong keys, writes a new member
/// from the database, the WAL and free pages. The old one is kept as member.old-DATE.
///
/// In a database file, writes one transaction that changes no content, after which bbolt can open,
/// check and write the file. A file with damaged content is refused.
///
/// Exit status: 0 repaired exactly, or nothing to do; 1 refused, failed, or repaired with a result
/// that is not provably exact.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs repair db --backup db.before")]
pub struct RepairArgs {
    /// Database file, etcd snapshot or etcd data directory
    #[arg(value_name = "DB")]
    database: PathBuf,

    /// Roll back to the state of this meta page, 0 or 1
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(0..=1))]
    meta: Option<u8>,

    /// Copy DB to a new FILE before the repair
    #[arg(long, value_name = "FILE")]
    backup: Option<PathBuf>,

    /// Write the result to a new FILE instead of DB; a new directory if DB needs a new member
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,

    #[command(flatten)]
    directory: DirectoryArgs,

    /// Show what would be done, and write nothing
    #[arg(long)]
    dry_run: bool,

    /// Repair even if the database, WAL entries or v2 keys are lost, or a commit with a damaged
    /// meta page is overwritten
    #[arg(long)]
    force: bool,

    #[command(flatten)]
    wal: WalArgs,

    #[command(flatten)]
    lock: LockArgs,
}

impl RepairArgs {
    /// Repairs the database, and prints what was done.
    ///
    /// # Errors
    /// The repair was refused or failed. Nothing was written, unless the message says that the
    /// outcome is unknown.
    pub fn run(self) -> Result<u8> {
        let mut options = self.wal.opening(&self.lock);
        options.state.meta = self.meta;
        signals::survive_limits();
        let request = TransactionRequest {
            database: self.database,
            meta: self.meta,
            backup: self.backup,
            output: self.output,
            dry_run: self.dry_run,
            force: self.force,
            wait: self.lock.wait,
        };
        let repair_file = || run_repair(&request, self.wal.options());
        self.directory.run(&request, options, &repair_file)
    }
}

fn run_repair(request: &TransactionRequest, wal: WalOptions) -> Result<Outcome> {
    let transaction = open::transaction(request, wal)?;
    let Some(plan) = Plan::of(&transaction.base, &transaction.report) else {
        return Err(refused(transaction.path(), &transaction.report));
    };
    let repair = Repair {
        transaction: &transaction,
        plan: &plan,
    };
    if plan.is_empty() {
        repair.nothing_to_do().map(|()| Outcome::NothingToDo)
    } else if plan.go_back {
        repair.run().map(|()| Outcome::WithLosses)
    } else {
        repair.run().map(|()| Outcome::Exact)
    }
}

/// Returns the refusal for damaged content, which a repair cannot restore.
fn refused(path: &Path, report: &Report) -> Failure {
    let errors = report.findings.count(Severity::Error);
    let first = report.findings.iter().next();
    let first = first.map_or(String::new(), |f| format!(": {}: {}", f.place, f.text));
    let more = match errors {
        0 | 1 => String::new(),
        n => format!(" ({} more: boltfs check {})", n - 1, path.maybe_quote()),
    };
    let other = report.other.as_ref().and_then(|other| match other.state {
        OtherState::Walked {
            txid, errors: 0, ..
        } => Some((other.slot, txid)),
        _ => None,
    });
    let other = other.map_or(String::new(), |(slot, txid)| {
        format!(
            " The file's other state, of transaction {txid}, has no such error: look at it with \
             `{}`; roll back to it, losing later changes, with `{} --backup FILE`.",
            read_only_mount_command(path, Some(slot)),
            command(path, Some(slot))
        )
    });
    Failure::new(
        format!(
            "content of {} is damaged, and a repair cannot restore it{first}{more}",
            path.maybe_quote()
        ),
        format!(
            "Nothing was written. Save what can be read in a new database with `boltfs salvage {} \
             OUT`.{other}",
            path.maybe_quote()
        ),
    )
}

/// One repair of one state.
struct Repair<'a> {
    transaction: &'a Transaction,
    plan: &'a Plan,
}

impl Repair<'_> {
    /// Reports that no repair is needed. The `--output` file is still created.
    fn nothing_to_do(&self) -> Result<()> {
        let transaction = self.transaction;
        transaction.copy_unchanged()?;
        let path = transaction.path().maybe_quote();
        let mut text = format!("nothing to repair in {path}");
        if transaction.report.findings.count(Severity::Warning) > 0 {
            text.push_str(&format!(
                ": the warnings of `boltfs check {path}` do not affect bbolt"
            ));
        }
        let mut findings = transaction.report.findings.iter();
        if findings.any(|found| found.kind == Kind::NoFreelist) && !is_etcd(&transaction.base) {
            text.push_str(&format!(
                ". The file has no freelist, which applications built with boltdb/bolt 1.3.1 need. \
             To add one: boltfs compact --in-place {path}"
            ));
        }
        if let (Some(output), false) = (transaction.output(), transaction.is_dry_run()) {
            text.push_str(&format!("; {} is a copy of it", output.maybe_quote()));
        }
        say(&text);
        Ok(())
    }

    fn run(&self) -> Result<()> {
        let transaction = self.transaction;
        let (base, report) = (&transaction.base, &transaction.report);
        let done = transaction.commit(
            |disk| self.plan.commit(disk, base, report),
            &|_, now| match (now.counts.keys, report.counts.keys) {
                (now, before) if now != before => {
                    Err(format!("it has {now} keys, {before} before"))
                }
                _ => Ok(()),
            },
        )?;
        let (path, target) = (
            transaction.path().maybe_quote(),
            transaction.target().maybe_quote(),
        );
        let what = if transaction.is_dry_run() {
            format!("dry run, nothing was written; would repair {path}")
        } else if transaction.output().is_some() {
            format!("{target} is a repaired copy of {path}")
        } else {
            format!("repaired {target}")
        };
        let mut message = self.describe(&done.committed, done.notes);
        message.text.insert_str(0, &format!("{what}: "));
        say(&message);
        Ok(())
    }

    /// Describes the transaction, with notes.
    fn describe(&self, done: &Committed, mut notes: Vec<String>) -> Message {
        let (plan, base) = (self.plan, &self.transaction.base);
        let mut what = Vec::new();
        if plan.go_back {
            what.push("this state is the current one again".to_owned());
        }
        if plan.freelist {
            what.push("the freelist is rebuilt".to_owned());
        }
        if plan.meta {
            what.push("both meta pages are valid".to_owned());
        }
        if !plan.buckets.is_empty() {
            let buckets = subject(plan.buckets.len() as u64, "bucket");
            what.push(format!("{buckets} rewritten"));
        }
        let text = format!(
            "transaction {} has all content of transaction {}; {}",
            done.meta.txid,
            base.meta().txid,
            what.join(", ")
        );
        if let Some(newer) = base.newer() {
            notes.insert(
                0,
                format!("transaction {}, which was newer, is given up", newer.txid),
            );
        }
        notes.extend(unlisted_pages(done.pages_unlisted));
        if self.transaction.report.findings.dropped() > 0 {
            notes.push("there are more errors than one check lists: repair it again".to_owned());
        }
        Message { text, notes }
    }
}
