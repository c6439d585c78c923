//! The stand-in for `freeze` on systems without Linux's ptrace(2).

use std::io;
use std::time::Duration;

/// Paused processes; never constructed.
pub enum Frozen {}

impl Frozen {
    /// Fails.
    pub fn new(_pids: &[u32], _limit: Duration) -> io::Result<Frozen> {
        Err(io::Error::other("boltfs can do that only on Linux"))
    }

    /// Returns true if the time limit has ended the pause.
    pub fn has_expired(&self) -> bool {
        match *self {}
    }

    /// Returns how long the processes were paused.
    pub fn end(self) -> Duration {
        match self {}
    }
}
