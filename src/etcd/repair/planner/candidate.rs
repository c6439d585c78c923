//! A state that one source gives, with its audit.

use std::cmp::Ordering;

use crate::bolt::{DbFile, Snapshot};
use crate::etcd::repair::audit::{Audit, AuditEvidence, LiveKeys};
use crate::etcd::repair::plan::{Exactness, StateSource};
use crate::etcd::repair::rebuild::report::RebuildReport;

/// An audited state.
pub struct Candidate {
    pub source: StateSource,
    pub file: DbFile,
    pub snapshot: Snapshot,
    pub keys: u64,
    pub revision: i64,
    pub checksum: u64,
    pub report: RebuildReport,
    pub audit: Audit,
}

impl Candidate {
    /// Audits `snapshot`, whose live keys are `live`.
    pub fn new(
        source: StateSource,
        file: &DbFile,
        snapshot: &Snapshot,
        live: &LiveKeys<'_>,
        report: RebuildReport,
        evidence: &AuditEvidence<'_>,
    ) -> Candidate {
        Candidate {
            source,
            file: file.clone(),
            snapshot: snapshot.clone(),
            keys: live.count(),
            revision: live.revision,
            checksum: live.checksum(),
            report,
            audit: evidence.audit(live, snapshot),
        }
    }

    /// Compares the numbers of contradictions in the audits: `Less` if this candidate has fewer.
    pub fn cmp_contradictions(&self, other: &Candidate) -> Ordering {
        self.audit
            .contradictions()
            .cmp(&other.audit.contradictions())
    }

    /// Returns true if this candidate, the state of an input, is better than `best`. It must lose
    /// nothing that any input has.
    pub fn should_replace(&self, best: &Candidate) -> bool {
        // An inexact state from pages has no history, so even an inexact input is preferred.
        let is_more_certain = Exactness::of(&best.report) < Exactness::Exact
            && (Exactness::of(&self.report) == Exactness::Exact
                || best.source == StateSource::Pages);
        let is_better = !best.audit.is_clean() || is_more_certain;
        let is_clean = self.audit.contradictions() == 0 && self.audit.renumbered == 0;
        is_clean && is_better && self.revision >= best.revision
    }
}
