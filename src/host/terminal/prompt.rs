//! Asks the user at a terminal before damage is committed.

use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, IsTerminal, Write};

use nix::unistd;

use crate::host::terminal::progress;
use crate::view::visible::visible;

const TERMINAL: &str = "/dev/tty";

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

/// Shows `damage`, and returns true if the user wants to commit it. No answer means no.
pub fn confirm_damage(damage: &str) -> bool {
    let Ok(mut terminal) = OpenOptions::new().read(true).write(true).open(TERMINAL) else {
        return false;
    };
    let _no_progress = progress::erase();
    let question = format!("boltfs: {}\nCommit anyway [y/N]? ", visible(damage));
    let mut answer = String::new();
    terminal.write_all(question.as_bytes()).is_ok()
        && BufReader::new(terminal).read_line(&mut answer).is_ok()
        && matches!(answer.trim().to_lowercase().as_str(), "y" | "yes")
}
