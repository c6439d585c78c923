//! `commit` and `discard` while the database stays mounted: by a word written to `.boltfs/control`,
//! or by the commands of that name.

use std::sync::{Arc, OnceLock};

use fuser::Notifier;
use os_display::Quotable;
use parking_lot::Mutex;

use crate::control::identity::Secret;
use crate::control::report::{ControlRequest, Report};
use crate::fuse::{self, Control};
use crate::host::mount::own_mount::OwnMount;
use crate::host::terminal::logging;
use crate::host::terminal::message::Message;
use crate::host::terminal::progress::Listener;
use crate::store::commit::finish;
use crate::store::open_store::Store;
use crate::vfs::Error;

/// Carries out orders for one mount.
pub struct CommitDiscardHandler {
    store: Arc<Store>,
    ours: Arc<OwnMount>,
    /// Held while an order is carried out. True once there are to be no more.
    is_over: Mutex<bool>,
    /// Tells the kernel what has changed, once the mount is there.
    kernel: OnceLock<Notifier>,
    /// Proves to commands that they talk to this mount.
    secret: Secret,
}

impl CommitDiscardHandler {
    /// For `ours`, the mount of `store`. [`live`](Self::live) must follow once it is there.
    pub fn new(store: Arc<Store>, ours: Arc<OwnMount>, secret: Secret) -> CommitDiscardHandler {
        CommitDiscardHandler {
            store,
            ours,
            is_over: Mutex::default(),
            kernel: OnceLock::new(),
            secret,
        }
    }

    /// The mount is there. `kernel` gets notices of what has changed.
    pub fn live(&self, kernel: Notifier) {
        let _ = self.kernel.set(kernel);
    }

    /// Has the kernel hand over what programs have written to mapped files. Not for a thread that
    /// answers the kernel.
    pub fn hand_over(&self) {
        if let Some(kernel) = self.kernel.get() {
            // This waits until the content has arrived.
            fuse::write_out(kernel, self.ours.mapped());
        }
        self.ours.flush();
    }

    /// Waits for the order that is being carried out, and refuses all others. What becomes of the
    /// edits now is for the end of the mount to decide.
    pub fn end(&self) {
        *self.is_over.lock() = true;
    }

    /// Says where the edits are after a commit that failed.
    fn still_pending(&self) -> String {
        let journal = match self.store.journal() {
            Some(path) if self.store.vfs().has_safe_journal() => {
                format!(", and kept in {}", path.maybe_quote())
            }
            _ => String::new(),
        };
        if self.store.vfs().is_sealed() {
            return format!(
                " Your edits are still to be seen{journal}. No more are taken: unmount."
            );
        }
        format!(" Your edits are still pending{journal}; fix the cause, then commit again.")
    }

    /// Carries out an order that came over the control socket. `listener` is told how far that has
    /// come.
    pub fn obey(&self, order: ControlRequest, listener: Listener) -> Report {
        let done = self.carry_out(order, Some(listener));
        match done {
            Ok(message) => Report::done(message),
            Err((_, why)) => Report::failed(why),
        }
    }

    /// Returns the outcome. Reading the control file shows the same.
    fn carry_out(
        &self,
        order: ControlRequest,
        listener: Option<Listener>,
    ) -> Result<Message, (Error, Message)> {
        let is_over = self.is_over.lock();
        if *is_over {
            return Err((Error::Sealed, "the mount has ended".to_owned().into()));
        }
        let work = || match order {
            ControlRequest::Commit => self.commit(),
            ControlRequest::Discard => self.discard().map(Message::from).map_err(|e| {
                let why = format!("nothing was discarded: {e}");
                (e, why.into())
            }),
        };
        let done = match listener {
            Some(listener) => self.store.progress.during(listener, work),
            None => work(),
        };
        let (Ok(outcome) | Err((_, outcome))) = &done;
        self.store.vfs().set_outcome(&outcome.to_string());
        done
    }

    fn commit(&self) -> Result<Message, (Error, Message)> {
        self.hand_over();
        let mut report = finish::commit(&self.store, false);
        if let Some(kernel) = self.kernel.get() {
            fuse::forget(kernel, &self.store.vfs().take_removed_by_commit());
        }
        if report.failed {
            report.message.text.push_str(&self.still_pending());
            log::error!("{}", report.message);
            return Err((Error::NotCommitted, report.message));
        }
        if !log::log_enabled!(log::Level::Info) {
            logging::record_end(report.failed, &report.message);
        }
        log::info!("{}", report.message);
        Ok(report.message)
    }

    fn discard(&self) -> Result<String, Error> {
        let count = self.store.staged();
        let vfs = self.store.vfs();
        if let Some(kernel) = self.kernel.get() {
            // The kernel first hands over what was written to mapped files, so that it is dropped,
            // too.
            fuse::forget_content(kernel, &vfs.to_forget());
        }
        let forgotten = vfs.discard()?;
        vfs.take_refused_mappings();
        if let Some(kernel) = self.kernel.get() {
            fuse::forget(kernel, &forgotten);
        }
        Ok(finish::discarded(count))
    }
}

impl Control for CommitDiscardHandler {
    fn command(&self, command: &[u8]) -> Result<(), Error> {
        let word = String::from_utf8_lossy(command.trim_ascii());
        match ControlRequest::of(&word) {
            Some(order) => self.carry_out(order, None).map(drop).map_err(|(e, _)| e),
            None => {
                let outcome = format!("unknown command {word:?}: write commit or discard");
                self.store.vfs().set_outcome(&outcome);
                log::warn!("control: {outcome}");
                Err(Error::Invalid)
            }
        }
    }

    fn secret(&self, user: u32) -> Option<&[u8]> {
        let may = user == 0 || user == nix::unistd::geteuid().as_raw();
        may.then(|| self.secret.bytes())
    }
}
