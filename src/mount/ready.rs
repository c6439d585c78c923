//! Waits until a mount is ready: each thread that answers the kernel has answered a request through
//! the mount. So each has started, and has its buffers.
//!
//! If we said earlier that the mount is there, a person could edit the plain directory below it.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::{Receiver, TryRecvError};
use std::thread;
use std::time::{Duration, Instant};

use os_display::Quotable;

use crate::fuse::{EVENT_LOOPS, ReadyBarrier};
use crate::host::mount::mountinfo::{self, Mount};
use crate::host::mount::mountpoint;
use crate::host::mount::syscall::{self, Refused, UnmountMode};
use crate::host::process::procfs;
use crate::mount::watch::{Event, SessionEnd};

/// How long they may take to answer for the first time.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// How often to look whether the session has ended meanwhile.
const LOOK: Duration = Duration::from_millis(20);

/// Open files that a mount needs at its end and not yet when it begins: the journal, the connection
/// of a command that waits, and the pipes of `fusermount3`.
const FILES_FOR_THE_END: usize = 8;

/// The hidden first argument of the process that asks. After it come the mount point and the number
/// of the mount there.
pub const ASK: &str = "--ask";

/// Opens as many files as a mount needs at its end, to keep them back.
///
/// # Errors
/// There are not so many to be had.
pub fn spare_files() -> io::Result<Vec<File>> {
    let files = (0..FILES_FOR_THE_END).map(|_| File::open("/dev/null"));
    files.collect()
}

/// Lets each thread that answers the kernel answer a request through the mount.
///
/// Another process asks. If we asked ourselves and failed for lack of memory, we could not end: the
/// kernel has a process wait for the answer to its request, which is itself.
///
/// # Errors
/// Why one of them does not answer.
pub fn call(roll: &ReadyBarrier, mount: &Mount, happened: &Receiver<Event>) -> io::Result<()> {
    // They are open until this returns. A mount that has no room for them could not be unmounted.
    let _reserved = spare_files()?;
    let mut asking = Command::new("/proc/self/exe")
        .arg0("boltfs")
        .arg(ASK)
        .arg(&mount.point)
        .arg(mount.id.to_string())
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()?;
    let answered = await_answers(roll, &mut asking, happened);
    // Nobody is kept waiting any more.
    roll.end();
    if let Err(e) = answered {
        let _ = asking.kill();
        return Err(e);
    }
    // It holds the mount, which would keep it from being unmounted.
    failure_of(asking.wait_with_output()?)
}

fn await_answers(
    roll: &ReadyBarrier,
    asking: &mut Child,
    happened: &Receiver<Event>,
) -> io::Result<()> {
    let started = Instant::now();
    while !roll.await_all(LOOK) {
        match happened.try_recv() {
            Ok(Event::Ended(SessionEnd::Failed(e))) => return Err(e),
            Ok(_) | Err(TryRecvError::Disconnected) => {
                return Err(io::Error::other("it was unmounted before it was there"));
            }
            Err(TryRecvError::Empty) => {}
        }
        // The other process has its answers, and not from all of our threads; or it could not ask.
        let is_over = asking.try_wait()?.is_some() && !roll.await_all(LOOK);
        if is_over && let Some(mut said) = asking.stderr.take() {
            let mut text = String::new();
            said.read_to_string(&mut text)?;
            return Err(io::Error::other(text.trim().to_owned()));
        }
        if is_over || started.elapsed() > ANSWER_TIMEOUT {
            let e = "not all threads that are to serve it have begun to";
            return Err(io::Error::other(e));
        }
    }
    Ok(())
}

fn failure_of(asked: Output) -> io::Result<()> {
    if asked.status.success() {
        Ok(())
    } else {
        Err(io::Error::other(
            String::from_utf8_lossy(&asked.stderr).trim().to_owned(),
        ))
    }
}

/// Asks as many questions through a mount, at the same time, as there are threads to answer.
/// Returns the exit status, and says why it is not 0.
pub fn ask(args: &[OsString]) -> u8 {
    let [point, number] = args else {
        return 2;
    };
    match ask_at(Path::new(point), &number.to_string_lossy()) {
        Ok(()) => 0,
        Err(e) => {
            let _ = writeln!(io::stderr(), "{}", in_words(&e));
            1
        }
    }
}

fn ask_at(point: &Path, number: &str) -> io::Result<()> {
    let place = mountpoint::open_place(point)?;
    if procfs::mount_of(&place).map(|id| id.to_string()).as_deref() != Some(number) {
        return Err(io::Error::other("another mount was put over it"));
    }
    thread::scope(|scope| {
        let question = || {
            let ask = || rustix::fs::fstatfs(&place).map(drop);
            thread::Builder::new().spawn_scoped(scope, ask)
        };
        // If a thread cannot be started, this ends before the last question: none is answered
        // before all are asked.
        let questions: io::Result<Vec<_>> = (1..EVENT_LOOPS).map(|_| question()).collect();
        let questions = questions?;
        rustix::fs::fstatfs(&place)?;
        for question in questions {
            let answer = question.join();
            answer.map_err(|_| io::Error::other("a thread has failed"))??;
        }
        Ok(())
    })
}

/// Takes away a mount that cannot go live, and looks whether it is gone. Returns what is then to be
/// said.
///
/// Where not even `fusermount3` can be started it stays. `in_background`: whoever started us sees
/// to it when our threads have ended, and says so.
pub fn undone(mount: &Mount, in_background: bool) -> String {
    let refused = match mountpoint::open_place(&mount.point) {
        Ok(place) => match procfs::mount_of(&place) {
            Some(id) if id != mount.id => Err(Refused::Covered(None)),
            _ => syscall::detach(place.as_fd(), &mount.point),
        },
        // No more files may be open.
        Err(_) => syscall::unmount(&mount.point, UnmountMode::Lazy),
    };
    if !mountinfo::is_there(mount) {
        return "Nothing is mounted; the database is unchanged.".to_owned();
    }
    if in_background {
        return "The database is unchanged.".to_owned();
    }
    let why = refused.map_or_else(|why| format!(" ({why})"), |()| String::new());
    format!(
        "{} stays mounted{why}, and nobody answers there: unmount it with {}. The \
         database is unchanged.",
        mount.point.maybe_quote(),
        mountpoint::unmount_command(&mount.point)
    )
}

/// This process, or the machine, may have no more open files.
pub fn is_out_of_files(e: &io::Error) -> bool {
    matches!(e.raw_os_error(), Some(libc::EMFILE | libc::ENFILE))
}

/// An error in words, without its number. Names the limit that it comes from.
pub fn in_words(e: &io::Error) -> String {
    if is_out_of_files(e) {
        return "no more open files are allowed (ulimit -n)".to_owned();
    }
    if e.raw_os_error() == Some(libc::EAGAIN) {
        return "no more processes or threads are allowed (ulimit -u, or the pids limit of a cgroup)"
            .to_owned();
    }
    let text = e.to_string();
    let end = text.find(" (os error ").unwrap_or(text.len());
    text.get(..end).unwrap_or_default().to_owned()
}
