//! The end of a mount: the clients that wait for the report, and the choice of commit or discard.
//!
//! The client that unmounts decides. The daemon performs the unmount and records the client's
//! request under one lock. So a refused or cancelled request never counts, and a stopped client
//! delays no other.

use std::io;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use super::protocol::{MountPhase, Reply, send, try_send};
use crate::fs::commit::policy::CommitPolicy;
use crate::host::process::procfs::is_connected;

/// The action that an unmounting client wants for the edits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct UnmountRequest {
    /// Drop the edits.
    pub discard: bool,
    /// The options of the commit.
    pub policy: CommitPolicy,
    /// Keep the edits in the journal: the client gave up before the mount was gone.
    pub keep: bool,
}

impl UnmountRequest {
    /// The request of a client that has given up.
    pub(crate) const KEEP: UnmountRequest = UnmountRequest {
        discard: false,
        policy: CommitPolicy {
            force: false,
            strict: false,
        },
        keep: true,
    };
}

/// The decision of the client for which the daemon has unmounted.
#[derive(Clone, Copy)]
pub(crate) struct UnmountDecision {
    /// The connection of that client.
    pub connection_number: u64,
    pub intent: UnmountRequest,
}

/// A connection that gets the report.
pub(crate) struct Waiter {
    /// The number of the connection.
    pub number: u64,
    pub stream: Arc<UnixStream>,
    /// Honoured only if the client unmounts by itself, in another mount namespace.
    pub intent: UnmountRequest,
    /// The client has unmounted by itself.
    pub has_unmounted: bool,
}

/// The state that the clients of an ending mount share.
///
/// Lock order: `decision`, then `state`. `decision` is held during an unmount, `state` for no
/// longer than it takes to send a line.
#[derive(Default)]
pub(crate) struct ShutdownState {
    /// The decision, once the daemon has unmounted for a client.
    decision: Mutex<Option<UnmountDecision>>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    waiters: Vec<Waiter>,
    report: Option<Reply>,
}

impl ShutdownState {
    /// Locks the decision. No other client can unmount while the guard is held.
    pub fn lock_decision(&self) -> MutexGuard<'_, Option<UnmountDecision>> {
        self.decision.lock()
    }

    /// Adds a connection that gets the report, and sends it `answer`. If there is a report already,
    /// it is sent at once.
    pub fn add_waiter(&self, waiter: Waiter, answer: &Reply) -> io::Result<()> {
        let mut state = self.state.lock();
        if let Some(report) = &state.report {
            return send(&mut &*waiter.stream, &[answer, report]);
        }
        // Added before the reply is sent: the client may unmount as soon as it has the reply.
        let stream = Arc::clone(&waiter.stream);
        state.waiters.retain(|other| other.number != waiter.number);
        state.waiters.push(waiter);
        send(&mut &*stream, &[answer])
    }

    /// Records that a client has unmounted by itself; or that it found nothing to unmount, which
    /// voids its request.
    pub fn note_unmounted(&self, number: u64, did_unmount: bool) {
        let mut state = self.state.lock();
        let waiter = state.waiters.iter_mut().find(|w| w.number == number);
        if let Some(waiter) = waiter {
            waiter.has_unmounted = did_unmount;
            if !did_unmount {
                waiter.intent = UnmountRequest::default();
            }
        }
    }

    /// Removes a closed connection. Its request counts only if it has unmounted.
    pub fn remove_waiter(&self, number: u64) {
        let mut state = self.state.lock();
        state
            .waiters
            .retain(|w| w.number != number || w.has_unmounted);
    }

    /// Sends `phase` to all waiting clients, without blocking.
    pub fn broadcast(&self, phase: MountPhase) {
        for waiter in &self.state.lock().waiters {
            try_send(&waiter.stream, phase);
        }
    }

    /// Returns the action for the edits, now that the mount has ended.
    pub fn conclude(&self) -> UnmountRequest {
        let decision = self.decision.lock();
        let state = self.state.lock();
        if let Some(UnmountDecision {
            connection_number,
            intent,
        }) = *decision
        {
            // Keep the edits if the client that asked to discard them has disconnected.
            let is_client = |w: &Waiter| w.number == connection_number && is_connected(&w.stream);
            if intent.discard && !state.waiters.iter().any(is_client) {
                return UnmountRequest::KEEP;
            }
            return intent;
        }

        // The daemon has not unmounted, so any client that has not given up may have done it.
        let mut combined = UnmountRequest::default();
        for waiter in &state.waiters {
            if waiter.has_unmounted || is_connected(&waiter.stream) {
                combined.discard |= waiter.intent.discard;
                combined.policy = combined.policy.union(waiter.intent.policy);
            }
        }
        combined
    }

    /// Sends the report to all waiting clients, and to later ones. Returns true if any got it.
    pub fn send_report(&self, report: Reply) -> bool {
        let mut state = self.state.lock();
        let mut delivered = false;
        for waiter in std::mem::take(&mut state.waiters) {
            delivered |=
                is_connected(&waiter.stream) && send(&mut &*waiter.stream, &[&report]).is_ok();
        }
        state.report = Some(report);
        delivered
    }
}
