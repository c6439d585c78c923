//! Into the background without fork(2), which a process with threads must not do: the command
//! starts itself once more as the process that serves, waits until that one says that the mount
//! is live, and ends.
//!
//! The serving process's standard output is the pipe it says so on. Its standard error is the
//! terminal's until the mount is live, so errors before that point need no other way.

use std::ffi::OsString;
use std::io::{self, IsTerminal, Read, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};

use os_display::Quotable;

use crate::host::failure::{Failure, Result};
use crate::host::mount::mountinfo::{self, Mount};
use crate::host::mount::mountpoint;
use crate::host::mount::syscall::{self, UnmountMode};
use crate::host::process::root_fs;
use crate::host::terminal::logging::say;

/// The hidden first argument of the process that serves.
pub const SERVING: &str = "--serving";

const LIVE: &[u8] = b"live\n";

/// Starts the serving process with these arguments, which is to mount on `point`, and returns when
/// its mount is live. Returns the exit status: not 0 if it ended before that point and has said why
/// itself.
///
/// # Errors
/// There is no live mount, and nobody has told the person yet.
pub fn start(args: &[OsString], point: Option<&Path>) -> Result<u8> {
    root_fs::check()?;
    let before = mountinfo::table().unwrap_or_default();
    let cannot = |e: io::Error| {
        Failure::new(
            format!("cannot start the process that serves the mount: {e}"),
            "Run it in the foreground: boltfs -f DB MOUNTPOINT",
        )
    };
    let (mut status, theirs) = io::pipe().map_err(cannot)?;
    // Through /proc it is the running binary even if the file was replaced meanwhile.
    let mut command = Command::new("/proc/self/exe");
    command
        .arg0("boltfs")
        .arg(SERVING)
        .args(args)
        .stdin(Stdio::null())
        .stdout(theirs);
    let mut child = command.spawn().map_err(cannot)?;
    drop(command);
    let mut said = Vec::new();
    let mut buffer = [0u8; 16];
    while said != LIVE {
        match status.read(&mut buffer) {
            Ok(0) => {
                let status = child.wait().map_err(cannot)?;
                return not_live(status, remove_dead(point, &before));
            }
            Ok(n) => said.extend_from_slice(buffer.get(..n).unwrap_or_default()),
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(cannot(e)),
        }
    }
    Ok(0)
}

/// Takes away what a process that has ended without a live mount may have left on `point`. Returns
/// whether nothing is mounted there; if not, how to mend that.
fn remove_dead(point: Option<&Path>, before: &[Mount]) -> std::result::Result<(), String> {
    let left = point
        .and_then(|point| mountinfo::resolve(point).ok())
        .and_then(|point| mountinfo::at(&point).ok().flatten())
        .filter(|mount| mount.is_ours() && !before.contains(mount));
    let Some(mount) = left else {
        return Ok(());
    };
    // Another process serves it, which was faster.
    if !mountpoint::is_dead(&mount.point) {
        return Ok(());
    }
    let _ = syscall::unmount(&mount.point, UnmountMode::Lazy);
    if !mountinfo::is_there(&mount) {
        return Ok(());
    }
    Err(format!(
        "a mount that nobody serves was left on {0}. Remove it: {1}",
        mount.point.maybe_quote(),
        mountpoint::unmount_command(&mount.point)
    ))
}

fn not_live(status: ExitStatus, left: std::result::Result<(), String>) -> Result<u8> {
    if let Err(left) = &left {
        say(left);
    }
    match status.code() {
        // It never ends well without a live mount.
        Some(code) => Ok(u8::try_from(code).unwrap_or(1).max(1)),
        None => Err(Failure::new(
            format!(
                "the process that was to serve the mount was killed by signal {}",
                status.signal().unwrap_or_default()
            ),
            format!(
                "{}Is there too little memory (ulimit -v)? For more: boltfs -f -v DB MOUNTPOINT",
                if left.is_ok() {
                    "Nothing is mounted. "
                } else {
                    ""
                }
            ),
        )),
    }
}

/// To be called first thing in the serving process, before it opens anything: leaves behind what
/// the shell that started it had open (a script's lock file, say).
pub fn leave_callers_files() {
    let Ok(entries) = std::fs::read_dir("/proc/self/fd") else {
        return;
    };
    let numbers: Vec<i32> = entries
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .filter(|&number| number > 2)
        .collect();
    for number in numbers {
        // One of them was the listing itself, closed by now.
        let _ = nix::unistd::close(number);
    }
    // Through /proc/self/exe the kernel named us "exe".
    let _ = nix::sys::prctl::set_name(c"boltfs");
}

/// The serving process leaves the terminal's session and directory and says that the mount is live.
///
/// From here on standard error stays only if it is a terminal: a pipe would keep
/// `out=$(boltfs db mnt 2>&1)` waiting until the mount's end.
///
/// # Errors
/// When nobody waits for it any more: whoever started it was interrupted, and the mount is to go.
pub fn is_live() -> io::Result<()> {
    // Fails only for a process that leads a group already, which is then away from the terminal.
    let _ = nix::unistd::setsid();
    std::env::set_current_dir("/")?;
    let null = std::fs::OpenOptions::new()
        .read(true)
        .write(true)
        .open("/dev/null")?;
    io::stdout().write_all(LIVE)?;
    io::stdout().flush()?;
    nix::unistd::dup2_stdin(&null)?;
    nix::unistd::dup2_stdout(&null)?;
    if !io::stderr().is_terminal() {
        nix::unistd::dup2_stderr(&null)?;
    }
    Ok(())
}
