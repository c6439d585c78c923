//! Reports the end of the FUSE connection at the earliest moment.
//!
//! fuser reports it only after all event loops have exited, which can take milliseconds. A thread
//! that polled the connection would be woken by every request. But an event loop exits as soon as it
//! reads the end, and its thread-local values are dropped then.

use std::cell::OnceCell;
use std::sync::{Arc, Once, OnceLock};

/// An action that runs once, when the first event loop exits.
pub struct ConnectionEnd {
    action: OnceLock<Box<dyn Fn() + Send + Sync>>,
    once: Once,
}

struct RunOnDrop(Arc<ConnectionEnd>);

impl Drop for RunOnDrop {
    fn drop(&mut self) {
        self.0.run();
    }
}

thread_local! {
    static AT_EXIT: OnceCell<RunOnDrop> = const { OnceCell::new() };
}

impl ConnectionEnd {
    /// Creates the hook, without an action.
    pub fn new() -> Arc<ConnectionEnd> {
        Arc::new(ConnectionEnd { action: OnceLock::new(), once: Once::new() })
    }

    /// Sets the action. Only the first call counts.
    pub fn set_action(&self, action: impl Fn() + Send + Sync + 'static) {
        let _ = self.action.set(Box::new(action));
    }

    /// Runs the action, or waits until another thread has run it.
    pub fn run(&self) {
        if let Some(action) = self.action.get() {
            self.once.call_once(action);
        }
    }

    /// Lets the exit of the calling event loop run the action.
    pub(super) fn watch_this_thread(self: &Arc<Self>) {
        AT_EXIT.with(|at_exit| {
            at_exit.get_or_init(|| RunOnDrop(Arc::clone(self)));
        });
    }
}
