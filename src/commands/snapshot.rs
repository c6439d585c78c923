//! `boltfs snapshot DB OUT`: creates a consistent copy of a database, even while an application
//! writes to it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use os_display::Quotable;

use super::size::size;
use crate::bolt::Disk;
use crate::commands::args::{WalArgs, seconds};
use crate::commands::exit::copied as copy_status;
use crate::datadir::recovered::save;
use crate::host::failure::Result;
use crate::host::process::signals;
use crate::host::terminal::logging::say;
use crate::host::terminal::progress::Progress;
use crate::open::{self, Idle, Opened};
use crate::store::commit::destination::{self, NewFileOption};
use crate::store::commit::output_lock;
use crate::store::copy::in_use::VerifiedCopy;
use crate::store::copy::live::LiveCopy;
use crate::store::copy::snapshot_hash::{SnapshotHash, WRONG_HASH};
use crate::store::copy::{self, Placement};
use crate::store::recovery::warn_of_edits;

/// Copy a database that is in use
///
/// Copies the last committed state between two commits of the application, and uses both meta pages
/// to verify that the copy is consistent. If the application commits too often for that, --freeze
/// pauses it during the copy, and always resumes it. Exit status: 0 done; 1 refused or failed, and
/// no file was created.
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
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds)]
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
        let path = open::find(&self.database, &self.wal.options())?;
        let target = destination::resolve_new(&self.output, NewFileOption::Output, &path, None)?;
        let _claim = output_lock::claim(&target)?;
        warn_of_edits(&path);
        let wal = self.wal.options();
        let options = open::Options {
            wal: wal.clone(),
            ..open::Options::default()
        };
        let is_inexact = match open::diagnose_if_idle(&path, &options)? {
            Idle::Recovered(opened) => return save_recovered(&opened, &target),
            Idle::Replayable(plan) => !plan.is_complete(),
            Idle::NoDamage => false,
        };
        let (taken, note) = open::snapshot(&path, &target, self.wait, self.freeze, &wal)?;
        let VerifiedCopy {
            source,
            copied,
            how,
            trailer,
        } = taken;
        let LiveCopy { new, meta, .. } = copied;
        let copy = new
            .finish(
                source.file(),
                &meta,
                trailer,
                Placement::NewName,
                &Progress::shown(&path),
            )
            .map_err(|e| copy::failed(&target, &e))?;
        say(&format!(
            "{} is transaction {} of {} ({}): {how}",
            target.maybe_quote(),
            meta.txid,
            path.maybe_quote(),
            size(copy.size().unwrap_or(0)),
        ));
        if let Some(note) = note {
            say(&format!("note: {note}"));
        }
        if trailer == SnapshotHash::Wrong {
            say(&format!("note: {WRONG_HASH}, and is left out"));
        }
        Ok(copy_status(is_inexact))
    }
}

/// Saves the state that was recovered from a damaged data directory. Returns the exit status.
fn save_recovered(opened: &Opened, target: &Path) -> Result<u8> {
    let model = opened.original.as_ref().unwrap_or(&opened.file);
    save(&opened.file, None, model, target, &Progress::shown(target))?;
    say(&format!("{} has the recovered state", target.maybe_quote()));
    Ok(copy_status(opened.is_inexact()))
}
