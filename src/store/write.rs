//! Writes a transaction to a database or to a copy, and publishes the result.
//!
//! | result | outcome |
//! | --- | --- |
//! | `Ok` | written and durable |
//! | [`CommitError::NotCommitted`], [`CommitError::Changed`] | not written; no new file has a name |
//! | an error that [`is_committed`](CommitError::is_committed) | written, but a later step failed |
//! | any other [`CommitError::Unknown`] | unknown |
//!
//! A panic gets the outcome that an error at the same point would have.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::write_errors::Panicked;
use crate::bolt::{CommitError, DbFile, Disk, Error, Meta, Metas};
use crate::host::process::panic_message;
use crate::host::terminal::progress::ProgressReporter;
use crate::store::copy::{self, Model, NewDatabase};

/// The file that gets a transaction.
pub enum Target<'a> {
    /// The locked database itself. Its meta page publishes the transaction.
    InPlace(&'a DbFile),
    /// A new file that stands for another one. Its name publishes the transaction.
    Copy(NewDatabase, Model<'a>),
    /// A new file with mode 0600, whose name must be free.
    New(NewDatabase),
}

/// Runs `transaction` on `target`, and publishes the result. `transaction` verifies what it writes,
/// and returns the new meta page. Also returns the file, which stays locked while it is open.
///
/// # Errors
/// See the [table](self).
pub fn write<T>(
    target: Target<'_>,
    progress: &ProgressReporter,
    transaction: impl FnOnce(&DbFile) -> Result<(Meta, T), CommitError>,
) -> Result<(DbFile, T), CommitError> {
    let (new, model) = match target {
        Target::InPlace(file) => {
            let (_, value) = in_place(file, || transaction(file))?;
            return Ok((file.clone(), value));
        }
        Target::Copy(new, model) => (new, Some(model)),
        Target::New(new) => (new, None),
    };
    let (meta, value) = catch_panic(|| transaction(&new.file))
        .map_err(|panic| interrupted(&panic))?
        .map_err(copy::abandoned)?;
    let published = catch_panic(|| new.publish(model, &meta, progress));
    let file = published.map_err(|panic| CommitError::Unknown {
        why: interrupted(&panic),
        shows: None,
        txid: meta.txid,
    })??;
    Ok((file, value))
}

/// Runs `transaction`, which writes to `file` and publishes itself with its meta page.
///
/// # Errors
/// See the [table](self).
pub fn in_place<T>(
    file: &DbFile,
    transaction: impl FnOnce() -> Result<T, CommitError>,
) -> Result<T, CommitError> {
    let before = current_txid(file);
    catch_panic(transaction)
        .map_err(|panic| outcome_in_place(&panic, before, current_txid(file)))?
}

/// Runs `step`. Returns the description of its panic as an error, so that the user gets an outcome.
pub fn catch_panic<T>(step: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(step)).map_err(|panic| {
        let message = panic_message::of(&*panic);
        format!("internal error in boltfs ({message}); please report this")
    })
}

fn interrupted(panic: &str) -> Error {
    Error::io("finish the write", io::Error::other(Panicked(panic.to_owned())))
}

/// Returns the outcome of a write in place that has panicked. The file showed the transaction
/// `before`, and now `shows` one.
fn outcome_in_place(panic: &str, before: Option<u64>, shows: Option<u64>) -> CommitError {
    let why = interrupted(panic);
    if shows.is_some() && shows == before {
        return CommitError::NotCommitted(why);
    }
    let next_txid = before.map_or(0, |txid| txid.saturating_add(1));
    let txid = shows.unwrap_or(next_txid);
    CommitError::Unknown { why, shows, txid }
}

fn current_txid(file: &DbFile) -> Option<u64> {
    let metas = Metas::find(&file.map().ok()?).ok()?;
    Some(metas.get(metas.current()?)?.txid)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bolt::{Changes, CommitOptions, OpenOptions, Snapshot, commit};
    use crate::store::database::{self, OpenMode};

    fn commit_and_panic(file: &DbFile) -> Result<(Meta, ()), CommitError> {
        let base = Snapshot::open(file.map().unwrap(), OpenOptions::default()).unwrap();
        let changes = Changes { edits: Box::new(std::iter::empty()), moved: Default::default() };
        commit(file, &base, None, changes, &CommitOptions::default()).unwrap();
        panic!("after the meta page")
    }

    #[test]
    fn a_panic_is_an_error_with_its_message() {
        assert_eq!(catch_panic(|| 7), Ok(7));
        let formatted = catch_panic(|| panic!("at {}", 7));
        assert!(formatted.is_err_and(|text| text.contains("(at 7)")));
        let plain = catch_panic(|| panic!("plain"));
        assert!(plain.is_err_and(|text| text.contains("(plain)")));
    }

    #[test]
    fn the_outcome_of_a_panic_depends_on_what_was_published() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("db");
        drop(database::create(&path).unwrap());
        let file = OpenMode::Write.open(&path).unwrap();
        let progress = ProgressReporter::default();

        let early = write::<()>(Target::InPlace(&file), &progress, |_| panic!("at once"));
        assert!(matches!(early, Err(CommitError::NotCommitted(_))));

        let late = write(Target::InPlace(&file), &progress, commit_and_panic);
        assert!(matches!(late, Err(CommitError::Unknown { txid: 2, .. })));

        let output = directory.path().join("output");
        let new = copy::start(&file, &output, 0, &progress).unwrap();
        let unnamed = write(Target::New(new), &progress, commit_and_panic);
        assert!(matches!(unnamed, Err(CommitError::NotCommitted(_))));
        assert!(!output.exists());
    }
}
