//! Joins the pages with the WAL, in up to three passes:
//!
//! 1. The files as they are. Only this pass is expected to give an exact state.
//! 2. With lost branch pages replaced (`graft`), and with the records of a snapshot (`base`).
//! 3. If revisions are lost in between (`holes`), only up to the first of them.
//!
//! Each pass is a whole join with its own report, so no guess of one becomes a fact of the next.
//! A later pass takes only its limits from the previous one. A pass with a graft, and a state that
//! stops before a hole, always report that as a doubt.

use std::collections::HashMap;

use super::account::Account;
use super::anchors::Anchors;
use super::base::BaseState;
use super::holes::{self, RevisionHole, Suspects};
use super::join::{Inputs, Unseen, join};
use super::leases::Leases;
use super::ranges::{Ranges, RevisionRange};
use super::records::PageRecords;
use super::report::{Cut, Fragment, KeyDoubt, RebuildReport, Unproved};
use super::root::{EtcdRoot, SmallBuckets};
use super::state::{Rebuilder, RebuiltContent};
use super::steps::{StartState, Steps};
use crate::bolt::Snapshot;
use crate::etcd::mvcc::record::Record;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::timeline::Interval;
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
    last: u64,
    /// The last revision to take from pages.
    until: i64,
    /// Replace the lost branch pages of the revisions up to this one.
    graft_until: Option<i64>,
    base: Option<&'b BaseState<'a>>,
}

/// The result of one pass.
struct Outcome<'a> {
    rebuilt: Rebuilt<'a>,
    holes: Vec<RevisionHole>,
    /// The highest revision that a compaction can have reached.
    compacted: i64,
    /// The last revision before the WAL.
    before_wal: i64,
    /// The highest revision that is known to have existed.
    highest: i64,
}

impl<'a> Rebuilder<'a> {
    /// Joins the records of all pages with the entries of `wal`.
    pub fn join(&self, wal: &Wal<'a>, options: JoinOptions<'a>) -> Rebuilt<'a> {
        let mut pass = Pass {
            last: options.last,
            until: i64::MAX,
            graft_until: None,
            base: None,
        };
        let mut outcome = self.run_pass(wal, options, pass);
        let report = &outcome.rebuilt.report;
        if report.is_exact() {
            return outcome.rebuilt;
        }
        // A WAL that begins with the cluster has every write, so a graft would add nothing.
        let needs_graft = lacks_tree(report) && !wal.begins_with_cluster();
        let base = options.base.and_then(BaseState::read);
        let base = base.filter(|base| self.can_start_from(base, wal, options.last));
        pass.graft_until = needs_graft.then_some(outcome.before_wal);
        pass.base = base.as_ref();
        if pass.graft_until.is_some() || pass.base.is_some() {
            outcome = self.run_pass(wal, options, pass);
        }

