//! Runs programs with a time limit, and captures their output for failure messages.

use std::ffi::OsStr;
use std::fmt;
use std::fs::{self, File};
use std::io::{Read, Seek, Write};
use std::net::{TcpStream, UdpSocket};
use std::ops::{Deref, DerefMut, Range};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::environment::{new_command, search_path};

/// The time limit that ends a hanging test. It is far above the duration of any working step, even
/// on a busy machine.
pub const WAIT_LIMIT: Duration = Duration::from_secs(600);

/// The result of running a program.
#[derive(Clone, Debug)]
pub struct Output {
    /// The command line, for messages.
    pub command: String,
    /// The exit status, or `None` if the program timed out and was killed.
    pub status: Option<ExitStatus>,
    /// Standard output.
    pub stdout: Vec<u8>,
    /// Standard error.
    pub stderr: String,
}

/// The exit status of a Rust program that panics.
const PANIC_STATUS: i32 = 101;

impl Output {
    /// Returns true if the program exited with 0.
    pub fn is_success(&self) -> bool {
        self.status.is_some_and(|status| status.success())
    }

    /// Returns the exit code, or `None` if the program was killed.
    pub fn code(&self) -> Option<i32> {
        self.status.and_then(|status| status.code())
    }

    /// Returns stdout as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.stdout).into_owned()
    }

    /// Returns the command of the hint on stderr whose text ends with `words`.
    #[track_caller]
    pub fn advice(&self, words: &str) -> &str {
        let mut hints = self.stderr.lines().filter(|line| line.starts_with("hint: "));
        let found = hints.find_map(|line| line.split_once(&format!("{words}: ")));
        found.unwrap_or_else(|| panic!("no hint {words:?} in {self}")).1
    }

    /// Asserts that the program succeeded.
    #[track_caller]
    pub fn expect_success(self) -> Output {
        assert!(self.is_success(), "{self}");
        self
    }

    /// Asserts that the program failed, and was not missing, timed out, killed or in a panic.
    #[track_caller]
    pub fn expect_failure(self) -> Output {
        assert!(matches!(self.code(), Some(1..=125)), "{self}");
        assert_ne!(self.code(), Some(PANIC_STATUS), "{self}");
        self
    }
}

impl fmt::Display for Output {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = match self.status {
            Some(status) => status.to_string(),
            None => "timed out".to_string(),
        };
        write!(f, "`{}`: {status}\nstdout: {}\nstderr: {}", self.command, self.text(), self.stderr)
    }
}

/// A child process that is killed and reaped on drop, so that a failed test leaves none behind.
pub struct KillOnDrop(pub Child);

