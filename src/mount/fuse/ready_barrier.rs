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
    expected: usize,
    arrived: HashSet<ThreadId>,
    /// The barrier is open.
    is_open: bool,
}

impl ReadyBarrier {
    /// Creates a barrier for this many threads.
    pub fn new(expected: usize) -> Arc<ReadyBarrier> {
        let state = State { expected, arrived: HashSet::new(), is_open: false };
        Arc::new(ReadyBarrier { state: Mutex::new(state), changed: Condvar::new() })
    }

    /// Blocks until the barrier is open. Must be called before a `statfs` is answered.
    pub(super) fn arrive(&self) {
        let mut state = self.state.lock();
        if state.is_open {
            return;
        }
        state.arrived.insert(thread::current().id());
        if state.is_complete() {
            state.is_open = true;
            self.changed.notify_all();
        }
        while !state.is_open {
            self.changed.wait(&mut state);
        }
    }

    /// Waits at most `timeout` for all threads. Returns true if all have arrived.
    pub fn await_all(&self, timeout: Duration) -> bool {
        let mut state = self.state.lock();
        if !state.is_complete() {
            self.changed.wait_for(&mut state, timeout);
        }
        state.is_complete()
    }

    /// Opens the barrier, even if threads are missing.
    pub fn end(&self) {
        self.state.lock().is_open = true;
        self.changed.notify_all();
    }
}

impl State {
    fn is_complete(&self) -> bool {
        self.arrived.len() >= self.expected
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    #[test]
    fn the_barrier_waits_for_all_threads() {
        let barrier = ReadyBarrier::new(2);
        let arrive = || {
            let barrier = Arc::clone(&barrier);
            thread::spawn(move || barrier.arrive())
        };
        let first = arrive();
        assert!(!barrier.await_all(Duration::from_millis(50)));
        assert!(!first.is_finished());
        let second = arrive();
        assert!(barrier.await_all(Duration::from_secs(60)));
        first.join().unwrap();
        second.join().unwrap();
    }

    #[test]
    fn nobody_waits_after_the_end() {
        let barrier = ReadyBarrier::new(2);
        let waiting = {
            let barrier = Arc::clone(&barrier);
            thread::spawn(move || barrier.arrive())
        };
        let deadline = Instant::now() + Duration::from_secs(60);
        while barrier.state.lock().arrived.is_empty() {
            assert!(Instant::now() < deadline, "the thread did not arrive");
            thread::yield_now();
        }
        barrier.end();
        waiting.join().unwrap();
        barrier.arrive();
        assert!(!barrier.await_all(Duration::ZERO));
    }
}
