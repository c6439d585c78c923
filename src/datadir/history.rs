//! Revisions that are compacted in a database, as far as etcd's log beside it tells of them.

use std::sync::Arc;

use os_display::Quotable;
use parking_lot::Mutex;

use super::added::{not_applied, with_added};
use super::wal_files::WalFiles;

use crate::bolt::{DbFile, Error, Snapshot};
use crate::etcd::edit::last_revision;
use crate::etcd::index::{Index, IndexError};
use crate::etcd::meta::{Cluster, Compaction};
use crate::etcd::wal::history::{Evidence, RebuiltRevisions, Uncertainty};
use crate::host::failure::{Failure, Result};
use crate::keyspace::{self, OpenError};
use crate::store::copy;
use crate::view::plural;
use crate::view::visible::line;

/// How far back a log tells more than the database.
#[derive(Debug, Clone)]
pub struct HistoryRange {
    /// The first revision that is known.
    pub first: i64,
    /// The first one that the database has.
    pub compacted: i64,
    /// What is not known between them.
    pub uncertainty: Uncertainty,
}

impl HistoryRange {
    /// Why `asked` is not shown; `None` if it is certain which changes led to it.
    pub fn refusal(&self, asked: i64) -> Option<Failure> {
        let (first, last) = self.uncertainty.around(asked)?.into_inner();
        Some(Failure::new(
            format!(
                "revision {asked} is compacted, and etcd's log does not tell which change made \
                 which of the revisions {first} to {last}"
            ),
            format!("Give {} or {}", first - 1, last + 1),
        ))
    }

    /// Says of which keys it is open what they held at `revision`, among those that are `asked`
    /// for; `None` if there are none.
    pub fn unknown(&self, revision: i64, asked: impl Fn(&[u8]) -> bool) -> Option<String> {
        /// Keys that are named.
        const NAMED: usize = 10;
        let unknown = self.uncertainty.unknown(revision).filter(|key| asked(key));
        let count = unknown.clone().count();
        let named = unknown.take(NAMED).map(|key| {
            let key = String::from_utf8_lossy(key);
            format!("\n    {}", line(&key))
        });
        let rest = match count.saturating_sub(NAMED) {
            0 => String::new(),
            more => format!("\n    and {more} more"),
        };
        (count > 0).then(|| {
            format!(
                "what {} held at revision {revision} is older than etcd's log, or not certain:{}\
                 {rest}",
                plural::count(count as u64, "key"),
                named.collect::<String>()
            )
        })
    }

    /// The oldest revision that can be shown.
    fn oldest(&self) -> i64 {
        match self.uncertainty.around(self.first) {
            Some(unclear) => unclear.end().saturating_add(1).min(self.compacted),
            None => self.first,
        }
    }
}

/// A database with all revisions that are known, and which these are.
pub type Known = (Snapshot, Arc<HistoryRange>);

/// The log beside a database, as it was when that was opened.
pub struct WalHistory {
    files: WalFiles,
    /// The state that the log led to.
    told: Snapshot,
    /// That state, or a later one.
    file: DbFile,
    base: Snapshot,
    /// What has been read of it. No other lock is taken under this one.
    known: Mutex<Option<Option<Known>>>,
}

impl WalHistory {
    /// What `files` tell of the state `told`. It will lie over the state `base` of `file`, which
    /// has all that `told` has.
    pub fn new(files: WalFiles, told: Snapshot, (file, base): (DbFile, Snapshot)) -> WalHistory {
        WalHistory {
            files,
            told,
            file,
            base,
            known: Mutex::new(None),
        }
    }

    /// Reads the log, unless that was done. Returns `None` if it tells no more than the database.
    ///
    /// # Errors
    /// It cannot be read, or there is no room for what it tells.
    pub fn read(&self) -> Result<Option<Known>> {
        let mut known = self.known.lock();
        if let Some(known) = &*known {
            return Ok(known.clone());
        }
        let found = self.find()?;
        *known = Some(found.clone());
        Ok(found)
    }

    fn find(&self) -> Result<Option<Known>> {
        let (path, told) = (self.file.path(), &self.told);
        let cluster = Cluster::read(told);
        let Some(compacted) = cluster.compaction.lowest_shown() else {
            return Ok(None);
        };
        let losses = told.map().losses();
        let log = self.files.read()?;
        let revision = last_revision(told).map_err(|e| not_applied(path, &e))?;
        let index = Index::at(told, compacted).map_err(|e| not_applied(path, &e))?;
        let past = RebuiltRevisions::read(Evidence {
            base: told,
            index: &index,
            revision,
            log: &log,
            applied: cluster.consistent_index.unwrap_or(0),
        });
        let Some(first) = past.first() else {
            return Ok(None);
        };
        let (_, state) = with_added(&self.file, &self.base, &past, |past, base| past.edits(base))
            .map_err(|e| copy::failed(path, &e))?;
        self.files.verify()?;
        if told.map().has_lost_since(losses) {
            return Err(copy::failed(path, &Error::lost().into()));
        }
        let reach = HistoryRange {
            first,
            compacted,
            uncertainty: past.uncertainty,
        };
        Ok(Some((state, Arc::new(reach))))
    }
}

impl keyspace::HistorySource for WalHistory {
    fn state(&self, revision: i64) -> std::result::Result<Option<Snapshot>, OpenError> {
        let shown = Compaction::read(&self.base).lowest_shown();
        if shown.is_none_or(|shown| revision >= shown) {
            return Ok(None);
        }
        let refused = |failure: Failure| OpenError::Refused {
            why: failure.to_string(),
            damage: None,
        };
        let Some((state, reach)) = self.read().map_err(refused)? else {
            return Ok(None);
        };
        if revision < reach.first {
            return Err(OpenError::from(IndexError::Compacted {
                asked: revision,
                compacted: reach.oldest(),
            }));
        }
        if let Some(failure) = reach.refusal(revision) {
            return Err(refused(failure));
        }
        if let Some(unknown) = reach.unknown(revision, |_| true) {
            log::warn!("{unknown}");
        }
        Ok(Some(state))
    }

    fn oldest(&self) -> Option<i64> {
        match self.read() {
            Ok(known) => known.map(|(_, reach)| reach.oldest()),
            Err(failure) => {
                log::warn!("{}: {}", self.file.path().maybe_quote(), failure.what());
                None
            }
        }
    }

    fn known_oldest(&self) -> Option<i64> {
        // Whoever reads it now will know it soon.
        let known = self.known.try_lock()?;
        let (_, reach) = known.as_ref()?.as_ref()?;
        Some(reach.oldest())
    }
}
