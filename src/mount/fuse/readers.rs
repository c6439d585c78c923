//! Keeps threads free for requests that need no disk.
//!
//! A reader may wait for a disk, for half a minute if that disk fails. So readers do not get all
//! event loops: one is left for an edit, which may read pages too, and one for requests that need
//! no disk. Further readers get a thread of their own.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use parking_lot::Mutex;

use super::EVENT_LOOPS;
use super::panics::guarded;
use crate::fs::vfs::Vfs;

/// The most readers that the event loops serve at the same time.
const MAX_INLINE_READERS: usize = EVENT_LOOPS - 2;

/// Number of readers that are being served now.
#[derive(Default)]
pub(super) struct Readers(AtomicUsize);

/// A reader's slot, released on drop.
struct Slot<'a>(&'a AtomicUsize);

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Readers {
    /// Answers a reader, here or on a thread of its own.
    pub fn answer(&self, vfs: &Arc<Vfs>, answer: impl FnOnce(&Vfs) + Send + 'static) {
        let other_readers = self.0.fetch_add(1, Ordering::Relaxed);
        let _slot = Slot(&self.0);
        if other_readers < MAX_INLINE_READERS {
            return answer(vfs);
        }
        // Shared, so that the closure is not lost if the thread cannot be started.
        let answer = Arc::new(Mutex::new(Some(answer)));
        let on_own_thread = {
            let answer = Arc::clone(&answer);
            let vfs = Arc::clone(vfs);
            move || {
                if let Some(answer) = answer.lock().take() {
                    guarded(&vfs, || answer(&vfs));
                }
            }
        };
        // If no thread can be started, the reader is served here after all.
        if thread::Builder::new().spawn(on_own_thread).is_err()
            && let Some(answer) = answer.lock().take()
        {
            answer(vfs);
        }
    }
}
