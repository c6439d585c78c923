//! Pauses other processes for `--freeze`, and always resumes them.
//!
//! The processes are stopped with ptrace(2), as by a debugger. So the kernel resumes them when this
//! process exits, even if it is killed.

use std::marker::PhantomData;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

// rustix has neither ptrace(2) nor signal masks, and its wait status does not decode ptrace events.
use nix::errno::Errno;
use nix::sys::ptrace;
use nix::sys::signal::{SigSet, SigmaskHow, Signal};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

use super::procfs;

/// How long a process may take to stop: a system call that waits for a disk ends first.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// The interval of polling for a stopped thread.
const POLL_INTERVAL: Duration = Duration::from_micros(200);

/// Paused processes. They resume on drop.
pub struct Frozen {
    threads: Vec<Stopped>,
    paused_at: Instant,
    /// SIGTSTP (Ctrl-Z) was not blocked before.
    unblock_on_drop: bool,
    /// Only the tracing thread can resume them.
    _same_thread: PhantomData<*const ()>,
}

/// A stopped thread.
struct Stopped {
    thread: Pid,
    /// A signal that was about to be delivered, and must be delivered on resume.
    signal: Option<Signal>,
}

impl Frozen {
    /// Stops these processes. When this returns, none of their threads runs.
    ///
    /// # Errors
    /// A process could not be stopped. All resume, at the latest when this process exits.
    pub fn new(pids: &[u32]) -> io::Result<Frozen> {
        // If Ctrl-Z stopped this process, the others would stay paused as well.
        let stop = SigSet::from(Signal::SIGTSTP);
        let old_mask = stop.thread_swap_mask(SigmaskHow::SIG_BLOCK)?;
        let mut frozen = Frozen {
            threads: Vec::new(),
            paused_at: Instant::now(),
            unblock_on_drop: !old_mask.contains(Signal::SIGTSTP),
            _same_thread: PhantomData,
        };
        for &pid in pids {
            frozen.stop(pid)?;
        }
        Ok(frozen)
    }

    /// Returns how long the processes have been paused.
    pub fn elapsed(&self) -> Duration {
        self.paused_at.elapsed()
    }

    fn stop(&mut self, pid: u32) -> io::Result<()> {
        let deadline = Instant::now() + STOP_TIMEOUT;
        let mut known_threads = Vec::new();
        loop {
            // A thread that still runs can start another one.
            let new_threads: Vec<_> =
                threads(pid).filter(|thread| !known_threads.contains(thread)).collect();
            if new_threads.is_empty() {
                return Ok(());
            }
            let mut stopping_threads = Vec::new();
            for &thread in &new_threads {
                if request_stop(thread)? {
                    stopping_threads.push(thread);
                }
            }
            for thread in stopping_threads {
                if let Some(stopped) = await_stop(pid, thread, deadline)? {
                    self.threads.push(stopped);
                }
            }
            known_threads.extend(new_threads);
        }
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        for Stopped { thread, signal } in &self.threads {
            let _ = ptrace::detach(*thread, *signal);
        }
        if self.unblock_on_drop {
            let _ = SigSet::from(Signal::SIGTSTP).thread_unblock();
        }
    }
}

/// Lists the threads of a process; none if it has exited.
fn threads(pid: u32) -> impl Iterator<Item = Pid> {
    fs::read_dir(format!("/proc/{pid}/task"))
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|task| task.file_name().to_str()?.parse().ok())
        .map(Pid::from_raw)
}

/// Asks a thread to stop; `false` if it has ended.
fn request_stop(thread: Pid) -> io::Result<bool> {
    let requested =
        ptrace::seize(thread, ptrace::Options::empty()).and_then(|()| ptrace::interrupt(thread));
    match requested {
        Err(Errno::ESRCH) => Ok(false),
        // Nobody may trace a thread that is ending.
        Err(Errno::EPERM) if has_ended(thread) => Ok(false),
        Err(e) => Err(e.into()),
        Ok(()) => Ok(true),
    }
}

/// Returns true if a thread has exited or is exiting.
fn has_ended(thread: Pid) -> bool {
    let thread = thread.as_raw().unsigned_abs();
    procfs::is_ending(thread) || !procfs::is_alive(thread)
}

/// Waits until a thread has stopped; `None` if it has ended.
fn await_stop(pid: u32, thread: Pid, deadline: Instant) -> io::Result<Option<Stopped>> {
    let flags = WaitPidFlag::__WALL | WaitPidFlag::WNOHANG;
    loop {
        let signal = match waitpid(thread, Some(flags)) {
            Ok(WaitStatus::StillAlive) if Instant::now() > deadline => {
                let name = procfs::name(pid);
                let what = format!("{name} (pid {pid}) does not stop");
                return Err(io::Error::other(what));
            }
            Ok(WaitStatus::StillAlive) => {
                thread::sleep(POLL_INTERVAL);
                continue;
            }
            Ok(WaitStatus::Stopped(_, signal)) => Some(signal),
            Ok(WaitStatus::PtraceEvent(..)) => None,
            Ok(_) | Err(Errno::ECHILD) => return Ok(None),
            Err(e) => return Err(e.into()),
        };
        return Ok(Some(Stopped { thread, signal }));
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_zombie_needs_no_stopping() {
        let mut child = Command::new("true").spawn().unwrap();
        // Without reaping it: it stays a zombie, which nobody may trace.
        let pid = Pid::from_raw(child.id().try_into().unwrap());
        let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT;
        nix::sys::wait::waitid(nix::sys::wait::Id::Pid(pid), flags).unwrap();
        assert_eq!(ptrace::seize(pid, ptrace::Options::empty()), Err(Errno::EPERM));
        let frozen = Frozen::new(&[child.id()]).map(|frozen| frozen.threads.len());
        assert_eq!(frozen.unwrap(), 0);
        child.wait().unwrap();
    }
}
