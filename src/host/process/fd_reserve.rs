//! Open files kept back for the end of a mount.
//!
//! A process may have few of them (`ulimit -n`), and journals, commands and whoever looks through
//! `/proc` can take the last. An unmount needs some: to talk to the command that asks for it, and
//! to find the mount and who uses it. So as many are held open, and let go of while a command is
//! answered.

use std::fs::File;
use std::io;

use parking_lot::Mutex;

/// What one unmount needs at a time: the connection, the mount, and a file of `/proc`.
const FILES: usize = 3;
/// What an edit needs: a journal and its map, and its folder for a moment.
const ROOM: usize = 4;

/// The files that are kept back.
pub struct Reserve(Mutex<State>);

#[derive(Default)]
struct State {
    files: Vec<File>,
    /// How many need them just now.
    lent: usize,
}

/// While this is there others can open the files that were kept back.
pub struct Lent<'a>(&'a Reserve);

impl Reserve {
    /// Keeps files back, and makes sure that a few more can be opened.
    ///
    /// # Errors
    /// There are not so many to be had.
    pub fn new() -> io::Result<Reserve> {
        let mut state = State::default();
        state.fill(FILES + ROOM)?;
        state.files.truncate(FILES);
        Ok(Reserve(Mutex::new(state)))
    }

    /// Lets go of them for a while.
    pub fn lend(&self) -> Lent<'_> {
        let mut state = self.0.lock();
        state.lent += 1;
        state.files.clear();
        Lent(self)
    }

    /// Lets go of them for good.
    pub fn release(&self) {
        std::mem::forget(self.lend());
    }
}

impl State {
    fn fill(&mut self, files: usize) -> io::Result<()> {
        while self.files.len() < files {
            self.files.push(File::open("/dev/null")?);
        }
        Ok(())
    }
}

impl Drop for Lent<'_> {
    fn drop(&mut self) {
        let mut state = self.0.0.lock();
        state.lent -= 1;
        if state.lent == 0 {
            // What cannot be had now may be there the next time.
            let _ = state.fill(FILES);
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
        assert_eq!(kept(), FILES);
        let (first, second) = (reserve.lend(), reserve.lend());
        assert_eq!(kept(), 0);
        drop(first);
        assert_eq!(kept(), 0);
        drop(second);
        assert_eq!(kept(), FILES);
        reserve.release();
        drop(reserve.lend());
        assert_eq!(kept(), 0);
    }
}
