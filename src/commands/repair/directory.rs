//! The part of `boltfs repair` that gives an etcd data directory a new `member`.

use std::path::PathBuf;

use clap::Args;
use os_display::Quotable;

use super::outcome::Outcome;
use crate::commands::exit::SUCCESS;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging::say;
use crate::host::terminal::stdout::print;
use crate::open::{self, Options};
use crate::ops::repair::DirectoryRepair;
use crate::store::commit::transaction::TransactionRequest;

/// The data directory was repaired, and the result is not provably exact.
const NOT_EXACT: u8 = 1;

#[derive(Debug, Args)]
pub struct DirectoryArgs {
    /// An older etcd snapshot, to fill what a data directory has lost
    #[arg(long, value_name = "SNAPSHOT", conflicts_with_all = ["meta", "ignore_wal"])]
    from: Option<PathBuf>,

    /// Make this member of several the only member of a new cluster
    #[arg(long, conflicts_with_all = ["meta", "ignore_wal"])]
    force_new_cluster: bool,
}

impl DirectoryArgs {
    /// Repairs a damaged data directory, and anything else with `repair_file`. Returns the exit
    /// status.
    ///
    /// # Errors
    /// The repair was refused or failed.
    pub fn run(
        &self,
        request: &TransactionRequest,
        options: Options,
        repair_file: &dyn Fn() -> Result<Outcome>,
    ) -> Result<u8> {
        let is_directory = open::whole_directory(&request.database, &options).is_some();
        if !is_directory && (self.from.is_some() || self.force_new_cluster) {
            let shown = request.database.maybe_quote();
            return Err(Failure::new(
                format!("{shown} is not an etcd data directory"),
                "--from and --force-new-cluster need one: give the directory that contains member.",
            ));
        }
        let repair = DirectoryRepair {
            directory: request.database.clone(),
            output: request.output.clone(),
            backup: request.backup.clone(),
            from: self.from.clone(),
            force_new_cluster: self.force_new_cluster,
            force: request.force,
            dry_run: request.dry_run,
            options,
        };
        let Some(repaired) = repair.run()? else {
            return repair_file().map(|_| SUCCESS);
        };
        let printed = print(&(repaired.account.join("\n") + "\n"));
        say(&repaired.message);
        printed?;
        Ok(if repaired.is_exact {
            SUCCESS
        } else {
            NOT_EXACT
        })
    }
}
