//! Writes all changes as one transaction.
//!
//! bbolt changes a tree in memory. This writer makes one pass instead: it merges the sorted changes
//! of each bucket with the pages they fall in (`merge`), and builds the new tree from left to
//! right, bottom-up, so that every page is written once (`build`, `level`). Pages that do not
//! change are kept by reference. Nothing that the committed state reaches is overwritten. So one
//! write makes the new state visible: that of its meta ([`commit`]).

mod build;
mod commit;
mod element;
mod level;
mod measure;
mod merge;
mod old;
mod sink;
mod transaction;
mod truncation_probe;
mod verify;
mod whole;

use super::check::Report;
use super::error::Error;
use super::free::FreePages;
use super::meta::Meta;
use super::pageset::PageSet;
use std::fmt;
use std::io;
use std::sync::{Arc, Weak};

pub use commit::commit;
pub(super) use measure::Measure;
pub(super) use truncation_probe::Witness;
pub(super) use whole::write_from;
#[doc(hidden)]
pub use whole::{Shape, write_whole};

/// How to commit.
#[derive(Clone, Copy, Default)]
pub struct CommitOptions<'o> {
    /// The pages of the base that a [check](super::check::check) has proved to be free. Only these
    /// are used again; without a proof pages are appended.
    pub free: Option<&'o FreePages>,
    /// Pages from the high-water mark on that something damaged refers to, as the check found them.
    /// They are not written to, or the damaged reference would lead to new content.
    pub avoid: Option<&'o PageSet>,
    /// The check found damage that leaves it uncertain which pages are in use. The commit then
    /// walks through the whole database, and verifies that no damaged page leads back to old
    /// content that it replaces.
    pub damaged: bool,
    /// The check has followed everything that can be read, and found no page reached twice. So even
    /// if `damaged` is set, pages that are replaced have no other use and are listed as free.
    pub unshared: bool,
    /// Store no freelist, since the one of the base is known to be wrong. (If the base stores none,
    /// the new state has none either.)
    pub abandon_freelist: bool,
    /// Store the list that `free` proves, whatever the base stores, and whatever `abandon_freelist`
    /// says.
    pub renew_freelist: bool,
    /// Called with the meta of the new state right before it is written, when everything else is
    /// durable. After an error the meta is not written.
    pub before_meta: Option<&'o BeforeMeta<'o>>,
}

impl<'o> CommitOptions<'o> {
    /// What a check of the base has proved, or has shown to be uncertain.
    pub fn proven_by(report: &'o Report) -> CommitOptions<'o> {
        CommitOptions {
            free: report.free.as_ref(),
            avoid: Some(&report.dangling),
            damaged: report.free.is_none(),
            unshared: report.unshared,
            abandon_freelist: !report.freelist_ok,
            // Programs built with the original boltdb/bolt cannot open a file without a list.
            renew_freelist: !report.freelist_ok && report.free.is_some(),
            before_meta: None,
        }
    }
}

/// A function that runs before a new state becomes visible.
pub type BeforeMeta<'o> = dyn Fn(&Meta) -> Result<(), Error> + 'o;

/// What a transaction did.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Stats {
    /// Keys that were not there before.
    pub keys_added: u64,
    /// Keys that have a new value.
    pub keys_changed: u64,
    /// Keys that are gone, those in deleted buckets among them.
    pub keys_deleted: u64,
    /// Buckets that were not there before.
    pub buckets_added: u64,
    /// Buckets that are gone, those in deleted buckets among them.
    pub buckets_deleted: u64,
    /// Buckets that were moved to another place.
    pub buckets_moved: u64,
    /// Pages written, the freelist's among them, the meta's not.
    pub pages_written: u64,
    /// Pages of the base that the new state no longer has.
    pub pages_freed: u64,
    /// Bytes written, the meta's page among them.
    pub bytes_written: u64,
}

