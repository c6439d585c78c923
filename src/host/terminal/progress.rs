//! How far long work has come: told by what does it, and shown in one line on the terminal of who
//! waits for it.

use std::cell::{Cell, RefCell};
use std::io::{self, IsTerminal, Stderr, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

/// What can take long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// To read all of a database.
    Checking,
    /// To write it without free pages.
    Compacting,
    /// To compare it with another database.
    Comparing,
    /// To copy it.
    Copying,
    /// To write it as plain files.
    Exporting,
    /// To compute the hash of an etcd snapshot.
    Hashing,
    /// To count what takes the room, or to look for what was deleted.
    Reading,
    /// To write what can be read of a damaged one.
    Salvaging,
    /// To look for what can be read of it.
    Searching,
    /// To overwrite what was deleted.
    Wiping,
    /// To write what was edited.
    Writing,
}

impl Phase {
    const WORDS: [(Phase, &str); 11] = [
        (Phase::Checking, "checking"),
        (Phase::Compacting, "compacting"),
        (Phase::Comparing, "comparing"),
        (Phase::Copying, "copying"),
        (Phase::Exporting, "exporting"),
        (Phase::Hashing, "hashing"),
        (Phase::Reading, "reading"),
        (Phase::Salvaging, "salvaging"),
        (Phase::Searching, "searching"),
        (Phase::Wiping, "wiping"),
        (Phase::Writing, "writing"),
    ];

    /// The word for it.
    pub fn word(self) -> &'static str {
        let found = Phase::WORDS.iter().find(|(doing, _)| *doing == self);
        found.map_or("working on", |(_, word)| word)
    }

    /// What this word stands for.
    pub fn of(word: &str) -> Option<Phase> {
        let found = Phase::WORDS.iter().find(|(_, its)| *its == word);
        found.map(|(doing, _)| *doing)
    }
}

/// Gets what is done, and how much of that is done, in percent.
pub type Listener = Arc<dyn Fn(Phase, u8) + Send + Sync>;

/// Tells whoever listens how far work has come. Nobody does at first.
#[derive(Default)]
pub struct Progress(Mutex<Option<Listener>>);

impl Progress {
    /// Has `listener` told of `work`.
    pub fn during<T>(&self, listener: Listener, work: impl FnOnce() -> T) -> T {
        /// Nobody may be told when this is over, even if the work panics.
        struct Listening<'a>(&'a Progress);
        impl Drop for Listening<'_> {
            fn drop(&mut self) {
                *self.0.0.lock() = None;
            }
        }
        *self.0.lock() = Some(listener);
        let _listening = Listening(self);
        work()
    }

    /// Shows it on the terminal, if there is one, for work on the database at `path`.
    pub fn shown(path: &Path) -> Progress {
        let line = Mutex::new(ProgressLine::new(path));
        let listener: Listener = Arc::new(move |doing, percent| {
            line.lock().show(doing, percent);
        });
        Progress(Mutex::new(Some(listener)))
    }

    /// Returns what is to be called with the parts that are done, and all parts. Each percentage is
    /// told once.
    pub fn of(&self, doing: Phase) -> impl FnMut(u64, u64) + '_ {
        let mut told = None;
        move |done, all| {
            let percent = percent(done, all);
            if told != Some(percent) {
                told = Some(percent);
                let listener = self.0.lock().clone();
                if let Some(listener) = listener {
                    listener(doing, percent);
                }
            }
        }
    }

    /// Returns what is to be called for each of `all` parts when it is done.
    pub fn each(&self, doing: Phase, all: u64) -> impl Fn() + '_ {
        let (done, tell) = (Cell::new(0), RefCell::new(self.of(doing)));
        move || {
            done.set(done.get() + 1);
            if done.get() % 1024 == 0 {
                tell.borrow_mut()(done.get(), all);
            }
        }
    }
}

fn percent(done: u64, all: u64) -> u8 {
    let percent = done.saturating_mul(100) / all.max(1);
    u8::try_from(percent).unwrap_or(100).min(100)
}

/// Work takes this long before it is shown how far it has come.
const PATIENCE: Duration = Duration::from_millis(500);
const REFRESH: Duration = Duration::from_millis(100);

/// Whether a line is shown on the terminal.
type Shown = Mutex<bool>;

