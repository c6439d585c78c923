//! Busy polling for the next FUSE request.
//!
//! A program that makes or removes many files sends its next request as soon as the last one is
//! answered. Waking a thread for it costs more than answering it: some tens of microseconds on a
//! virtual processor that was idle. So after an answer a thread polls for the next request before
//! it sleeps, as `SO_BUSY_POLL` does for a socket. It polls about as long as a wake-up would take,
//! so no more than that is lost if nothing comes, and only while requests come that close to each
//! other. An idle mount uses no processor.
//!
//! On a loaded machine, the program waits for a processor, and polls are fruitless. The polling
//! then [pauses](Backoff).
//!
//! Only one thread polls. If the others slept in their `read(2)` meanwhile, each request would wake
//! one in vain, at the caller's expense. So they are [parked](PARK_TIME) until a slow request
//! comes, or for a few milliseconds, in case a request turns out to be slow.

use parking_lot::{Condvar, Mutex};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::num::NonZero;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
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

/// Decides after which answers to poll.
#[derive(Default)]
struct Backoff {
    /// The excess of fruitless polls over successful ones, since the last pause.
    misses: u32,
    /// The number of answers until the next poll.
    pause: u32,
}

impl Backoff {
    /// The misses that start a pause. On an idle machine too, one step of a loop can be slow.
    const MAX_MISSES: u32 = 8;
    /// The length of a pause, in answers.
    const PAUSE: u32 = 256;

    /// Counts an answer. Returns true if a poll is to follow it.
    fn allows_poll(&mut self) -> bool {
        let is_over = self.pause == 0;
        self.pause = self.pause.saturating_sub(1);
        is_over
    }

    fn record_success(&mut self) {
        self.misses = self.misses.saturating_sub(1);
    }

    fn record_failure(&mut self) {
        self.misses += 1;
        if self.misses == Self::MAX_MISSES {
            *self = Backoff { misses: 0, pause: Self::PAUSE };
        }
    }
}

/// The state of busy polling, shared by the event loops.
pub struct BusyPoll {
    /// The FUSE device; `None` if polling would take the processor from the program that is to send
    /// the next request.
    device: Option<Arc<OwnedFd>>,
    start: Instant,
    /// When a request was answered last, in nanoseconds after `start`.
    last_answer_nanos: AtomicU64,
    /// Held by the thread that polls. No thread waits for this lock.
    backoff: Mutex<Backoff>,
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
            backoff: Mutex::default(),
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
        let Some(mut backoff) = self.backoff.try_lock() else {
            return self.park(device, now);
        };
        let mut fds = [PollFd::new(device, PollFlags::IN)];
        // The end of the connection counts as a request.
        let mut has_request = || poll(&mut fds, Some(&Timespec::default())) != Ok(0);
        // A request that is waiting already says nothing about the use of polling.
        if !backoff.allows_poll() || has_request() {
            return;
        }
        while self.start.elapsed().saturating_sub(now) <= POLL_TIME {
            if has_request() {
                return backoff.record_success();
            }
        }
        backoff.record_failure();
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts the polls after 10,000 answers. `is_prompt` says after which a request follows in time.
    fn count_polls(backoff: &mut Backoff, is_prompt: impl Fn(u32) -> bool) -> u32 {
        let mut polls = 0;
        for answer in 0..10_000 {
            if backoff.allows_poll() {
                polls += 1;
                if is_prompt(answer) { backoff.record_success() } else { backoff.record_failure() }
            }
        }
        polls
    }

    #[test]
    fn polling_pauses_under_load_and_resumes_afterwards() {
        for period in 2..20 {
            let mut backoff = Backoff::default();
            let when_idle = |answer| answer % period > 0;
            assert_eq!(count_polls(&mut backoff, when_idle), 10_000, "period {period}");
            assert!(count_polls(&mut backoff, |_| false) < 500);
            assert!(count_polls(&mut backoff, when_idle) > 9_500, "period {period}");
        }
    }
}
