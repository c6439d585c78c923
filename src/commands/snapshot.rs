//! `boltfs snapshot DB OUT`: creates a consistent copy of a database, even while an application
//! writes to it.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use os_display::Quotable;

use crate::commands::args::{WalArgs, parse_seconds};
use crate::commands::exit::finish_copy;
use crate::host::failure::Result;
use crate::host::process::signals;
use crate::host::terminal::logging::say;
use crate::ops::snapshot::{SavedState, SnapshotRequest};
use crate::view::size::size;

/// Copy a database that is in use
///
/// Copies the last committed state between two commits of the application, and uses both meta pages
/// to verify that the copy is consistent. If the application commits too often for that, --freeze
/// pauses it during the copy, and always resumes it. Exit status: 0 done; 1 refused or failed, and
/// no file was created; or the copy of a damaged etcd data directory may lack writes.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs snapshot db copy.db")]
pub struct SnapshotArgs {
    /// Database file, etcd snapshot or etcd data directory
    #[arg(value_name = "DB")]
    database: PathBuf,

    /// The new file (must not exist)
    #[arg(value_name = "OUT")]
    output: PathBuf,

    /// Keep trying for up to SECONDS to copy between two commits
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = parse_seconds)]
    wait: Duration,

    /// Pause the application that has DB open during the copy
    #[arg(long)]
    freeze: bool,

    #[command(flatten)]
    wal: WalArgs,
}

impl SnapshotArgs {
    /// Copies the database, and prints which state was copied and how.
    ///
    /// # Errors
    /// No consistent copy was obtained in time, or the new file cannot be written.
    pub fn run(self) -> Result<u8> {
        signals::survive_limits();
        let request = SnapshotRequest {
            database: self.database,
            output: self.output,
            wait: self.wait,
            freeze: self.freeze,
            wal: self.wal.options(),
        };
        let saved = request.run()?;
        let output = saved.output.maybe_quote();
        match &saved.state {
            SavedState::Recovered => say(&format!("{output} has the recovered state")),
            SavedState::Committed(copy) => {
                say(&format!(
                    "{output} is transaction {} of {} ({}): {}",
                    copy.txid,
                    saved.database.maybe_quote(),
                    size(copy.size),
                    copy.method,
                ));
                for note in &copy.notes {
                    say(&format!("note: {note}"));
                }
            }
        }
        Ok(finish_copy(saved.is_inexact))
    }
}
