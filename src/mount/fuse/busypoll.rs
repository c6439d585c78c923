//! Busy polling for the next FUSE request.
//!
//! A program that makes or removes many files sends its next request as soon as the last one is
//! answered. Waking a thread for it costs more than answering it: some tens of microseconds on a
//! virtual processor that was idle. So after an answer a thread polls for the next request before
//! it sleeps, as `SO_BUSY_POLL` does for a socket. It polls about as long as a wake-up would take,
//! so no more than that is lost if nothing comes, and only while requests come that close to each
//! other. An idle mount uses no processor.
//!
//! Only one thread polls. If the others slept in their `read(2)` meanwhile, each request would wake
//! one in vain, at the caller's expense. So they are [parked](PARK_TIME) until a slow request
//! comes, or for a few milliseconds, in case a request turns out to be slow.

use parking_lot::{Condvar, Mutex};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::num::NonZero;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// How long a thread polls for the next request.
const POLL_TIME: Duration = Duration::from_micros(50);
/// If two requests were answered within this time, the next one is expected soon.
const BURST_GAP: Duration = Duration::from_micros(150);
/// The time for which the first idle thread is parked outside `read(2)`. The next thread is parked
/// eight times as long, and the last one sixteen times: the fewer threads take turns, the faster
/// they are. If a request takes long unexpectedly, the next request may have to wait this long.
const PARK_TIME: Duration = Duration::from_millis(5);

/// The state of busy polling, shared by the event loops.
pub struct BusyPoll {
    /// The FUSE device; `None` if polling would take the processor from the program that is to send
    /// the next request.
    device: Option<Arc<OwnedFd>>,
    start: Instant,
    /// When a request was answered last, in nanoseconds after `start`.
    last_answer_nanos: AtomicU64,
    /// A thread is polling.
    is_polling: AtomicBool,
    /// Number of threads that are parked.
    parked_threads: Mutex<usize>,
    unpark: Condvar,
}

impl BusyPoll {
    /// Polls `device`. If there is only one processor, or no device, a thread goes to sleep at
    /// once.
    pub fn new(device: Option<Arc<OwnedFd>>) -> BusyPoll {
        let processors = thread::available_parallelism().map_or(1, NonZero::get);
        BusyPoll {
            device: if processors > 1 { device } else { None },
            start: Instant::now(),
            last_answer_nanos: AtomicU64::default(),
            is_polling: AtomicBool::default(),
            parked_threads: Mutex::new(0),
            unpark: Condvar::new(),
        }
    }

    /// Wakes the threads that are parked. Must be called before a request that may take long.
    pub(super) fn wake_idle_threads(&self) {
        if *self.parked_threads.lock() > 0 {
            self.unpark.notify_all();
        }
    }

    /// Waits briefly for the next request. Must be called after each answer.
    pub(super) fn poll_for_next(&self) {
        let Some(device) = &self.device else {
            return;
        };
        let now = self.start.elapsed();
        let nanos = u64::try_from(now.as_nanos()).unwrap_or(u64::MAX);
        let previous_answer =
            Duration::from_nanos(self.last_answer_nanos.swap(nanos, Ordering::Relaxed));
        if now.saturating_sub(previous_answer) > BURST_GAP {
            return;
        }
        if self.is_polling.swap(true, Ordering::Acquire) {
            self.park(device, now);
            return;
        }
        let mut fds = [PollFd::new(device, PollFlags::IN)];
        // The end of the connection also ends the loop.
        while poll(&mut fds, Some(&Timespec::default())) == Ok(0) {
            if self.start.elapsed().saturating_sub(now) > POLL_TIME {
                break;
            }
        }
        self.is_polling.store(false, Ordering::Release);
    }

    /// Sleeps for a few milliseconds, or until it is woken. `since` is the time of this thread's
    /// last answer.
    fn park(&self, device: &OwnedFd, since: Duration) {
        let mut parked_threads = self.parked_threads.lock();
        let park_time = match *parked_threads {
            0 => PARK_TIME,
            1 => PARK_TIME * 8,
            _ => PARK_TIME * 16,
        };
        *parked_threads += 1;
        // An unmount waits for all threads, so check periodically whether the connection has ended.
        while self.unpark.wait_for(&mut parked_threads, PARK_TIME).timed_out()
            && self.start.elapsed().saturating_sub(since) < park_time
            && !has_ended(device)
        {}
        *parked_threads -= 1;
    }
}

/// Returns true if the kernel has ended the connection.
fn has_ended(device: &OwnedFd) -> bool {
    let mut fds = [PollFd::new(device, PollFlags::empty())];
    poll(&mut fds, Some(&Timespec::default())) != Ok(0)
}
