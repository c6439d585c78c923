//! `boltfs create`: creates an empty database.

use std::path::PathBuf;

use clap::Args;

use crate::cli::exit::SUCCESS;
use crate::host::failure::{Failure, Result};
use crate::host::process::signals;
use crate::host::terminal::printer::say;
use crate::host::text::quote::Quotable;
use crate::store::database;
use crate::store::recovery::refuse_if_journal_exists;

/// Create an empty database
///
/// The file gets mode 0600, and appears only when it is complete. Exit status: 0 done; 1 the file
/// exists or cannot be created.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs create new.db")]
pub struct CreateArgs {
    /// The new file (must not exist)
    #[arg(value_name = "NEW")]
    file: PathBuf,
}

impl CreateArgs {
    /// Creates the database.
    pub fn run(self) -> Result<u8> {
        signals::survive_limits();
        let shown = self.file.maybe_quote();
        if self.file.symlink_metadata().is_ok() {
            return Err(Failure::new(format!("{shown} exists already"), "give another name"));
        }
        refuse_if_journal_exists(&self.file)?;
        database::create(&self.file)?;
        say(format!("created {shown}"));
        Ok(SUCCESS)
    }
}
