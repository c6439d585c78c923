//! Waits for the end of a mount: by an unmount, a signal, or the end of its command.

use std::io;
use std::process::ExitStatus;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use nix::sys::signal::Signal;
use os_display::Quotable;

use crate::host::mount::busy::users;
use crate::host::mount::mountinfo::Mount;
use crate::host::mount::own_mount::OwnMount;
use crate::host::mount::syscall::Refused;
use crate::host::process::command::{Exit, Running};
use crate::store::open_store::Store;

/// How long the kernel may take to end the session after an unmount. It takes longer only if
/// another mount namespace still has the mount.
const END_TIMEOUT: Duration = Duration::from_secs(5);

/// What concerns the end of a mount.
pub enum Event {
    /// The kernel has ended the session.
    Ended(SessionEnd),
    /// A signal asks us to end.
    Signal(Signal),
    /// `boltfs umount` has unmounted; the kernel is about to end the session.
    Unmounted,
    /// The command that the mount was made for has ended.
    Command(ExitStatus),
}

/// How the session with the kernel ended.
pub enum SessionEnd {
    /// By an unmount. If something still uses the mount the session goes on, but no edit is taken.
    Unmounted,
    /// By an error on our side. The mount may still be there.
    Failed(io::Error),
}

/// Waits until no more edits can come, and until the command has ended, if there is one. Returns
/// how both ended.
pub fn until_end(
    happened: &Receiver<Event>,
    mount: &Mount,
    ours: &OwnMount,
    store: &Store,
    command: Option<Running>,
) -> (SessionEnd, Option<Exit>) {
    let mut command = command;
    let mut exit = None;
    let mut hung_up = false;
    let mut ended = None;
    let mut timeout = Duration::MAX;
    loop {
        match happened.recv_timeout(timeout) {
            Ok(Event::Ended(end)) if command.is_none() => return (end, exit),
            Ok(Event::Ended(end)) => {
                // Somebody unmounted while the command runs. Its exit status will decide about the
                // edits.
                log::warn!(
                    "{} was unmounted while the command runs: what that does there from now on is \
                     not in the database. Its exit status decides about the edits before",
                    mount.point.maybe_quote()
                );
                ended = Some(end);
                timeout = Duration::MAX;
            }
            Ok(Event::Unmounted) => timeout = END_TIMEOUT,
            Ok(event @ (Event::Signal(_) | Event::Command(_))) => {
                match (event, &command) {
                    (Event::Signal(signal), Some(running)) => {
                        hung_up |= signal == Signal::SIGHUP;
                        running.signal(signal);
                        continue;
                    }
                    (Event::Command(status), _) => {
                        command = None;
                        exit = Some(Exit::of(status, hung_up));
                    }
                    _ => {}
                }
                if let Some(end) = ended.take() {
                    return (end, exit);
                }
                if unmount_everywhere(ours, store) {
                    return (SessionEnd::Unmounted, exit);
                }
                timeout = END_TIMEOUT;
            }
            Err(RecvTimeoutError::Timeout) if command.is_some() => timeout = Duration::MAX,
            Err(RecvTimeoutError::Timeout) => {
                log::warn!(
                    "{} is still used, or mounted in another mount namespace; no more changes \
                     are taken",
                    mount.point.maybe_quote()
                );
                store.seal();
                return (SessionEnd::Unmounted, exit);
            }
            Err(RecvTimeoutError::Disconnected) => {
                let e = io::Error::other("the session's thread is gone");
                return (SessionEnd::Failed(e), exit);
            }
        }
    }
}

/// Unmounts every mount point of our mount. One that is in use is taken out of the directory tree,
/// after the kernel has handed over what was written there; no edit is taken from then on.
///
/// Returns true if one was in use: the session may then go on.
fn unmount_everywhere(ours: &OwnMount, store: &Store) -> bool {
    let places = ours.places().unwrap_or_else(|e| {
        log::warn!("cannot read /proc/self/mountinfo ({e}): the mount stays where it is");
        Vec::new()
    });
    let mut sealed = false;
    for place in &places {
        match ours.unmount(place) {
            Ok(()) | Err(Refused::NotMounted) => continue,
            Err(Refused::Busy) => {
                for user in users(place) {
                    log::warn!("{} is in use: {user}", place.point.maybe_quote());
                }
            }
            Err(reason) => {
                log::warn!(
                    "{} cannot be unmounted: {reason}",
                    place.point.maybe_quote()
                );
            }
        }
        ours.flush();
        store.seal();
        sealed = true;
        ours.take_away_from(place);
    }
    sealed
}
