//! Time limits for operations that may block, and notices about slow ones.

use std::io::{self, IsTerminal};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::procfs;
use crate::host::mount::mountinfo::Mount;
use crate::host::terminal::message::{Message, Note};
use crate::host::terminal::printer::say;
use crate::host::terminal::progress::{Completed, Listener, Phase, ProgressLine};
use crate::host::text::quote::Quotable;

/// The time after which a wait is explained to the user.
pub const NOTICE_DELAY: Duration = Duration::from_secs(2);

/// Runs `work` on a thread of its own, and waits at most `limit` for it. After that the thread is
/// abandoned, since it may block indefinitely.
pub fn within<T: Send + 'static>(
    limit: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let (sender, receiver) = mpsc::channel();
    let run = move || {
        // The caller may have stopped waiting.
        let _ = sender.send(work());
    };
    let thread = thread::Builder::new().spawn(run).ok()?;
    let result = receiver.recv_timeout(limit).ok()?;
    // A thread that lingers would take a signal which the caller blocks next, and end the process.
    let _ = thread.join();
    Some(result)
}

/// Builds the notice when it is due; `None` prints nothing.
type Notice = Box<dyn FnOnce() -> Option<Message> + Send>;

enum Event {
    /// A new wait begins.
    Waiting(Notice),
    /// The progress of work on the database at this path.
    Progress(Arc<Path>, Phase, Completed),
}

/// Explains a wait that takes longer than [`NOTICE_DELAY`]. Nothing is printed after it is dropped.
pub struct SlowNotice {
    /// `None` only during `drop`, which closes the channel this way.
    events: Option<Sender<Event>>,
    printer: Option<JoinHandle<()>>,
}

impl SlowNotice {
    /// Creates a notice without a wait.
    pub fn new() -> SlowNotice {
        let (events, receiver) = mpsc::channel();
        // If the thread cannot be started, only the notices are missing.
        SlowNotice {
            events: Some(events),
            printer: thread::Builder::new().spawn(move || print_notices(&receiver)).ok(),
        }
    }

    /// Begins a wait that `message` explains.
    pub fn wait_for<M: Into<Message>>(&self, message: impl FnOnce() -> Option<M> + Send + 'static) {
        if let Some(events) = &self.events {
            let _ = events.send(Event::Waiting(Box::new(|| message().map(Into::into))));
        }
    }

    /// Returns a listener that shows the progress of work on the database at `path`. It must be
    /// dropped before `self`.
    pub fn listener(&self, path: &Path) -> Listener {
        let path: Arc<Path> = path.into();
        let events = if io::stderr().is_terminal() { self.events.clone() } else { None };
        Arc::new(move |phase, completed| {
            if let Some(events) = &events {
                let _ = events.send(Event::Progress(Arc::clone(&path), phase, completed));
            }
        })
    }
}

/// Prints the progress, and the notices that become due, until the channel is closed.
fn print_notices(receiver: &Receiver<Event>) {
    let mut pending_notice: Option<Notice> = None;
    let mut line: Option<ProgressLine> = None;
    loop {
        let timeout = if pending_notice.is_some() { NOTICE_DELAY } else { Duration::MAX };
        match receiver.recv_timeout(timeout) {
            Ok(Event::Waiting(message)) => pending_notice = Some(message),
            Ok(Event::Progress(path, phase, completed)) => {
                line.get_or_insert_with(|| ProgressLine::new(&path)).show(phase, completed)
            }
            Err(RecvTimeoutError::Disconnected) => return,
            Err(RecvTimeoutError::Timeout) => {
                if let Some(message) = pending_notice.take().and_then(|build| build()) {
                    say(message);
                }
            }
        }
    }
}

impl Drop for SlowNotice {
    fn drop(&mut self) {
        self.events = None;
        if let Some(printer) = self.printer.take() {
            // A notice must not be printed after the outcome.
            let _ = printer.join();
        }
    }
}

/// Returns the notice for a slow commit or dry run. `reads_all`: the whole database is checked
/// first.
pub fn slow_commit_notice(database: &Path, reads_all: bool) -> String {
    let notice = slow_work_notice(database);
    if reads_all {
        return notice + ": all of a database is read before the first commit to it";
    }
    notice
}

/// Returns the notice for a slow commit, if the reason is not known.
pub fn slow_work_notice(database: &Path) -> String {
    format!("still at work on {}", database.maybe_quote())
}

/// Returns the notice for a mount daemon that does not answer. `then` is a clause on the effect
/// of giving up.
pub fn unanswered(mount: &Mount, then: &str) -> Message {
    let point = mount.point.maybe_quote();
    let notice = match procfs::serving(&mount.source) {
        Some(procfs::Serving { pid, stopped: true }) => Message::outcome(format!(
            "waiting for boltfs (pid {pid}), which serves {point} and is stopped"
        ))
        .with(Note::hint("let it go on").run(format!("kill -CONT {pid}"))),
        Some(procfs::Serving { pid, .. }) => Message::outcome(format!(
            "waiting for boltfs (pid {pid}), which serves {point} and does not answer yet"
        )),
        None => Message::outcome(format!(
            "waiting for the process that serves {point}, which does not answer yet"
        )),
    };
    notice.with(Note::fact(then))
}
