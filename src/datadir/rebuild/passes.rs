//! Joins the pages with the WAL, in up to three passes:
//!
//! 1. The files as they are. Only this pass is expected to give an exact state.
//! 2. With lost branch pages replaced (`tree`), and with the records of a snapshot (`base`).
//! 3. If revisions are lost in between (`holes`), only up to the first of them.
//!
//! Each pass is a whole join with its own report, so no guess of one becomes a fact of the next.
//! A later pass takes only its limits from the previous one. A pass with a graft, and a state that
//! stops before a hole, always report that as a doubt.
//!
//! Terms:
//!
//! - *gap*: revisions of which the newest B+tree may lack records. The WAL or a free page may
//!   still have them.
//! - *unseen*: requests that the WAL lacks. The pages may still have their records.
//! - *hole*: revisions after the start of the WAL that neither it nor any page has.
//! - *cut*: the writes that a state omits because it stops before a hole.
//! - *fragment*: the last surviving write of a key among those omitted.
//! - *suspects*: records whose value may have a stale overflow page.

use std::collections::HashMap;

use super::account::ReportBuilder;
use super::base::BaseState;
use super::holes::{self, RevisionHole, Suspects};
use super::join::{Inputs, Unseen, join};
use super::leases::Leases;
use super::ranges::{Ranges, RevisionRange};
use super::records::PageRecords;
use super::report::{Cut, Fragment, KeyDoubt, RebuildReport, Unproved};
use super::root::{EtcdRoot, SmallBuckets};
use super::state::{Rebuilder, RebuiltContent};
use super::steps::{Anchors, StartState, Steps};
use crate::bolt::Snapshot;
use crate::etcd::mvcc::record::Record;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::timeline::{EMPTY_REVISION, Interval};
use crate::etcd::wal::verdicts::RequestVerdicts;
use crate::etcd::wal::verify::Verifier;

/// The options of [`Rebuilder::join`].
#[derive(Clone, Copy)]
pub struct JoinOptions<'a> {
    /// The raft index of the last entry to execute.
    pub last: u64,
    /// A snapshot that supplies lost authentication buckets.
    pub auth: Option<&'a Snapshot>,
    /// An earlier state of the same cluster, which supplies lost records.
    pub base: Option<&'a Snapshot>,
    /// `base` is from before the restore or the repair with which the raft log began.
    pub is_base_of_earlier_log: bool,
    /// Keep the writes after a hole, although the cluster never had that state.
    pub keep_later: bool,
}

impl JoinOptions<'_> {
    /// Returns the options for the entries up to `last`, without snapshots.
    pub fn up_to(last: u64) -> Self {
        JoinOptions {
            last,
            auth: None,
            base: None,
            is_base_of_earlier_log: false,
            keep_later: false,
        }
    }
}

/// The result of [`Rebuilder::join`].
pub struct Rebuilt<'a> {
    /// The live keys and leases. The other buckets are as of their `consistent_index`.
    pub content: RebuiltContent<'a>,
    /// The origin of the keys, and the doubts.
    pub report: RebuildReport,
    /// The revision of the state.
    pub revision: i64,
    /// The raft index of the last entry that was executed.
    pub last_entry: u64,
    /// The likeliest revision after that entry. Later revisions come from pages alone.
    pub wal_revision: i64,
    /// The state has records of [`JoinOptions::base`].
    pub has_base: bool,
}

/// The inputs that differ between the passes.
#[derive(Clone, Copy)]
struct Pass<'b, 'a> {
    /// The raft index of the last entry to execute.
    last_index: u64,
    /// The last revision to take from pages; `None` for no limit.
    last_revision: Option<i64>,
    lost_branches: LostBranches,
    base: Option<&'b BaseState<'a>>,
    /// The [`Outcome::last_lost`] of the first pass.
    last_lost: i64,
}

/// The treatment of the lost branch pages of bucket `key`.
#[derive(Clone, Copy)]
enum LostBranches {
    /// Their revisions remain gaps.
    LeaveAsGaps,
    /// Earlier versions replace the pages that cover the time before the WAL.
    Graft { revision_before_wal: i64 },
}

