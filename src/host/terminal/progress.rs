//! Progress of long operations: reported by the worker, and shown in one line on the terminal.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::io::{self, IsTerminal, Stderr, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};

use crate::host::text::size::size;

/// A step that can take long. A mount sends only percentages to its clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// Reading the whole database to check it.
    Checking,
    /// Writing the database without free pages.
    Compacting,
    /// Comparing two databases.
    Comparing,
    /// Copying the file.
    Copying,
    /// Writing the database as JSON Lines.
    Dumping,
    /// Writing the database as plain files.
    Exporting,
    /// Computing the hash of an etcd snapshot.
    Hashing,
    /// Reading an undo record, and comparing it with the database.
    PreparingUndo,
    /// Reading the input, measuring disk usage, or searching for deleted data.
    Reading,
    /// Looking for unsafe edits.
    Reviewing,
    /// Writing the readable parts of a damaged database.
    Salvaging,
    /// Writing the undo record of a commit.
    SavingUndoRecord,
    /// Searching for the readable parts of a damaged database, or for the keys to edit.
    Searching,
    /// Staging the edits of a command.
    Staging,
    /// Overwriting deleted data.
    Wiping,
    /// Writing the edits.
    Writing,
}

impl Phase {
    /// Returns the name of the phase, as it is printed.
    pub fn word(self) -> &'static str {
        match self {
            Phase::Checking => "checking",
            Phase::Compacting => "compacting",
            Phase::Comparing => "comparing",
            Phase::Copying => "copying",
            Phase::Dumping => "dumping",
            Phase::Exporting => "exporting",
            Phase::Hashing => "hashing",
            Phase::PreparingUndo => "preparing the undo in",
            Phase::Reading => "reading",
            Phase::Reviewing => "reviewing edits to",
            Phase::Salvaging => "salvaging",
            Phase::SavingUndoRecord => "saving the undo record of",
            Phase::Searching => "searching",
            Phase::Staging => "staging edits to",
            Phase::Wiping => "wiping",
            Phase::Writing => "writing",
        }
    }
}

/// The completed part of a phase.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Completed {
    /// A share of a known total.
    Percent(u8),
    /// A number of bytes, of an unknown total.
    Bytes(u64),
    /// A number of keys and buckets, of an unknown total.
    Entries(u64),
}

impl fmt::Display for Completed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Completed::Percent(percent) => write!(f, "{percent} %"),
            // The source of a pipe may print a message after this line.
            Completed::Bytes(bytes) => write!(f, "{} ", size(bytes)),
            Completed::Entries(count) => write!(f, "{count} entries"),
        }
    }
}

/// Receives the phase and its progress.
pub type Listener = Arc<dyn Fn(Phase, Completed) + Send + Sync>;

/// Reports progress to a listener. The default has none.
#[derive(Default)]
pub struct ProgressReporter(Mutex<Option<Listener>>);

impl ProgressReporter {
    /// Runs `work`, with its progress reported to `listener`.
    pub fn during<T>(&self, listener: Listener, work: impl FnOnce() -> T) -> T {
        /// Removes the listener on drop, even if the work panics.
        struct Listening<'a>(&'a Mutex<Option<Listener>>);
        impl Drop for Listening<'_> {
            fn drop(&mut self) {
                *self.0.lock() = None;
            }
        }
        *self.0.lock() = Some(listener);
        let _listening = Listening(&self.0);
        work()
    }

    /// Runs `work`, with this progress reported to the listener of `other`.
    pub fn shown_in<T>(&self, other: &ProgressReporter, work: impl FnOnce() -> T) -> T {
        let listener = other.0.lock().clone();
        match listener {
            Some(listener) => self.during(listener, work),
            None => work(),
        }
    }

    /// Returns a reporter that shows progress on the terminal, for the database at `path`.
    pub fn shown(path: &Path) -> ProgressReporter {
        let line = Mutex::new(ProgressLine::new(path));
        let listener: Listener = Arc::new(move |phase, completed| {
            line.lock().show(phase, completed);
        });
        ProgressReporter(Mutex::new(Some(listener)))
    }

    /// Passes the progress to the listener, if there is one.
    pub fn report(&self, phase: Phase, completed: Completed) {
        let listener = self.0.lock().clone();
        if let Some(listener) = listener {
            listener(phase, completed);
        }
    }

    /// Returns a callback that takes the completed and the total amount of work. Each percentage is
    /// reported once.
    pub fn of(&self, phase: Phase) -> impl FnMut(u64, u64) + '_ {
        let mut last_percent = None;
        move |done, total| {
            let percent = percent(done, total);
            if last_percent != Some(percent) {
                last_percent = Some(percent);
                self.report(phase, Completed::Percent(percent));
            }
        }
    }

    /// Returns a callback to call once for each of `total` completed items.
    pub fn each(&self, phase: Phase, total: u64) -> impl Fn() + '_ {
        let mut report = self.of(phase);
        counter(move |done| report(done, total))
    }

    /// Returns a callback to call once for each key or bucket, if their number is unknown.
    pub fn each_entry(&self, phase: Phase) -> impl Fn() + '_ {
        counter(move |done| self.report(phase, Completed::Entries(done)))
    }
}

/// Returns a callback that counts its calls, and passes the count to `report` now and then.
fn counter(report: impl FnMut(u64)) -> impl Fn() {
    const ITEMS_PER_REPORT: u64 = 1024;
    let done = Cell::new(0_u64);
    let report = RefCell::new(report);
    move || {
        done.set(done.get() + 1);
        if done.get().is_multiple_of(ITEMS_PER_REPORT) {
            report.borrow_mut()(done.get());
        }
    }
}

