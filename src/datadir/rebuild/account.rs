//! Turns the result of a join into records, and reports everything that the join has not proved.

use std::collections::HashMap;

use super::base::BaseState;
use super::holes::RevisionHole;
use super::join::{Inputs, Joined, last_revision};
use super::joined_keys::JoinedKey;
use super::leases::Leases;
use super::ranges::{Ranges, RevisionRange};
use super::records::{PageRecord, RecordOrigin, Removal};
use super::report::{KeyDoubt, RebuildReport, Unproved};
use super::steps::{Anchors, StartState, WalStep};
use crate::etcd::mvcc::record::{KeyValue, Record, RecordKey};
use crate::etcd::revision::Revision;
use crate::etcd::wal::timeline::EMPTY_REVISION;
use crate::etcd::wal::verdicts::RequestVerdict;

/// With more live keys, a gap of the B+tree is taken for a lost branch page, not for lost leaves.
const MAX_KEYS_OF_LEAVES: usize = 32;

/// Fills in a report from the inputs and the result of a join.
pub struct ReportBuilder<'r, 'p, 'a> {
    pub inputs: &'r Inputs<'p, 'a>,
    pub anchors: &'r Anchors<'a>,
    pub joined: &'r Joined<'p, 'a>,
    /// The highest revision up to which any compaction can have removed records.
    pub compacted: i64,
    pub page_size: usize,
    /// Bucket `lease` is from another time than the keys, so a key can lack its lease there.
    pub may_lack_leases: bool,
}

