//! File descriptors that are reserved for the unmount.
//!
//! A process may have few descriptors (`ulimit -n`), and journals, commands and searches in `/proc`
//! can use up the last. An unmount needs some: for the control connection, and to find the mount
//! and its users. So that many are held open, and closed while a command is answered.

use std::fs::File;
use std::io;

use parking_lot::Mutex;

/// Descriptors that one unmount needs at a time: the connection, the mount, and a file in `/proc`.
const UNMOUNT_FDS: usize = 3;
/// Descriptors that an edit needs: a journal, its map, and briefly its directory.
const EDIT_FDS: usize = 4;

/// The reserved descriptors.
pub struct Reserve(Mutex<State>);

#[derive(Default)]
struct State {
    files: Vec<File>,
    /// Number of current borrowers.
    borrowers: usize,
}

/// A guard during which the reserved descriptors are free for other uses.
pub struct Lent<'a> {
    reserve: &'a Reserve,
}

impl Reserve {
    /// Reserves the descriptors, and verifies that a few more can be opened.
    pub fn new() -> io::Result<Reserve> {
        let mut state = State::default();
        state.fill(UNMOUNT_FDS + EDIT_FDS)?;
        state.files.truncate(UNMOUNT_FDS);
        Ok(Reserve(Mutex::new(state)))
    }

    /// Frees the descriptors until the guard is dropped.
    pub fn lend(&self) -> Lent<'_> {
        let mut state = self.0.lock();
        state.borrowers += 1;
        state.files.clear();
        Lent { reserve: self }
    }

    /// Frees the descriptors permanently.
    pub fn release(&self) {
        std::mem::forget(self.lend());
    }
}

impl State {
    fn fill(&mut self, count: usize) -> io::Result<()> {
        while self.files.len() < count {
            self.files.push(File::open("/dev/null")?);
        }
        Ok(())
    }
}

impl Drop for Lent<'_> {
    fn drop(&mut self) {
        let mut state = self.reserve.0.lock();
        state.borrowers -= 1;
        if state.borrowers == 0 {
            // If the reserve cannot be refilled now, the next attempt may succeed.
            let _ = state.fill(UNMOUNT_FDS);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_kept_back_again_when_nobody_needs_them() {
        let reserve = Reserve::new().unwrap();
        let kept = || reserve.0.lock().files.len();
        assert_eq!(kept(), UNMOUNT_FDS);
        let first = reserve.lend();
        let second = reserve.lend();
        assert_eq!(kept(), 0);
        drop(first);
        assert_eq!(kept(), 0);
        drop(second);
        assert_eq!(kept(), UNMOUNT_FDS);
        reserve.release();
        drop(reserve.lend());
        assert_eq!(kept(), 0);
    }
}
