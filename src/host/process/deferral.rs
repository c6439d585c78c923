//! Defers a terminating signal from the moment at which a commit can no longer be cancelled, until
//! the command has saved its undo record and printed its report.

use std::sync::OnceLock;
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{SigSet, Signal, raise};
use parking_lot::Mutex;

use super::procfs;
use super::signals::TERMINATING_SIGNALS;
use crate::host::terminal::printer::say;

/// The time in which a further signal is the same request: `timeout` signals the process, and then
/// its group.
const ECHO: Duration = Duration::from_millis(100);

#[derive(Clone, Copy)]
enum State {
    /// A signal ends the process at once.
    Cancellable,
    Committing,
    Deferred {
        signal: Signal,
        since: Instant,
    },
}

static STATE: Mutex<State> = Mutex::new(State::Cancellable);
/// The signals that [`prepare`] has taken over.
static SIGNALS: OnceLock<SigSet> = OnceLock::new();

/// Takes over the terminating signals, unless the command already waits for them. They keep their
/// effect until [`begin`]. No other thread may be running that has not blocked them.
pub fn prepare() {
    let Ok(blocked) = SigSet::thread_get_mask() else {
        return;
    };
    let mut free = TERMINATING_SIGNALS.to_vec();
    free.retain(|&signal| !blocked.contains(signal));
    let signals: SigSet = free.iter().copied().collect();
    if free.is_empty() || signals.thread_block().is_err() {
        return;
    }
    let listen = move || {
        while let Ok(signal) = signals.wait() {
            handle(signal);
        }
    };
    if thread::Builder::new().name("deferral".to_owned()).spawn(listen).is_err() {
        let _ = signals.thread_unblock();
    } else {
        SIGNALS.get_or_init(|| signals);
    }
}

/// Marks the moment from which a first signal waits for [`end`].
pub fn begin() {
    let mut state = STATE.lock();
    if let State::Cancellable = *state {
        deliver_pending();
        *state = State::Committing;
    }
}

/// Lets a deferred signal end the process, so that a calling script stops too.
pub fn end() {
    if let State::Deferred { signal, .. } = *STATE.lock() {
        deliver(signal);
    }
    deliver_pending();
}

/// Delivers the signals that the listener has not taken yet, and those that were sent to this thread.
fn deliver_pending() {
    if let Some(signals) = SIGNALS.get() {
        let _ = signals.thread_unblock().and_then(|()| signals.thread_block());
    }
}

fn handle(signal: Signal) {
    // Linux queues a blocked signal even if it is ignored.
    if procfs::has_signal("self", procfs::IGNORED, signal as i32) {
        return;
    }
    // The lock keeps a commit from passing `begin` while the process dies.
    let mut state = STATE.lock();
    match *state {
        State::Committing => {
            *state = State::Deferred { signal, since: Instant::now() };
            drop(state);
            say("the commit can no longer be cancelled; finishing it");
        }
        // A terminal that is closed sends SIGHUP several times.
        State::Deferred { since, .. } if signal == Signal::SIGHUP || since.elapsed() < ECHO => {}
        State::Cancellable | State::Deferred { .. } => deliver(signal),
    }
}

/// Gives `signal` its usual effect. Returns only if the process ignores it, as under `nohup`.
fn deliver(signal: Signal) {
    let set = SigSet::from(signal);
    let _ = set.thread_unblock().and_then(|()| raise(signal));
    let _ = set.thread_block();
}
