//! Log messages go to standard error and, once a mount daemon is in the background, to syslog too.
//! The daemon's terminal may be gone by then, and the report of a commit after a plain `umount`
//! must still be available.

use std::fmt::Display;
use std::io::{self, Write};
use std::os::unix::net::UnixDatagram;
use std::sync::OnceLock;

use log::{Level, LevelFilter, Log, Metadata, Record};

use super::{backlog, progress};
use crate::host::failure::plain;
use crate::host::terminal::message::Message;
use crate::host::text::visible::{line, visible};

/// The socket of the syslog daemon, which need not be running.
const SOCKET: &str = "/dev/log";

/// The facility of a background process (`LOG_DAEMON`).
const FACILITY: u8 = 3;

/// Log daemons cut longer lines, or drop them.
const MAX_LINE_LEN: usize = 8000;

/// The severity of a syslog message.
#[derive(Debug, Clone, Copy)]
enum Severity {
    Critical = 2,
    Error = 3,
    Warning = 4,
    Notice = 5,
    Info = 6,
    Debug = 7,
}

impl From<Level> for Severity {
    fn from(level: Level) -> Severity {
        match level {
            Level::Error => Severity::Error,
            Level::Warn => Severity::Warning,
            Level::Info => Severity::Info,
            Level::Debug | Level::Trace => Severity::Debug,
        }
    }
}

/// Set when the mount daemon is in the background.
static SYSLOG: OnceLock<Syslog> = OnceLock::new();

/// Starts logging to standard error: warnings and errors; with `verbose` 1 also information, with 2
/// every request. `RUST_LOG` overrides that.
pub fn start(verbose: u8) {
    let mut builder = env_logger::Builder::new();
    let level = match verbose {
        0 => LevelFilter::Warn,
        1 => LevelFilter::Info,
        _ => LevelFilter::Debug,
    };
    builder.filter_level(LevelFilter::Warn).filter_module("boltfs", level);
    // fuser warns of each request type that gets its default reply.
    let fuser_level = if verbose > 1 { level } else { LevelFilter::Error };
    builder.filter_module("fuser", fuser_level);
    if verbose == 0 {
        // A reply that nobody waits for any more, as after a signal, is no error.
        builder.filter_module("fuser::reply", LevelFilter::Off);
    }
    builder.parse_default_env();
    builder
        .format(|out, record| writeln!(out, "boltfs: {}", visible(&plain(&format_record(record)))));
    let terminal = builder.build();
    let max_level = terminal.filter();
    if log::set_boxed_logger(Box::new(TerminalAndSyslog { terminal })).is_ok() {
        log::set_max_level(max_level);
    }
}

/// Sends log and panic messages to syslog too from now on: standard error may lead nowhere.
pub fn start_syslog() {
    if SYSLOG.set(Syslog::new()).is_err() {
        return;
    }
    let previous_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        send(Severity::Critical, panic);
        previous_hook(panic);
    }));
}

/// Prints a message to standard error, with control characters escaped. A closed terminal is
/// ignored.
pub fn say(message: &impl Display) {
    let message = message.to_string();
    let line = format!("boltfs: {}\n", visible(&plain(&message)));
    backlog::finish_before_message();
    let _no_progress = progress::erase();
    let _ = io::stderr().write_all(line.as_bytes());
}

/// Logs the outcome of a mount to syslog: one line, and one more for each note.
pub fn record_end(failed: bool, message: &Message) {
    let severity = if failed { Severity::Error } else { Severity::Notice };
    send(severity, &message.text);
    for note in message.labeled_notes() {
        send(severity, &note);
    }
}

/// Logs an event of a mount to syslog.
pub fn record_event(message: &impl Display) {
    send(Severity::Info, message);
}

fn send(severity: Severity, message: &impl Display) {
    if let Some(syslog) = SYSLOG.get() {
        syslog.send(severity, &message.to_string());
    }
}

/// Formats a log record like the other messages.
fn format_record(record: &Record<'_>) -> String {
    match record.level() {
        Level::Error | Level::Info => record.args().to_string(),
        Level::Warn => format!("warning: {}", record.args()),
        level @ (Level::Debug | Level::Trace) => {
            format!("{}: {}: {}", level.as_str().to_lowercase(), record.target(), record.args())
        }
    }
}

/// A logger that writes to standard error and to syslog.
struct TerminalAndSyslog {
    terminal: env_logger::Logger,
}

impl Log for TerminalAndSyslog {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        self.terminal.enabled(metadata)
    }

    fn log(&self, record: &Record<'_>) {
        if self.terminal.matches(record) {
            backlog::finish_before_message();
            let no_progress = progress::erase();
            self.terminal.log(record);
            drop(no_progress);
            send(record.level().into(), &format_record(record));
        }
    }

    fn flush(&self) {
        self.terminal.flush();
    }
}

/// A socket to the syslog daemon. Each message is one datagram of one line: a line feed in a path
/// could otherwise forge a second message. Sending never blocks, because a daemon that hangs or is
/// missing must not delay a commit.
#[derive(Debug)]
struct Syslog(Option<UnixDatagram>);

impl Syslog {
    fn new() -> Syslog {
        let socket = UnixDatagram::unbound().and_then(|socket| {
            socket.set_nonblocking(true)?;
            Ok(socket)
        });
        Syslog(socket.ok())
    }

    fn send(&self, severity: Severity, message: &str) {
        let Some(socket) = &self.0 else { return };
        // The daemon adds the time.
        let datagram = datagram(std::process::id(), severity, message);
        // Addressed by path each time: the daemon may have been restarted.
        let _ = socket.send_to(datagram.as_bytes(), SOCKET);
    }
}

fn datagram(pid: u32, severity: Severity, message: &str) -> String {
    let message = plain(message);
    let line = line(&message);
    let end =
        (0..=line.len().min(MAX_LINE_LEN)).rfind(|&end| line.is_char_boundary(end)).unwrap_or(0);
    let line = line.get(..end).unwrap_or_default();
    // The PRI field of RFC 3164, section 4.1.1.
    let priority = FACILITY * 8 + severity as u8;
    format!("<{priority}>boltfs[{pid}]: {line}")
}

#[cfg(test)]
mod tests {
    use super::*;

    // Proves S6.
    #[test]
    fn a_line_for_syslog() {
        let line = datagram(12, Severity::Notice, "note: look");
        assert_eq!(line, "<29>boltfs[12]: note: look");
        let escaped = datagram(12, Severity::Notice, "a\x1b[2J\rb\nc: d");
        assert_eq!(escaped, "<29>boltfs[12]: a^[[2J^Mb c: d");
        let long = datagram(12, Severity::Error, &"ä".repeat(MAX_LINE_LEN));
        assert_eq!(long.len(), "<27>boltfs[12]: ".len() + MAX_LINE_LEN);
    }
}
