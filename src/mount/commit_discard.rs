//! Runs `commit` and `discard` while the database stays mounted. A request is a line written to
//! `.boltfs/control`, or comes from the command of that name.

use std::sync::{Arc, OnceLock};

use fuser::Notifier;
use os_display::Quotable;
use parking_lot::Mutex;

use super::control::identity::Secret;
use super::fuse::{self, Control};
use crate::fs::commit::finish;
use crate::fs::commit::policy::CommitPolicy;
use crate::fs::commit::report::CommitReport;
use crate::fs::commit::request::ControlRequest;
use crate::fs::store::Store;
use crate::fs::vfs::Error;
use crate::host::mount::own_mount::OwnMount;
use crate::host::terminal::logging;
use crate::host::terminal::message::Message;
use crate::host::terminal::progress::Listener;

/// Handles the commit and discard requests of one mount.
pub struct CommitDiscardHandler {
    store: Arc<Store>,
    own_mount: Arc<OwnMount>,
    /// Held while a request runs. True once further requests are refused.
    has_ended: Mutex<bool>,
    /// Sends cache invalidations to the kernel, once the mount is established.
    notifier: OnceLock<Notifier>,
    /// Proves to commands that they talk to this mount.
    secret: Secret,
}

/// A request that has failed.
struct RequestFailure {
    /// The error of the write to `.boltfs/control`.
    error: Error,
    /// The explanation for the user.
    message: Message,
}

impl CommitDiscardHandler {
    /// Creates the handler for `own_mount`, the mount of `store`. Call
    /// [`set_notifier`](Self::set_notifier) once the mount is established.
    pub fn new(
        store: Arc<Store>,
        own_mount: Arc<OwnMount>,
        secret: Secret,
    ) -> CommitDiscardHandler {
        CommitDiscardHandler {
            store,
            own_mount,
            has_ended: Mutex::default(),
            notifier: OnceLock::new(),
            secret,
        }
    }

    /// Sets the channel for cache invalidations.
    pub fn set_notifier(&self, notifier: Notifier) {
        let _ = self.notifier.set(notifier);
    }

    /// Makes the kernel write back the dirty pages of memory-mapped files. Must not be called from
    /// a thread that serves FUSE requests.
    pub fn write_back_mappings(&self) {
        if let Some(notifier) = self.notifier.get() {
            // This waits until the content has arrived.
            fuse::write_back(notifier, self.own_mount.mapped());
        }
        self.own_mount.flush();
    }

    /// Waits for the running request, and refuses all later ones. From now on the shutdown of the
    /// mount decides about the edits.
    pub fn end(&self) {
        *self.has_ended.lock() = true;
    }

    /// Returns a sentence on where the edits are after a failed commit.
    fn describe_pending_edits(&self) -> String {
        let journal = match self.store.journal() {
            Some(path) if self.store.vfs().has_safe_journal() => {
                format!(", and kept in {}", path.maybe_quote())
            }
            _ => String::new(),
        };
        if self.store.vfs().are_edits_stopped() {
            return format!(
                " Your edits are still visible{journal}. No more edits are accepted: unmount."
            );
        }
        format!(" Your edits are still pending{journal}; fix the cause, then commit again.")
    }

    /// Runs a request from the control socket, and reports progress to `listener`.
    pub fn execute(&self, request: ControlRequest, listener: Listener) -> CommitReport {
        match self.run_request(request, Some(listener)) {
            Ok(message) => CommitReport::done(message),
            Err(failed) => CommitReport::failed(failed.message),
        }
    }

    /// Runs a request and returns its outcome, which the control file then shows too.
    fn run_request(
        &self,
        request: ControlRequest,
        listener: Option<Listener>,
    ) -> Result<Message, RequestFailure> {
        let has_ended = self.has_ended.lock();
        if *has_ended {
            return Err(RequestFailure {
                error: Error::EditsStopped,
                message: "the mount has ended".to_owned().into(),
            });
        }
        let work = || match request {
            ControlRequest::Commit(policy) => self.commit(policy),
            ControlRequest::Discard => {
                self.discard()
                    .map(Message::from)
                    .map_err(|error| RequestFailure {
                        message: format!("nothing was discarded: {error}").into(),
                        error,
                    })
            }
        };
        let result = match listener {
            Some(listener) => self.store.progress.during(listener, work),
            None => work(),
        };
        let outcome = match &result {
            Ok(message) => message,
            Err(failed) => &failed.message,
        };
        self.store.vfs().set_outcome(&outcome.to_string());
        result
    }

    fn commit(&self, policy: CommitPolicy) -> Result<Message, RequestFailure> {
        self.write_back_mappings();
        let mut report = finish::commit(&self.store, policy);
        if let Some(notifier) = self.notifier.get() {
            fuse::forget(notifier, &self.store.vfs().take_removed_by_commit());
        }
        if report.failed {
            report.message.text.push_str(&self.describe_pending_edits());
            log::error!("{}", report.message);
            return Err(RequestFailure {
                error: Error::NotCommitted,
                message: report.message,
            });
        }
        if !log::log_enabled!(log::Level::Info) {
            logging::record_end(report.failed, &report.message);
        }
        log::info!("{}", report.message);
        Ok(report.message)
    }

    fn discard(&self) -> Result<String, Error> {
        let count = self.store.staged_count();
        let vfs = self.store.vfs();
        if let Some(notifier) = self.notifier.get() {
            // Invalidation first writes back the dirty pages of mapped files, so those edits are
            // discarded too.
            fuse::forget_content(notifier, &vfs.invalidations_for_discard());
        }
        let invalidations = vfs.discard()?;
        // The warnings about rejected writes are obsolete once the edits are discarded.
        vfs.take_refused_mappings();
        if let Some(notifier) = self.notifier.get() {
            fuse::forget(notifier, &invalidations);
        }
        Ok(finish::describe_discarded(count))
    }
}

impl Control for CommitDiscardHandler {
    fn command(&self, command: &[u8]) -> Result<(), Error> {
        let word = String::from_utf8_lossy(command.trim_ascii());
        match ControlRequest::parse(&word) {
            Some(request) => self
                .run_request(request, None)
                .map(drop)
                .map_err(|failed| failed.error),
            None => {
                let outcome = format!(
                    "unknown command {word:?}: write commit [--strict] [--force], or discard"
                );
                self.store.vfs().set_outcome(&outcome);
                log::warn!("control: {outcome}");
                Err(Error::Invalid)
            }
        }
    }

    fn secret(&self, user: u32) -> Option<&[u8]> {
        let is_allowed = user == 0 || user == rustix::process::geteuid().as_raw();
        is_allowed.then(|| self.secret.bytes())
    }
}
