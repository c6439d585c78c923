//! The locked file of a `Db` with its current state, and the commit that leads to the next state.

use std::collections::HashSet;
use std::io;

use super::staged::{BucketId, TxChanges};
use crate::bolt::check::{Report, check};
use crate::bolt::edit::Changes;
use crate::bolt::error::{Error, ErrorKind, KindMarker, Result};
use crate::bolt::file::{DbFile, Disk};
use crate::bolt::free::FreePages;
use crate::bolt::lost_writes::{Cure, cure, examine};
use crate::bolt::map::Map;
use crate::bolt::snapshot::{OpenOptions, Snapshot};
use crate::bolt::writer::{CommitError, CommitOptions, Committed, commit};

/// A locked database file and its current state.
///
/// Invariant: no transaction reads a page that a commit reuses. Transactions borrow the snapshot,
/// and [`commit`](Self::commit) needs the only reference to the store.
pub(super) struct LockedDb {
    file: DbFile,
    snapshot: Snapshot,
    proof: Option<Proof>,
    /// True if the outcome of the last commit is unknown. No further transaction may follow.
    must_reopen: bool,
    /// True if a commit must first rule out that a rollback is the cure of the file.
    protects_rollback: bool,
}

/// The source of the proof of which pages are free in the current state.
enum Proof {
    /// A check of the current state.
    Checked(Box<Report>),
    /// The transaction that wrote the current state, which itself started from a proof.
    Inherited(FreePages),
}

impl LockedDb {
    /// Opens the current state in `map`, the content of the locked `file`.
    pub fn open(file: DbFile, map: Map) -> Result<LockedDb> {
        let snapshot = Snapshot::open(map, OpenOptions::default())?;
        Ok(LockedDb { file, snapshot, proof: None, must_reopen: false, protects_rollback: true })
    }

    pub fn file(&self) -> &DbFile {
        &self.file
    }

    pub fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    pub fn check(&self) -> Report {
        check(&self.snapshot, Default::default(), &mut |_| ())
    }

    pub fn allow_commit_after_lost_write(&mut self) {
        self.protects_rollback = false;
    }

    /// Fails if the snapshot may be older than the file. `doing` is the verb phrase for the error.
    pub fn verify_current(&self, doing: &str) -> Result<()> {
        if self.must_reopen {
            let why = "after the last transaction it has to be opened again";
            let marker = KindMarker::new(ErrorKind::NeedsReopen, why);
            return Err(Error::io(doing, io::Error::other(marker)));
        }
        Ok(())
    }

    /// Commits `staged` durably, and switches to the new state.
    pub fn commit(&mut self, staged: &TxChanges) -> Result<(), CommitError> {
        if staged.is_unchanged() {
            return Ok(());
        }
        let proof = match self.proof.take() {
            Some(proof) => proof,
            None => Proof::Checked(Box::new(self.check_before_commit()?)),
        };
        let outcome = self.write(staged, &proof);
        self.conclude(outcome, proof)
    }

    /// Adapts to the `outcome` of a commit that started from `proof`.
    fn conclude(
        &mut self,
        outcome: Result<Committed, CommitError>,
        proof: Proof,
    ) -> Result<(), CommitError> {
        self.must_reopen = matches!(outcome, Err(CommitError::Unknown { .. }));
        match outcome {
            Ok(committed) => {
                // From now on, a rollback would discard this transaction.
                self.protects_rollback = false;
                let txid = committed.meta.txid;
                self.switch_to(committed).map_err(|e| CommitError::from(e).after_commit(txid))
            }
            Err(e) => {
                self.proof = Some(proof);
                Err(e)
            }
        }
    }

