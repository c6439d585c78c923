//! Runs the user's command of `boltfs DB -- COMMAND` and of `boltfs etcd shell`.

use std::ffi::{OsStr, OsString};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::{io, thread};

// rustix has no signal masks.
use nix::sys::signal::{SigSet, Signal};
use rustix::process::{Pid, WaitOptions, kill_process, waitpid};

use super::limits;

/// The hidden first argument of the process that executes the command. The limit of open files and
/// the command follow.
pub const EXECUTE: &str = "--execute";

/// The environment variable with the mount point.
pub const MOUNT: &str = "BOLTFS_MOUNT";

/// The exit status for a command that cannot be executed, as in a shell.
pub const NOT_RUN: u8 = 126;

/// The exit status for a command that is not found, as in a shell.
const NOT_FOUND: u8 = 127;

/// A shell adds the signal number to this, for the exit status of a killed command.
const SIGNAL_BASE: u8 = 128;

/// Replaces this process by `command`, with no signal blocked and with the limit of open files that
/// `boltfs` was started with. Returns only if that fails: the exit status, and why.
pub fn execute(open_files: &OsStr, command: &[OsString]) -> (u8, io::Error) {
    let Some((program, args)) = command.split_first() else {
        return (NOT_FOUND, io::ErrorKind::InvalidInput.into());
    };
    limits::restore_open_files(&open_files.to_string_lossy());
    let e = match SigSet::all().thread_unblock() {
        Ok(()) => Command::new(program).args(args).exec(),
        Err(e) => e.into(),
    };
    let status = if e.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { NOT_RUN };
    (status, e)
}

/// Returns the path of this binary. Through `/proc` it is the running one, even if the file was
/// replaced.
fn own_program() -> io::Result<PathBuf> {
    if cfg!(target_os = "linux") {
        Ok(PathBuf::from("/proc/self/exe"))
    } else {
        std::env::current_exe()
    }
}

/// A running command.
pub struct Running {
    pid: Pid,
}

impl Running {
    /// Starts `command` with the mount point in `BOLTFS_MOUNT`. Calls `on_exit` when it exits.
    ///
    /// # Errors
    /// No process can be started. A command that cannot be run ends with 126 or 127, as in env(1).
    pub fn start(
        command: &[OsString],
        directory: &Path,
        on_exit: impl FnOnce(ExitStatus) + Send + 'static,
    ) -> io::Result<Running> {
        Running::start_with(command, &[(MOUNT, Some(directory.as_os_str()))], on_exit)
    }

    /// Starts `command` with these environment variables set, or removed if their value is `None`.
    /// Calls `on_exit` when it exits.
    ///
    /// # Errors
    /// As for [`start`](Self::start).
    pub fn start_with(
        command: &[OsString],
        environment: &[(&str, Option<&OsStr>)],
        on_exit: impl FnOnce(ExitStatus) + Send + 'static,
    ) -> io::Result<Running> {
        // Started through `execute`: a direct child would inherit our blocked signals.
        let mut child = Command::new(own_program()?);
        child.arg(EXECUTE).arg(limits::open_files_before());
        for (name, value) in environment {
            match value {
                Some(value) => child.env(name, value),
                None => child.env_remove(name),
            };
        }
        let mut child = child.args(command).spawn()?;
        let pid = Pid::from_child(&child);

        // A raw wait status has the exit code in its second byte.
        let not_found = ExitStatus::from_raw(i32::from(NOT_FOUND) << 8);
        let wait = move || on_exit(child.wait().unwrap_or(not_found));
        let waiter = thread::Builder::new().name("command".to_owned()).spawn(wait);
        if let Err(e) = waiter {
            // The mount or the server is about to end, so the command must not continue.
            let _ = kill_process(pid, rustix::process::Signal::KILL);
            let _ = waitpid(Some(pid), WaitOptions::empty());
            return Err(e);
        }
        Ok(Running { pid })
    }

    /// Returns the PID.
    pub fn id(&self) -> u32 {
        self.pid.as_raw_nonzero().get().cast_unsigned()
    }

    /// Forwards a signal, unless it is for Ctrl-C or Ctrl-\, which the terminal has sent already.
    pub fn signal(&self, signal: Signal) {
        if matches!(signal, Signal::SIGINT | Signal::SIGQUIT) {
            return;
        }
        if let Some(signal) = rustix::process::Signal::from_named_raw(signal as i32) {
            let _ = kill_process(self.pid, signal);
        }
    }
}

/// The way in which a command ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Exit {
    /// The exit status as a shell reports it: 128 plus the signal number, if it was killed.
    pub status: u8,
    /// The terminal was closed (SIGHUP).
    pub hung_up: bool,
}

impl Exit {
    /// Converts a child's status.
    pub fn of(exit: ExitStatus) -> Exit {
        /// The exit status of a shell that got SIGHUP.
        const HUNG_UP: u8 = SIGNAL_BASE + Signal::SIGHUP as u8;
        let code = match exit.signal() {
            Some(signal) => Some(i32::from(SIGNAL_BASE) + signal),
            None => exit.code(),
        };
        let status = code.and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX);
        Exit { status, hung_up: status == HUNG_UP }
    }

    /// Returns true if the status is that of a command that a signal has ended.
    pub fn is_by_signal(self) -> bool {
        self.status > SIGNAL_BASE
    }
}