fn percent(done: u64, total: u64) -> u8 {
    let percent = done.saturating_mul(100) / total.max(1);
    u8::try_from(percent).unwrap_or(100).min(100)
}

/// Progress is shown only for work that takes longer than this.
const INITIAL_DELAY: Duration = Duration::from_millis(500);
/// The minimum time between two updates of the line.
const REFRESH_INTERVAL: Duration = Duration::from_millis(100);

/// The state of the terminal, which all progress lines share.
pub struct Screen {
    /// A progress line is on the terminal.
    has_line: bool,
    /// The last phase that was shown. The command is then known to be slow, and shows each new phase
    /// at once.
    last_phase: Option<Phase>,
}

impl Screen {
    const BLANK: Screen = Screen { has_line: false, last_phase: None };
}

type Shown = Mutex<Screen>;

static SHOWN: Shown = Mutex::new(Screen::BLANK);

/// Erases the progress line, so that other output can be written. The line returns with the next
/// update after the guard is dropped.
pub fn erase() -> MutexGuard<'static, Screen> {
    let mut shown = SHOWN.lock();
    erase_from(&mut io::stderr(), &mut shown);
    shown
}

fn erase_from(out: &mut impl Write, shown: &mut Screen) {
    if std::mem::take(&mut shown.has_line) {
        let _ = write!(out, "\r\x1b[K").and_then(|()| out.flush());
    }
}

/// The progress line. It is erased on drop.
pub(in crate::host) struct ProgressLine<W: Write = Stderr> {
    out: W,
    name: String,
    /// The time of the next update; `None` without a terminal.
    next_update: Option<Instant>,
    shown: &'static Shown,
}

impl ProgressLine {
    /// Creates the line for the database at `path`, on standard error if that is a terminal.
    pub(in crate::host) fn new(path: &Path) -> ProgressLine {
        let on_terminal = io::stderr().is_terminal();
        let first_update = on_terminal.then(|| Instant::now() + INITIAL_DELAY);
        ProgressLine::with_output(path, io::stderr(), first_update, &SHOWN)
    }
}

impl<W: Write> ProgressLine<W> {
    fn with_output(
        path: &Path,
        out: W,
        next_update: Option<Instant>,
        shown: &'static Shown,
    ) -> Self {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        ProgressLine {
            out,
            name: name.chars().filter(|c| !c.is_control()).collect(),
            next_update,
            shown,
        }
    }

    /// Updates the line.
    pub(in crate::host) fn show(&mut self, phase: Phase, completed: Completed) {
        let Some(next_update) = self.next_update else {
            return;
        };
        let now = Instant::now();
        let mut shown = self.shown.lock();
        if next_update <= now || shown.last_phase.is_some_and(|last| last != phase) {
            self.next_update = Some(now + REFRESH_INTERVAL);
            *shown = Screen { has_line: true, last_phase: Some(phase) };
            let _ = write!(self.out, "\r\x1b[K{} {}: {completed}", phase.word(), self.name)
                .and_then(|()| self.out.flush());
        }
    }
}

impl<W: Write> Drop for ProgressLine<W> {
    fn drop(&mut self) {
        if self.next_update.is_some() {
            erase_from(&mut self.out, &mut self.shown.lock());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_percentage_is_reported_once_and_only_to_a_listener() {
        let progress = ProgressReporter::default();
        progress.of(Phase::Copying)(1, 2);
        let reported = Arc::new(Mutex::new(Vec::new()));
        let listener = Arc::clone(&reported);
        let listener: Listener = Arc::new(move |phase, percent| {
            listener.lock().push((phase, percent));
        });
        progress.during(listener, || {
            let mut report = progress.of(Phase::Checking);
            for done in [0, 1, 1000, 1001, 2000, 2001] {
                report(done, 2000);
            }
        });
        progress.of(Phase::Hashing)(1, 2);
        let wanted = [0, 50, 100].map(|percent| (Phase::Checking, Completed::Percent(percent)));
        assert_eq!(*reported.lock(), wanted);
        assert_eq!(Arc::strong_count(&reported), 1);
    }

    #[test]
    fn progress_is_one_line_that_goes_away() {
        let path = Path::new("/tmp/a\x1b[2Jb");
        let mut out = Vec::new();
        static SHOWN: Shown = Mutex::new(Screen::BLANK);
        let mut line = ProgressLine::with_output(path, &mut out, Some(Instant::now()), &SHOWN);
        line.show(Phase::Checking, Completed::Percent(42));
        line.show(Phase::Checking, Completed::Percent(43)); // too soon to be seen
        drop(line);
        assert_eq!(out, b"\r\x1b[Kchecking a[2Jb: 42 %\r\x1b[K");

        // A message erases the line first.
        let mut out = Vec::new();
        let mut line = ProgressLine::with_output(path, &mut out, Some(Instant::now()), &SHOWN);
        line.show(Phase::Checking, Completed::Percent(42));
        let mut message = Vec::new();
        erase_from(&mut message, &mut SHOWN.lock());
        drop(line);
        assert_eq!(out, b"\r\x1b[Kchecking a[2Jb: 42 %");
        assert_eq!(message, b"\r\x1b[K");

        for next_update in [None, Some(Instant::now() + REFRESH_INTERVAL * 100)] {
            let mut out = Vec::new();
            ProgressLine::with_output(path, &mut out, next_update, &SHOWN)
                .show(Phase::Checking, Completed::Percent(42));
            assert!(out.is_empty());
        }
    }
}
