//! The signals that end a mount: they are blocked in every thread and waited for in one, so that
//! none of them interrupts a commit.

use std::ffi::CStr;
use std::io;
use std::sync::Arc;
#[cfg(mounts)]
use std::sync::atomic::{AtomicBool, Ordering};

// rustix has neither signal masks nor sigwait(3).
use nix::sys::signal::{SigSet, Signal};
#[cfg(mounts)]
use nix::sys::signalfd::{SfdFlags, SignalFd};
use parking_lot::Mutex;
#[cfg(mounts)]
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::{limits, procfs};
use crate::host::terminal::logging;

/// The signals that end a mount.
pub(super) const TERMINATING_SIGNALS: [Signal; 4] =
    [Signal::SIGINT, Signal::SIGQUIT, Signal::SIGTERM, Signal::SIGHUP];

/// The name of the thread that waits for them.
const WAITING_THREAD: &str = "signals";
/// The name of that thread once a signal ends the mount.
const ENDING_THREAD: &CStr = c"ending";

/// Proof that the terminating signals are blocked.
#[derive(Debug, Clone, Copy)]
pub struct Blocked(SigSet);

/// Blocks the terminating signals in this thread and in those that it starts. Must be called before
/// any thread is started and before mounting; a signal stays pending until [`Blocked::wait_each`].
///
/// A SIGHUP that is ignored, as under `nohup`, stays ignored. An ignored SIGINT or SIGQUIT is no
/// wish of the user: `sh` ignores them in every background job.
pub fn block() -> nix::Result<Blocked> {
    let mut set: SigSet = TERMINATING_SIGNALS.into_iter().collect();
    // Linux queues a blocked signal even if it is ignored.
    if procfs::has_signal("self", procfs::IGNORED, Signal::SIGHUP as i32) {
        set.remove(Signal::SIGHUP);
    }
    set.thread_block()?;
    Ok(Blocked(set))
}

/// Shows other processes that a signal is ending this mount. Must be the first action of the
/// callback of [`Arrivals::wait_each`].
#[cfg(mounts)]
pub fn announce_end() {
    let _ = rustix::thread::set_name(ENDING_THREAD);
}

/// Returns true if a signal is ending the mount of the boltfs process `pid`.
///
/// This holds from the return of kill(2) on, and for any user: first the signal is pending, then
/// the waiting thread is awake, and then that thread has its other name. The tests follow that order.
pub fn is_ending_mount(pid: u32) -> bool {
    let is_pending = |&signal: &Signal| procfs::has_signal(pid, procfs::PENDING, signal as i32);
    TERMINATING_SIGNALS.iter().any(is_pending)
        || procfs::threads(pid).any(|(name, state)| {
            name.as_bytes() == ENDING_THREAD.to_bytes()
                || (name == WAITING_THREAD && matches!(state, 'R' | 'D'))
        })
}

/// Turns SIGXFSZ (`ulimit -f`) into a write error, and raises the limit of open files. Must be
/// called before anything is written.
pub fn survive_limits() {
    if let Err(e) = SigSet::from(Signal::SIGXFSZ).thread_block() {
        logging::warn(format!("cannot block SIGXFSZ: {}", e.desc()));
    }
    limits::raise_open_files();
}

impl Blocked {
    /// Calls `on_signal` for each signal, on a thread of its own.
    pub fn wait_each(self, on_signal: impl Fn(Signal) + Send + 'static) -> io::Result<()> {
        std::thread::Builder::new().name(WAITING_THREAD.to_owned()).spawn(move || {
            while let Ok(signal) = self.0.wait() {
                on_signal(signal);
            }
        })?;
        Ok(())
    }
}

/// The terminating signals of a mount. Any thread can tell whether one has arrived, from the return
/// of kill(2) on: a signal stays pending until `has_any` is set.
#[cfg(mounts)]
pub struct Arrivals {
    pending: SignalFd,
    has_any: AtomicBool,
}

#[cfg(mounts)]
impl Arrivals {
    /// Starts to watch the `blocked` signals.
    pub fn of(blocked: Blocked) -> io::Result<Arc<Arrivals>> {
        let pending = SignalFd::with_flags(&blocked.0, SfdFlags::SFD_CLOEXEC)?;
        Ok(Arc::new(Arrivals { pending, has_any: AtomicBool::new(false) }))
    }

    /// Returns true if a signal was sent, whether or not it was handled.
    pub fn has_any(&self) -> bool {
        self.is_pending(Some(&Timespec::default())) || self.has_any.load(Ordering::SeqCst)
    }

    fn is_pending(&self, timeout: Option<&Timespec>) -> bool {
        poll(&mut [PollFd::new(&self.pending, PollFlags::IN)], timeout) == Ok(1)
    }

    /// Calls `on_signal` for each signal, on a thread of its own.
    pub fn wait_each(
        self: Arc<Self>,
        on_signal: impl Fn(Signal) + Send + 'static,
    ) -> io::Result<()> {
        std::thread::Builder::new().name(WAITING_THREAD.to_owned()).spawn(move || {
            loop {
                // The wait is interrupted when the process is stopped and continued.
                if !self.is_pending(None) {
                    continue;
                }
                self.has_any.store(true, Ordering::SeqCst);
                let Ok(Some(info)) = self.pending.read_signal() else {
                    return;
                };
                if let Ok(signal) = Signal::try_from(info.ssi_signo.cast_signed()) {
                    on_signal(signal);
                }
            }
        })?;
        Ok(())
    }
}

/// Lets a long operation stop early, and clean up, when a terminating signal arrives.
#[derive(Clone, Default)]
pub struct Interrupt(Arc<Mutex<Listener>>);

#[derive(Default)]
struct Listener {
    /// The first signal that arrived without a handler.
    pending: Option<Signal>,
    handler: Option<Box<dyn Fn(Signal) + Send>>,
}

impl Interrupt {
    /// Blocks the terminating signals as [`block`] does, and records them from now on.
    pub fn listen() -> io::Result<Interrupt> {
        let interrupt = Interrupt::default();
        let shared = interrupt.clone();
        block()?.wait_each(move |signal| {
            let mut listener = shared.0.lock();
            match &listener.handler {
                Some(handler) => handler(signal),
                None => listener.pending = listener.pending.or(Some(signal)),
            }
        })?;
        Ok(interrupt)
    }

    /// Fails if a signal was recorded.
    ///
    /// # Errors
    /// The error names the signal.
    pub fn check(&self) -> io::Result<()> {
        match self.0.lock().pending {
            Some(signal) => Err(io::Error::other(format!("interrupted by {signal}"))),
            None => Ok(()),
        }
    }

    /// Calls `handler` for a recorded signal, and for each later one.
    pub fn set_handler(&self, handler: impl Fn(Signal) + Send + 'static) {
        let mut listener = self.0.lock();
        if let Some(signal) = listener.pending.take() {
            handler(signal);
        }
        listener.handler = Some(Box::new(handler));
    }
}
