//! Verifies that all event loops are running before the mount is reported as ready.
//!
//! An event loop's thread may have failed to start, or to allocate its buffer. The remaining
//! threads would hide the failure until one of them is busy. So at startup no `statfs` request is
//! answered until every thread has received a `statfs` request.

use parking_lot::{Condvar, Mutex};
use std::collections::HashSet;
use std::sync::Arc;
use std::thread::{self, ThreadId};
use std::time::Duration;

/// A barrier that each event loop reaches with a `statfs` request.
pub struct ReadyBarrier {
    state: Mutex<State>,
    changed: Condvar,
}

struct State {
    /// Number of threads that must arrive.
    wanted: usize,
    present: HashSet<ThreadId>,
    /// The barrier is open.
    is_over: bool,
}

impl ReadyBarrier {
    /// Creates a barrier for this many threads.
    pub fn new(wanted: usize) -> Arc<ReadyBarrier> {
        let state = State {
            wanted,
            present: HashSet::new(),
            is_over: false,
        };
        Arc::new(ReadyBarrier {
            state: Mutex::new(state),
            changed: Condvar::new(),
        })
    }

    /// To be called before a `statfs` is answered.
    pub(super) fn answer(&self) {
        let mut state = self.state.lock();
        if state.is_over {
            return;
        }
        state.present.insert(thread::current().id());
        if state.is_complete() {
            state.is_over = true;
            self.changed.notify_all();
        }
        while !state.is_over {
            self.changed.wait(&mut state);
        }
    }

    /// Waits at most `patience` for all threads. Returns true if all have arrived.
    pub fn await_all(&self, patience: Duration) -> bool {
        let mut state = self.state.lock();
        if !state.is_complete() {
            self.changed.wait_for(&mut state, patience);
        }
        state.is_complete()
    }

    /// Opens the barrier, even if threads are missing.
    pub fn end(&self) {
        self.state.lock().is_over = true;
        self.changed.notify_all();
    }
}

impl State {
    fn is_complete(&self) -> bool {
        self.present.len() >= self.wanted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_thread_alone_does_not_answer_for_two() {
        let roll = ReadyBarrier::new(2);
        let answer = || {
            let roll = Arc::clone(&roll);
            thread::spawn(move || roll.answer())
        };
        let first = answer();
        assert!(!roll.await_all(Duration::from_millis(50)));
        assert!(!first.is_finished());
        let second = answer();
        assert!(roll.await_all(Duration::from_secs(60)));
        first.join().unwrap();
        second.join().unwrap();
    }

    #[test]
    fn nobody_waits_after_the_end() {
        let roll = ReadyBarrier::new(2);
        let waiting = {
            let roll = Arc::clone(&roll);
            thread::spawn(move || roll.answer())
        };
        while roll.state.lock().present.is_empty() {
            thread::yield_now();
        }
        roll.end();
        waiting.join().unwrap();
        roll.answer();
        assert!(!roll.await_all(Duration::ZERO));
    }
}
