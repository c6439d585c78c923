//! `boltfs DB MOUNTPOINT`: validates the mount options and turns them into a mount request.

use std::ffi::OsString;

use clap::CommandFactory;
use clap::error::ErrorKind;

use crate::cli::args::Cli;
use crate::cli::command_fallback::{self, NotMounted, Process};
use crate::commands::args::destination;
use crate::commands::exit::FAILURE_WITH_COMMAND;
use crate::host::failure::{Failure, FailureKind};
use crate::host::process::background;
use crate::host::terminal::logging::say;
use crate::mount::options::MountOptions;
use crate::mount::request::{self, MountRequest};
use crate::mount::serve::ServeMode;
use crate::store::recovery::prompt::Decision;

/// Mounts a database and returns the exit status. `cli` was parsed from `args`.
///
/// # Errors
/// The options are invalid, or mounting failed. The error has not been printed yet.
pub fn mount(cli: Cli, args: &[OsString], process: Process) -> Result<u8, NotMounted> {
    let options = parse_mount_options(&cli)?;
    let mode = if !cli.run.is_empty() {
        ServeMode::Command(cli.run.clone())
    } else if process == Process::Server {
        ServeMode::Background
    } else if cli.foreground {
        ServeMode::Foreground
    } else {
        return background::start(args, cli.point.as_deref()).map_err(NotMounted::Failed);
    };
    let has_command = matches!(mode, ServeMode::Command(_));
    let fallback = command_fallback::request(&cli);
    let request = build_request(cli, options, mode).map_err(NotMounted::Failed)?;
    let failure = match request::run(&request) {
        Ok(outcome) if has_command && outcome.report.failed => return Ok(FAILURE_WITH_COMMAND),
        Ok(outcome) => return Ok(outcome.command.unwrap_or(outcome.report.exit_status())),
        Err(failure) => failure,
    };
    if !has_command {
        return Err(NotMounted::Failed(failure));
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

/// Parses the `-o` options, and refuses those that conflict with other options.
fn parse_mount_options(cli: &Cli) -> Result<MountOptions, NotMounted> {
    let usage_error =
        |kind, e: &dyn std::fmt::Display| NotMounted::Usage(Cli::command().error(kind, e));
    let mut options = MountOptions::default();
    for list in &cli.options {
        options
            .add(list)
            .map_err(|e| usage_error(ErrorKind::InvalidValue, &e))?;
    }
    match find_conflict(cli, &options) {
        Some(e) => Err(usage_error(ErrorKind::ArgumentConflict, &e)),
        None => Ok(options),
    }
}

/// Returns a message for a conflict between options that clap cannot detect.
fn find_conflict(cli: &Cli, options: &MountOptions) -> Option<&'static str> {
    let meta = options.meta;
    let backup = &options.backup;
    if cli.meta.is_some() && meta.is_some() && cli.meta != meta {
        return Some("--meta and -o meta=N name different meta pages");
    }
    if cli.backup.is_some() && backup.is_some() && cli.backup != *backup {
        return Some("--backup and -o backup=FILE name different files");
    }
    let makes_copy = cli.output.is_some() || backup.is_some() || cli.backup.is_some();
    let asks_for_edits =
        makes_copy || cli.create || cli.dry_run || cli.recover || cli.recover_partial;
    if options.salvage && asks_for_edits {
        return Some(
            "nothing can be edited with -o salvage: run `boltfs salvage DB OUT` and edit OUT",
        );
    }
    if options.salvage && cli.snapshot {
        return Some(
            "--snapshot is for an intact database that is in use, -o salvage for a damaged one: \
             give one of them",
        );
    }
    if cli.create && meta.is_some() {
        return Some(
            "a new database has no older state: --create and -o meta=N exclude each other",
        );
    }
    None
}

fn build_request(
    cli: Cli,
    options: MountOptions,
    mode: ServeMode,
) -> Result<MountRequest, Failure> {
    let mut view = command_fallback::view_options(&cli, options.view);
    view.read_only |= options.salvage;
    let policy = command_fallback::commit_policy(&cli).union(options.policy);
    let earlier_edits = if cli.recover_partial {
        Some(Decision::RecoverPartial)
    } else if cli.recover {
        Some(Decision::Recover)
    } else if cli.discard {
        Some(Decision::Discard)
    } else {
        None
    };
    let backup = cli.backup.or(options.backup);
    Ok(MountRequest {
        database: cli
            .database
            .ok_or_else(|| Failure::new("no database given", "See boltfs --help"))?,
        point: cli.point,
        meta: cli.meta.or(options.meta),
        view,
        create: cli.create,
        policy,
        snapshot: cli.snapshot,
        salvage: options.salvage,
        destination: destination(cli.output, backup, cli.dry_run),
        no_exec: options.no_exec,
        allow: options.allow,
        prefetch: !options.no_prefetch,
        wait: cli.lock.wait,
        earlier_edits,
        mode,
    })
}
