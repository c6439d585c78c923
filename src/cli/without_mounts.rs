//! The replacement for the mount entry points in a build without FUSE or for a system other than
//! Linux.

use std::ffi::{OsStr, OsString};

use super::commands::without_mounts::cannot_mount;
use crate::cli::args::Cli;
use crate::cli::command_fallback::{request, run};
use crate::cli::mount_settings::Process;
use crate::host::failure::Result;

/// Returns `None`: this build has no mount subprocesses or helpers.
pub fn run_special(_name: &OsStr, _args: &[OsString]) -> Option<u8> {
    None
}

/// Runs a command without a mount, and refuses everything else.
pub fn mount(cli: Cli, _args: &[OsString], _process: Process) -> Result<u8> {
    match request(&cli) {
        Some(request) => Ok(run(&request)),
        None => Err(cannot_mount()),
    }
}
