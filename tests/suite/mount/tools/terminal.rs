//! Drives an interactive program on a pseudo-terminal: sends keys, and waits for output.

use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rustix::fs::{Mode, OFlags};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{Winsize, tcsetwinsize};

use crate::common::process::{WAIT_LIMIT, wait_until};
use crate::mount::tools::harness::TestMount;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A program on its own pseudo-terminal, which is killed on drop.
pub struct Terminal {
    keys: File,
    /// All output so far.
    screen: Arc<Mutex<Vec<u8>>>,
    /// The offset in the plain text up to which `wait_for` has consumed the output.
    seen: usize,
    child: Child,
}

impl Terminal {
    /// Runs a bash command line in the mount, on a new terminal.
    pub fn start(mount: &TestMount, line: &str) -> Terminal {
        let pty = Pty::open().expect("failed to open a pseudo-terminal");
        let slave = || Stdio::from(pty.slave.try_clone().unwrap());
        // setsid makes this the controlling terminal, because editors open /dev/tty.
        let mut command = mount.command("setsid");
        command.args(["--ctty", "--wait", "bash", "-c", &format!("cd \"$MNT\"\n{line}")]);
        command.stdin(slave()).stdout(slave()).stderr(slave());
        let child = spawn(&mut command);
        drop(command);
        drop(pty.slave);
        let keys = File::from(pty.master);
        let mut output = keys.try_clone().unwrap();
        let screen = Arc::new(Mutex::new(Vec::new()));
        let written = screen.clone();
        std::thread::spawn(move || {
            let mut buffer = [0; 4096];
            // Reading fails once no program has the terminal open.
            while let Ok(n @ 1..) = output.read(&mut buffer) {
                written.lock().unwrap().extend_from_slice(&buffer[..n]);
            }
        });
        Terminal { keys, screen, seen: 0, child }
    }

    /// Returns the output so far, without escape sequences.
    fn text(&self) -> String {
        strip_escapes(&self.screen.lock().unwrap())
    }

    /// Waits until `text` appears after the previous match.
    #[track_caller]
    pub fn wait_for(&mut self, text: &str) -> &mut Terminal {
        let deadline = Instant::now() + WAIT_LIMIT;
        loop {
            let screen = self.text();
            if let Some(offset) = screen.get(self.seen..).and_then(|new| new.find(text)) {
                self.seen += offset + text.len();
                // Let the program finish drawing before it gets the next keys.
                std::thread::sleep(POLL_INTERVAL);
                return self;
            }
            assert!(Instant::now() < deadline, "`{text}` never appeared on the screen: {screen}");
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Sends `keys` to the program.
    #[track_caller]
    pub fn send_keys(&mut self, keys: &str) -> &mut Terminal {
        self.keys.write_all(keys.as_bytes()).expect("failed to write to the terminal");
        self
    }

    /// Waits for the program to exit, and asserts that it succeeded.
    #[track_caller]
    pub fn expect_exit(mut self) {
        let mut status: Option<ExitStatus> = None;
        wait_until("the program on the terminal has ended", WAIT_LIMIT, || {
            status = self.child.try_wait().unwrap();
            status.is_some()
        });
        assert!(status.is_some_and(|s| s.success()), "{status:?}; the screen: {}", self.text());
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // The program gets SIGHUP when `keys` closes; setsid waits for it.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The two ends of a pseudo-terminal.
struct Pty {
    master: OwnedFd,
    slave: OwnedFd,
}

impl Pty {
    /// Opens a terminal of 24 rows and 100 columns.
    fn open() -> rustix::io::Result<Pty> {
        let master = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC)?;
        grantpt(&master)?;
        unlockpt(&master)?;
        let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
        let slave = rustix::fs::open(ptsname(&master, Vec::new())?, flags, Mode::empty())?;
        let size = Winsize { ws_row: 24, ws_col: 100, ws_xpixel: 0, ws_ypixel: 0 };
        tcsetwinsize(&slave, size)?;
        Ok(Pty { master, slave })
    }
}

fn spawn(command: &mut Command) -> Child {
    command.spawn().unwrap_or_else(|e| panic!("cannot run {command:?}: {e}"))
}

/// Removes the escape sequences from terminal output.
fn strip_escapes(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    let mut plain = String::new();
    let mut rest = text.chars().peekable();
    while let Some(c) = rest.next() {
        match c {
            '\x1b' => match rest.next() {
                // A CSI sequence ends with its first byte in `@..=~`.
                Some('[') => while rest.next().is_some_and(|c| !('@'..='~').contains(&c)) {},
                Some(']') => while rest.next().is_some_and(|c| c != '\x07') {},
                Some('(' | ')' | '#') => {
                    rest.next();
                }
                _ => {}
            },
            c => plain.push(c),
        }
    }
    plain
}