static SHOWN: Shown = Mutex::new(false);

/// Takes away the line that may be shown, for something else that is to be written to the terminal.
/// It comes back with the next news, but not while what is returned is held.
pub fn erase() -> MutexGuard<'static, bool> {
    let mut shown = SHOWN.lock();
    erase_from(&mut io::stderr(), &mut shown);
    shown
}

fn erase_from(out: &mut impl Write, shown: &mut bool) {
    if std::mem::take(shown) {
        let _ = write!(out, "\r\x1b[K").and_then(|()| out.flush());
    }
}

/// The line. It goes away when it is dropped.
pub(in crate::host) struct ProgressLine<W: Write = Stderr> {
    out: W,
    name: String,
    /// When to show it next; `None` where nobody looks.
    next: Option<Instant>,
    shown: &'static Shown,
}

impl ProgressLine {
    /// For work on the database at `path`: on standard error, if that is a terminal.
    pub(in crate::host) fn new(path: &Path) -> ProgressLine {
        let on_terminal = io::stderr().is_terminal();
        let first = on_terminal.then(|| Instant::now() + PATIENCE);
        ProgressLine::on(path, io::stderr(), first, &SHOWN)
    }
}

impl<W: Write> ProgressLine<W> {
    fn on(path: &Path, out: W, next: Option<Instant>, shown: &'static Shown) -> Self {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        ProgressLine {
            out,
            name: name.chars().filter(|c| !c.is_control()).collect(),
            next,
            shown,
        }
    }

    /// Says that so much is done.
    pub(in crate::host) fn show(&mut self, doing: Phase, percent: u8) {
        let now = Instant::now();
        if self.next.is_some_and(|next| next <= now) {
            self.next = Some(now + REFRESH);
            let doing = doing.word();
            let mut shown = self.shown.lock();
            *shown = true;
            let _ = write!(self.out, "\r\x1b[K{doing} {}: {percent} %", self.name)
                .and_then(|()| self.out.flush());
        }
    }
}

impl<W: Write> Drop for ProgressLine<W> {
    fn drop(&mut self) {
        if self.next.is_some() {
            erase_from(&mut self.out, &mut self.shown.lock());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_percentage_is_told_once_and_only_while_somebody_listens() {
        let progress = Progress::default();
        progress.of(Phase::Copying)(1, 2);
        let told = Arc::new(Mutex::new(Vec::new()));
        let listener = Arc::clone(&told);
        let listener: Listener = Arc::new(move |doing, percent| {
            listener.lock().push((doing, percent));
        });
        progress.during(listener, || {
            let mut tell = progress.of(Phase::Checking);
            for done in [0, 1, 1000, 1001, 2000, 2001] {
                tell(done, 2000);
            }
        });
        progress.of(Phase::Hashing)(1, 2);
        let wanted = [0, 50, 100].map(|percent| (Phase::Checking, percent));
        assert_eq!(*told.lock(), wanted);
        assert_eq!(Arc::strong_count(&told), 1);
    }

    #[test]
    fn progress_is_one_line_that_goes_away() {
        let path = Path::new("/tmp/a\x1b[2Jb");
        let mut out = Vec::new();
        static SHOWN: Shown = Mutex::new(false);
        let mut line = ProgressLine::on(path, &mut out, Some(Instant::now()), &SHOWN);
        line.show(Phase::Checking, 42);
        line.show(Phase::Checking, 43); // too soon to be seen
        drop(line);
        assert_eq!(out, b"\r\x1b[Kchecking a[2Jb: 42 %\r\x1b[K");

        // A message makes room for itself.
        let mut out = Vec::new();
        let mut line = ProgressLine::on(path, &mut out, Some(Instant::now()), &SHOWN);
        line.show(Phase::Checking, 42);
        let mut message = Vec::new();
        erase_from(&mut message, &mut SHOWN.lock());
        drop(line);
        assert_eq!(out, b"\r\x1b[Kchecking a[2Jb: 42 %");
        assert_eq!(message, b"\r\x1b[K");

        for next in [None, Some(Instant::now() + REFRESH * 100)] {
            let mut out = Vec::new();
            ProgressLine::on(path, &mut out, next, &SHOWN).show(Phase::Checking, 42);
            assert!(out.is_empty());
        }
    }
}
