//! Notes when requests for edits arrive, so that the end of a mount can tell unfinished work.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::host::process::signals::Arrivals;

/// The recent requests for edits.
pub struct EditActivity {
    /// The signals that end the mount; `None` if they go to its command.
    signals: Option<Arc<Arrivals>>,
    is_recent: AtomicBool,
    is_after_signal: AtomicBool,
}

impl EditActivity {
    /// Starts without any edit.
    pub fn new(signals: Option<Arc<Arrivals>>) -> EditActivity {
        EditActivity {
            signals,
            is_recent: AtomicBool::new(false),
            is_after_signal: AtomicBool::new(false),
        }
    }

    /// Notes a request for an edit, before it is answered.
    pub(super) fn note(&self) {
        self.is_recent.store(true, Ordering::Relaxed);
        // Only the request itself can tell: the thread that handles the signal may run much later.
        if self.signals.as_ref().is_some_and(|signals| signals.has_any()) {
            self.is_after_signal.store(true, Ordering::Relaxed);
        }
    }

    /// Starts a new period for [`Self::is_recent`].
    pub fn forget_recent(&self) {
        self.is_recent.store(false, Ordering::Relaxed);
    }

    /// Returns true if an edit has arrived since [`Self::forget_recent`].
    pub fn is_recent(&self) -> bool {
        self.is_recent.load(Ordering::Relaxed)
    }

    /// Returns true if an edit has arrived after a signal that ends the mount.
    pub fn is_after_signal(&self) -> bool {
        self.is_after_signal.load(Ordering::Relaxed)
    }
}
