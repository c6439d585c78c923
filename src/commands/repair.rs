//! `boltfs repair DB`: makes a database file usable in one transaction, which mends its structure
//! or rolls back to a complete state. A damaged etcd data directory gets a new `member` instead.

mod directory;
mod file;
mod outcome;

use std::path::PathBuf;

use clap::Args;

use self::directory::DirectoryArgs;
use crate::commands::args::{LockArgs, WalArgs};
use crate::host::failure::Result;
use crate::host::process::signals;
use crate::store::commit::transaction::TransactionRequest;

/// Repair a database file or an etcd data directory
///
/// If etcd would not start from a data directory, or would serve wrong keys, writes a new member
/// from the database, the WAL and free pages. The old one is kept as member.old-DATE, and
/// repair-DATE.txt next to it lists the losses and the way back.
///
/// In a database file, rebuilds the freelist and the meta pages. If content is damaged or stale,
/// rolls back to the newest complete state in the file; without one, the repair is refused. A
/// damaged original is kept as DB.old-DATE. See the cost first with --dry-run.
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

    /// Repair even if the database, WAL entries or v2 keys are lost, a commit with a damaged meta
    /// page is overwritten, a rollback loses many keys, or the original cannot be kept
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
        let repair_file = || file::repair(&request, self.wal.options());
        self.directory.run(&request, options, &repair_file)
    }
}
