//! `boltfs DB -- COMMAND` where nothing can be mounted.

use crate::cli::args::Cli;
use crate::commands::args::destination;
use crate::commands::exit::FAILURE_WITH_COMMAND;
use crate::host::failure::Failure;
use crate::host::terminal::logging::say;
use crate::ops::direct::Source;
use crate::ops::worktree::apply::ApplyRequest;
use crate::ops::worktree::run_command::{CommandRequest, run_command};
use crate::overlay::ViewOptions;

/// A mount in the background has two processes. This is one of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Process {
    /// The one that the person called. It starts the other, and ends when the mount is there.
    Caller,
    /// The one that serves the mount.
    Server,
}

/// Why nothing was mounted.
pub enum NotMounted {
    /// The command line makes no sense.
    Usage(clap::Error),
    /// It could not be done.
    Failed(Failure),
}

/// How the database is shown: as the options after `-o` say, and the others.
pub fn look(cli: &Cli, mut view: ViewOptions) -> ViewOptions {
    cli.view.apply_to(&mut view);
    view.read_only |= cli.read_only;
    view.keys_alone |= cli.etcd;
    view.strict |= cli.strict;
    view.bump = cli.bump_revision;
    view
}

/// What the command line asks for, if its command can work on plain files.
pub fn request(cli: &Cli) -> Option<CommandRequest> {
    let needs_mount = cli.create
        || cli.snapshot
        || cli.meta.is_some()
        || cli.recover
        || cli.recover_partial
        || cli.discard
        || cli.strict
        || cli.bump_revision.is_some()
        || !cli.options.is_empty();
    if cli.run.is_empty() || needs_mount {
        return None;
    }
    let wait = cli.lock.wait;
    Some(CommandRequest {
        source: Source {
            database: cli.database.clone()?,
            view: look(cli, ViewOptions::default()),
            wait,
        },
        command: cli.run.clone(),
        apply: ApplyRequest {
            destination: destination(cli.output.clone(), cli.backup.clone(), cli.dry_run),
            force: false,
            merge: false,
            database: None,
            wal: cli.view.wal.options(),
            wait,
        },
    })
}

/// Runs the command. Returns its exit status, or that of a failure of ours.
pub fn run(request: &CommandRequest) -> u8 {
    match run_command(request) {
        Ok((status, false)) => status,
        Ok((_, true)) => FAILURE_WITH_COMMAND,
        Err(failure) => {
            say(&failure);
            FAILURE_WITH_COMMAND
        }
    }
}
