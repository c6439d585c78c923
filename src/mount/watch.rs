//! Waits for the end of a mount: by an unmount, a signal, or the end of its command.

use std::io;
use std::process::ExitStatus;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use nix::sys::signal::Signal;

use crate::fs::store::Store;
use crate::host::mount::busy::users;
use crate::host::mount::mountinfo::Mount;
use crate::host::mount::own_mount::OwnMount;
use crate::host::mount::syscall::Refused;
use crate::host::process::command::{Exit, Running};
use crate::host::terminal::logging;
use crate::host::terminal::message::{Message, Note};
use crate::host::text::quote::Quotable;

/// Time limit for the kernel to end the session after an unmount. It takes longer only if another
/// mount namespace still has the mount.
const END_TIMEOUT: Duration = Duration::from_secs(5);

/// The time limit while no unmount is under way.
const NO_TIMEOUT: Duration = Duration::MAX;

/// An event that can end a mount.
pub enum Event {
    /// The kernel has ended the session.
    Ended(SessionEnd),
    /// A termination signal has arrived.
    Signal(Signal),
    /// `boltfs umount` has unmounted; the kernel is about to end the session.
    Unmounted,
    /// The mount's command has exited.
    Command(ExitStatus),
}

/// The way in which the FUSE session ended.
pub enum SessionEnd {
    /// By an unmount. If the mount is still in use, the session continues but refuses edits.
    Unmounted,
    /// By an error in the mount daemon. The mount may still exist.
    Failed(io::Error),
}

/// The way in which a mount ended.
pub struct MountEnd {
    /// The end of the FUSE session.
    pub session: SessionEnd,
    /// The end of the command, if the mount has one.
    pub exit: Option<Exit>,
    /// Ctrl-C has ended a mount without a command.
    pub interrupted: bool,
}

/// Waits until no more edits can arrive and the command, if any, has exited.
pub fn wait_for_end(
    event_rx: &Receiver<Event>,
    mount: &Mount,
    own_mount: &OwnMount,
    store: &Store,
    mut command: Option<Running>,
) -> MountEnd {
    let mut exit = None;
    let mut hung_up = false;
    let mut interrupted = false;
    // The end of the session, if it came while the command was running.
    let mut early_end = None;
    let mut timeout = NO_TIMEOUT;
    let session = loop {
        match event_rx.recv_timeout(timeout) {
            Ok(Event::Ended(end)) if command.is_none() => break end,
            Ok(Event::Ended(end)) => {
                warn_of_early_unmount(mount);
                early_end = Some(end);
                timeout = NO_TIMEOUT;
            }
            Ok(Event::Unmounted) => timeout = END_TIMEOUT,
            Ok(Event::Signal(signal)) => {
                if let Some(running) = &command {
                    hung_up |= signal == Signal::SIGHUP;
                    running.signal(signal);
                    continue;
                }
                interrupted = signal == Signal::SIGINT;
                let was_busy = unmount_everywhere(own_mount, store);
                if was_busy {
                    break SessionEnd::Unmounted;
                }
                timeout = END_TIMEOUT;
            }
            Ok(Event::Command(status)) => {
                command = None;
                let mut command_exit = Exit::of(status);
                command_exit.hung_up |= hung_up;
                exit = Some(command_exit);
                if let Some(end) = early_end.take() {
                    break end;
                }
                let was_busy = unmount_everywhere(own_mount, store);
                if was_busy {
                    break SessionEnd::Unmounted;
                }
                timeout = END_TIMEOUT;
            }
            Err(RecvTimeoutError::Timeout) if command.is_some() => timeout = NO_TIMEOUT,
            Err(RecvTimeoutError::Timeout) => {
                warn_of_lingering_mount(mount);
                store.stop_edits();
                break SessionEnd::Unmounted;
            }
            Err(RecvTimeoutError::Disconnected) => {
                let e = io::Error::other("the session's thread is gone");
                break SessionEnd::Failed(e);
            }
        }
    };
    MountEnd { session, exit, interrupted }
}

/// Warns that the mount has ended while its command runs.
fn warn_of_early_unmount(mount: &Mount) {
    let what = format!("{} was unmounted while the command runs", mount.point.maybe_quote());
    logging::log(&Message::warning(what).with_all([
        Note::detail("its later writes there do not reach the database"),
        Note::detail("its exit status decides about the earlier edits"),
    ]));
}

/// Warns that the kernel has not ended the session after an unmount.
fn warn_of_lingering_mount(mount: &Mount) {
    let point = mount.point.maybe_quote();
    let what = format!("{point} is still used, or mounted in another mount namespace");
    logging::log(&Message::warning(what).with(Note::fact("no more changes are accepted")));
}

/// Unmounts every mount point of this mount. A busy one is detached lazily after its dirty pages
/// are written back; from then on edits are refused.
///
/// Returns true if a mount point was busy: the session may then continue.
fn unmount_everywhere(own_mount: &OwnMount, store: &Store) -> bool {
    let places = own_mount.places().unwrap_or_else(|e| {
        log::warn!("cannot read /proc/self/mountinfo ({e}): the mount stays where it is");
        Vec::new()
    });
    let mut was_busy = false;
    for place in &places {
        match own_mount.unmount(place) {
            Ok(()) | Err(Refused::NotMounted) => continue,
            Err(Refused::Busy) => {
                for user in users(place) {
                    log::warn!("{} is in use: {user}", place.point.maybe_quote());
                }
            }
            Err(reason) => {
                log::warn!("{} cannot be unmounted: {reason}", place.point.maybe_quote());
            }
        }
        own_mount.flush();
        store.stop_edits();
        was_busy = true;
        own_mount.detach_or_warn(place);
    }
    was_busy
}
