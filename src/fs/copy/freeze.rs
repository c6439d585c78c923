//! Finds and pauses the processes that hold the lock of a database, for `snapshot --freeze`.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use crate::bolt::DbFile;
use crate::host::failure::{Failure, Result};
use crate::host::file::lock;
use crate::host::process::freeze::Frozen;
use crate::host::process::procfs;
use crate::host::text::quote::Quotable;

/// Delay between two checks for the holder of a lock.
const RETRY_AFTER: Duration = Duration::from_millis(5);

/// The PIDs of the processes that write to a database.
#[derive(Default)]
pub(super) struct Holders(Vec<u32>);

/// Processes that are stopped until this value is dropped.
pub(super) struct Pause {
    names: String,
    frozen: Frozen,
}

impl Holders {
    /// Finds the holders of the lock of `file`. boltfs mounts are left out: they write only when
    /// they commit. A process may hold the lock only briefly, so the search is repeated for
    /// `patience`.
    pub fn find(file: &DbFile, patience: Duration) -> Result<Holders> {
        let started = Instant::now();
        loop {
            let mut holders = lock::holders_of(file);
            if !holders.is_empty() || is_free(file) {
                holders.retain(|&pid| procfs::name(pid) != "boltfs");
                return Ok(Holders(holders));
            }
            if started.elapsed() >= patience {
                return Err(hidden_failure(file.path()));
            }
            thread::sleep(RETRY_AFTER);
        }
    }

    /// Stops the processes. Returns `None` if none is alive.
    pub fn freeze(&self) -> Result<Option<Pause>> {
        let holders: Vec<_> = self.0.iter().copied().filter(|&pid| procfs::is_alive(pid)).collect();
        if holders.is_empty() {
            return Ok(None);
        }
        let labels = holders.iter().map(|&pid| format!("{} (pid {pid})", procfs::name(pid)));
        let names = labels.collect::<Vec<_>>().join(", ");
        match Frozen::new(&holders) {
            Ok(frozen) => Ok(Some(Pause { names, frozen })),
            Err(_) if !holders.iter().any(|&pid| procfs::is_alive(pid)) => Ok(None),
            Err(e) => {
                let what = format!("{names} cannot be stopped: {e}");
                Err(Failure::new(what, advice_for_unstoppable()))
            }
        }
    }
}

impl Pause {
    /// Resumes the processes, and describes the pause.
    pub fn end(self) -> String {
        let seconds = self.frozen.elapsed().as_secs_f64();
        format!("{} was stopped for {seconds:.2} s, and has resumed", self.names)
    }
}

/// Returns true if no process has the exclusive lock of `file`. Keeps no lock.
fn is_free(file: &DbFile) -> bool {
    file.try_lock().unwrap_or(false) && file.file().unlock().is_ok()
}

fn hidden_failure(path: &Path) -> Failure {
    let shown = path.maybe_quote();
    let what = format!("{shown} is in use by a process that cannot be seen from here");
    Failure::new(what, advice_for_unstoppable())
}

/// Returns the advice for a process that cannot be stopped.
fn advice_for_unstoppable() -> String {
    let first = if rustix::process::geteuid().is_root() {
        "run boltfs outside of containers"
    } else {
        "run boltfs as root, outside of containers"
    };
    format!("{first}, or copy without --freeze")
}
