//! Copies a database with a pause of its application, for `snapshot --freeze`.
//!
//! The file is copied while the application runs. During the pause it is only read once more: the
//! blocks that have changed are kept in memory, and are written after the pause. So the pause does
//! not depend on the destination, and a thread of its own ends the pause at the time limit.
//!
//! The pause only helps the copy to succeed. The proof is that no commit has ended during the last
//! read, which is as true of a process that was not stopped.

use std::io;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use super::mirror::{self, Mirror, Sink};
use crate::bolt::live::RawMetas;
use crate::bolt::{DbFile, Error};
use crate::host::failure::{Failure, Result};
use crate::host::file::{lock, openers};
use crate::host::process::freeze::Frozen;
use crate::host::process::procfs;
use crate::host::text::quote::Quotable;

/// Delay between two checks for the holder of a lock.
const RETRY_AFTER: Duration = Duration::from_millis(5);

/// The number of changed bytes below which another read before the pause saves little memory.
const FEW_CHANGES: usize = 16 << 20;

/// The number of changed bytes that are kept in memory at most.
const MAX_CHANGES: usize = 1 << 30;

/// The PIDs of the processes that write to a database.
#[derive(Default)]
pub(super) struct Holders(Vec<u32>);

/// The result of [`Holders::copy`].
pub(super) enum Paused {
    /// The copy holds one transaction, in a file of `len` bytes. `how` describes the pause.
    Copied { len: u64, how: String },
    /// The pause has not sufficed. The copy has pages of several transactions.
    TooShort,
    /// No process was stopped, or another one has committed. The copy is as after `TooShort`.
    NoEffect,
    /// A process cannot be stopped.
    Refused(Failure),
}

/// Reads the meta pages of the database.
type ReadMetas<'a> = dyn Fn() -> Result<RawMetas, Error> + 'a;

impl Holders {
    /// Finds the holders of the lock of `file`. boltfs mounts are left out: they write only when
    /// they commit. A process may hold the lock only briefly, so the search is repeated for
    /// `patience`.
    pub fn find(file: &DbFile, patience: Duration) -> Result<Holders> {
        let started = Instant::now();
        loop {
            let mut holders = lock::holders_of(file);
            if holders.is_empty() {
                holders.extend(openers::find_writer(file.file(), file.path()));
            }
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

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Passes the content of `file` to `sink`, and pauses the processes once, for at most `limit`.
    pub fn copy(
        &self,
        file: &DbFile,
        read_metas: &ReadMetas<'_>,
        limit: Duration,
        sink: &mut Sink<'_>,
    ) -> Result<Paused, Error> {
        let mut mirror = Mirror::default();
        catch_up(file, &mut mirror, read_metas, sink)?;
        if !file.is_in_place().unwrap_or(true) {
            return Ok(Paused::NoEffect);
        }

        let pids: Vec<_> = self.0.iter().copied().filter(|&pid| procfs::is_alive(pid)).collect();
        let labels = pids.iter().map(|&pid| format!("{} (pid {pid})", procfs::name(pid)));
        let names = labels.collect::<Vec<_>>().join(", ");
        let frozen = match Frozen::new(&pids, limit) {
            _ if !pids.iter().any(|&pid| procfs::is_alive(pid)) => return Ok(Paused::NoEffect),
            Ok(frozen) => frozen,
            Err(e) if e.kind() == io::ErrorKind::TimedOut => return Ok(Paused::TooShort),
            Err(e) => {
                let what = format!("{names} cannot be stopped: {e}");
                return Ok(Paused::Refused(Failure::new(what, advice_for_unstoppable())));
            }
        };

        let metas = read_metas()?;
        let mut changes = Vec::new();
        let mut changed_bytes = 0;
        let mut is_too_short = false;
        let read = mirror::read_all(file.file(), &mut |offset, bytes| {
            is_too_short = changed_bytes > MAX_CHANGES || frozen.has_expired();
            if is_too_short {
                // Ends the read.
                return Err(Error::io("compare", io::ErrorKind::TimedOut.into()));
            }
            mirror.update(offset, bytes, &mut |offset, run| {
                changed_bytes += run.len();
                changes.push((offset, run.to_vec()));
                Ok(())
            })
        });
        let has_no_commit = read_metas()? == metas;
        let seconds = frozen.end().as_secs_f64();

        if is_too_short {
            return Ok(Paused::TooShort);
        }
        let len = read?;
        if !has_no_commit {
            return Ok(Paused::NoEffect);
        }
        changes.iter().try_for_each(|(offset, run)| sink(*offset, run))?;
        let how = format!("{names} was stopped for {seconds:.2} s, and has resumed");
        Ok(Paused::Copied { len, how })
    }
}

/// Copies `file` while its application runs. Repeats that with the changed blocks, as long as each
/// read halves them, so that few are left to the pause.
fn catch_up(
    file: &DbFile,
    mirror: &mut Mirror,
    read_metas: &ReadMetas<'_>,
    sink: &mut Sink<'_>,
) -> Result<(), Error> {
    let mut previous = usize::MAX;
    loop {
        let metas = read_metas()?;
        let mut changed = 0;
        let mut count = |offset, run: &[u8]| {
            changed += run.len();
            sink(offset, run)
        };
        mirror::read_all(file.file(), &mut |at, bytes| mirror.update(at, bytes, &mut count))?;
        if changed <= FEW_CHANGES || changed > previous / 2 || read_metas()? == metas {
            return Ok(());
        }
        previous = changed;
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