        if options.keep_later || outcome.rebuilt.report.lacks_database {
            return outcome.rebuilt;
        }
        // A compaction beyond a hole may have removed records of the state before the hole.
        let Some(hole) = outcome
            .holes
            .iter()
            .find(|hole| hole.first > outcome.compacted)
        else {
            return outcome.rebuilt;
        };
        pass.last = hole.after_entry;
        pass.until = hole.first - 1;
        let before = self.run_pass(wal, options, pass).rebuilt;
        // A state from long ago is of less use than a mixture that lacks a few writes.
        if before.content.records.len() * 2 < outcome.rebuilt.content.records.len() {
            return outcome.rebuilt;
        }
        with_cut(before, &outcome)
    }

    /// Returns true if `base` is of this history, and the directory has later writes.
    fn can_start_from(&self, base: &BaseState<'a>, wal: &Wal<'a>, last: u64) -> bool {
        let has_later_entries = wal.last_entry().is_some() && last > base.applied;
        let pages = || self.survey.records(&self.file, None, i64::MAX);
        (has_later_entries || self.last_revision() > base.revision) && base.is_related_to(&pages())
    }

    /// Runs one pass.
    fn run_pass(&self, wal: &Wal<'a>, options: JoinOptions<'a>, pass: Pass<'_, 'a>) -> Outcome<'a> {
        let continued = pass.base.filter(|base| base.is_reached_by(wal));
        let (start, steps) = steps_after(continued, wal, pass.last);
        let root = self.survey.roots.first();
        let compacted = self.max_compacted(&steps, pass.base);
        let mut pages = self.pages_of(pass, compacted, continued.map(|_| &steps));
        let records = pages.records.iter().map(|stored| stored.record);
        let anchors = Anchors::find(&steps, records, start);
        drop_corrupted(&mut pages, wal, &steps, &anchors);

        let mut report = RebuildReport::default();
        let mut buckets = self.buckets_with(pass.base, wal, &steps, options.auth, &mut report);
        let cluster = buckets.cluster();
        let mut by_key: Vec<_> = pages.records.iter().collect();
        // The sort is stable, so the records of each key stay in revision order.
        by_key.sort_by_key(|stored| stored.record.kv.key);
        let inputs = Inputs {
            pages: &pages,
            by_key: &by_key,
            steps: &steps,
            anchors: &anchors.anchors,
            start,
            has_wal_end: self.has_wal_end(wal, pass.last),
            may_have_alarm: steps.changes_alarms || !cluster.alarms.is_empty(),
            may_have_auth: steps.switches_auth || cluster.auth,
            leases: buckets.lease_ids(),
        };
        let joined = join(&inputs);

        let account = Account {
            inputs: &inputs,
            anchors: &anchors,
            joined: &joined,
            compacted,
            page_size: self.file.page_size(),
            has_other_leases: self.applied() > pass.last || joined.has_later_records,
        };
        let records = live_records(&account, &mut buckets, &mut report);
        if steps.changes_auth && root.is_some_and(EtcdRoot::has_auth_pages) {
            report.unproved.push(Unproved::AuthPages);
        }
        let holes = self.find_holes(&account, wal, pass);
        account.report_missing(&holes, &mut report);
        let older_base = if continued.is_none() { pass.base } else { None };
        account.report_inputs(older_base, &mut report);
        account.report_general_doubts(&mut report);
        report.lacks_database =
            root.is_none() && pass.base.is_none() && account.lacks_most_revisions(&report);

        let mut content = RebuiltContent::of_buckets(buckets);
        content.records = records;
        content.mark_compacted(joined.revision);
        Outcome {
            holes,
            compacted,
            before_wal: joined.timeline.at(0).max,
            highest: joined.revision.max(pages.highest()),
            rebuilt: Rebuilt {
                content,
                report,
                revision: joined.revision,
                last_entry: pass.last,
                wal_revision: joined.wal_revision,
                has_base: pass.base.is_some(),
            },
        }
    }

    /// Returns the highest revision up to which any compaction can have removed records.
    fn max_compacted(&self, steps: &Steps<'a>, base: Option<&BaseState<'a>>) -> i64 {
        let of_root = self.survey.roots.first().map_or(0, |root| root.compacted);
        let of_base = base.map_or(0, |base| base.compacted);
        steps.compacted.max(of_root).max(of_base)
    }

    /// Returns true if no page is newer than the entry `last`, as far as the files show.
    fn has_wal_end(&self, wal: &Wal<'a>, last: u64) -> bool {
        wal.unread_up_to().is_none()
            && self.applied() <= last
            && wal.last_entry().is_some_and(|end| end.index <= last)
    }

    /// Returns the records of a pass. `steps` are those that continue its base.
    fn pages_of(
        &self,
        pass: Pass<'_, 'a>,
        compacted: i64,
        steps: Option<&Steps<'a>>,
    ) -> PageRecords<'a> {
        let survey = &self.survey;
        let root = survey.roots.first();
        let mut pages = pass
            .graft_until
            .and_then(|until| survey.grafted_records(&self.file, root, compacted, until))
            .unwrap_or_else(|| survey.records(&self.file, root, compacted));
        if let Some(base) = pass.base {
            base.add_to(&mut pages, compacted, steps);
        }
        pages
            .records
            .retain(|record| record.revision() <= pass.until);
        if let Some(after) = pass.until.checked_add(1) {
            pages.gaps = pages.gaps.with(RevisionRange::starting_at(after));
        }
        pages
    }

    /// Returns the holes inside the WAL, and between its end and the last record.
    fn find_holes(
        &self,
        account: &Account<'_, '_, 'a>,
        wal: &Wal<'a>,
        pass: Pass<'_, 'a>,
    ) -> Vec<RevisionHole> {
        let joined = account.joined;
        // Without a WAL, only a root shows from which revision on no record was compacted.
        let (after, suspects) = if wal.last_entry().is_some() {
            (joined.wal_revision, Suspects::AreLost)
        } else if self.survey.roots.is_empty() {
            return Vec::new();
        } else {
            (account.compacted.max(1), Suspects::AreKept)
        };
        let mut unseen = joined.unseen.clone();
        if after < joined.revision {
            unseen.push(Unseen {
                revisions: Interval::at_least(after.saturating_add(1)),
                after_entry: pass.last,
            });
        }
        // All revisions of a base are accounted for, whether or not it has their records.
        let accounted_until = account
            .compacted
            .max(pass.base.map_or(0, |base| base.revision));
        holes::find(
            account.inputs.pages,
            &unseen,
            accounted_until,
            joined.revision,
            suspects,
        )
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

/// Returns the records of the live keys, and updates bucket `lease` to have all their leases.
fn live_records<'a>(
    account: &Account<'_, '_, 'a>,
    buckets: &mut SmallBuckets,
    report: &mut RebuildReport,
) -> Vec<Record<'a>> {
    let Inputs { steps, start, .. } = *account.inputs;
    let mut leases = Leases::update(buckets, &account.joined.lease_requests, steps, start);
    let records = account.live_records(&leases, report);
    for record in &records {
        leases.require(record.kv.lease);
    }
    report.unproved.extend(leases.doubts());
    records
}

