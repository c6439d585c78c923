//! The end of a mount: who waits for the report, and what is to become of the edits.
//!
//! Whoever unmounts decides. The process that serves the mount does the unmount that a command asks
//! for, and notes the command's wish under the same lock. So the wish of a command that was refused
//! or cancelled never counts, and a command that is stopped keeps no other one waiting.

use std::io;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use serde_json::Value;

use crate::control::protocol::{mention, send};
use crate::host::process::procfs::is_connected;

/// What is to become of the edits, for whoever unmounts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct UnmountRequest {
    /// Drop them.
    pub discard: bool,
    /// Commit them even if the program that the database belongs to could not read them.
    pub force: bool,
    /// Neither: whoever wanted one of both has given up before the mount was gone.
    pub keep: bool,
}

impl UnmountRequest {
    /// The wish of somebody who has given up.
    pub(super) const KEEP: UnmountRequest = UnmountRequest {
        discard: false,
        force: false,
        keep: true,
    };
}

/// What was decided by a command that had us unmount.
#[derive(Clone, Copy)]
pub(super) struct Decided {
    /// The number of its connection.
    pub by: u64,
    pub wish: UnmountRequest,
}

/// A connection that gets the report.
pub(super) struct Waiter {
    pub number: u64,
    pub stream: Arc<UnixStream>,
    /// Counts if it unmounts by itself, where we cannot.
    pub wish: UnmountRequest,
    /// It has unmounted by itself.
    pub unmounted: bool,
}

/// Lock order: `decided`, then `state`. `decided` is held while a mount is unmounted, `state` for
/// no longer than it takes to send a line.
#[derive(Default)]
pub(super) struct ShutdownState {
    /// What was decided, once somebody has unmounted through us.
    decided: Mutex<Option<Decided>>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    waiters: Vec<Waiter>,
    report: Option<Value>,
}

impl ShutdownState {
    /// What was decided. Nobody else unmounts as long as the returned lock is held.
    pub fn decide(&self) -> MutexGuard<'_, Option<Decided>> {
        self.decided.lock()
    }

    /// Adds a connection that gets the report, and sends it `answer`. If there is a report already,
    /// it is sent at once.
    pub fn add(&self, waiter: Waiter, answer: &Value) -> io::Result<()> {
        let mut state = self.state.lock();
        if let Some(report) = &state.report {
            return send(&mut &*waiter.stream, &[answer, report]);
        }
        // Added before the answer is sent: whoever has that may unmount at once.
        let stream = Arc::clone(&waiter.stream);
        state.waiters.retain(|other| other.number != waiter.number);
        state.waiters.push(waiter);
        send(&mut &*stream, &[answer])
    }

    /// A command has unmounted by itself; or it has found nothing to unmount, and its wish does not
    /// count.
    pub fn unmounted(&self, number: u64, itself: bool) {
        let mut state = self.state.lock();
        let waiter = state.waiters.iter_mut().find(|w| w.number == number);
        if let Some(waiter) = waiter {
            waiter.unmounted = itself;
            if !itself {
                waiter.wish = UnmountRequest::default();
            }
        }
    }

    /// A connection has ended. Its wish counts only if it has unmounted.
    pub fn leave(&self, number: u64) {
        let mut state = self.state.lock();
        state.waiters.retain(|w| w.number != number || w.unmounted);
    }

    /// Mentions `message` to all who wait for the report.
    pub fn tell(&self, message: &Value) {
        for waiter in &self.state.lock().waiters {
            mention(&waiter.stream, message);
        }
    }

    /// What is to become of the edits, now that the mount has ended.
    pub fn conclude(&self) -> UnmountRequest {
        let decided = self.decided.lock();
        let state = self.state.lock();
        let mut waiters = state.waiters.iter();
        if let Some(Decided { by, wish }) = *decided {
            // A command that has given up drops nothing.
            let mut is_heard = || waiters.any(|w| w.number == by && is_connected(&w.stream));
            return match wish.discard && !is_heard() {
                true => UnmountRequest::KEEP,
                false => wish,
            };
        }
        let counts = |w: &&Waiter| w.unmounted || is_connected(&w.stream);
        let wishes = waiters.filter(counts).map(|w| w.wish);
        wishes.fold(UnmountRequest::default(), |all, wish| UnmountRequest {
            discard: all.discard || wish.discard,
            force: all.force || wish.force,
            keep: false,
        })
    }

    /// Sends the report to all who wait, and to everybody who asks later. Returns whether anybody
    /// got it.
    pub fn end(&self, report: Value) -> bool {
        let mut state = self.state.lock();
        let mut heard = false;
        for waiter in std::mem::take(&mut state.waiters) {
            heard |= is_connected(&waiter.stream) && send(&mut &*waiter.stream, &[&report]).is_ok();
        }
        state.report = Some(report);
        heard
    }
}