impl Deref for KillOnDrop {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for KillOnDrop {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Runs `command` to completion, for at most [`WAIT_LIMIT`].
#[track_caller]
pub fn run(command: &mut Command) -> Output {
    run_within(WAIT_LIMIT, command)
}

/// Like [`run`], with `input` in a pipe on standard input.
#[track_caller]
pub fn run_with_input(command: &mut Command, input: &[u8]) -> Output {
    capture_output(WAIT_LIMIT, command.stdin(Stdio::piped()), input)
}

/// Runs `command`, and kills it after `timeout`.
#[track_caller]
pub fn run_within(timeout: Duration, command: &mut Command) -> Output {
    capture_output(timeout, command.stdin(Stdio::null()), b"")
}

/// Runs `command` for at most `timeout`, and writes `input` to its standard input if that is a
/// pipe. The output goes to files, because a daemon that the command starts would keep a pipe open.
#[track_caller]
fn capture_output(timeout: Duration, command: &mut Command, input: &[u8]) -> Output {
    let line = std::iter::once(command.get_program())
        .chain(command.get_args())
        .map(OsStr::to_string_lossy)
        .collect::<Vec<_>>()
        .join(" ");
    let mut stdout = output_file();
    let mut stderr = output_file();
    let mut child = command
        .stdout(stdout.try_clone().unwrap())
        .stderr(stderr.try_clone().unwrap())
        .spawn()
        .unwrap_or_else(|e| panic!("cannot run `{line}`: {e}"));
    if let Some(mut stdin) = child.stdin.take() {
        let input = input.to_vec();
        // The result is ignored: the program may exit before it has read its input.
        std::thread::spawn(move || stdin.write_all(&input));
    }
    let started = Instant::now();
    let status = loop {
        match child.try_wait().unwrap() {
            Some(status) => break Some(status),
            None if started.elapsed() > timeout => {
                let _ = child.kill();
                let _ = child.wait();
                break None;
            }
            None => pause(started, Duration::from_millis(5)),
        }
    };
    let read_all = |file: &mut File| {
        let mut bytes = Vec::new();
        file.rewind().and_then(|()| file.read_to_end(&mut bytes)).unwrap();
        bytes
    };
    let stdout = read_all(&mut stdout);
    let stderr = String::from_utf8_lossy(&read_all(&mut stderr)).into_owned();
    // No message of boltfs may contain the `Display` output of a raw `io::Error`.
    let labels = ["boltfs: ", "hint: ", "note: ", "warning: "];
    let mut ours = stderr.lines().filter(|line| labels.iter().any(|label| line.starts_with(label)));
    assert!(!ours.any(|line| line.contains("(os error ")), "{stderr}");
    Output { command: line, status, stdout, stderr }
}

/// Returns `lines` as a bash script, in which `not COMMAND` asserts that the command exits with 1,
/// and `not STATUS COMMAND` that it exits with STATUS.
///
/// `! COMMAND` is rejected: `set -e` ignores its status, so it would assert nothing.
#[track_caller]
pub fn script(lines: &str) -> String {
    const NOT: &str = r#"not() {
        local expected=1 status=0
        if [[ $1 == [1-9]* ]]; then expected=$1; shift; fi
        "$@" || status=$?
        [[ $status == "$expected" ]] || { echo "exit status $status, not $expected: $*" >&2; exit 99; }
    }
"#;
    let commands = lines.split(['\n', ';']).flat_map(|part| part.split("&&"));
    for command in commands.map(str::trim_start) {
        assert!(!command.starts_with("! "), "this asserts nothing, use `not`: {command}");
    }
    [NOT, lines].concat()
}

/// Returns the exit status with which `boltfs ARGUMENTS` fails: 2 if 1 is an answer of the command.
pub fn failure_status(arguments: &str) -> i32 {
    let commands = ["check", "diff", "grep", "salvage", "stats", "etcd get"];
    if commands.iter().any(|command| arguments.starts_with(command)) { 2 } else { 1 }
}

/// Runs a [`script`] in `directory`, stopping at the first command that fails.
#[track_caller]
pub fn sh(directory: &Path, line: &str) -> Output {
    run(new_command("bash").args(["-euo", "pipefail", "-c", &script(line)]).current_dir(directory))
}

/// Starts a test that needs root. For an ordinary user, reruns the test with `sudo -n` and returns.
#[allow(unused_macros)]
macro_rules! needs_root {
    () => {
        fn here() {}
        if !$crate::common::process::is_root() {
            return $crate::common::process::again_as_root(std::any::type_name_of_val(&here));
        }
    };
}
pub(crate) use needs_root;

/// Returns true if the tests run as root.
pub fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Returns a command that runs as root, through `sudo -n` if necessary.
pub fn as_root(program: impl AsRef<OsStr>) -> Command {
    if is_root() {
        return new_command(program);
    }
    let mut command = new_command("sudo");
    command.arg("-n").arg(program.as_ref());
    command
}

/// Reruns a test of this binary as root. `inside` is the path of a function inside the test:
/// `binary::module::test::here`.
#[track_caller]
pub fn again_as_root(inside: &str) {
    let test = inside.split_once("::").and_then(|(_, path)| path.rsplit_once("::"));
    let (test, _) = test.expect("the test is in a module");
    assert_says_as_root(test);
    let test_binary = std::env::current_exe().unwrap();
    // sudo clears the environment.
    let mut command = as_root("env");
    command.arg([OsStr::new("PATH"), &search_path()].join(OsStr::new("=")));
    if let Ok(tier) = std::env::var("BOLTFS_TIER") {
        command.arg(format!("BOLTFS_TIER={tier}"));
    }
    command.arg(test_binary);
    command.args(["--exact", test, "--include-ignored", "--nocapture"]);
    let output = run_within(WAIT_LIMIT, &mut command);
    assert!(
        output.is_success() && output.text().contains("\ntest result: ok. 1 passed;"),
        "{test} must run as root, here through `sudo -n`:\n{output}"
    );
}

/// Asserts that the name of a test contains `as_root`, so that a user without `sudo` can exclude it
/// with `--skip as_root`.
#[track_caller]
pub fn assert_says_as_root(test: &str) {
    assert!(test.contains("as_root"), "{test} needs root: put as_root into its name");
}

/// Polls until `done` returns true. Panics after `timeout`, naming the condition `what`.
#[track_caller]
pub fn wait_until(what: &str, timeout: Duration, mut done: impl FnMut() -> bool) {
    let started = Instant::now();
    while !done() {
        assert!(
            started.elapsed() < timeout,
            "timed out after {timeout:?} while waiting until {what}"
        );
        pause(started, Duration::from_millis(20));
    }
}

/// Sleeps between two polls, for a tenth of the time since `started` and at most `longest`. Short
/// waits end promptly, and long ones use little CPU.
fn pause(started: Instant, longest: Duration) {
    std::thread::sleep((started.elapsed() / 10).clamp(Duration::from_millis(1), longest));
}

/// Returns the PIDs of the processes that have all of `words` as arguments.
pub fn processes_with(words: &[&OsStr]) -> Vec<i32> {
    let processes = fs::read_dir("/proc").unwrap();
    let pids =
        processes.flatten().filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    pids.filter(|pid| {
        let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        let arguments: Vec<_> = line.split(|&byte| byte == 0).collect();
        words.iter().all(|word| arguments.contains(&word.as_encoded_bytes()))
    })
    .collect()
}

/// Sends SIGKILL to a process that may have exited already.
pub fn kill_if_running(pid: i32) {
    let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
}

/// Returns a free port on 127.0.0.1. No port is returned twice, neither here nor in a test binary
/// that runs at the same time, so a stopped server can be restarted on its port.
pub fn free_port() -> u16 {
    static RESERVED: Mutex<Range<u16>> = Mutex::new(0..0);
    let mut reserved = RESERVED.lock().unwrap_or_else(|e| e.into_inner());
    loop {
        // No probe binds the port: a child that another test is forking would inherit that socket.
        match reserved.find(|&port| TcpStream::connect(("127.0.0.1", port)).is_err()) {
            Some(port) => return port,
            None => *reserved = reserve_ports(),
        }
    }
}

/// Reserves a block of TCP ports until this process exits. The lock is a UDP socket on the first
/// port of the block, which other users and containers with the same network see too.
fn reserve_ports() -> Range<u16> {
    // The kernel's ephemeral ports are above this range.
    const PORTS: Range<u16> = 10_000..20_000;
    const BLOCK_LEN: u16 = 100;
    for first in PORTS.step_by(BLOCK_LEN.into()) {
        if let Ok(lock) = UdpSocket::bind(("127.0.0.1", first)) {
            std::mem::forget(lock);
            return first..first + BLOCK_LEN;
        }
    }
    panic!("no ports in {PORTS:?} can be reserved on 127.0.0.1");
}

/// Returns an HTTP URL on 127.0.0.1 with a [`free_port`].
pub fn free_url() -> String {
    format!("http://127.0.0.1:{}", free_port())
}

/// Creates an unnamed file for a child's output.
fn output_file() -> File {
    // With O_APPEND, a background process that still writes is not affected by our seeks.
    tempfile::Builder::new()
        .append(true)
        .tempfile()
        .expect("failed to create a temporary file")
        .into_file()
}

/// Returns the prefix that runs a shell command as an ordinary user. The prefix is empty unless the
/// tests run as root.
pub fn as_ordinary_user() -> &'static str {
    if is_root() { "setpriv --reuid=65534 --regid=65534 --clear-groups" } else { "" }
}
