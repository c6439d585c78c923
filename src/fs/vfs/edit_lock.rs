//! The edit lock, which serializes changes to the staged tree.
//!
//! An ordinary edit holds the mutex for as long as it takes to append a record to the journal. A
//! long operation (a commit, a discard, the start of a journal: anything that waits for a disk)
//! holds the edit lock without holding the mutex, by setting a flag that other threads check.

use std::cell::Cell;
use std::time::Duration;

use super::{Error, Result};
use crate::host::sync::{self, Condvar, Mutex, MutexGuard};

/// How long a FUSE worker waits for another edit to release the lock.
const MAX_WAIT: Duration = Duration::from_millis(20);

thread_local! {
    /// True on a thread that must not block: see [`without_blocking`].
    static NON_BLOCKING: Cell<bool> = const { Cell::new(false) };
}

/// Runs `operation` without blocking. An edit that would have to wait for a commit, a
/// discard, the start of a journal or an edit that reads from a slow disk returns [`Error::Busy`]
/// and changes nothing. The caller must repeat it on another thread.
///
/// This is for the FUSE worker threads: there are few, and readers need them.
pub fn without_blocking<T>(operation: impl FnOnce() -> T) -> T {
    struct Restore(bool);
    impl Drop for Restore {
        fn drop(&mut self) {
            NON_BLOCKING.set(self.0);
        }
    }
    let _restore = Restore(NON_BLOCKING.replace(true));
    operation()
}

/// The lock that an edit, a commit or a discard holds.
#[derive(Default)]
pub(super) struct EditLock {
    state: Mutex<EditLockState>,
    /// Signals the end of a long operation.
    long_operation_ended: Condvar,
}

/// The flags that the mutex protects.
#[derive(Default)]
pub(super) struct EditLockState {
    /// A long operation holds the edit lock.
    in_long_operation: bool,
    /// No more edits are accepted.
    edits_stopped: bool,
}

/// The edit lock, held by one edit.
pub(super) struct EditGuard<'a> {
    edit_lock: &'a EditLock,
    state: MutexGuard<'a, EditLockState>,
}

/// The edit lock, held by a long operation.
pub(super) struct LongEditGuard<'a> {
    edit_lock: &'a EditLock,
}

impl EditLock {
    /// Acquires the lock for an edit.
    ///
    /// # Errors
    /// [`Error::EditsStopped`]; [`Error::Busy`] on a thread that
    /// [must not block](without_blocking).
    pub fn take(&self) -> Result<EditGuard<'_>> {
        let guard = self.take_even_if_stopped()?;
        if guard.state.edits_stopped {
            return Err(Error::EditsStopped);
        }
        Ok(guard)
    }

    /// Like [`take`](Self::take), even if edits are stopped.
    ///
    /// # Errors
    /// [`Error::Busy`] on a thread that
    /// [must not block](without_blocking).
    pub fn take_even_if_stopped(&self) -> Result<EditGuard<'_>> {
        let mut state = if NON_BLOCKING.get() {
            // The current holder may be reading pages from a slow disk.
            sync::lock_within(&self.state, MAX_WAIT).ok_or(Error::Busy)?
        } else {
            self.state.lock()
        };
        while state.in_long_operation {
            if NON_BLOCKING.get() {
                return Err(Error::Busy);
            }
            state = self.long_operation_ended.wait(state);
        }
        Ok(EditGuard {
            edit_lock: self,
            state,
        })
    }

    /// Acquires the lock for a long operation, even if edits are stopped.
    pub fn take_long(&self) -> LongEditGuard<'_> {
        let mut state = self.state.lock();
        while state.in_long_operation {
            state = self.long_operation_ended.wait(state);
        }
        state.in_long_operation = true;
        LongEditGuard { edit_lock: self }
    }

    /// Like [`take_long`](Self::take_long), but fails if edits are stopped.
    ///
    /// # Errors
    /// [`Error::EditsStopped`].
    pub fn take_long_unless_stopped(&self) -> Result<LongEditGuard<'_>> {
        let guard = self.take_long();
        if self.are_edits_stopped() {
            Err(Error::EditsStopped)
        } else {
            Ok(guard)
        }
    }

    /// Refuses all edits from now on. A long operation may still hold the lock.
    pub fn stop_edits(&self) {
        self.state.lock().edits_stopped = true;
    }

    /// Refuses all edits from now on, and waits until the lock is free.
    pub fn stop_edits_and_wait(&self) {
        let mut state = self.state.lock();
        state.edits_stopped = true;
        while state.in_long_operation {
            state = self.long_operation_ended.wait(state);
        }
    }

    /// Returns true if no more edits are accepted.
    pub fn are_edits_stopped(&self) -> bool {
        self.state.lock().edits_stopped
    }
}

impl<'a> EditGuard<'a> {
    /// Runs a slow step with the mutex released. The edit lock stays held throughout.
    ///
    /// # Errors
    /// [`Error::Busy`] on a thread that
    /// [must not block](without_blocking), or the error of `step`.
    pub fn run_slow_step<T>(self, step: impl FnOnce() -> Result<T>) -> Result<(EditGuard<'a>, T)> {
        if NON_BLOCKING.get() {
            return Err(Error::Busy);
        }
        let EditGuard {
            edit_lock,
            mut state,
        } = self;
        state.in_long_operation = true;
        drop(state);
        let long_guard = LongEditGuard { edit_lock };
        let output = step()?;
        // Convert the long guard back without releasing the edit lock.
        std::mem::forget(long_guard);
        let mut state = edit_lock.state.lock();
        state.in_long_operation = false;
        edit_lock.long_operation_ended.notify_all();
        Ok((EditGuard { edit_lock, state }, output))
    }
}

impl Drop for LongEditGuard<'_> {
    fn drop(&mut self) {
        self.edit_lock.state.lock().in_long_operation = false;
        self.edit_lock.long_operation_ended.notify_all();
    }
}
