//! `boltfs snapshot DB OUT`: creates a consistent copy of a database, even while an application
//! writes to it.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::args::{RESERVE_HELP, WalArgs, parse_seconds};
use crate::cli::exit::finish_copy;
use crate::etcd::open::{self, Idle};
use crate::etcd::salvage::directory::save_opened;
use crate::host::failure::{Failure, Result};
use crate::host::process::signals;
use crate::host::terminal::message::{Message, Note};
use crate::host::terminal::printer::say;
use crate::host::text::quote::Quotable;
use crate::host::text::size::size;
use crate::ops::snapshot::Output;

/// Copy a database that is in use
///
/// Copies one committed transaction, at any size, while the application keeps running. This needs
/// only read access. If boltfs cannot follow the commits, --freeze pauses the application for the
/// last step, and always resumes it. On the application's file system, the copy leaves a reserve:
/// half of the free space, and at most 1 GiB. For a deleted file that is still open, give
/// /proc/PID/fd/N.
///
/// Exit status: 0 done; 1 refused or failed, and no file was created; or the file is a copy of a
/// damaged database, of a damaged etcd data directory, or of a snapshot with a wrong SHA-256.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs snapshot db copy.db")]
pub struct SnapshotCommandArgs {
    /// Database file, etcd snapshot or etcd data directory
    #[arg(value_name = "DB")]
    database: PathBuf,

    /// The new file (must not exist)
    #[arg(id = "new_file", value_name = "OUT")]
    output: PathBuf,

    /// Give up if commits still come too fast after SECONDS; with --freeze, the longest pause
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = parse_seconds)]
    wait: Duration,

    /// Pause the application that has DB open for the last step of the copy
    #[arg(long)]
    freeze: bool,

    #[arg(long, help = RESERVE_HELP)]
    force: bool,

    #[command(flatten)]
    wal: WalArgs,
}

impl SnapshotCommandArgs {
    /// Copies the database, and prints which state was copied and how.
    ///
    /// # Errors
    /// No consistent copy was obtained in time, or the new file cannot be written.
    pub fn run(self) -> Result<u8> {
        signals::survive_limits();
        let options = open::Options {
            wal: self.wal.options(),
            force: self.force,
            ..open::Options::default()
        };
        let path = open::find(&self.database, &options.wal)?;
        let output = Output::claim(&self.output, &path)?;
        let target = &output.path;
        let is_inexact = match open::diagnose_if_idle(&path, &options)? {
            Idle::Recovered(opened) => {
                save_opened(&opened, target)?;
                say(format!("{} has the recovered state", target.maybe_quote()));
                return Ok(finish_copy(
                    opened.doubts.of_copy(opened.exactness().may_lack_writes()),
                ));
            }
            Idle::Replayable(plan) => plan.exactness().may_lack_writes(),
            Idle::NoDamage => false,
        };
        let options = open::Options { wait: self.wait, ..options };
        let (verified, wal_note) = open::snapshot(&path, target, self.freeze, &options)?;
        let doubt = verified.doubts.of_copy(is_inexact);
        let damage = verified.damage.clone();
        let copy = output.publish(&path, verified)?;
        let text = format!(
            "{} is transaction {} of {} ({})",
            target.maybe_quote(),
            copy.txid,
            path.maybe_quote(),
            size(copy.size),
        );
        let method = Note::detail(copy.method);
        say(Message::outcome(text).with(method).with_all(wal_note).with_all(copy.notes));
        if let Some(damage) = damage {
            let what = format!("{} is damaged, and so is its copy", path.maybe_quote());
            return Err(Failure::of(what)
                .with(Note::detail(damage))
                .with_all(open::advice_for_damage_in_use(&self.database)));
        }
        Ok(finish_copy(doubt))
    }
}
