//! The synchronization primitives of the file system. The `shuttle` feature replaces them with
//! the primitives of a test scheduler that explores thread interleavings.

use std::time::Duration;

#[cfg(not(feature = "shuttle"))]
pub(crate) use parking_lot::{Mutex, MutexGuard, RwLock, RwLockWriteGuard};

#[cfg(feature = "shuttle")]
pub(crate) use explored::{Mutex, MutexGuard, RwLock, RwLockWriteGuard};

/// Spins until `is_done` returns true or `timeout` elapses, and returns its last result. Meant for
/// waits that usually take microseconds.
#[cfg(not(feature = "shuttle"))]
pub(crate) fn wait_briefly(timeout: Duration, mut is_done: impl FnMut() -> bool) -> bool {
    // Reading the clock takes longer than the usual wait.
    if is_done() {
        return true;
    }
    let started = std::time::Instant::now();
    while !is_done() {
        if started.elapsed() > timeout {
            return false;
        }
        std::thread::yield_now();
    }
    true
}

#[cfg(feature = "shuttle")]
pub(crate) fn wait_briefly(_timeout: Duration, mut is_done: impl FnMut() -> bool) -> bool {
    is_done() || {
        shuttle::thread::yield_now();
        is_done()
    }
}

/// Locks `mutex`, or returns `None` after `timeout`.
#[cfg(not(feature = "shuttle"))]
pub(crate) fn lock_within<T>(mutex: &Mutex<T>, timeout: Duration) -> Option<MutexGuard<'_, T>> {
    mutex.try_lock_for(timeout)
}

#[cfg(feature = "shuttle")]
pub(crate) fn lock_within<T>(mutex: &Mutex<T>, _timeout: Duration) -> Option<MutexGuard<'_, T>> {
    mutex.try_lock()
}

/// A condition variable for a [`Mutex`].
#[derive(Default)]
pub(crate) struct Condvar {
    #[cfg(not(feature = "shuttle"))]
    inner: parking_lot::Condvar,
    #[cfg(feature = "shuttle")]
    inner: shuttle::sync::Condvar,
}

impl Condvar {
    /// Releases `guard`, and takes the lock again when another thread [notifies](Self::notify_all).
    #[cfg(not(feature = "shuttle"))]
    pub fn wait<'a, T>(&self, mut guard: MutexGuard<'a, T>) -> MutexGuard<'a, T> {
        self.inner.wait(&mut guard);
        guard
    }

    #[cfg(feature = "shuttle")]
    pub fn wait<'a, T>(&self, guard: MutexGuard<'a, T>) -> MutexGuard<'a, T> {
        let guard = self.inner.wait(guard);
        guard.unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    /// Wakes all waiting threads.
    pub fn notify_all(&self) {
        self.inner.notify_all();
    }
}

/// Adapts shuttle's locks, which have the std interface, to the parking_lot interface.
#[cfg(feature = "shuttle")]
mod explored {
    use shuttle::sync;
    use std::sync::PoisonError;

    use sync::RwLockReadGuard;
    pub(crate) use sync::{MutexGuard, RwLockWriteGuard};

    #[derive(Debug)]
    pub(crate) struct Mutex<T>(sync::Mutex<T>);

    impl<T> Mutex<T> {
        pub fn new(value: T) -> Mutex<T> {
            Mutex(sync::Mutex::new(value))
        }

        pub fn lock(&self) -> MutexGuard<'_, T> {
            self.0.lock().unwrap_or_else(PoisonError::into_inner)
        }

        pub fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
            self.0.try_lock().ok()
        }
    }

    impl<T: Default> Default for Mutex<T> {
        fn default() -> Mutex<T> {
            Mutex::new(T::default())
        }
    }

    #[derive(Debug)]
    pub(crate) struct RwLock<T>(sync::RwLock<T>);

    impl<T> RwLock<T> {
        pub fn read(&self) -> RwLockReadGuard<'_, T> {
            self.0.read().unwrap_or_else(PoisonError::into_inner)
        }

        pub fn write(&self) -> RwLockWriteGuard<'_, T> {
            self.0.write().unwrap_or_else(PoisonError::into_inner)
        }
    }

    impl<T: Default> Default for RwLock<T> {
        fn default() -> RwLock<T> {
            RwLock(sync::RwLock::new(T::default()))
        }
    }
}
