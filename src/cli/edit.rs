//! `boltfs edit DB PATH`: edits one value, with the options and exit statuses of a mount that runs
//! a command. For a bucket, and for salvaged data, the editor is the command of such a mount.

use std::ffi::{OsStr, OsString};
use std::io::{self, IsTerminal};

use super::aliases::is_database;
use super::args::{Cli, EditorArgs};
use super::commands::args::destination;
use super::exit::{FAILURE_WITH_COMMAND, Failed, USAGE};
use super::mount_flags::MountFlags;
use super::mount_settings::{Process, commit_consent, earlier_edits, source};
use super::mounted;
use crate::fs::program::TREE;
use crate::host::command_line::CommandLine;
use crate::host::failure::Result;
use crate::host::process::signals;
use crate::host::terminal::message::Note;
use crate::host::terminal::printer::say_note;
use crate::ops::direct::editor::{self, EditOutcome, EditRequest, TextOption};
use crate::store::recovery::Adopts;
use crate::value::editable::Values;

/// Runs the editor. Returns its exit status.
pub fn run(args: EditorArgs, verbose: u8) -> Result<u8, Failed> {
    let EditorArgs { database, path, flags } = args;
    let status = if is_database(&database) { FAILURE_WITH_COMMAND } else { USAGE };
    let database = Some(database);
    let mount =
        Cli { command: None, database, point: None, run: Vec::new(), shell: false, flags, verbose };
    edit(mount, path).map_err(|failure| Failed { failure, status })
}

fn edit(cli: Cli, typed: OsString) -> Result<u8> {
    if cli.flags.mount_only.salvage {
        let is_etcd_key = typed.as_encoded_bytes().starts_with(b"/") && !cli.flags.etcd;
        let mut path = OsString::from(if is_etcd_key { TREE } else { "" });
        path.push(typed);
        return edit_in_mount(cli, &editor::resolve_dot_dot(&path, |_| Ok(()))?);
    }
    edit_key(cli, &typed, CommandLine::again())
}

fn edit_key(mut cli: Cli, typed: &OsStr, command_line: CommandLine) -> Result<u8> {
    match edit_value(&cli, typed, command_line)? {
        EditOutcome::Binary { option, path } => {
            // The form of values is fixed while a database is open, and its journal records it.
            let (form, again) = match option {
                TextOption::Int => {
                    cli.flags.view.int = true;
                    ("a number", CommandLine::again().flag("--int"))
                }
                TextOption::Values => {
                    cli.flags.view.values = Some(Values::All);
                    ("JSON", CommandLine::again().option("--values", "all"))
                }
            };
            let flags =
                MountFlags { recover: false, recover_partial: false, discard: false, ..cli.flags };
            say_note(&Note::fact(format!(
                "the binary value is opened as {form}; --values binary opens the stored bytes"
            )));
            edit_key(Cli { flags, ..cli }, path.as_ref(), again)
        }
        EditOutcome::Exited(status) => Ok(status),
        EditOutcome::NotCommitted => Ok(FAILURE_WITH_COMMAND),
        EditOutcome::Bucket { path, has_recovered } => {
            // The edits of an earlier mount are decided: those that remain are in the journal.
            let flags = MountFlags {
                recover: has_recovered,
                recover_partial: false,
                discard: false,
                ..cli.flags
            };
            edit_in_mount(Cli { flags, ..cli }, path.as_ref())
        }
    }
}

fn edit_value(cli: &Cli, path: &OsStr, command_line: CommandLine) -> Result<EditOutcome> {
    signals::survive_limits();
    let destination =
        destination(cli.flags.output.clone(), cli.flags.backup.clone(), cli.flags.dry_run);
    let view = &cli.flags.view;
    let chooses_form = !view.raw && view.values.is_none();
    let adopts = if chooses_form { Adopts::IntAndValues } else { Adopts::Int };
    let mut store =
        source(cli).open_with_journal(&destination, cli.flags.meta, earlier_edits(cli), adopts)?;
    store.set_consent(commit_consent(cli));
    let is_terminal = io::stdin().is_terminal() && io::stdout().is_terminal();
    let prefers_text = is_terminal && chooses_form;
    let (literal, consent) = (cli.flags.force, commit_consent(cli));
    editor::edit(&store, &EditRequest { path, literal, consent, prefers_text, command_line })
}

fn edit_in_mount(cli: Cli, path: &OsStr) -> Result<u8> {
    let run = editor::command::to_edit_in_mount(path);
    mounted::mount(Cli { run, ..cli }, &[], Process::Caller)
}
