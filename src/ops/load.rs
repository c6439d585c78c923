//! Creates or fills a database from JSON Lines, in two steps.
//!
//! 1. [`input`] validates all lines and puts them in key order into a [`spool`], a temporary file.
//!    The database is not open yet: the input may come from a command that holds its lock.
//! 2. `create` bulk-loads a new database from the spool, or `fill` stages the spool in an
//!    existing one.

mod create;
mod fill;
pub mod input;
pub mod spool;
mod spool_writer;

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use os_display::Quotable;

use super::direct::commit::edit_and_commit;
use super::direct::{DatabaseSource, Opener};
use crate::fs::commit::destination::Destination;
use crate::fs::commit::policy::CommitPolicy;
use crate::fs::commit::report::CommitReport;
use crate::fs::overlay::ViewOptions;
use crate::fs::program::wal::WalOptions;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging::say;
use crate::value::dump::write::sequence_advice;
use spool::{LowSequence, Spool};

/// The parameters of a load.
#[derive(Debug, Clone)]
pub struct Load {
    /// The database to create or fill, as given.
    pub database: PathBuf,
    /// The destination of the commit.
    pub destination: Destination,
    /// `--force` and `--strict`.
    pub policy: CommitPolicy,
    /// How long to wait for the database's lock.
    pub wait: Duration,
    /// The WAL options.
    pub wal: WalOptions,
    /// Opens an existing database.
    pub opener: Opener,
}

/// The outcome of a load, or of its dry run.
pub enum Loaded {
    /// The database is new.
    Created {
        /// Number of buckets.
        buckets: u64,
        /// Number of keys.
        keys: u64,
    },
    /// The database existed. The report says whether the commit has succeeded.
    Filled(CommitReport),
}

impl Load {
    /// Stores the content of `spool` in one transaction.
    ///
    /// # Errors
    /// The database cannot be opened or created. Nothing was written.
    pub fn run(&self, spool: Spool) -> Result<Loaded> {
        let metadata = self.database.symlink_metadata();
        if metadata.is_err_and(|e| e.kind() == io::ErrorKind::NotFound) {
            return self.create(&spool);
        }
        let source = DatabaseSource {
            database: self.database.clone(),
            view: ViewOptions {
                raw: true,
                wal: self.wal.clone(),
                ..ViewOptions::default()
            },
            wait: self.wait,
            force: false,
            snapshot: false,
            opener: self.opener,
        };
        let report = edit_and_commit(&source, &self.destination, self.policy, |store| {
            fill::stage(store, spool, self.policy.force)
        })?;
        Ok(Loaded::Filled(report))
    }

    fn create(&self, spool: &Spool) -> Result<Loaded> {
        if self.destination.output().is_some() || self.destination.backup().is_some() {
            let shown = self.database.maybe_quote();
            return Err(Failure::new(
                format!("{shown} does not exist, so there is nothing to copy"),
                "Check the path; or, to create the database, leave out --output and --backup.",
            ));
        }
        if let Some(low) = &spool.summary.low_sequence {
            let damage = low_sequence_failure(low);
            if self.policy.strict {
                say(&"--strict: nothing was written");
                return Err(damage);
            }
            log::warn!("{damage}");
        }
        if self.destination != Destination::DryRun {
            create::create(&self.database, spool)?;
        }
        Ok(Loaded::Created {
            buckets: spool.summary.buckets,
            keys: spool.summary.keys,
        })
    }
}

fn low_sequence_failure(low: &LowSequence) -> Failure {
    let sequence = low.sequence.map(|number| format!("the sequence {number}"));
    Failure::new(
        format!(
            "{} has IDs up to {} but {}, so the application would assign them again",
            low.path.maybe_quote(),
            low.highest_id,
            sequence.as_deref().unwrap_or("no sequence")
        ),
        format!(
            "To raise it, {}",
            sequence_advice(&low.path, low.highest_id)
        ),
    )
}
