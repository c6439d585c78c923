//! `boltfs edit DB PATH`: edits one value, with the options and exit statuses of a mount that runs
//! a command. For a bucket, and for salvaged data, the editor is the command of such a mount.

use std::ffi::{OsStr, OsString};

use super::args::Cli;
use super::command_fallback::{Process, commit_policy, earlier_edits, source};
use super::commands::args::destination;
use super::exit::FAILURE_WITH_COMMAND;
use super::mounted;
use crate::fs::program::TREE;
use crate::host::command_line::CommandLine;
use crate::host::failure::Result;
use crate::host::process::signals;
use crate::host::terminal::printer::say;
use crate::ops::direct::editor::{self, EditOutcome, EditRequest};

/// Runs the editor. Returns its exit status, or [`FAILURE_WITH_COMMAND`] if boltfs failed.
pub fn run(cli: Cli) -> u8 {
    edit(cli).inspect_err(|failure| say(failure)).unwrap_or(FAILURE_WITH_COMMAND)
}

fn edit(mut cli: Cli) -> Result<u8> {
    let typed = cli.edit.take().unwrap_or_default();
    if cli.mount_only.salvage {
        let is_etcd_key = typed.as_encoded_bytes().starts_with(b"/") && !cli.etcd;
        let mut path = OsString::from(if is_etcd_key { TREE } else { "" });
        path.push(typed);
        return edit_in_mount(cli, &editor::resolve_dot_dot(&path, |_| Ok(()))?);
    }
    match edit_value(&cli, &typed)? {
        EditOutcome::Exited(status) => Ok(status),
        EditOutcome::NotCommitted => Ok(FAILURE_WITH_COMMAND),
        EditOutcome::Bucket { path, has_recovered } => {
            // The edits of an earlier mount are decided: those that remain are in the journal.
            let cli = Cli { recover: has_recovered, recover_partial: false, discard: false, ..cli };
            edit_in_mount(cli, path.as_ref())
        }
    }
}

fn edit_value(cli: &Cli, path: &OsStr) -> Result<EditOutcome> {
    signals::survive_limits();
    let destination = destination(cli.output.clone(), cli.backup.clone(), cli.dry_run);
    let mut store = source(cli).open_with_journal(&destination, cli.meta, earlier_edits(cli))?;
    store.set_policy(commit_policy(cli));
    // The arguments as typed: in those that were parsed, the alias `edit` has been rewritten.
    let command_line = CommandLine::of_args(std::env::args_os().skip(1).collect());
    editor::edit(&store, &EditRequest { path, force: cli.force, command_line })
}

fn edit_in_mount(cli: Cli, path: &OsStr) -> Result<u8> {
    let run = editor::command::to_edit_in_mount(path);
    mounted::mount(Cli { run, ..cli }, &[], Process::Caller)
}
