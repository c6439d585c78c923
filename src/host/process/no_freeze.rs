//! The stand-in for `freeze` on systems without Linux's ptrace(2).

use std::io;
use std::time::Duration;

/// Paused processes; never constructed.
pub enum Frozen {}

impl Frozen {
    /// Fails.
    ///
    /// # Errors
    /// Always.
    pub fn new(_pids: &[u32]) -> io::Result<Frozen> {
        Err(io::Error::other("boltfs can do that only on Linux"))
    }

    /// Returns how long the processes have been paused.
    pub fn elapsed(&self) -> Duration {
        match *self {}
    }
}
