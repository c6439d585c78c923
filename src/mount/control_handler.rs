//! The mount daemon's handler for control socket requests: `boltfs status`, `diff`, `umount` and
//! others.

use std::sync::mpsc::Sender;
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use super::control::protocol::{UnmountAnswer, UnmountRefusal};
use super::control::server::{ChangesError, EachChange, Respond, UnmountAttempt};
use crate::fs::commit::policy::CommitPolicy;
use crate::fs::commit::report::CommitReport;
use crate::fs::commit::request::ControlRequest;
use crate::fs::overlay::diff::shown_change;
use crate::fs::overlay::{Change, Selection};
use crate::fs::store::Store;
use crate::fs::vfs::Vfs;
use crate::host::mount::busy::users;
use crate::host::mount::mountinfo::Mount;
use crate::host::mount::own_mount::OwnMount;
use crate::host::mount::syscall::Refused;
use crate::host::process::timeout::{self, NOTICE_DELAY};
use crate::host::terminal::progress::Listener;
use crate::mount::commit_discard::CommitDiscardHandler;
use crate::mount::watch::Event;

/// Handles the control requests of one mount.
pub struct ControlHandler {
    /// The database that is mounted.
    pub store: Arc<Store>,
    /// The mounted file system.
    pub vfs: Arc<Vfs>,
    /// The mount.
    pub own_mount: Arc<OwnMount>,
    /// Runs `commit` and `discard`.
    pub commits: Arc<CommitDiscardHandler>,
    /// Set if the mount runs a command: the command's PID, once it has started.
    pub command: Option<Arc<OnceLock<u32>>>,
    /// The reason why prefetching is off, if it is.
    pub no_prefetch: Option<String>,
    /// Receives the events that end the mount.
    pub events: Sender<Event>,
}

/// Number of retries of an unmount if the mount is busy but no process is seen to use it.
const BUSY_RETRIES: u32 = 10;
/// The delay before each retry.
const RETRY_AFTER: Duration = Duration::from_millis(20);

impl ControlHandler {
    /// Writes back the dirty pages of mapped files. Gives up if the disk hangs, since the request
    /// can be answered without them.
    fn write_back_mappings(&self) {
        let commits = Arc::clone(&self.commits);
        timeout::within(NOTICE_DELAY, move || commits.write_back_mappings());
    }

    /// Unmounts `place` if no process uses it. Retries, because a mere `stat` of the mount point
    /// (as by `ls` of its parent) makes it busy for a moment.
    fn unmount_at(&self, place: &Mount, lazy: bool) -> UnmountAttempt {
        let mut retries_left = BUSY_RETRIES;
        let processes = loop {
            match self.own_mount.unmount(place) {
                Ok(()) => return UnmountAttempt::Unmounted,
                Err(Refused::NotMounted) => return self.outcome_if_not_mounted(),
                Err(Refused::Busy) => {}
                Err(reason) => return UnmountAttempt::Refused(to_refusal(reason)),
            }
            if retries_left == 0 {
                break Vec::new();
            }
            let processes = users(place);
            if !processes.is_empty() {
                break processes.iter().map(ToString::to_string).collect();
            }
            retries_left -= 1;
            thread::sleep(RETRY_AFTER);
        };

        // The mount stays busy.
        if !lazy {
            return UnmountAttempt::Refused(UnmountRefusal::Busy(processes));
        }
        match self.own_mount.detach(place) {
            Ok(()) | Err(Refused::NotMounted) => UnmountAttempt::Detached(processes),
            Err(reason) => UnmountAttempt::Refused(to_refusal(reason)),
        }
    }

    /// Returns the outcome of an unmount that found no mount in this mount namespace.
    fn outcome_if_not_mounted(&self) -> UnmountAttempt {
        if self.own_mount.is_alive() {
            UnmountAttempt::NotHere
        } else {
            UnmountAttempt::Ended
        }
    }
}

