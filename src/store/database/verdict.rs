//! [`LostWriteVerdict`]: whether a database has lost a write, and what cures it. Every command that
//! acts on the answer takes it from here, so that none destroys the cure that `boltfs check`
//! advises.

use std::path::Path;

use super::doubt;
use super::lost_writes::{find_stale_pages, search_other_roots};
use crate::bolt::Snapshot;
use crate::bolt::check::{Report, Severity};
use crate::bolt::lost_writes::{self, Cure, Examination, Rollback};
use crate::bolt::meta::other_slot;
use crate::fs::program::Program;
use crate::host::terminal::progress::{Phase, ProgressReporter};

/// The amount that is read, after the check, of a state that shows no sign of damage. After the
/// first sign, all tests run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effort {
    /// Nothing, unless the state is [small](doubt::is_small). This misses a stale page that leaves
    /// the B+tree and the freelist consistent, such as an overflow page.
    Minimal,
    /// The pages of the state. This finds every cure.
    State,
    /// The unused pages too. They can add a hint, which alone changes no cure.
    File,
}

impl Effort {
    /// Returns the effort before `state` is committed, in place or to the copy `output`. A write in
    /// place ends the chance of a rollback, whereas the original of a copy keeps its pages.
    pub fn before_commit(state: &Snapshot, output: Option<&Path>) -> Effort {
        let is_in_place = output.is_none();
        if is_in_place && state.fits_in_memory() { Effort::State } else { Effort::Minimal }
    }
}

/// A state whose check has run.
#[derive(Clone, Copy)]
pub struct Subject<'a> {
    /// The state.
    pub state: &'a Snapshot,
    /// The application that the database belongs to.
    pub program: Option<&'a dyn Program>,
    /// True if the user has chosen the state with `--meta`. It is not exchanged for another one.
    pub is_chosen: bool,
}

/// The result of the tests for lost writes on one state.
pub struct LostWriteVerdict {
    /// The evidence.
    pub examination: Examination,
    /// The way to a usable database.
    pub cure: Cure,
}

impl LostWriteVerdict {
    /// Judges `subject`, whose check gave `report`.
    pub fn of(
        subject: Subject<'_>,
        report: Report,
        effort: Effort,
        progress: &ProgressReporter,
    ) -> LostWriteVerdict {
        let Subject { state, program, .. } = subject;
        if effort == Effort::Minimal && !doubt::is_small(state) && !shows_damage(state, &report) {
            return LostWriteVerdict { examination: Examination::of(report), cure: Cure::Keep };
        }
        let mut examination = find_stale_pages(state, program, report);
        // The search can find the second sign that makes the first one a proof.
        if effort == Effort::File || !examination.is_verified() {
            search_other_roots(&mut examination, state, program, progress);
        }
        // Without the freelist, pages that a stale page has cut off look like free ones.
        if examination.is_freelist_lost() {
            examination.report.free = examination.report.free.take().map(|free| free.append_only());
        }
        LostWriteVerdict { cure: choose_cure(subject, &examination, progress), examination }
    }

    /// Returns the report of the check, with an error for each stale page. A commit with such a
    /// report reuses no page.
    pub fn report(&self) -> &Report {
        &self.examination.report
    }

    /// Returns true if the state provably lacks content that was written to it.
    pub fn has_lost_write(&self) -> bool {
        self.examination.is_tree_damaged() || self.rollback().is_some()
    }

    /// Returns the rollback that `boltfs repair` would make without `--force`.
    pub fn rollback(&self) -> Option<&Rollback> {
        match &self.cure {
            Cure::RollBack(rollback) => Some(rollback),
            Cure::Keep | Cure::ReplaceValues | Cure::Salvage(_) => None,
        }
    }
}

/// Returns true if `report`, the check of `state`, or the meta pages give a reason for more tests.
fn shows_damage(state: &Snapshot, report: &Report) -> bool {
    if report.worst().is_some_and(|worst| worst > Severity::Note) {
        return true;
    }
    // A lost meta page leaves the one from two transactions earlier.
    let other = state.metas().get(other_slot(state.slot()));
    other.is_some_and(|other| other.txid.abs_diff(state.meta().txid) > 2)
}

/// Returns the way from the examined `subject` to a usable database.
pub fn choose_cure(
    subject: Subject<'_>,
    examination: &Examination,
    progress: &ProgressReporter,
) -> Cure {
    let Subject { state, program, is_chosen } = subject;
    if is_chosen && examination.has_only_zeroed_values() {
        return Cure::ReplaceValues;
    }
    if is_chosen {
        return if examination.is_tree_damaged() { Cure::Salvage(None) } else { Cure::Keep };
    }
    let tick = progress.each(Phase::Searching, state.meta().hwm);
    lost_writes::cure(state, examination, &tick, &|other, report| {
        find_stale_pages(other, program, report)
    })
}
