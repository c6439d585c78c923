//! Decides whose turn it is to change what is staged.
//!
//! One edit at a time has the turn, and holds a lock for as long as it takes to append a record to
//! the journal. A long operation (a commit, a discard, the start of a journal: all that waits for a
//! disk) has the turn too, but holds no lock. It sets a mark that the others see.

use super::{Error, Result};
use crate::sync::{self, Condvar, Mutex, MutexGuard};
use std::cell::Cell;
use std::time::Duration;

/// How long a thread that answers requests waits for the turn of another edit.
const PATIENCE: Duration = Duration::from_millis(20);

thread_local! {
    /// This thread answers requests: see [`answering`].
    static ANSWERS: Cell<bool> = const { Cell::new(false) };
}

/// Runs `answer` on a thread that must not wait. An edit that would have to wait for a commit, a
/// discard, the start of a journal or an edit that reads from a slow disk returns [`Error::Busy`]
/// and changes nothing. The caller must repeat it on another thread.
///
/// This is for the threads that answer the kernel: there are few, and readers need them.
pub fn answering<T>(answer: impl FnOnce() -> T) -> T {
    struct Before(bool);
    impl Drop for Before {
        fn drop(&mut self) {
            ANSWERS.set(self.0);
        }
    }
    let _before = Before(ANSWERS.replace(true));
    answer()
}

/// Gives turns.
#[derive(Default)]
pub(super) struct EditLock {
    state: Mutex<EditLockState>,
    /// Signals the end of a long operation.
    over: Condvar,
}

/// What is known about turns.
#[derive(Default)]
pub(super) struct EditLockState {
    /// A long operation has the turn.
    long: bool,
    /// No more edits are taken.
    sealed: bool,
}

/// The turn of one edit.
pub(super) struct EditGuard<'a> {
    turns: &'a EditLock,
    state: MutexGuard<'a, EditLockState>,
}

/// The turn of a long operation.
pub(super) struct LongEditGuard<'a> {
    turns: &'a EditLock,
}

impl EditLock {
    /// Waits for the turn of an edit.
    ///
    /// # Errors
    /// [`Error::Sealed`]; [`Error::Busy`] on a thread that is [answering].
    pub fn take(&self) -> Result<EditGuard<'_>> {
        let turn = self.take_even_sealed()?;
        if turn.state.sealed {
            return Err(Error::Sealed);
        }
        Ok(turn)
    }

    /// Like [`take`](Self::take), even if no more edits are taken.
    ///
    /// # Errors
    /// [`Error::Busy`] on a thread that is [answering].
    pub fn take_even_sealed(&self) -> Result<EditGuard<'_>> {
        let mut state = if ANSWERS.get() {
            // The edit that has the turn may read pages from a slow disk.
            sync::lock_within(&self.state, PATIENCE).ok_or(Error::Busy)?
        } else {
            self.state.lock()
        };
        while state.long {
            if ANSWERS.get() {
                return Err(Error::Busy);
            }
            state = self.over.wait(state);
        }
        Ok(EditGuard { turns: self, state })
    }

    /// Waits for the turn of a long operation, even if no more edits are taken.
    pub fn take_long(&self) -> LongEditGuard<'_> {
        let mut state = self.state.lock();
        while state.long {
            state = self.over.wait(state);
        }
        state.long = true;
        LongEditGuard { turns: self }
    }

    /// As [`take_long`](Self::take_long).
    ///
    /// # Errors
    /// [`Error::Sealed`].
    pub fn take_long_unsealed(&self) -> Result<LongEditGuard<'_>> {
        let long = self.take_long();
        if self.is_sealed() {
            Err(Error::Sealed)
        } else {
            Ok(long)
        }
    }

    /// Refuses all edits from now on. With `wait`, nobody has the turn any more when this returns.
    pub fn seal(&self, wait: bool) {
        let mut state = self.state.lock();
        state.sealed = true;
        while wait && state.long {
            state = self.over.wait(state);
        }
    }

    /// Whether no more edits are taken.
    pub fn is_sealed(&self) -> bool {
        self.state.lock().sealed
    }
}

impl<'a> EditGuard<'a> {
    /// Runs a long step in the turn of this edit. Nobody else gets the turn in between.
    ///
    /// # Errors
    /// [`Error::Busy`] on a thread that is [answering], or that of `step`.
    pub fn while_long<T>(self, step: impl FnOnce() -> Result<T>) -> Result<(EditGuard<'a>, T)> {
        if ANSWERS.get() {
            return Err(Error::Busy);
        }
        let EditGuard { turns, mut state } = self;
        state.long = true;
        drop(state);
        let long = LongEditGuard { turns };
        let done = step()?;
        // The long turn becomes a short one without an end in between.
        std::mem::forget(long);
        let mut state = turns.state.lock();
        state.long = false;
        turns.over.notify_all();
        Ok((EditGuard { turns, state }, done))
    }
}

impl Drop for LongEditGuard<'_> {
    fn drop(&mut self) {
        self.turns.state.lock().long = false;
        self.turns.over.notify_all();
    }
}
