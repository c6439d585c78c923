//! Starts the mount daemon without fork(2), which a multithreaded process must not use. The command
//! executes itself again as the daemon, waits until that reports a live mount, and exits.
//!
//! The daemon reports through its standard output, a pipe. Its standard error is the terminal until
//! the mount is live, so earlier errors reach the user directly.

use std::ffi::OsString;
use std::io::{self, IsTerminal, Read, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};

pub use super::procfs::SERVING;
use super::root_fs;
use crate::host::failure::{Failure, Result};
use crate::host::mount::advice::unmount_command;
use crate::host::mount::mountinfo::{self, Mount};
use crate::host::mount::mountpoint;
use crate::host::mount::syscall::{self, UnmountMode};
use crate::host::terminal::logging;
use crate::host::terminal::message::{Message, Note};
use crate::host::text::quote::Quotable;

const LIVE: &[u8] = b"live\n";

/// Starts the daemon with these arguments, and returns when its mount on `point` is live. Returns
/// the exit status, which is not 0 if the daemon has printed an error and exited.
///
/// # Errors
/// There is no live mount, and no error was printed yet.
pub fn start(args: &[OsString], point: Option<&Path>) -> Result<u8> {
    root_fs::check()?;
    let old_table = mountinfo::table().unwrap_or_default();
    let to_failure = |e: io::Error| {
        Failure::new(
            format!("cannot start the mount daemon: {e}"),
            "run it in the foreground, with -f",
        )
    };
    let (mut reader, writer) = io::pipe().map_err(to_failure)?;
    // Through /proc it is the running binary even if the file was replaced meanwhile.
    let mut command = Command::new("/proc/self/exe");
    command.arg0("boltfs").arg(SERVING).args(args).stdin(Stdio::null()).stdout(writer);
    let mut child = command.spawn().map_err(to_failure)?;
    // Closes our write end of the pipe, so that the read ends when the daemon exits.
    drop(command);
    let mut received = Vec::new();
    let mut buffer = [0u8; 16];
    while received != LIVE {
        match reader.read(&mut buffer) {
            Ok(0) => {
                let status = child.wait().map_err(to_failure)?;
                return report_failed_start(status, remove_stale_mount(point, &old_table));
            }
            Ok(n) => received.extend_from_slice(buffer.get(..n).unwrap_or_default()),
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(to_failure(e)),
        }
    }
    Ok(0)
}

/// Removes a stale mount that a failed daemon may have left on `point`. The error is the warning if
/// one remains.
fn remove_stale_mount(point: Option<&Path>, old_table: &[Mount]) -> Result<(), Message> {
    let new_mount = point
        .and_then(|point| mountinfo::resolve(point).ok())
        .and_then(|point| mountinfo::at(&point).ok().flatten())
        .filter(|mount| mount.is_ours() && !old_table.contains(mount));
    let Some(mount) = new_mount else {
        return Ok(());
    };
    // Another daemon was faster, and serves this mount.
    if !mountpoint::is_dead(&mount.point) {
        return Ok(());
    }
    let _ = syscall::unmount(&mount.point, UnmountMode::Lazy);
    if !mountinfo::is_there(&mount) {
        return Ok(());
    }
    let next = Note::hint("remove it").run(unmount_command(&mount.point));
    Err(Message::warning(format!("a stale mount was left on {}", mount.point.maybe_quote()))
        .with(next))
}

/// Reports a daemon that has exited without a live mount. `cleanup` is the result of
/// [`remove_stale_mount`].
fn report_failed_start(status: ExitStatus, cleanup: Result<(), Message>) -> Result<u8> {
    if let Err(warning) = &cleanup {
        logging::warn(warning);
    }
    if let Some(code) = status.code() {
        // Without a live mount the exit status is never 0.
        return Ok(match u8::try_from(code) {
            Ok(0) | Err(_) => 1,
            Ok(code) => code,
        });
    }
    let signal = status.signal().unwrap_or_default();
    let what = format!("the process that was to serve the mount was killed by signal {signal}");
    let next = "check the memory limit (ulimit -v); for more, mount with -f -v";
    Err(Failure::new(what, next)
        .with_all(cleanup.is_ok().then(|| Note::fact("nothing is mounted"))))
}

/// Closes the descriptors inherited from the shell, such as a script's lock file. Must be called in
/// the daemon before it opens anything.
pub fn close_inherited_files() {
    let Ok(entries) = std::fs::read_dir("/proc/self/fd") else {
        return;
    };
    let numbers: Vec<i32> = entries
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .filter(|&number| number > rustix::stdio::raw_stderr())
        .collect();
    for number in numbers {
        // One of the descriptors belonged to the directory listing, and is closed already.
        // rustix closes a raw descriptor only in unsafe code, and requires it to be open.
        let _ = nix::unistd::close(number);
    }
    // Through /proc/self/exe the kernel named us "exe".
    let _ = rustix::thread::set_name(c"boltfs");
}

/// Detaches the daemon from the terminal's session and directory, and reports the live mount.
///
/// From here on standard error stays only if it is a terminal: a pipe would keep
/// `out=$(boltfs db mnt 2>&1)` waiting until the mount's end.
///
/// # Errors
/// The parent was interrupted and no longer waits; the mount must be removed.
pub fn detach_and_report() -> io::Result<()> {
    // Fails only for a process group leader, which is detached from the terminal already.
    let _ = rustix::process::setsid();
    std::env::set_current_dir("/")?;
    let null = std::fs::OpenOptions::new().read(true).write(true).open("/dev/null")?;
    // The user's next command can cause a warning as soon as the parent has the report.
    let stderr = rustix::io::fcntl_dupfd_cloexec(io::stderr(), 0);
    if !io::stderr().is_terminal() {
        rustix::stdio::dup2_stderr(&null)?;
    }
    if let Err(e) = io::stdout().write_all(LIVE).and_then(|()| io::stdout().flush()) {
        // If standard error cannot be restored, only the message is missing.
        let _ = stderr.and_then(rustix::stdio::dup2_stderr);
        return Err(e);
    }
    rustix::stdio::dup2_stdin(&null)?;
    rustix::stdio::dup2_stdout(&null)?;
    Ok(())
}
