//! The `DB` argument of the etcd commands, and the functions that open it.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use clap::Args;

use crate::bolt::Snapshot;
use crate::cli::commands::args::{LockArgs, SnapshotArgs, WalArgs};
use crate::datadir::history::HistoryRange;
use crate::etcd::meta::CompactionState;
use crate::host::command_line::CommandLine;
use crate::host::failure::Result;
use crate::host::terminal::logging;
use crate::host::terminal::message::Note;
use crate::open::{Access, Opened, Options, WalMode, verify_etcd};
use crate::store::recovery::warn_of_edits;

// A doc comment here would become the help of the commands.
#[derive(Debug, Clone, Args)]
pub struct TargetArgs {
    /// Database file, etcd snapshot, etcd data directory, or a backup: .gz, .zst, .zip, .tar.gz, or
    /// the backup folder of OpenShift
    #[arg(value_name = "DB")]
    pub database: PathBuf,

    #[command(flatten)]
    pub wal: WalArgs,

    #[command(flatten)]
    pub lock: LockArgs,
}

impl TargetArgs {
    /// Returns the options to open the database.
    pub(super) fn options(&self) -> Options {
        self.wal.open_options(&self.lock)
    }
}

// For the commands that can read a running etcd.
#[derive(Debug, Args)]
pub struct DatabaseArgs {
    #[command(flatten)]
    pub target: TargetArgs,

    #[command(flatten)]
    pub snapshot: SnapshotArgs,

    /// The options of the first opening. Later ones read the same temporary copy.
    #[arg(skip)]
    options: OnceLock<Options>,
}

impl DatabaseArgs {
    /// Joins the arguments of a command that has a `--force` of its own.
    pub(super) fn new(target: TargetArgs, snapshot: SnapshotArgs) -> DatabaseArgs {
        DatabaseArgs { target, snapshot, options: OnceLock::new() }
    }

    /// Starts the command `name` on the same database.
    pub(super) fn command(&self, name: &'static str) -> CommandLine {
        CommandLine::on(name, &self.target.database)
    }

    /// Returns the hint to check the database.
    pub(super) fn check_hint(&self) -> Note {
        Note::hint("see what is damaged").run(self.command("check"))
    }

    fn options(&self) -> &Options {
        self.options.get_or_init(|| self.snapshot.applied_to(self.target.options()))
    }
}

/// Opens an etcd database and replays its WAL. A damaged data directory gives its recovered state.
pub(super) fn open_with_wal(file: &DatabaseArgs) -> Result<Opened> {
    open_for(file, Access::Read)
}

/// Opens like [`open_with_wal`], but never returns a state that was rebuilt from pages: such a
/// state has no history, and some of its revisions are estimates.
pub(super) fn open_as_recorded(file: &DatabaseArgs) -> Result<Opened> {
    open_for(file, Access::ReadHistory)
}

fn open_for(file: &DatabaseArgs, access: Access) -> Result<Opened> {
    let path = crate::open::find(&file.target.database, &file.options().wal)?;
    let opened = crate::open::open(&path, access, WalMode::Replay, file.options())?;
    verify_etcd(&path, &opened.snapshot)?;
    warn_of_edits(&path);
    Ok(opened)
}

/// Returns the state with the compacted revisions that the WAL still has, and their range.
pub(super) fn with_history(opened: Opened) -> Result<(Snapshot, Option<Arc<HistoryRange>>)> {
    if let Some(history) = opened.history
        && let Some((snapshot, range)) = history.read()?
    {
        return Ok((snapshot, Some(range)));
    }
    Ok((opened.snapshot, None))
}

/// Returns the state in which to read `revision`. A compacted revision is rebuilt from the WAL if
/// possible; the range of rebuilt revisions is then returned too.
pub(super) fn state_at_revision(
    opened: Opened,
    revision: Option<i64>,
) -> Result<(Snapshot, Option<Arc<HistoryRange>>)> {
    let compact_revision = CompactionState::read(&opened.snapshot).compact_revision();
    let Some(revision) = revision else {
        return Ok((opened.snapshot, None));
    };
    let is_compacted = compact_revision.is_some_and(|oldest| revision < oldest);
    if !is_compacted {
        return Ok((opened.snapshot, None));
    }
    let (snapshot, range) = with_history(opened)?;
    let Some(range) = range.filter(|range| range.first <= revision) else {
        return Ok((snapshot, None));
    };
    if let Some(failure) = range.refusal(revision) {
        return Err(failure);
    }
    logging::warn(format!(
        "revision {revision} is compacted in the database: it was rebuilt from the WAL"
    ));
    Ok((snapshot, Some(range)))
}

/// Opens like [`open_with_wal`], with the compacted revisions that the WAL can rebuild, and their
/// range.
pub(super) fn open_with_history(
    file: &DatabaseArgs,
) -> Result<(Snapshot, Option<Arc<HistoryRange>>)> {
    with_history(open_with_wal(file)?)
}
