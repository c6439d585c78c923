//! `boltfs edit DB PATH`: edits one value, with the options and exit statuses of a mount that runs
//! a command.

use super::args::Cli;
use super::command_fallback::{commit_policy, earlier_edits, source};
use super::commands::args::destination;
use super::exit::FAILURE_WITH_COMMAND;
use super::suggestions::shell_join;
use crate::host::failure::Result;
use crate::host::process::signals;
use crate::host::terminal::printer::say;
use crate::ops::direct::editor::{self, EditOutcome, EditRequest};

/// Runs the editor. Returns its exit status, or [`FAILURE_WITH_COMMAND`] if boltfs failed.
pub fn run(cli: &Cli) -> u8 {
    match edit(cli) {
        Ok(EditOutcome::Exited(status)) => status,
        Ok(EditOutcome::NotCommitted) => FAILURE_WITH_COMMAND,
        Err(failure) => {
            say(&failure);
            FAILURE_WITH_COMMAND
        }
    }
}

fn edit(cli: &Cli) -> Result<EditOutcome> {
    signals::survive_limits();
    let destination = destination(cli.output.clone(), cli.backup.clone(), cli.dry_run);
    let mut store = source(cli).open_with_journal(&destination, cli.meta, earlier_edits(cli))?;
    store.set_policy(commit_policy(cli));
    let typed: Vec<_> = std::env::args_os().skip(1).collect();
    let request = EditRequest {
        path: cli.edit.as_deref().unwrap_or_default(),
        force: cli.force,
        command_line: format!("boltfs {}", shell_join(&typed)),
    };
    editor::edit(&store, &request)
}
