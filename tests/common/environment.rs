//! The environment of every child process of a test, which is the same whoever runs the tests.

use std::cell::Cell;
use std::ffi::{OsStr, OsString, c_int};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::sync::Once;
use std::{env, fs};

use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};
use rustix::fs::Mode;

use super::mount::BOLTFS;

/// The variable from which boltfs takes the time that chooses the revision of a restore.
pub const TIME_VARIABLE: &str = "BOLTFS_TEST_TIME";

/// The time of all tests and transcripts, in seconds since the Unix epoch: June 1, 2026. It stands
/// still, so a test in which time passes gives its commands [`hours_later`].
const TIME: &str = "1780272000";

/// Returns the assignment with which a shell command runs `hours` after the time of the tests.
pub fn hours_later(hours: u32) -> String {
    format!("{TIME_VARIABLE}={}", TIME.parse::<u32>().unwrap() + hours * 3600)
}

/// Returns the assignment with which a shell command runs `hours` before the time of the tests.
pub fn hours_earlier(hours: u32) -> String {
    format!("{TIME_VARIABLE}={}", TIME.parse::<u32>().unwrap() - hours * 3600)
}

/// The variables that every child has, besides `HOME` and `PATH`.
const FIXED: [(&str, &str); 8] = [
    // Makes boltfs pass each command that it advises to its own argument parser.
    ("BOLTFS_CHECK_ADVICE", "1"),
    (TIME_VARIABLE, TIME),
    // Undo records add a note and system calls to a commit; see `Case::with_undo_records`.
    ("BOLTFS_UNDO", "0"),
    ("GIT_CONFIG_NOSYSTEM", "1"),
    ("LANG", "C.UTF-8"),
    ("SHELL", "/bin/bash"),
    ("TERM", "xterm"),
    ("TZ", "UTC"),
];

thread_local! {
    /// Each test has a thread, and so a home directory of its own.
    static HOME: tempfile::TempDir =
        tempfile::TempDir::with_prefix("boltfs-home-").expect("failed to create a home directory");

    static COMMITS_UNSAFE_EDITS: Cell<bool> = const { Cell::new(false) };
}

/// Gives `BOLTFS_STRICT=0` to the children that this test starts from now on. This is for a test that
/// needs unsafe edits in the database, or that reads the warnings of their commit.
pub fn commit_unsafe_edits() {
    COMMITS_UNSAFE_EDITS.set(true);
}

/// Returns a command with an empty home directory, a fixed locale, time zone and umask, and default
/// signal dispositions. The child inherits only `PATH`, in which the `boltfs` under test is first.
pub fn new_command(program: impl AsRef<OsStr>) -> Command {
    reset_process();
    let (program, path) = (program.as_ref(), search_path());
    // To search a changed `PATH` itself, std would fork the whole test process, which is slow.
    let found = env::split_paths(&path).map(|dir| dir.join(program)).find(|file| file.is_file());
    let is_name = !program.as_encoded_bytes().contains(&b'/');
    let mut command = Command::new(found.filter(|_| is_name).unwrap_or_else(|| program.into()));
    command.arg0(program).env_clear().envs(FIXED).env("PATH", path);
    command.env("HOME", HOME.with(|home| home.path().to_owned()));
    if COMMITS_UNSAFE_EDITS.get() {
        command.env("BOLTFS_STRICT", "0");
    }
    command
}

/// Returns the `PATH` of a child.
pub fn search_path() -> OsString {
    let mut path = Path::new(BOLTFS).parent().unwrap().as_os_str().to_owned();
    path.push(":");
    path.push(env::var_os("PATH").unwrap_or_default());
    // On Debian, only the `PATH` of root has these.
    path.push(":/usr/sbin:/sbin");
    path
}

/// Resets the umask and the signal dispositions that children inherit from this process. The umask
/// also applies to the files that a test creates itself.
pub fn reset_process() {
    static RESET: Once = Once::new();
    RESET.call_once(|| {
        rustix::process::umask(Mode::from_raw_mode(0o022));
        // Some tests run the program as another user, which the umask of the build may forbid.
        let _ = rustix::fs::chmod(BOLTFS, Mode::from_raw_mode(0o755));
        // Rust's runtime ignores SIGPIPE, and restores the default for each child.
        ignored_signals().filter(|&signal| signal != Signal::SIGPIPE).for_each(catch);
    });
}

/// Returns the signals that this process ignores, such as SIGHUP under `nohup`.
fn ignored_signals() -> impl Iterator<Item = Signal> {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:")).unwrap();
    let mask = u64::from_str_radix(mask.trim(), 16).unwrap();
    Signal::iterator().filter(move |&signal| mask & (1 << (signal as i32 - 1)) != 0)
}

/// Installs an empty handler. `exec` keeps an ignored signal ignored, but resets a caught one to
/// its default. So children get the default, and the signal still does not end the tests.
#[allow(unsafe_code)]
fn catch(signal: Signal) {
    extern "C" fn discard(_: c_int) {}
    let action = SigAction::new(SigHandler::Handler(discard), SaFlags::SA_RESTART, SigSet::empty());
    // SAFETY: an empty function is async-signal-safe, and the former action is not used.
    unsafe { sigaction(signal, &action) }.unwrap();
}
