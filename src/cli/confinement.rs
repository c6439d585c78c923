//! Keeps the path arguments of all commands inside the container that they lead into.
//!
//! If the container's `/var/run` is a link to `/run`, the kernel takes `/proc/PID/root/var/run/db`
//! for the host's `/run/db`. So a command gets `/proc/PID/root/run/db` from the argument parser.

use std::io;
use std::path::PathBuf;

use clap::Command;
use clap::builder::{PathBufValueParser, TypedValueParser, ValueParser};
use rustix::io::Errno;

use crate::host::file::resolve;

/// The commands and IDs of the arguments that may lead into a mount which does not answer. These
/// commands search the mount table before they touch the path, and create nothing at it.
const MOUNT_OPERANDS: [(&str, &str); 5] = [
    ("commit", "point"),
    ("diff", "old"),
    ("discard", "path"),
    ("status", "point"),
    ("umount", "point"),
];

/// Makes `command` and its subcommands confine each argument of the type [`PathBuf`].
pub fn confine_paths(command: Command) -> Command {
    let name = command.get_name().to_owned();
    command.mut_subcommands(confine_paths).mut_args(|arg| {
        let is_path = arg.get_value_parser().type_id() == ValueParser::path_buf().type_id();
        if is_path && !MOUNT_OPERANDS.contains(&(name.as_str(), arg.get_id().as_str())) {
            arg.value_parser(PathBufValueParser::new().try_map(confine))
        } else {
            arg
        }
    })
}

fn confine(typed: PathBuf) -> io::Result<PathBuf> {
    let confined = resolve::confined(&typed);
    if confined == typed {
        return Ok(typed);
    }
    if let Err(e) = resolve::canonical(&typed)
        && Errno::from_io_error(&e) == Some(Errno::LOOP)
    {
        return Err(e);
    }
    // etcd's `snap` or `db` may be a link to another disk, where the WAL would not be found.
    let member = typed.ancestors().nth(2).filter(|_| typed.ends_with("snap/db"));
    let in_member = member.map(|member| resolve::confined(member).join("snap/db"));
    Ok(in_member.filter(|database| database.exists()).unwrap_or(confined))
}
