//! Asks the user at a terminal.

use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, IsTerminal, Write};
use std::os::fd::AsFd;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use nix::sys::signal::{SigSet, Signal};
use nix::unistd;

use super::logging::release_warnings;
use super::message::Message;
use super::printer::Style;
use super::progress;

const TERMINAL: &str = "/dev/tty";

/// Interval at which [`choose`] checks for an interruption.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns true if a user can answer a question: standard input and standard error are a terminal,
/// and this process is its foreground job. A background job that reads would be stopped.
pub fn is_possible() -> bool {
    // A process group outside of our PID namespace has the ID 0, which rustix cannot represent.
    io::stderr().is_terminal() && unistd::tcgetpgrp(io::stdin()) == Ok(unistd::getpgrp())
}

/// Connects standard input to the terminal, if there is one. A command calls this after reading its
/// data from standard input, so that [`is_possible`] can still find the user.
pub fn reattach_stdin() {
    if let Ok(terminal) = File::open(TERMINAL) {
        // Without a terminal on standard input, the command does not ask.
        let _ = rustix::stdio::dup2_stdin(terminal);
    }
}

/// Shows `edits`, and returns true if the user wants to commit them. No answer means no.
pub fn confirm_unsafe_edits(edits: &Message) -> bool {
    confirm(Some(edits), "Commit anyway")
}

/// Shows `situation`, and returns true if the user answers `question` with yes.
pub fn confirm(situation: Option<&Message>, question: &str) -> bool {
    let Ok(mut terminal) = OpenOptions::new().read(true).write(true).open(TERMINAL) else {
        return false;
    };
    release_warnings();
    let _no_progress = progress::erase();
    let situation = situation.map(|message| Style::of(&terminal).render(Some("boltfs: "), message));
    let question = format!("{}{question} [y/N]? ", situation.unwrap_or_default());
    let mut answer = String::new();
    terminal.write_all(question.as_bytes()).is_ok()
        && BufReader::new(terminal).read_line(&mut answer).is_ok()
        && matches!(answer.trim().to_lowercase().as_str(), "y" | "yes")
}

/// Shows `situation`, and repeats `question` until the user types one of the words of `choices`, or
/// its first letter. Returns `None` without a terminal, at the end of its input, and as soon as
/// `is_interrupted` returns true.
pub fn choose<T: Copy + Send + 'static>(
    situation: &Message,
    question: &str,
    choices: Vec<(&'static str, T)>,
    is_interrupted: impl Fn() -> bool,
) -> Option<T> {
    let terminal = OpenOptions::new().read(true).write(true).open(TERMINAL).ok()?;
    take_terminal(&terminal);
    let situation = Style::of(&terminal).render(Some("boltfs: "), situation);
    let question = format!("{situation}{question} ");
    let (sender, answers) = mpsc::channel();
    let read_answer = move || {
        let mut lines = BufReader::new(&terminal).lines();
        while (&terminal).write_all(question.as_bytes()).is_ok()
            && let Some(Ok(line)) = lines.next()
        {
            let typed = line.trim().to_lowercase();
            let is_typed = |word: &str| word == typed || word.get(..1) == Some(&typed);
            if let Some(&(_, choice)) = choices.iter().find(|(word, _)| is_typed(word)) {
                let _ = sender.send(choice);
                return;
            }
        }
    };
    thread::Builder::new().spawn(read_answer).ok()?;
    loop {
        match answers.recv_timeout(POLL_INTERVAL) {
            Err(RecvTimeoutError::Timeout) if !is_interrupted() => {}
            answer => return answer.ok(),
        }
    }
}

/// Makes this process the foreground job of the terminal, so that it can read. A shell that was
/// killed has not given the terminal back.
fn take_terminal(terminal: impl AsFd) {
    let stop = SigSet::from(Signal::SIGTTOU);
    if stop.thread_block().is_ok() {
        // If this fails, the read fails and reports the cause.
        // A process group outside of our PID namespace has the ID 0, which rustix cannot represent.
        let _ = unistd::tcsetpgrp(terminal, unistd::getpgrp());
        let _ = stop.thread_unblock();
    }
}
