//! The fallback for `boltfs DB -- COMMAND` where mounting is not possible.

use super::commands::args::destination;
use super::exit::FAILURE_WITH_COMMAND;
use super::mount_settings::{commit_consent, source};
use super::programs::open_store;
use crate::cli::args::Cli;
use crate::cli::mount_flags::MountOnlyArgs;
use crate::datadir::key_files::read_keys_for;
use crate::datadir::path::find_file;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::terminal::printer::say;
use crate::ops::export::apply::ApplyRequest;
use crate::ops::export::run_command::{CommandOutcome, CommandRequest, run_command};

/// Returns a request to run COMMAND on exported files, or `None` if there is no COMMAND or an
/// option needs a real mount.
pub fn request(cli: &Cli) -> Option<CommandRequest> {
    let needs_mount = cli.flags.create
        || cli.flags.snapshot
        || cli.flags.meta.is_some()
        || cli.flags.recover
        || cli.flags.recover_partial
        || cli.flags.discard
        || cli.flags.bump_revision.is_some()
        || cli.flags.mount_only != MountOnlyArgs::default();
    if cli.run.is_empty() || needs_mount {
        return None;
    }
    let wait = cli.flags.lock.wait;
    Some(CommandRequest {
        source: source(cli),
        command: cli.run.clone(),
        point: cli.point.clone(),
        apply: ApplyRequest {
            destination: destination(
                cli.flags.output.clone(),
                cli.flags.backup.clone(),
                cli.flags.dry_run,
            ),
            consent: commit_consent(cli),
            merge: false,
            database: None,
            wal: cli.flags.view.wal.options(),
            wait,
            opener: open_store,
        },
    })
}

/// Runs the command. Returns its exit status, or [`FAILURE_WITH_COMMAND`] if boltfs failed.
pub fn run(request: &CommandRequest) -> u8 {
    match export_and_run(request) {
        Ok(CommandOutcome::Exited(status)) => status,
        Ok(CommandOutcome::NotCommitted) => FAILURE_WITH_COMMAND,
        Err(failure) => {
            say(&failure);
            FAILURE_WITH_COMMAND
        }
    }
}

fn export_and_run(request: &CommandRequest) -> Result<CommandOutcome> {
    let path = find_file(&request.source.database)?;
    let view = &request.source.view;
    if view.keys_only && !read_keys_for(&path, &view.key_files)?.is_empty() {
        let export = CommandLine::on("export", &path).placeholder("DIR").flag("--etcd");
        let apply = CommandLine::new("apply").placeholder("DIR");
        return Err(Failure::of(
            "nothing can be mounted here, and encrypted objects are not written to temporary files",
        )
        .with(Note::step("export them yourself").run(export))
        .with(Note::step("apply what you have edited").run(apply)));
    }
    run_command(request, &path)
}
