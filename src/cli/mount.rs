//! `boltfs DB MOUNTPOINT`: turns the command line into a mount request.

use std::ffi::OsString;

use super::commands::args::destination;
use super::exit::FAILURE_WITH_COMMAND;
use super::{command_fallback, mount_request};
use crate::cli::args::Cli;
use crate::cli::command_fallback::Process;
use crate::cli::mount_request::MountRequest;
use crate::host::failure::{Failure, FailureKind, Result};
use crate::host::mount::syscall::Allow;
use crate::host::process::background;
use crate::host::terminal::logging::say;
use crate::mount::serve::ServeMode;

/// Mounts a database and returns the exit status. `cli` was parsed from `args`.
///
/// # Errors
/// Mounting failed. The error has not been printed yet.
pub fn mount(cli: Cli, args: &[OsString], process: Process) -> Result<u8> {
    let mode = if !cli.run.is_empty() {
        ServeMode::Command(cli.run.clone())
    } else if process == Process::Server {
        ServeMode::Background
    } else if cli.foreground {
        ServeMode::Foreground
    } else {
        return background::start(args, cli.point.as_deref());
    };
    let has_command = matches!(mode, ServeMode::Command(_));
    let fallback = command_fallback::request(&cli);
    let request = build_request(cli, mode)?;
    let failure = match mount_request::run(&request) {
        Ok(outcome) if has_command && outcome.report.failed => return Ok(FAILURE_WITH_COMMAND),
        Ok(outcome) => return Ok(outcome.command.unwrap_or(outcome.report.exit_status())),
        Err(failure) => failure,
    };
    if !has_command {
        return Err(failure);
    }

    // Without FUSE, COMMAND can still run on exported files.
    if failure.kind() == FailureKind::NoFuse
        && let Some(fallback) = fallback
    {
        return Ok(command_fallback::run(&fallback));
    }
    // An error would exit with 1, which could be the status of COMMAND.
    say(&failure);
    Ok(FAILURE_WITH_COMMAND)
}

fn build_request(cli: Cli, mode: ServeMode) -> Result<MountRequest> {
    let view = command_fallback::view_options(&cli);
    let policy = command_fallback::commit_policy(&cli);
    let allow = if cli.mount_only.allow_root {
        Allow::Root
    } else if cli.mount_only.allow_other {
        Allow::Other
    } else {
        Allow::Owner
    };
    let earlier_edits = command_fallback::earlier_edits(&cli);
    Ok(MountRequest {
        database: cli
            .database
            .ok_or_else(|| Failure::new("no database given", "See boltfs --help"))?,
        point: cli.point,
        meta: cli.meta,
        view,
        create: cli.create,
        policy,
        snapshot: cli.snapshot,
        salvage: cli.mount_only.salvage,
        destination: destination(cli.output, cli.backup, cli.dry_run),
        no_exec: cli.mount_only.noexec,
        allow,
        prefetch: !cli.mount_only.noprefetch,
        wait: cli.lock.wait,
        earlier_edits,
        mode,
    })
}