/// The result of one pass.
struct Outcome<'a> {
    rebuilt: Rebuilt<'a>,
    holes: Vec<RevisionHole>,
    /// The highest revision that a compaction can have reached.
    compacted: i64,
    /// The last revision up to `compacted` that neither the WAL nor a leaf accounts for, or 0.
    last_lost: i64,
    /// The last revision before the WAL.
    revision_before_wal: i64,
    /// The highest revision that is known to have existed.
    highest_revision: i64,
}

impl<'a> Rebuilder<'a> {
    /// Joins the records of all pages with the entries of `wal`.
    pub fn join(&self, wal: &Wal<'a>, options: JoinOptions<'a>) -> Rebuilt<'a> {
        let mut pass = Pass {
            last_index: options.last,
            last_revision: None,
            lost_branches: LostBranches::LeaveAsGaps,
            base: None,
            last_lost: 0,
        };
        let mut outcome = self.run_pass(wal, options, pass);
        let report = &outcome.rebuilt.report;
        if report.is_exact() {
            return outcome.rebuilt;
        }
        // A WAL that begins with the cluster has every write, so a graft would add nothing.
        let needs_graft = lacks_tree(report) && !wal.starts_from_empty();
        let base = options
            .base
            .and_then(|base| BaseState::read(base, wal, options.is_base_of_earlier_log));
        let base = base.filter(|base| self.can_start_from(base, wal, options.last));
        if needs_graft {
            pass.lost_branches =
                LostBranches::Graft { revision_before_wal: outcome.revision_before_wal };
        }
        pass.base = base.as_ref();
        pass.last_lost = outcome.last_lost;
        if needs_graft || pass.base.is_some() {
            outcome = self.run_pass(wal, options, pass);
        }