    /// Checks the current state. Unless it is sound, the report lets a commit only append: pages
    /// that appear free may hold the data that the tree has lost.
    ///
    /// Leaked pages stay as they are. A file that the check calls sound is not examined for stale
    /// pages.
    ///
    /// # Errors
    /// The cure of the file is a rollback. Even a commit that only appends would destroy it, because
    /// it overwrites the older meta page and replaces the pages that show the loss.
    fn check_before_commit(&self) -> Result<Report> {
        let state = &self.snapshot;
        let report = self.check();
        if report.is_sound() {
            return Ok(report);
        }
        let mut examination = examine(state, report);
        // A file that another program has truncated looks as if it had lost a write. The writer
        // refuses such a file, and names the real cause.
        if self.protects_rollback && !state.map().has_lost_end() {
            examination.compare_with_other_roots(state, &|| ());
            if let Cure::RollBack(_) = cure(state, &examination, &|| (), &examine) {
                let why = "it has lost a write, and a commit would destroy the earlier state that \
                    `boltfs repair` can restore; repair it, or call \
                    Db::allow_commit_after_lost_write";
                let marker = KindMarker::new(ErrorKind::NeedsRollback, why);
                let source = io::Error::new(io::ErrorKind::InvalidData, marker);
                return Err(Error::io("change the database", source));
            }
        }
        let mut report = examination.report;
        if report.freelist_ok
            && let Ok(Some(listed)) = state.freelist()
        {
            report.free = report.free.map(|free| free.without_leaks(listed));
        }
        report.free = report.free.map(FreePages::append_only);
        Ok(report)
    }

    fn write(&self, staged: &TxChanges, proof: &Proof) -> Result<Committed, CommitError> {
        let options = match proof {
            Proof::Checked(report) => CommitOptions::proven_by(report),
            Proof::Inherited(free) => {
                CommitOptions { free: Some(free), ..CommitOptions::default() }
            }
        };
        let changes = Changes { edits: staged.edits(BucketId::ROOT), moved: HashSet::new() };
        commit(&self.file, &self.snapshot, None, changes, &options)
    }

    /// Switches to the newly committed state.
    fn switch_to(&mut self, committed: Committed) -> Result<()> {
        // If a step fails, the snapshot is outdated and no transaction may build on it.
        self.must_reopen = true;
        let map = self.file.map().map_err(|e| Error::io("map the file", e))?;
        self.snapshot = Snapshot::open(map, OpenOptions::default())?;
        self.must_reopen = false;
        self.proof = committed.free.map(Proof::Inherited);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bolt::meta::{Meta, NO_FREELIST};
    use crate::bolt::{Db, empty_database};

    /// The file may hold the new state, whose pages the old proof calls free.
    #[test]
    fn no_transaction_follows_an_unknown_outcome() {
        let directory = tempfile::tempdir().unwrap();
        let mut db = Db::create(directory.path().join("db")).unwrap();
        let unknown = CommitError::Unknown { why: Error::lost(), shows: None, txid: 2 };
        for (error, is_usable) in [(Error::lost().into(), true), (unknown, false)] {
            let proof = Proof::Checked(Box::new(db.check()));
            db.store.conclude(Err(error), proof).unwrap_err();
            assert_eq!([db.begin_read().is_ok(), db.begin_write().is_ok()], [is_usable; 2]);
        }
    }

    #[test]
    fn a_commit_without_a_freelist_passes_on_the_pages_that_a_check_finds_free() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("db");
        let mut bytes = empty_database(4096);
        let meta = Meta { freelist: NO_FREELIST, txid: 2, ..Meta::read(&bytes).unwrap() };
        bytes.splice(..4096, meta.to_page(0));
        std::fs::write(&path, bytes).unwrap();
        let mut db = Db::open(&path).unwrap();
        for round in 0..20_u8 {
            let tx = db.begin_write().unwrap();
            if round % 5 == 4 {
                tx.delete_bucket("b").unwrap();
            } else {
                let bucket = tx.create_bucket_if_missing("b").unwrap();
                bucket.create_bucket([round, 0]).unwrap().put("large", [round; 20_000]).unwrap();
                (round..round + 50).try_for_each(|key| bucket.put([key], [round; 500])).unwrap();
            }
            tx.commit().unwrap();
            let Some(Proof::Inherited(free)) = &db.store.proof else {
                panic!("the commit after round {round} would check the whole file");
            };
            assert!(free.iter().eq(db.check().free.unwrap().iter()), "round {round}");
            assert_eq!(db.store.snapshot.meta().freelist, NO_FREELIST);
        }
    }
}
