//! `boltfs compact DB OUT`: defragments a database, into a new file or in place.

use std::path::PathBuf;

use clap::Args;
use os_display::Quotable;

use crate::commands::args::{ForceArgs, LockArgs, WalArgs};
use crate::commands::exit::finish_copy;
use crate::host::failure::Result;
use crate::host::process::signals;
use crate::host::terminal::logging::say;
use crate::host::terminal::message::Message;
use crate::open;
use crate::ops::compact::{Compacted, Compaction};
use crate::view::size::size;

/// Shrink a database by removing free pages (defragment)
///
/// The result has the same content in as few pages as possible, and no deleted data. A damaged
/// database is refused. Exit status: 0 done; 1 refused or failed, and no new file was created; or
/// the copy of a damaged etcd data directory may lack writes.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs compact db smaller.db")]
pub struct CompactArgs {
    /// Database file, etcd snapshot or etcd data directory
    #[arg(value_name = "DB")]
    database: PathBuf,

    /// The new file (must not exist)
    #[arg(value_name = "OUT", required_unless_present = "in_place")]
    output: Option<PathBuf>,

    /// Compact DB in place (needs disk space for a second copy)
    #[arg(long, conflicts_with = "output")]
    in_place: bool,

    /// How full to pack pages; a lower value leaves space for inserts
    #[arg(
        long,
        value_name = "PERCENT",
        default_value = "100",
        value_parser = clap::value_parser!(u8).range(50..=100)
    )]
    fill: u8,

    #[command(flatten)]
    overwrite: ForceArgs,

    #[command(flatten)]
    wal: WalArgs,

    #[command(flatten)]
    lock: LockArgs,
}

impl CompactArgs {
    /// Compacts the database, and prints its old and new size.
    ///
    /// # Errors
    /// The database is damaged or locked, or the result cannot be written. The content of the
    /// database is unchanged.
    pub fn run(self) -> Result<u8> {
        signals::survive_limits();
        let compaction = Compaction {
            database: self.database,
            output: self.output,
            fill: self.fill,
            options: open::Options {
                overwrite_lost_commit: self.overwrite.force,
                force: self.overwrite.force,
                ..self.wal.open_options(&self.lock)
            },
        };
        let compacted = compaction.run()?;
        say(&Message {
            text: summary(&compacted),
            notes: compacted.notes,
        });
        Ok(finish_copy(compacted.is_inexact))
    }
}

fn summary(compacted: &Compacted) -> String {
    let path = compacted.database.maybe_quote();
    let action = match &compacted.output {
        Some(output) => {
            let state = match compacted.older_txid {
                Some(txid) => format!("transaction {txid} of "),
                None => String::new(),
            };
            format!("{} has all content of {state}{path}", output.maybe_quote())
        }
        None => format!("compacted {path}"),
    };
    let before = compacted.size_before;
    let after = compacted.size_after;
    let saved = match before.saturating_sub(after) {
        0 => "nothing saved".to_owned(),
        bytes => format!("{} % saved", u128::from(bytes) * 100 / u128::from(before)),
    };
    format!(
        "{action}: {} before, {} now ({saved})",
        size(before),
        size(after)
    )
}
