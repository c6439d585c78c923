//! Waits until a mount is ready: every FUSE thread has served one request, so it has started and
//! allocated its buffers.
//!
//! If the mount were reported earlier and then failed, a user could edit the plain directory below.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::sync::OnceLock;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::thread;
use std::time::{Duration, Instant};

use rustix::io::Errno;

use super::fuse::{EVENT_LOOPS, ReadyBarrier};
use crate::host::mount::advice::unmount_command;
use crate::host::mount::mountinfo::{self, Mount};
use crate::host::mount::mountpoint;
use crate::host::mount::syscall::{self, Refused, UnmountMode};
use crate::host::process::procfs;
use crate::host::terminal::message::Note;
use crate::host::text::os_error::plain;
use crate::host::text::quote::Quotable;
use crate::mount::watch::{Event, SessionEnd};

/// Time limit for the first reply of all FUSE threads.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// Interval at which to check whether the session has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Number of file descriptors that a mount needs only later: for the journal, the connection of a
/// waiting command, and the pipes of `fusermount3`.
const SPARE_FILES: usize = 8;

/// The hidden first argument of the probe process. The mount point and the mount ID follow.
pub const ASK: &str = "--ask";

/// Reserves the file descriptors that a mount needs to shut down.
pub fn reserve_descriptors() -> io::Result<Vec<File>> {
    (0..SPARE_FILES).map(|_| File::open("/dev/null")).collect()
}

/// Probes the mount until every FUSE thread has served a request.
///
/// The requests come from a child process. If the mount daemon sent them and then ran out of
/// memory, it could not exit: the kernel would make it wait for its own reply.
pub fn probe_threads(
    barrier: &ReadyBarrier,
    mount: &Mount,
    event_rx: &Receiver<Event>,
) -> io::Result<()> {
    // Held until the return. A mount without spare descriptors could not be unmounted.
    let _reserved = reserve_descriptors()?;
    let mut probe = Command::new("/proc/self/exe")
        .arg0("boltfs")
        .arg(ASK)
        .arg(&mount.point)
        .arg(mount.id.to_string())
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()?;
    let answered = await_answers(barrier, &mut probe, event_rx);
    // Releases the threads that still wait at the barrier.
    barrier.end();
    if let Err(e) = answered {
        let _ = probe.kill();
        return Err(e);
    }
    // Wait for the probe: while it runs, the mount is busy.
    probe_result(probe.wait_with_output()?)
}

fn await_answers(
    barrier: &ReadyBarrier,
    probe: &mut Child,
    event_rx: &Receiver<Event>,
) -> io::Result<()> {
    let started = Instant::now();
    while !barrier.await_all(POLL_INTERVAL) {
        match event_rx.try_recv() {
            Ok(Event::Ended(SessionEnd::Failed(e))) => return Err(e),
            Ok(_) | Err(TryRecvError::Disconnected) => {
                return Err(io::Error::other("it was unmounted before it was ready"));
            }
            Err(TryRecvError::Empty) => {}
        }
        // The probe has failed, or has exited without a reply from every thread.
        let has_probe_failed = probe.try_wait()?.is_some() && !barrier.await_all(POLL_INTERVAL);
        if has_probe_failed && let Some(mut stderr) = probe.stderr.take() {
            let mut text = String::new();
            stderr.read_to_string(&mut text)?;
            return Err(io::Error::other(text.trim().to_owned()));
        }
        if has_probe_failed || started.elapsed() > ANSWER_TIMEOUT {
            let e = "not all FUSE threads have started";
            return Err(io::Error::other(e));
        }
    }
    Ok(())
}

/// Converts the exit of the probe process to its error, if any.
fn probe_result(output: Output) -> io::Result<()> {
    if output.status.success() {
        Ok(())
    } else {
        Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned()))
    }
}

/// Runs the probe process: sends one concurrent `statfs` request for each FUSE thread. Prints any
/// error, and returns the exit status.
pub fn ask(args: &[OsString]) -> u8 {
    let [point, mount_id] = args else {
        return 2;
    };
    match send_probes(Path::new(point), &mount_id.to_string_lossy()) {
        Ok(()) => 0,
        Err(e) => {
            let _ = writeln!(io::stderr(), "{}", describe_error(&e));
            1
        }
    }
}

fn send_probes(point: &Path, mount_id: &str) -> io::Result<()> {
    let place = mountpoint::open_place(point)?;
    if procfs::mount_of(&place).map(|id| id.to_string()).as_deref() != Some(mount_id) {
        return Err(io::Error::other("another mount was put over it"));
    }
    // No request is answered until all have arrived, and a process cannot exit while the daemon
    // holds one of its requests. So no thread sends its request before all threads have started.
    let all_started: OnceLock<bool> = OnceLock::new();
    let send_request = || -> io::Result<()> {
        if *all_started.wait() {
            rustix::fs::fstatfs(&place)?;
        }
        Ok(())
    };
    thread::scope(|scope| {
        let threads: io::Result<Vec<_>> = (1..EVENT_LOOPS)
            .map(|_| thread::Builder::new().spawn_scoped(scope, send_request))
            .collect();
        all_started.get_or_init(|| threads.is_ok());
        let threads = threads?;
        send_request()?;
        for thread in threads {
            thread.join().map_err(|_| io::Error::other("a thread has failed"))??;
        }
        Ok(())
    })
}

/// The state after a mount has failed to start.
pub const NOTHING_MOUNTED: &str = "nothing is mounted; the database is unchanged";

/// Removes a mount that failed to start, and verifies that it is gone. Returns the notes for the
/// error message.
///
/// The mount stays if not even `fusermount3` can be started. With `in_background`, the parent
/// process removes it after the daemon has exited, and reports that.
pub fn undo_mount(mount: &Mount, in_background: bool) -> Vec<Note> {
    let result = match mountpoint::open_place(&mount.point) {
        Ok(place) => match procfs::mount_of(&place) {
            Some(id) if id != mount.id => Err(Refused::Covered(None)),
            _ => syscall::detach(place.as_fd(), &mount.point),
        },
        // No file descriptor is left.
        Err(_) => syscall::unmount(&mount.point, UnmountMode::Lazy),
    };
    if !mountinfo::is_there(mount) {
        return vec![Note::fact(NOTHING_MOUNTED)];
    }
    let mut notes = vec![Note::fact("the database is unchanged")];
    if !in_background {
        let point = mount.point.maybe_quote();
        notes.push(Note::warning(format!("{point} stays mounted without a mount daemon")));
        notes.extend(result.err().map(|why| Note::detail(why.to_string())));
        notes.push(Note::hint("unmount it").run(unmount_command(&mount.point)));
    }
    notes
}

/// Returns true if the process or the system has run out of file descriptors.
pub fn is_out_of_files(e: &io::Error) -> bool {
    matches!(Errno::from_io_error(e), Some(Errno::MFILE | Errno::NFILE))
}

/// Describes an error without its errno. If a resource limit caused it, names the limit.
pub fn describe_error(e: &io::Error) -> String {
    if is_out_of_files(e) {
        return "no more open files are allowed (ulimit -n)".to_owned();
    }
    if Errno::from_io_error(e) == Some(Errno::AGAIN) {
        return "no more processes or threads are allowed (ulimit -u, cgroup)".to_owned();
    }
    plain(&e.to_string()).into_owned()
}