impl<'a> ReportBuilder<'_, '_, 'a> {
    /// Returns the records of the live keys, in revision order, and accounts for each key.
    pub fn live_records(&self, leases: &Leases<'_>, report: &mut RebuildReport) -> Vec<Record<'a>> {
        let mut live = Vec::new();
        let mut estimated_keys = 0;
        let mut unverified_values = 0;
        // An empty key is the placeholder of a revision bump.
        for (&name, key) in self.joined.keys.iter().filter(|(name, _)| !name.is_empty()) {
            let (kv, mut doubt) = self.final_state(name, key);
            // The end of a lease deletes its keys, so their deletion is not in doubt.
            let has_expired = |last: &PageRecord<'_>| !leases.may_exist(last.record.kv.lease);
            if kv.is_none() && key.last_record.is_some_and(has_expired) {
                doubt = None;
            }
            if doubt.is_none() && key.is_contradicted {
                doubt = Some(KeyDoubt::Contradiction);
            }
            if let Some(doubt) = doubt {
                report.doubtful.push((name.to_vec(), doubt));
            }
            let Some(kv) = kv.filter(|kv| leases.may_exist(kv.lease) || self.outlives_lease(key))
            else {
                if doubt.is_none() {
                    report.deleted.push(name.to_vec());
                }
                continue;
            };
            if key.is_from_wal {
                report.from_wal += 1;
                estimated_keys += u64::from(!key.known.is_exact());
            } else {
                report.from_pages += 1;
            }
            if kv.value.len() >= self.page_size && !self.is_verified(name, key, kv) {
                unverified_values += 1;
            }
            live.push(kv);
        }

        self.summarize_free_pages(report);
        if unverified_values > 0 {
            report.unproved.push(Unproved::LongValues { values: unverified_values });
        }
        if estimated_keys > 0 {
            report.unproved.push(Unproved::EstimatedRevisions { keys: estimated_keys });
        }
        in_revision_order(live)
    }

    /// Returns true if the snapshot or the WAL has the value of `kv`, the final state of `key`. A
    /// page alone cannot show that the overflow pages of a long value are current.
    fn is_verified(&self, name: &[u8], key: &JoinedKey<'_, 'a>, kv: KeyValue<'a>) -> bool {
        let record = key.last_record.filter(|last| last.record.kv == kv);
        record.is_some_and(|record| record.origin != RecordOrigin::Pages)
            || !self.inputs.steps.puts_of(name, Some(kv.value)).is_empty()
    }

    /// Replaces the doubts about the keys below a lost branch page with one doubt. Nearly all of
    /// their leaves are in use, and a list of them would hide the keys that are really in doubt.
    fn summarize_free_pages(&self, report: &mut RebuildReport) {
        let gap_of = |(name, doubt): &(Vec<u8>, KeyDoubt)| {
            if *doubt != KeyDoubt::FreePage {
                return None;
            }
            let last = self.joined.keys.get(&name[..])?.last_record?;
            let Ranges(gaps) = &self.inputs.pages.gaps;
            Some(gaps.partition_point(|gap| gap.last < last.revision()))
        };
        let mut counts: HashMap<usize, usize> = HashMap::new();
        for gap in report.doubtful.iter().filter_map(gap_of) {
            *counts.entry(gap).or_default() += 1;
        }
        let doubts_before = report.doubtful.len();
        report.doubtful.retain(|doubt| {
            let count = gap_of(doubt).and_then(|gap| counts.get(&gap));
            count.is_none_or(|&count| count <= MAX_KEYS_OF_LEAVES)
        });
        let keys = (doubts_before - report.doubtful.len()) as u64;
        if keys > 0 {
            report.unproved.push(Unproved::UnlinkedKeys { keys });
        }
    }

    /// Returns true if a key counts as live although bucket `lease` lacks its lease.
    fn outlives_lease(&self, key: &JoinedKey<'_, 'a>) -> bool {
        let is_recent = |last: &PageRecord<'_>| last.is_in_tree || last.revision() > self.compacted;
        key.known.has_content()
            || self.may_lack_leases && (key.is_from_wal || key.last_record.is_some_and(is_recent))
    }

    /// Returns the final state of a key, and the reason to doubt it. A key that is unknown only
    /// because revisions are missing gets no doubt of its own: that would list every key.
    ///
    /// For example, the last record of a key is a put of revision 300 on a free page, the last
    /// compaction was at 500, and the WAL does not name the key. If a leaf has revisions 290 and
    /// 310 but not 300, a compaction has removed the put, and the key counts as deleted. If no page
    /// suggests a removal, the key is kept, with [`KeyDoubt::FreePage`]. This conclusion is wrong
    /// if the key was deleted at revision 400, and the compaction has removed the tombstone.
    fn final_state(
        &self,
        name: &'a [u8],
        key: &JoinedKey<'_, 'a>,
    ) -> (Option<KeyValue<'a>>, Option<KeyDoubt>) {
        let kv = key.result(name);
        let is_proved = key.known.has_content();
        if key.is_from_wal {
            // The state comes from a request, so only the outcome of requests can be in doubt.
            let doubt = if is_proved { None } else { Some(KeyDoubt::Outcome) };
            return (kv, doubt);
        }
        // A request may have changed the key after its last record. This doubt takes precedence
        // over all others, except that about a damaged value.
        let outcome_doubt = key.has_open_change().then_some(KeyDoubt::Outcome);
        let last = match key.last_record {
            Some(last) if !last.record.key.is_tombstone => last,
            // The remaining doubts are about a put that was found on a page or in a snapshot.
            _ => return (kv, outcome_doubt),
        };

        if last.removal == Removal::ByLeaf {
            // A compaction removes a put only if a later change exists, which is taken to be a
            // deletion. If the B+tree still has the put, the pages contradict each other.
            let doubt = if last.is_in_tree { Some(KeyDoubt::LeftOut) } else { None };
            return (None, outcome_doubt.or(doubt));
        }
        if last.removal == Removal::ByBranch && !last.is_in_tree {
            // The leaf that lacks the record could be an older version of itself. So the removal
            // is in doubt, unless a request of the WAL can explain it.
            let doubt = if key.is_touched() { None } else { Some(KeyDoubt::LeftOut) };
            return (None, outcome_doubt.or(doubt));
        }
        if last.is_suspect {
            return (kv, Some(KeyDoubt::Value));
        }

        // A compaction may have removed this record together with a later tombstone.
        let may_be_compacted = !last.is_in_tree && last.revision() <= self.compacted;
        let doubt = if is_proved || !may_be_compacted {
            None
        } else if last.origin == RecordOrigin::Snapshot {
            Some(KeyDoubt::Snapshot)
        } else {
            Some(KeyDoubt::FreePage)
        };
        (kv, outcome_doubt.or(doubt))
    }

    /// Reports the revisions that neither the B+tree nor the WAL accounts for.
    pub fn report_missing(&self, holes: &[RevisionHole], report: &mut RebuildReport) {
        let pages = self.inputs.pages;
        let unknown = Ranges::new(self.joined.unknown.clone());
        // With no anchor the WAL may begin anywhere after the last record.
        let end = if self.is_unanchored() {
            pages.records.last().map_or(EMPTY_REVISION, PageRecord::revision)
        } else {
            self.joined.revision
        };
        let after_end = Ranges::between(end.saturating_add(1), i64::MAX);
        let Ranges(mut missing) = unknown.without(&pages.covered).without(&after_end);
        if !unknown.is_empty() && missing.is_empty() {
            report.unproved.push(Unproved::FreePagesOnly);
        }
        missing.extend(holes.iter().map(|hole| RevisionRange::new(hole.first, hole.last)));
        report.missing = Ranges::new(missing).0;
    }

    /// Returns the last compacted revision that neither the WAL nor a leaf accounts for, or 0.
    pub fn last_lost_revision(&self) -> i64 {
        let lost = Ranges::new(self.joined.unknown.clone()).without(&self.inputs.pages.covered);
        let Ranges(compacted) = lost.intersection(&Ranges::between(0, self.compacted));
        compacted.last().map_or(0, |range| range.last)
    }

    /// Reports a B+tree that has lost its last pages, if no record shows that the WAL makes up for
    /// them. The missing revisions cannot be counted then.
    pub fn report_lost_end(&self, report: &mut RebuildReport) {
        let pages = self.inputs.pages;
        let last = pages.records.last();
        let revision = last.map_or(EMPTY_REVISION, PageRecord::revision);
        let has_end =
            last.is_some_and(|last| last.is_in_tree) && pages.last_branch_revision() <= revision;
        // Without a WAL or a later compaction, the state merely ends early.
        let goes_on = self.inputs.has_wal_end
            || !self.inputs.steps.steps.is_empty()
            || revision < self.compacted;
        if self.is_unanchored() && !has_end && goes_on {
            report.unproved.retain(|doubt| *doubt != Unproved::FreePagesOnly);
            report.unproved.push(Unproved::LostLastPages { revision });
        }
    }

    /// Returns true if nothing shows at which revision the WAL begins.
    pub fn is_unanchored(&self) -> bool {
        self.inputs.start == StartState::Unknown && self.anchors.anchors.is_empty()
    }

    /// Reports a graft. Also reports `older_base`, a snapshot that the WAL does not reach back to,
    /// if revisions between the snapshot and the WAL may be lost.
    pub fn report_inputs(&self, older_base: Option<&BaseState<'_>>, report: &mut RebuildReport) {
        if self.inputs.pages.is_grafted {
            report.unproved.retain(|doubt| *doubt != Unproved::FreePagesOnly);
            report.unproved.push(Unproved::EarlierBranch);
        }
        if let Some(&BaseState { revision, .. }) = older_base
            && (self.is_unanchored() || !report.missing.is_empty())
        {
            report.unproved.retain(|doubt| *doubt != Unproved::FreePagesOnly);
            report.unproved.push(Unproved::OlderSnapshot { revision });
        }
    }

    /// Reports the writes that etcd may have denied, and whose outcome no record shows.
    pub fn report_permissions(&self, report: &mut RebuildReport) {
        let Inputs { steps, verdicts, .. } = self.inputs;
        let is_open = |&(number, step): &(usize, &WalStep<'_>)| {
            matches!(verdicts.of(step.index), RequestVerdict::Unknown { .. })
                && !self.joined.timeline.wrote(number).is_certain()
        };
        let requests = steps.steps.iter().enumerate().filter(is_open).count() as u64;
        let mut doubts = report.doubtful.iter();
        if requests > 0 && doubts.any(|(_, doubt)| *doubt == KeyDoubt::Outcome) {
            report.unproved.push(Unproved::UnknownPermissions { requests });
        }
    }

    /// Returns the highest revision that the cluster has provably reached.
    pub fn proved_revision(&self) -> i64 {
        let timeline = &self.joined.timeline;
        let is_sound = timeline.is_consistent() && !self.anchors.are_too_few;
        let of_wal = if is_sound { timeline.end().min } else { 0 };
        of_wal.max(last_revision(self.inputs.pages))
    }

    /// Returns true if most revisions before the WAL are missing.
    pub fn lacks_most_revisions(&self, report: &RebuildReport) -> bool {
        let missing = report
            .missing
            .iter()
            .map(|range| range.last - range.first + 1)
            .fold(0, i64::saturating_add);
        let first = self.anchors.anchors.first();
        self.inputs.start == StartState::Unknown
            && first.is_none_or(|first| missing >= first.revision / 2)
    }

    /// Decides exactness, after all specific doubts are in `report`.
    ///
    /// The invariant of `join` says that etcd's state is among the possible ones. So the result is
    /// etcd's state if only one is possible, and no premise has visibly failed. Each other case
    /// leaves a doubt in `report`: a specific one, or else one of the general ones below.
    pub fn report_general_doubts(&self, report: &mut RebuildReport) {
        let Joined { keys, timeline, .. } = self.joined;
        if self.joined.has_later_records {
            report.unproved.push(Unproved::LaterRecords);
        }
        if !report.is_exact() {
            return;
        }
        let mut keys = keys.iter().filter(|(name, _)| !name.is_empty());
        if !timeline.is_consistent() {
            report.unproved.push(Unproved::Miscounted);
        } else if self.anchors.are_too_few {
            report.unproved.push(Unproved::FewAnchors);
        } else if timeline.end().exact().is_none() || keys.any(|(_, key)| !key.known.is_exact()) {
            report.unproved.push(Unproved::OpenOutcomes);
        }
    }
}

/// Makes records of `live`. The keys of one revision get new sub revisions, from 0 on.
fn in_revision_order(mut live: Vec<KeyValue<'_>>) -> Vec<Record<'_>> {
    live.sort_by_key(|kv| kv.mod_revision);
    let records = live
        .chunk_by(|one, other| one.mod_revision == other.mod_revision)
        .flat_map(|same| (0..).zip(same))
        .map(|(sub, &kv)| {
            let main = kv.mod_revision.max(1);
            let key = RecordKey { revision: Revision { main, sub }, is_tombstone: false };
            Record { key, kv }
        });
    records.collect()
}