        if options.keep_later || outcome.rebuilt.report.lacks_database {
            return outcome.rebuilt;
        }
        // A compaction beyond a hole may have removed records of the state before the hole.
        let Some(hole) = outcome.holes.iter().find(|hole| hole.first > outcome.compacted) else {
            return outcome.rebuilt;
        };
        pass.last_index = hole.after_entry;
        pass.last_revision = Some(hole.first - 1);
        let before_hole = self.run_pass(wal, options, pass).rebuilt;
        // A state from long ago is of less use than a mixture that lacks a few writes.
        let lacks_most_keys =
            before_hole.content.records.len() * 2 < outcome.rebuilt.content.records.len();
        if lacks_most_keys {
            return outcome.rebuilt;
        }
        report_omitted_writes(before_hole, &outcome)
    }

    /// Returns true if the WAL or the pages have writes after `base`.
    fn can_start_from(&self, base: &BaseState<'a>, wal: &Wal<'a>, last_index: u64) -> bool {
        let has_later_entries = wal.last_entry().is_some() && last_index > base.applied;
        has_later_entries || self.last_revision() > base.revision
    }

    /// Runs one pass.
    fn run_pass(&self, wal: &Wal<'a>, options: JoinOptions<'a>, pass: Pass<'_, 'a>) -> Outcome<'a> {
        let (start, steps) = read_steps(wal, pass);
        let root = self.survey.roots.first();
        let compacted = self.max_compacted(&steps, pass.base);
        let mut pages = self.read_records(wal, pass, &steps, compacted);
        let anchors = self.find_anchors(&pages, pass.base, &steps, start);
        drop_corrupted(&mut pages, wal, &steps, &anchors);

        let mut report = RebuildReport::default();
        let mut buckets = self.buckets_with(pass.base, wal, &steps, options.auth, &mut report);
        let cluster = buckets.cluster();
        let mut by_key: Vec<_> = pages.records.iter().collect();
        // The sort is stable, so the records of each key stay in revision order.
        by_key.sort_by_key(|stored| stored.record.kv.key);
        let may_have_alarm = steps.changes_alarms || !cluster.alarms.is_empty();
        let may_have_auth = steps.switches_auth || cluster.auth;
        let verdicts = if may_have_alarm || may_have_auth {
            find_verdicts(wal, pass.base, &buckets, &pages)
        } else {
            RequestVerdicts::default()
        };
        let inputs = Inputs {
            pages: &pages,
            by_key: &by_key,
            steps: &steps,
            anchors: &anchors.anchors,
            start,
            has_wal_end: self.has_wal_end(wal, pass.last_index),
            may_have_alarm,
            may_have_auth,
            verdicts: &verdicts,
            leases: buckets.lease_ids(),
        };
        let joined = join(&inputs);

        let is_old = |doubt: &Unproved| matches!(doubt, Unproved::OldClusterState { .. });
        let builder = ReportBuilder {
            inputs: &inputs,
            anchors: &anchors,
            joined: &joined,
            compacted,
            page_size: self.file.page_size(),
            may_lack_leases: self.applied() > pass.last_index
                || joined.has_later_records
                || report.unproved.iter().any(is_old),
        };
        let records = live_records(&builder, &mut buckets, &mut report);
        if steps.changes_auth && root.is_some_and(EtcdRoot::has_auth_pages) {
            report.unproved.push(Unproved::AuthPages);
        }
        let holes = self.find_holes(&builder, wal, pass);
        builder.report_missing(&holes, &mut report);
        let older_base = pass.base.filter(|base| !base.is_reached_by(wal));
        builder.report_inputs(older_base, &mut report);
        if pass.base.is_none() && self.ends_before(wal) && builder.is_unanchored() {
            let revision = self.last_revision();
            report.unproved.push(Unproved::OlderDatabase { revision });
        } else if pass.base.is_none() && pass.last_revision.is_none() && root.is_some() {
            builder.report_lost_end(&mut report);
        }
        builder.report_permissions(&mut report);
        builder.report_general_doubts(&mut report);
        let proved_revision = builder.proved_revision();
        report.min_revision = (proved_revision < joined.revision).then_some(proved_revision);
        report.lacks_database =
            root.is_none() && pass.base.is_none() && builder.lacks_most_revisions(&report);

        let mut content = RebuiltContent::of_buckets(buckets);
        content.records = records;
        content.mark_compacted(joined.revision);
        Outcome {
            holes,
            last_lost: builder.last_lost_revision(),
            compacted,
            revision_before_wal: joined.timeline.at(0).max,
            highest_revision: proved_revision.max(pages.last_branch_revision()),
            rebuilt: Rebuilt {
                content,
                report,
                revision: joined.revision,
                last_entry: pass.last_index,
                wal_revision: joined.wal_revision,
                has_base: pass.base.is_some(),
            },
        }
    }

    /// Finds the anchors among the records that are not known to be older than the WAL.
    fn find_anchors(
        &self,
        pages: &PageRecords<'a>,
        base: Option<&BaseState<'a>>,
        steps: &Steps<'a>,
        start: StartState,
    ) -> Anchors<'a> {
        let mut last_old_revision = self.outdated_revision.unwrap_or(0);
        if let Some(base) = base
            && base.precedes_wal
        {
            last_old_revision = last_old_revision.max(base.revision);
        }
        let later = pages.records.iter().filter(|stored| stored.revision() > last_old_revision);
        Anchors::find(steps, later.map(|stored| stored.record), start)
    }

    /// Returns the highest revision up to which any compaction can have removed records.
    fn max_compacted(&self, steps: &Steps<'a>, base: Option<&BaseState<'a>>) -> i64 {
        let of_root = self.survey.roots.first().map_or(0, |root| root.compacted);
        let of_base = base.map_or(0, |base| base.compacted);
        steps.compacted.max(of_root).max(of_base)
    }

    /// Returns true if entries are missing between the newest root and the start of `wal`.
    fn ends_before(&self, wal: &Wal<'a>) -> bool {
        let first = wal.runs().next().map_or(0, |run| run.first);
        self.applied() > 0 && self.applied().saturating_add(1) < first
    }

    /// Returns true if no page is newer than the entry `last_index`, as far as the files show.
    fn has_wal_end(&self, wal: &Wal<'a>, last_index: u64) -> bool {
        wal.unread_up_to().is_none()
            && self.applied() <= last_index
            && wal.last_entry().is_some_and(|end| end.index <= last_index)
    }

    /// Reads the records of a pass from the pages and from its base. No compaction went beyond
    /// the revision `compacted`.
    fn read_records(
        &self,
        wal: &Wal<'a>,
        pass: Pass<'_, 'a>,
        steps: &Steps<'a>,
        compacted: i64,
    ) -> PageRecords<'a> {
        let survey = &self.survey;
        let root = survey.roots.first();
        let grafted_pages = match pass.lost_branches {
            LostBranches::LeaveAsGaps => None,
            LostBranches::Graft { revision_before_wal } => {
                survey.grafted_records(&self.file, root, compacted, revision_before_wal)
            }
        };
        let mut pages =
            grafted_pages.unwrap_or_else(|| survey.records(&self.file, root, compacted));
        if let Some(base) = pass.base {
            base.add_to(&mut pages, compacted, wal, steps);
            base.keep_keys(&mut pages, pass.last_lost);
        }
        if let Some(last_revision) = pass.last_revision {
            pages.records.retain(|record| record.revision() <= last_revision);
            // The dropped records become a gap, so that their absence proves nothing.
            let dropped_revisions = RevisionRange::starting_at(last_revision + 1);
            pages.gaps = pages.gaps.with(dropped_revisions);
        }
        pages
    }

    /// Returns the holes inside the WAL, and between its end and the last record.
    fn find_holes(
        &self,
        builder: &ReportBuilder<'_, '_, 'a>,
        wal: &Wal<'a>,
        pass: Pass<'_, 'a>,
    ) -> Vec<RevisionHole> {
        let joined = builder.joined;
        let has_wal = wal.last_entry().is_some();
        // Without a WAL, only a root shows from which revision on no record was compacted.
        if !has_wal && self.survey.roots.is_empty() {
            return Vec::new();
        }
        let (last_explained_revision, suspects) = if has_wal {
            (joined.wal_revision, Suspects::AreLost)
        } else {
            (builder.compacted.max(EMPTY_REVISION), Suspects::AreKept)
        };
        let mut unseen = joined.unseen.clone();
        if last_explained_revision < joined.revision {
            unseen.push(Unseen {
                revisions: Interval::at_least(last_explained_revision.saturating_add(1)),
                after_entry: pass.last_index,
            });
        }
        // All revisions of a base are accounted for, whether or not it has their records.
        let accounted_until = builder.compacted.max(pass.base.map_or(0, |base| base.revision));
        holes::find(builder.inputs.pages, &unseen, accounted_until, joined.revision, suspects)
    }
}

