//! Stops no process: that takes Linux's ptrace(2).

use std::io;
use std::time::Duration;

/// Processes that are stopped: none.
pub enum Frozen {}

impl Frozen {
    /// Stops nobody.
    ///
    /// # Errors
    /// Always.
    pub fn new(_pids: &[u32]) -> io::Result<Frozen> {
        Err(io::Error::other("boltfs can do that on Linux alone"))
    }

    /// How long they have been stopped.
    pub fn elapsed(&self) -> Duration {
        match *self {}
    }
}