/// Converts the error of an unmount to the refusal that the client gets.
fn to_refusal(reason: Refused) -> UnmountRefusal {
    match reason {
        Refused::Covered(by) => {
            UnmountRefusal::Covered(by.as_deref().map(|path| path.display().to_string()))
        }
        other => UnmountRefusal::Failed(other.to_string()),
    }
}

impl Respond for ControlHandler {
    fn command(&self) -> Option<UnmountAnswer> {
        let pid = self.command.as_ref()?.get().map(|&pid| pid.into());
        Some(UnmountAnswer::Command { pid })
    }

    fn refusal(&self, policy: CommitPolicy) -> Option<UnmountRefusal> {
        // An unmount without edits writes nothing, so it cannot overwrite a lost commit.
        if self.store.staged_count() == Some(0)
            && self.store.refuse_overwriting_lost_commit().is_err()
        {
            return None;
        }
        let refusal = self.store.refusal(&self.vfs.staged_snapshot(), policy)?;
        Some(UnmountRefusal::Strict(refusal.to_string()))
    }

    fn damage_to_confirm(&self) -> Option<String> {
        self.write_back_mappings();
        self.store.damage_to_confirm()
    }

    fn is_alive(&self) -> bool {
        self.own_mount.is_alive()
    }

    fn unmount(&self, point: &str, lazy: bool) -> UnmountAttempt {
        let places = match self.own_mount.places() {
            Ok(places) => places,
            Err(e) => {
                let why = format!("/proc/self/mountinfo cannot be read: {}", e.kind());
                return UnmountAttempt::Refused(UnmountRefusal::Failed(why));
            }
        };
        let is_requested = |place: &Mount| place.point.display().to_string() == point;
        let place = match &places[..] {
            [] => return self.outcome_if_not_mounted(),
            [place] => place,
            // The file system has several mount points. Name one that the client did not ask for.
            [first, ..] => {
                let other_point = places
                    .iter()
                    .find(|place| !is_requested(place))
                    .unwrap_or(first)
                    .point
                    .display()
                    .to_string();
                return UnmountAttempt::Refused(UnmountRefusal::Elsewhere(other_point));
            }
        };
        self.unmount_at(place, lazy)
    }

    fn unmounted(&self) {
        let _ = self.events.send(Event::Unmounted);
    }

    fn execute(&self, request: ControlRequest, listener: Listener) -> CommitReport {
        self.commits.execute(request, listener)
    }

    fn status(&self, limit: usize) -> Result<Value, String> {
        self.write_back_mappings();
        self.vfs.find_oldest_revision();
        let info = self.vfs.info().map_err(|e| e.to_string())?;
        let mut changes = Vec::new();
        self.vfs
            .pending(Selection::All, &mut |change| {
                if changes.len() < limit {
                    changes.push(shown_change::to_json(&change.pending));
                }
            })
            .map_err(|e| e.to_string())?;
        let damage = self.vfs.damage();
        let damage = damage.get(..limit).unwrap_or(&damage);
        let lost_paths = self.vfs.lost_paths();
        let lost_paths = lost_paths.get(..limit).unwrap_or(&lost_paths);
        Ok(json!({
            "info": info, "changes": changes, "damage": damage, "lost": lost_paths,
            "no_prefetch": self.no_prefetch,
        }))
    }

    fn changes(&self, each: &mut EachChange<'_>) -> Result<(), ChangesError> {
        let mut send_error = None;
        let mut send = |change: Change<'_>| {
            if send_error.is_none() {
                let json = shown_change::to_json(&change.pending);
                let values = change.values();
                send_error = each(json, values.each_ref().map(Option::as_deref)).err();
            }
        };
        self.write_back_mappings();
        // The client may be slow. A snapshot of the staged tree does not block edits.
        let snapshot = self.vfs.staged_snapshot();
        let listed = self.vfs.pending_at(&snapshot, Selection::All, &mut send);
        if let Some(e) = send_error {
            return Err(ChangesError::Io(e));
        }
        listed.map_err(|e| ChangesError::Unreadable(e.to_string()))
    }
}