/// Returns true if `report` has a doubt that a more complete B+tree could remove.
fn lacks_tree(report: &RebuildReport) -> bool {
    let mut doubts = report.doubtful.iter().map(|&(_, doubt)| doubt);
    !report.missing.is_empty()
        || report.unproved.contains(&Unproved::FreePagesOnly)
        || report.has_unlinked_keys()
        || doubts.any(|doubt| matches!(doubt, KeyDoubt::FreePage | KeyDoubt::LeftOut))
}

/// Judges the requests by the users and alarms of the cluster's start, of `base` and of `buckets`.
fn find_verdicts<'a>(
    wal: &Wal<'a>,
    base: Option<&BaseState<'a>>,
    buckets: &SmallBuckets,
    pages: &PageRecords<'a>,
) -> RequestVerdicts {
    let empty = wal.starts_from_empty().then(SmallBuckets::default);
    let base = base.filter(|base| !base.is_of_earlier_log);
    let known = empty.iter().chain(base.map(|base| &base.buckets)).chain([buckets]);
    let states: Vec<_> = known.map(SmallBuckets::access_state).collect();
    let records = pages.records.iter().map(|stored| stored.record.kv);
    RequestVerdicts::find(wal, &states, records)
}

/// Returns the records of the live keys, and updates bucket `lease` to have all their leases.
fn live_records<'a>(
    builder: &ReportBuilder<'_, '_, 'a>,
    buckets: &mut SmallBuckets,
    report: &mut RebuildReport,
) -> Vec<Record<'a>> {
    let Inputs { steps, start, .. } = *builder.inputs;
    let mut leases = Leases::update(buckets, &builder.joined.lease_requests, steps, start);
    let records = builder.live_records(&leases, report);
    for record in &records {
        leases.require(record.kv.lease);
    }
    report.unproved.extend(leases.doubts());
    records
}

