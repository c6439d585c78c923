//! The entry points that need FUSE. [`without_mounts`](super::without_mounts) replaces this module
//! in a build that cannot mount.

use std::ffi::{OsStr, OsString};

use super::commands::mounted::umount;
use super::exit::{FAILURE, SUCCESS, reported};
use super::help::definition;
pub use super::mount::mount;
use super::mount_helper;
use crate::cli::mount_helper::Helper;
use crate::cli::mount_settings::Process;
use crate::cli::run_with;
use crate::host::failure::Failure;
use crate::host::process::background;
use crate::host::process::procfs::LEARN;
use crate::host::terminal::logging::{self};
use crate::host::terminal::message::Message;
use crate::host::terminal::printer::say;
use crate::mount::control::identity;
use crate::mount::ready;

/// Runs an internal subprocess of a mount, or the mount(8) or umount(8) helper if the program was
/// invoked under that `name`. Returns the exit status, or `None` for an ordinary invocation.
pub fn run_special(name: &OsStr, args: &[OsString]) -> Option<u8> {
    match args.split_first() {
        Some((first, args)) if first == background::SERVING => {
            background::close_inherited_files();
            Some(run_with(definition(), args, Process::Server))
        }
        Some((first, place)) if first == ready::ASK => Some(ready::ask(place)),
        Some((first, arguments)) if first == LEARN => {
            println!("{}", identity::ask(arguments));
            Some(SUCCESS)
        }
        _ => Some(run_helper(Helper::from_name(name)?, args.to_vec())),
    }
}

/// Runs as the helper of mount(8) or umount(8). Returns the exit status.
fn run_helper(helper: Helper, args: Vec<OsString>) -> u8 {
    let report_usage_error = |message: String| {
        say(Message::error(message));
        mount_helper::USAGE
    };
    match helper {
        Helper::Mount => match mount_helper::mount_args(args) {
            Ok(Some(args)) => {
                mount_helper::translate_status(run_with(definition(), &args, Process::Caller))
            }
            Ok(None) => mount_helper::SUCCESS,
            Err(message) => report_usage_error(message),
        },
        Helper::Umount => match mount_helper::umount_request(args) {
            Ok((point, how)) => {
                logging::start(0);
                let report = umount::umount(&point, how);
                mount_helper::translate_status(report.map_or_else(report_failure, reported))
            }
            Err(message) => report_usage_error(message),
        },
    }
}

fn report_failure(failure: Failure) -> u8 {
    say(&failure);
    FAILURE
}
