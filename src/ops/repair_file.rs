//! Repairs a database file in one transaction: its structure, or by a rollback to the newest state
//! that passes all tests.

use std::path::PathBuf;

use crate::bolt::check::{Finding, Severity};
use crate::bolt::recovery::{Cure, Evidence, Examination, Rollback};
use crate::bolt::repair::Plan;
use crate::bolt::{OpenOptions, Snapshot};
use crate::datadir::member::backup_name;
use crate::host::failure::{Failure, Result};
use crate::store::commit::transaction::{Transaction, TransactionRequest, TransactionResult};
use crate::store::lost_writes;

/// A repair that is decided, and not yet written.
pub struct FileRepair {
    /// The transaction, which starts from the state to keep.
    pub transaction: Transaction,
    /// The steps. An empty plan means that there is nothing to repair.
    pub plan: Plan,
    /// The change of state, if there is one.
    pub rollback: Option<Box<Rollback>>,
    /// How far the result can be trusted.
    pub trust: Trust,
    /// True if the file has errors or warnings, so that it is evidence.
    is_damaged: bool,
}

/// How far the content of a repaired database can be trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trust {
    /// The state that was asked for passes every test of a sound file.
    Verified,
    /// The file may have lost a write, and a stale page cannot be ruled out.
    Unverified,
    /// A page is stale, and `--force` keeps it.
    Stale,
}

/// The reason why a file is not repaired.
pub enum Refusal {
    /// Content is damaged, and no other state passes the tests.
    Damaged {
        /// The worst finding.
        first: Option<Finding>,
        /// Number of errors.
        errors: u64,
        /// True if every key can be read, so that `--force` can repair the structure.
        can_be_forced: bool,
    },
    /// The rollback would lose far more than the damage did.
    Excessive(Box<Rollback>),
}

/// The fate of the damaged original.
pub enum Original {
    /// No copy is needed: the file is sound or stays as it is, or the user has named a backup.
    NotCopied,
    /// The original is kept in this file.
    Kept(PathBuf),
    /// The original could not be copied, for this reason.
    CannotBeKept(Failure),
}

impl FileRepair {
    /// Decides how to repair the database of `transaction`. `--force` overrides the refusals
    /// that leave a choice.
    ///
    /// # Errors
    /// The repair is refused.
    pub fn decide(
        mut transaction: Transaction,
        request: &TransactionRequest,
    ) -> Result<FileRepair, Refusal> {
        let force = request.force;
        let (base, progress) = (&transaction.base, &transaction.progress);
        let found = lost_writes::examine_checked(base, transaction.report.duplicate(), progress);
        let mut is_damaged = has_findings(&found);
        let structure = Plan::of(base, &transaction.report);
        let mut trust = trust_in(&found);
        let mut rollback = None;
        match lost_writes::cure(base, &found, request.meta, progress) {
            Cure::Keep => {}
            Cure::RollBack(other) | Cure::Salvage(Some(other)) => {
                trust = Trust::Unverified;
                rollback = Some(other);
            }
            Cure::Salvage(None) if force && structure.is_some() => trust = Trust::Stale,
            Cure::Salvage(None) => return Err(damaged(&found, structure.is_some())),
        }
        if let Some(current) = newer_state(base) {
            let now = lost_writes::examine(&current, progress);
            let chosen = Rollback::new(&current, &now, base.clone(), found);
            is_damaged |= has_findings(&now);
            // The disk that lost a write of the newer state may have lost one of this state, too.
            if trust == Trust::Verified
                && !now.is_verified()
                && chosen.evidence != Evidence::Freelist
            {
                trust = Trust::Unverified;
            }
            rollback = Some(Box::new(chosen));
        } else if let Some(other) = &rollback {
            transaction.base = other.state.clone();
            transaction.report = other.examination.report.duplicate();
        }
        if let Some(excessive) = rollback.take_if(|other| other.is_excessive && !force) {
            return Err(Refusal::Excessive(excessive));
        }
        Ok(FileRepair {
            // A state is only kept or chosen if its check leaves no doubt about the pages in use.
            plan: Plan::of(&transaction.base, &transaction.report).unwrap_or_default(),
            transaction,
            rollback,
            trust,
            is_damaged,
        })
    }

    /// Copies a damaged database to `DB.old-DATE` before it is repaired in place.
    pub fn keep_original(&self) -> Original {
        if !self.is_damaged || !self.transaction.loses_original() {
            return Original::NotCopied;
        }
        let place = backup_name(self.transaction.path());
        match self.transaction.back_up(&place) {
            Ok(()) => Original::Kept(place),
            Err(failure) => Original::CannotBeKept(failure),
        }
    }

    /// Writes the repair. The result is read back, and must have the keys of the state to keep.
    ///
    /// # Errors
    /// As [`Transaction::commit`].
    pub fn commit(&self) -> Result<TransactionResult> {
        let (base, report) = (&self.transaction.base, &self.transaction.report);
        self.transaction.commit(
            |disk| self.plan.commit(disk, base, report),
            &|_, now| match (now.counts.keys, report.counts.keys) {
                (now, before) if now != before => {
                    Err(format!("it has {now} keys, {before} before"))
                }
                _ => Ok(()),
            },
        )
    }
}

fn has_findings(found: &Examination) -> bool {
    found.count(Severity::Error) + found.count(Severity::Warning) > 0
}

fn trust_in(found: &Examination) -> Trust {
    if found.is_verified() {
        Trust::Verified
    } else {
        Trust::Unverified
    }
}

fn damaged(found: &Examination, can_be_forced: bool) -> Refusal {
    Refusal::Damaged {
        first: found.report.findings.iter().next().cloned(),
        errors: found.count(Severity::Error),
        can_be_forced,
    }
}

/// Returns the current state of the file, if `base` is the older one and the current one opens.
fn newer_state(base: &Snapshot) -> Option<Snapshot> {
    base.newer()?;
    let options = OpenOptions {
        meta: None,
        allow_truncated: true,
    };
    Snapshot::open(base.map().clone(), options).ok()
}