/// Reads the steps of a pass, and returns them with the state before them. They begin after the
/// base if the WAL reaches back to it, and otherwise at the start of the WAL.
fn read_steps<'a>(wal: &Wal<'a>, pass: Pass<'_, '_>) -> (StartState, Steps<'a>) {
    match pass.base {
        Some(base) if base.is_reached_by(wal) => {
            (StartState::After(base.revision), Steps::after(wal, base.applied, pass.last_index))
        }
        _ => (StartState::of(wal), Steps::read(wal, pass.last_index)),
    }
}

/// Reports in `before_hole` the writes that it leaves out. `full_pass` has not stopped at the hole.
fn report_omitted_writes<'a>(mut before_hole: Rebuilt<'a>, full_pass: &Outcome<'a>) -> Rebuilt<'a> {
    let revision = before_hole.revision;
    let later_holes = full_pass
        .holes
        .iter()
        .filter(|hole| hole.last > revision)
        .map(|hole| RevisionRange::new(hole.first.max(revision + 1), hole.last));
    let later_revisions = full_pass.highest_revision.saturating_sub(revision);
    let mut doubts = full_pass.rebuilt.report.unproved.iter();
    before_hole.report.cut = Some(Cut {
        is_estimated: doubts.any(|doubt| matches!(doubt, Unproved::EstimatedRevisions { .. })),
        // The hole itself is at least one write.
        lost_writes: later_revisions.max(1) as u64,
        holes: Ranges::new(later_holes.collect()).into_vec(),
        fragments: changes_between(&before_hole, &full_pass.rebuilt),
    });
    before_hole.report.unproved.push(Unproved::Hole { revision });
    before_hole
}

/// Returns the keys that were put or deleted between two states, in key order.
fn changes_between<'a>(old_state: &Rebuilt<'a>, new_state: &Rebuilt<'a>) -> Vec<Fragment> {
    let index_by_key = |records: &[Record<'a>]| -> HashMap<_, _> {
        records.iter().map(|record| (record.kv.key, record.kv)).collect()
    };
    let old_keys = index_by_key(&old_state.content.records);
    let new_keys = index_by_key(&new_state.content.records);

    let mut changes = Vec::new();
    for kv in new_keys.values() {
        if kv.mod_revision > old_state.revision && old_keys.get(kv.key) != Some(kv) {
            changes.push(Fragment { key: kv.key.to_vec(), revision: Some(kv.mod_revision) });
        }
    }
    for &key in old_keys.keys() {
        if !new_keys.contains_key(key) {
            changes.push(Fragment { key: key.to_vec(), revision: None });
        }
    }
    changes.sort_unstable_by(|one, other| one.key.cmp(&other.key));
    changes
}

/// Removes the records whose bytes the WAL shows to be damaged, and makes gaps of their revisions.
fn drop_corrupted<'a>(
    pages: &mut PageRecords<'a>,
    wal: &Wal<'a>,
    steps: &Steps<'a>,
    anchors: &Anchors<'a>,
) {
    let mut verifier = Verifier::new(wal);
    for stored in &pages.records {
        verifier.add(stored.record);
    }
    let changed_values = verifier.changed_values(wal, None);
    let is_corrupted = |record: Record<'a>| {
        let has_changed_value =
            changed_values.binary_search_by_key(&record.key, |value| value.record).is_ok();
        has_changed_value || anchors.find_contradicting_step(record, steps).is_some()
    };
    let corrupted_records = pages.records.extract_if(.., |stored| is_corrupted(stored.record));
    let mut gaps = std::mem::take(&mut pages.gaps).into_vec();
    gaps.extend(corrupted_records.map(|stored| RevisionRange::only(stored.revision())));
    pages.gaps = Ranges::new(gaps);
}
