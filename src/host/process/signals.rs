//! The signals that end a mount: they are blocked in every thread and waited for in one, so that
//! none of them interrupts a commit.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::host::process::limits;
use nix::sys::signal::{SigSet, Signal};

/// The signals that unmount and commit.
const ENDING: [Signal; 4] = [
    Signal::SIGINT,
    Signal::SIGQUIT,
    Signal::SIGTERM,
    Signal::SIGHUP,
];

/// The ending signals, blocked.
#[derive(Debug, Clone, Copy)]
pub struct Blocked(SigSet);

/// Blocks them in this thread and all that it starts. To be called before any thread is started
/// and before anything is mounted; one that arrives between waits for [`Blocked::wait_each`].
pub fn block() -> nix::Result<Blocked> {
    let set: SigSet = ENDING.into_iter().collect();
    set.thread_block()?;
    Ok(Blocked(set))
}

/// Makes a file past `ulimit -f` an error of the write, not the end of us, and takes as many open
/// files as there may be. To be called before anything is written.
pub fn survive_limits() {
    if let Err(e) = SigSet::from(Signal::SIGXFSZ).thread_block() {
        log::warn!("cannot block SIGXFSZ: {}", e.desc());
    }
    limits::raise_open_files();
}

impl Blocked {
    /// Calls `on_signal` for each that arrives, on a thread of its own.
    ///
    /// # Errors
    /// When no thread can be started.
    pub fn wait_each(self, on_signal: impl Fn(Signal) + Send + 'static) -> io::Result<()> {
        std::thread::Builder::new()
            .name("signals".to_owned())
            .spawn(move || {
                while let Ok(signal) = self.0.wait() {
                    on_signal(signal);
                }
            })?;
        Ok(())
    }
}

/// Long work that ends early, and cleans up, when an ending signal arrives.
#[derive(Clone, Default)]
pub struct Interrupt(Arc<Mutex<Listener>>);

#[derive(Default)]
struct Listener {
    /// The first that came while nobody took it.
    noted: Option<Signal>,
    takes: Option<Box<dyn Fn(Signal) + Send>>,
}

impl Interrupt {
    /// Blocks the ending signals as [`block`] does, and notes them from now on.
    ///
    /// # Errors
    /// When no thread can be started.
    pub fn listen() -> io::Result<Interrupt> {
        let interrupt = Interrupt::default();
        let noting = interrupt.clone();
        block()?.wait_each(move |signal| {
            let mut listener = noting.0.lock();
            match &listener.takes {
                Some(takes) => takes(signal),
                None => listener.noted = listener.noted.or(Some(signal)),
            }
        })?;
        Ok(interrupt)
    }

    /// Fails if a signal was noted.
    ///
    /// # Errors
    /// Its name.
    pub fn check(&self) -> io::Result<()> {
        match self.0.lock().noted {
            Some(signal) => Err(io::Error::other(format!("interrupted by {signal}"))),
            None => Ok(()),
        }
    }

    /// Calls `takes` for each signal from now on, and for one that was noted.
    pub fn hand_to(&self, takes: impl Fn(Signal) + Send + 'static) {
        let mut listener = self.0.lock();
        if let Some(signal) = listener.noted.take() {
            takes(signal);
        }
        listener.takes = Some(Box::new(takes));
    }
}
