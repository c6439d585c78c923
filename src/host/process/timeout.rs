//! What takes long says so, or is given up.

use std::io::{self, IsTerminal};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use os_display::Quotable;

use crate::host::mount::mountinfo::Mount;
use crate::host::process::procfs;
use crate::host::terminal::logging::say;
use crate::host::terminal::progress::{Listener, Phase, ProgressLine};

/// How long somebody may be left without a word.
pub const A_WHILE: Duration = Duration::from_secs(2);

/// Runs `work` on a thread of its own and waits for it, but no longer than `limit`. Afterwards it
/// is left to itself: what it waits for may never come.
pub fn within<T: Send + 'static>(
    limit: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let (done, end) = mpsc::channel();
    let work = move || drop(done.send(work()));
    thread::Builder::new().spawn(work).ok()?;
    end.recv_timeout(limit).ok()
}

/// What to say; `None`: nothing. Made only when it is to be said.
type Message = Box<dyn FnOnce() -> Option<String> + Send>;

enum News {
    /// This is waited for from now on.
    Waiting(Message),
    /// Work on the database at this path has come so far, in percent.
    Progress(Arc<Path>, Phase, u8),
}

/// Says what is waited for where that takes longer than people wait without wondering. Dropped
/// when the wait is over; nothing is said after that.
pub struct SlowNotice {
    /// `None` when it is dropped.
    news: Option<Sender<News>>,
    teller: Option<JoinHandle<()>>,
}

impl SlowNotice {
    /// Nothing is waited for yet.
    pub fn new() -> SlowNotice {
        let (news, next) = mpsc::channel();
        // Without a thread nothing is said, and nothing else is different.
        SlowNotice {
            news: Some(news),
            teller: thread::Builder::new().spawn(move || tell(&next)).ok(),
        }
    }

    /// From now on this is waited for.
    pub fn wait_for(&self, message: impl FnOnce() -> Option<String> + Send + 'static) {
        if let Some(news) = &self.news {
            let _ = news.send(News::Waiting(Box::new(message)));
        }
    }

    /// Returns what shows on the terminal how far work on the database at `path` has come. To be
    /// dropped before this.
    pub fn listener(&self, path: &Path) -> Listener {
        let path: Arc<Path> = path.into();
        let news = self.news.clone().filter(|_| io::stderr().is_terminal());
        Arc::new(move |doing, percent| {
            if let Some(news) = &news {
                let _ = news.send(News::Progress(Arc::clone(&path), doing, percent));
            }
        })
    }
}

fn tell(next: &Receiver<News>) {
    let mut waiting: Option<Message> = None;
    let mut line: Option<ProgressLine> = None;
    loop {
        let timeout = waiting.as_ref().map_or(Duration::MAX, |_| A_WHILE);
        match next.recv_timeout(timeout) {
            Ok(News::Waiting(message)) => waiting = Some(message),
            Ok(News::Progress(path, doing, percent)) => line
                .get_or_insert_with(|| ProgressLine::new(&path))
                .show(doing, percent),
            Err(RecvTimeoutError::Disconnected) => return,
            Err(RecvTimeoutError::Timeout) => {
                if let Some(message) = waiting.take().and_then(|message| message()) {
                    say(&message);
                }
            }
        }
    }
}

impl Drop for SlowNotice {
    fn drop(&mut self) {
        self.news = None;
        if let Some(teller) = self.teller.take() {
            // What it says must not come after the outcome.
            let _ = teller.join();
        }
    }
}

/// What is said of a commit to `database`, or of the rehearsal of one; `reads_all`: all of the
/// database is read before it.
pub fn committing(database: &Path, reads_all: bool) -> String {
    let why = if reads_all {
        ": all of a database is read before the first commit to it"
    } else {
        ""
    };
    format!("still at work on {}{why}", database.maybe_quote())
}

/// What is said of the process that serves `mount` and does not answer; `then` is what comes of
/// giving up, a sentence.
pub fn unanswered(mount: &Mount, then: &str) -> String {
    let point = mount.point.maybe_quote();
    match procfs::serving(mount) {
        Some(procfs::Serving { pid, stopped: true }) => format!(
            "waiting for boltfs (pid {pid}), which serves {point} and is stopped. Let it go on: \
             kill -CONT {pid}. {then}"
        ),
        Some(procfs::Serving { pid, .. }) => format!(
            "waiting for boltfs (pid {pid}), which serves {point} and does not answer yet. {then}"
        ),
        None => format!(
            "waiting for the process that serves {point}, which does not answer yet. {then}"
        ),
    }
}