/// Reads the steps after `base`, or else all, up to the entry `last`.
fn steps_after<'a>(
    base: Option<&BaseState<'_>>,
    wal: &Wal<'a>,
    last: u64,
) -> (StartState, Steps<'a>) {
    match base {
        Some(base) => (
            StartState::After(base.revision),
            Steps::after(wal, base.applied, last),
        ),
        None => (StartState::of(wal), Steps::read(wal, last)),
    }
}

/// Adds to `before`, the state before the first hole of `full`, the writes that it leaves out.
fn with_cut<'a>(mut before: Rebuilt<'a>, full: &Outcome<'a>) -> Rebuilt<'a> {
    let by_key = |records: &[Record<'a>]| -> HashMap<_, _> {
        records
            .iter()
            .map(|record| (record.kv.key, record.kv))
            .collect()
    };
    let kept = by_key(&before.content.records);
    let later = by_key(&full.rebuilt.content.records);
    let written = later.values().filter(|kv| {
        let own = kept.get(kv.key);
        kv.mod_revision > before.revision && own.is_none_or(|own| own != *kv)
    });
    let written = written.map(|kv| (kv.key, Some(kv.mod_revision)));
    let deleted = kept.keys().filter(|key| !later.contains_key(*key));
    let mut changes: Vec<_> = written.chain(deleted.map(|&key| (key, None))).collect();
    changes.sort_unstable();
    let fragments = changes.into_iter().map(|(key, revision)| Fragment {
        key: key.to_vec(),
        revision,
    });
    let holes = full
        .holes
        .iter()
        .filter(|hole| hole.last > before.revision)
        .map(|hole| RevisionRange::new(hole.first.max(before.revision + 1), hole.last));
    before.report.cut = Some(Cut {
        lost_writes: full.highest.saturating_sub(before.revision).max(1) as u64,
        holes: Ranges::new(holes.collect()).0,
        fragments: fragments.collect(),
    });
    let revision = before.revision;
    before.report.unproved.push(Unproved::Hole { revision });
    before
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
    let changed = verifier.changed_values(wal, None);
    let mut gaps = std::mem::take(&mut pages.gaps.0);
    pages.records.retain(|stored| {
        let is_changed = changed
            .binary_search_by_key(&stored.record.key, |value| value.record)
            .is_ok();
        let is_corrupted = is_changed
            || anchors
                .find_contradicting_step(stored.record, steps)
                .is_some();
        let revision = stored.revision();
        if is_corrupted {
            gaps.push(RevisionRange::only(revision));
        }
        !is_corrupted
    });
    pages.gaps = Ranges::new(gaps);
}
