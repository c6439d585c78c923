//! Pauses other processes for `--freeze`, and always resumes them.
//!
//! The processes are stopped with ptrace(2), as by a debugger, from a thread that does nothing else.
//! The tracer thread ends at the time limit, even if the other threads of boltfs are blocked. The
//! kernel resumes the processes when their tracer ends, also if boltfs is killed.

use std::sync::mpsc::{self, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

// rustix has neither ptrace(2) nor signal masks, and its wait status does not decode ptrace events.
use nix::errno::Errno;
use nix::sys::ptrace;
use nix::sys::signal::{SigSet, SigmaskHow, Signal};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

use super::procfs;

/// The interval of polling for a stopped thread.
const POLL_INTERVAL: Duration = Duration::from_micros(200);

/// Paused processes. They resume on drop, or at the time limit.
pub struct Frozen {
    /// Dropping the sender ends the pause. The thread returns the length of the pause.
    tracer: Option<(Sender<()>, JoinHandle<Duration>)>,
    /// SIGTSTP (Ctrl-Z) was not blocked before.
    unblock_on_drop: bool,
}

/// The threads that the current thread has stopped. They resume on drop.
struct Tracees(Vec<Stopped>);

/// A stopped thread.
struct Stopped {
    thread: Pid,
    /// A signal that was about to be delivered, and must be delivered on resume.
    signal: Option<Signal>,
}

impl Frozen {
    /// Stops these processes for at most `limit`. When this returns, none of their threads runs.
    ///
    /// # Errors
    /// A process could not be stopped; [`io::ErrorKind::TimedOut`] if it was too slow. All resume.
    pub fn new(pids: &[u32], limit: Duration) -> io::Result<Frozen> {
        // If Ctrl-Z stopped this process, the others would stay paused as well.
        let old_mask = SigSet::from(Signal::SIGTSTP).thread_swap_mask(SigmaskHow::SIG_BLOCK)?;
        let unblock_on_drop = !old_mask.contains(Signal::SIGTSTP);
        let mut frozen = Frozen { tracer: None, unblock_on_drop };

        let (report, stopped) = mpsc::channel();
        let (end, ended) = mpsc::channel::<()>();
        let pids = pids.to_vec();
        let trace = move || {
            let started = Instant::now();
            let remaining = || limit.saturating_sub(started.elapsed());
            let mut tracees = Tracees(Vec::new());
            let result = pids.iter().try_for_each(|&pid| tracees.stop(pid, &remaining));
            let has_stopped = result.is_ok();
            if report.send(result).is_ok() && has_stopped {
                let _ = ended.recv_timeout(remaining());
            }
            drop(tracees);
            started.elapsed()
        };
        frozen.tracer = Some((end, thread::Builder::new().name("freeze".to_owned()).spawn(trace)?));
        stopped.recv().map_err(io::Error::other)??;
        Ok(frozen)
    }

    /// Returns true if the time limit has ended the pause.
    pub fn has_expired(&self) -> bool {
        self.tracer.as_ref().is_none_or(|(_, thread)| thread.is_finished())
    }

    /// Resumes the processes. Returns how long they were paused.
    pub fn end(mut self) -> Duration {
        self.resume()
    }

    fn resume(&mut self) -> Duration {
        let Some((end, thread)) = self.tracer.take() else {
            return Duration::ZERO;
        };
        drop(end);
        thread.join().unwrap_or_default()
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        self.resume();
        if self.unblock_on_drop {
            let _ = SigSet::from(Signal::SIGTSTP).thread_unblock();
        }
    }
}

impl Tracees {
    /// Stops all threads of a process, in the `remaining` time.
    fn stop(&mut self, pid: u32, remaining: &dyn Fn() -> Duration) -> io::Result<()> {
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
                if let Some(stopped) = await_stop(thread, remaining)? {
                    self.0.push(stopped);
                }
            }
            known_threads.extend(new_threads);
        }
    }
}

impl Drop for Tracees {
    fn drop(&mut self) {
        for Stopped { thread, signal } in &self.0 {
            let _ = ptrace::detach(*thread, *signal);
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

/// Waits until a thread has stopped; `None` if it has ended. A system call that waits for a disk
/// ends first.
fn await_stop(thread: Pid, remaining: &dyn Fn() -> Duration) -> io::Result<Option<Stopped>> {
    let flags = WaitPidFlag::__WALL | WaitPidFlag::WNOHANG;
    loop {
        let signal = match waitpid(thread, Some(flags)) {
            Ok(WaitStatus::StillAlive) if remaining().is_zero() => {
                return Err(io::ErrorKind::TimedOut.into());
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
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn a_zombie_needs_no_stopping() {
        let mut child = Command::new("true").spawn().unwrap();
        // Without reaping it: it stays a zombie, which nobody may trace.
        let pid = Pid::from_raw(child.id().try_into().unwrap());
        let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT;
        nix::sys::wait::waitid(nix::sys::wait::Id::Pid(pid), flags).unwrap();
        assert_eq!(ptrace::seize(pid, ptrace::Options::empty()), Err(Errno::EPERM));
        Frozen::new(&[child.id()], Duration::MAX).unwrap();
        child.wait().unwrap();
    }

    #[test]
    fn the_time_limit_resumes_a_process_while_the_caller_waits_for_it() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        // On a busy machine the limit can end the pause before it has begun.
        let frozen = Frozen::new(&[child.id()], Duration::from_millis(200));
        assert!(!frozen.as_ref().is_err_and(|e| e.kind() != io::ErrorKind::TimedOut));
        // `cat` can exit only when it runs again.
        drop(child.stdin.take());
        while frozen.as_ref().is_ok_and(|frozen| !frozen.has_expired()) {
            thread::sleep(POLL_INTERVAL);
        }
        assert!(child.wait().unwrap().success());
    }
}