/// A transaction that is durable.
#[derive(Debug, Clone)]
pub struct Committed {
    /// The meta of the new state.
    pub meta: Meta,
    /// The slot (0 or 1) where it stands.
    pub slot: u8,
    /// What was done.
    pub stats: Stats,
    /// Number of pages that are no longer in use and that the stored list of free pages does not
    /// have. `bbolt check` calls them "unreachable unfreed". 0 if no list is stored.
    pub pages_unlisted: u64,
    /// The base has a freelist, and the new state has none, since the old one could not be trusted.
    pub freelist_abandoned: bool,
    /// Every page that the transaction wrote. They are not written to until the next transaction is
    /// durable, and as long as anybody holds this set.
    written: Arc<PageSet>,
    /// The sets of earlier transactions over the same base that somebody still holds.
    held: Vec<Weak<PageSet>>,
    /// The pages that are free in the new state, where the base's were proven and a list is stored.
    pub(in crate::bolt) free: Option<FreePages>,
    /// The two metas as they stand in the file now.
    metas: [Option<Meta>; 2],
}

impl Committed {
    /// Every page that the transaction wrote, without its meta. A program that reads the new state
    /// must hold this set: then no later commit over the same base writes to these pages.
    pub fn pages(&self) -> &Arc<PageSet> {
        &self.written
    }

    /// The pages of this transaction and of earlier ones that must not be written to.
    fn live(&self) -> impl Iterator<Item = Arc<PageSet>> {
        let held = self.held.iter().filter_map(Weak::upgrade);
        held.chain([Arc::clone(&self.written)])
    }
}

/// Why a transaction is not, or may not be, durable.
#[derive(Debug)]
pub enum CommitError {
    /// Nothing was committed. The state before is current, and none of its pages was changed.
    NotCommitted(Error),
    /// The file is not as it was when it was opened: a program that ignores the lock wrote to it,
    /// or cut it. Nothing was written.
    Changed {
        /// What differs.
        what: String,
    },
    /// The last write, or the sync after it, failed. It is not known what the disk holds now.
    Unknown {
        /// What failed.
        why: Error,
        /// The transaction that the file shows now, read back; `None` where that failed too.
        shows: Option<u64>,
        /// The transaction that was being committed.
        txid: u64,
    },
}

/// The reason inside an error of something that came after a durable commit.
#[derive(Debug)]
struct AfterCommit(Box<dyn std::error::Error + Send + Sync>);

impl fmt::Display for AfterCommit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl std::error::Error for AfterCommit {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        Some(&*self.0)
    }
}

impl CommitError {
    /// The transaction is durable: it must not be made again. Only what came after it has failed,
    /// so that the database has to be opened again.
    pub fn is_committed(&self) -> bool {
        matches!(self, CommitError::Unknown { why: Error::Io { source, .. }, .. }
            if source.get_ref().is_some_and(|why| why.is::<AfterCommit>()))
    }

    /// The same error, of something that came after transaction `txid` was durable.
    pub(in crate::bolt) fn after_commit(self, txid: u64) -> CommitError {
        if self.is_committed() {
            return self;
        }
        let (kind, doing, why) = match self {
            CommitError::NotCommitted(why) | CommitError::Unknown { why, .. } => match why {
                Error::Io { doing, source } => (source.kind(), doing, source.into()),
                why => (io::ErrorKind::Other, "go on".to_owned(), why.into()),
            },
            CommitError::Changed { what } => {
                (io::ErrorKind::Other, "go on".to_owned(), what.into())
            }
        };
        CommitError::Unknown {
            why: Error::io(doing, io::Error::new(kind, AfterCommit(why))),
            shows: Some(txid),
            txid,
        }
    }
}

impl fmt::Display for CommitError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CommitError::Unknown { why, txid, .. } if self.is_committed() => {
                write!(
                    f,
                    "transaction {txid} is committed, and what follows is not done: {why}"
                )
            }
            CommitError::NotCommitted(why) => {
                write!(f, "nothing was committed, the database is as it was: {why}")
            }
            CommitError::Changed { what } => write!(
                f,
                "nothing was committed: another program changed the database meanwhile ({what})"
            ),
            CommitError::Unknown { why, shows, txid } => {
                write!(
                    f,
                    "it is not known whether the commit of transaction {txid} is durable: {why}. "
                )?;
                match shows {
                    Some(shows) => write!(f, "The file shows transaction {shows}"),
                    None => write!(f, "The file's metas cannot be read back"),
                }?;
                write!(f, "; the state before is intact on every page but the meta")
            }
        }
    }
}

impl std::error::Error for CommitError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            CommitError::NotCommitted(why) | CommitError::Unknown { why, .. } => Some(why),
            CommitError::Changed { .. } => None,
        }
    }
}

impl From<Error> for CommitError {
    fn from(why: Error) -> Self {
        CommitError::NotCommitted(why)
    }
}
