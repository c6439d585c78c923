//! Decides whether to commit, discard or keep the edits when the command of a mount exits, or
//! the user ends a mount in the foreground.

use std::fs::OpenOptions;
use std::io::{BufRead, BufReader, Write};
use std::os::fd::AsFd;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, TryRecvError};
use std::thread;
use std::time::Duration;

use nix::sys::signal::{SigSet, Signal};
use os_display::Quotable;

use crate::host::process::command::Exit;
use crate::mount::watch::Event;
use crate::store::commit::finish::{self, FinalAction};
use crate::store::commit::policy::CommitPolicy;
use crate::store::open_store::Store;
use crate::view::visible::visible;

/// Interval at which the prompt checks for an answer.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Chooses the action from the command's exit status. After a failure, prompts the user if
/// `can_ask` (standard input is a terminal). Returns `None` for an ordinary commit.
pub fn decide(
    exit: Exit,
    can_ask: bool,
    store: &Store,
    event_rx: &Receiver<Event>,
) -> Option<FinalAction> {
    if exit.hung_up {
        return Some(FinalAction::Keep);
    }
    if exit.status == 0 {
        return None;
    }
    if !can_ask || store.staged_count() == Some(0) {
        return Some(FinalAction::CommandFailed);
    }
    let target = store.target().maybe_quote();
    let pending = match store.staged_count() {
        Some(1) => format!("1 change to {target} is pending"),
        Some(n) => format!("{n} changes to {target} are pending"),
        None => format!("changes to {target} are pending"),
    };
    let mut situation = format!(
        "the command ended with exit status {}, and {pending}: {}.",
        exit.status,
        finish::list_pending(store)
    );
    if let Some(damage) = store.damage_to_confirm_at_end() {
        situation.push_str(&format!("\n{damage}"));
    }
    Some(prompt_for_action(
        &situation,
        FinalAction::CommandFailed,
        event_rx,
    ))
}

/// Prompts the user if the edits have damage warnings. Returns `None` for an ordinary commit.
pub fn confirm_damage(store: &Store, event_rx: &Receiver<Event>) -> Option<FinalAction> {
    let damage = store.damage_to_confirm_at_end()?;
    Some(prompt_for_action(&damage, FinalAction::Declined, event_rx))
}

/// Describes the `situation` on the terminal, and prompts. Returns `on_discard` if the user
/// chooses to discard. Without an answer the edits are kept.
fn prompt_for_action(
    situation: &str,
    on_discard: FinalAction,
    event_rx: &Receiver<Event>,
) -> FinalAction {
    let Ok(terminal) = OpenOptions::new().read(true).write(true).open("/dev/tty") else {
        return FinalAction::Keep;
    };
    take_terminal(&terminal);
    let question = format!(
        "boltfs: {}\nCommit [c], discard [d], or keep the edits in the journal for later [k]? ",
        visible(situation)
    );
    let (sender, answers) = mpsc::channel();
    let read_answer = move || {
        let mut lines = BufReader::new(&terminal).lines();
        while (&terminal).write_all(question.as_bytes()).is_ok() {
            let action = match lines.next().and_then(Result::ok).as_deref().map(str::trim) {
                Some("c" | "C" | "commit") => FinalAction::Commit(CommitPolicy::default()),
                Some("d" | "D" | "discard") => on_discard,
                Some("k" | "K" | "keep") | None => FinalAction::Keep,
                Some(_) => continue,
            };
            let _ = sender.send(action);
            return;
        }
    };
    if thread::Builder::new().spawn(read_answer).is_err() {
        return FinalAction::Keep;
    }
    loop {
        match answers.try_recv() {
            Ok(action) => return action,
            Err(TryRecvError::Disconnected) => return FinalAction::Keep,
            Err(TryRecvError::Empty) => {}
        }
        match event_rx.recv_timeout(POLL_INTERVAL) {
            Ok(Event::Signal(_)) => return FinalAction::Keep,
            Ok(_) | Err(RecvTimeoutError::Timeout) => {}
            // No more events, but the answer may still come.
            Err(RecvTimeoutError::Disconnected) => thread::sleep(POLL_INTERVAL),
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
        let _ = nix::unistd::tcsetpgrp(terminal, nix::unistd::getpgrp());
        let _ = stop.thread_unblock();
    }
}
