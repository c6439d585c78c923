//! Salvages bucket `key` of a database that has no WAL, with its history.
//!
//! etcd never modifies an MVCC record. Only a compaction removes records, up to its revision. So a
//! later record belongs to the database, on whichever page it is found. An earlier record may have
//! been removed, and restoring it could resurrect a deleted key, so that is done only on request.

use std::collections::{HashMap, HashSet};

use super::ranges::{Ranges, RevisionRange};
use super::records::{PageRecord, PageRecords, Removal};
use super::report::RebuildReport;
use super::root::EtcdRoot;
use super::state::{Rebuilder, RebuiltContent};
use super::steps::Steps;
use super::tree::{self, Tree};
use crate::bolt::raw::RawFile;
use crate::bolt::{Map, OpenOptions, Snapshot};
use crate::etcd::mvcc::record::RecordKey;
use crate::etcd::wal::read::Wal;

/// The content of a damaged database, and its losses.
pub struct SalvagedRecords<'a> {
    /// The new database. Records that were not restored are its strays.
    pub content: RebuiltContent<'a>,
    /// The damaged or stale pages of bucket `key`, as far as they are known.
    pub damaged_pages: Vec<u64>,
    /// The revisions that the B+tree has lost, in order.
    pub gaps: Vec<RevisionGap>,
    /// The number of records from before the last compaction that were probably still live.
    pub probable: usize,
    /// The keys whose restored values may have a stale overflow page.
    pub suspect: Vec<&'a [u8]>,
    /// No root bucket was found, so members, leases and users are lost.
    pub has_lost_root: bool,
    /// The losses of the buckets other than `key`.
    pub report: RebuildReport,
}

/// Consecutive revisions that the B+tree has lost.
pub struct RevisionGap {
    /// The revisions.
    pub revisions: RevisionRange,
    /// The number of their records that were restored from other pages.
    pub restored: usize,
}

/// The decision about a record.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RecordDecision {
    Restore,
    /// The record was probably live.
    Probable,
    LeaveOut,
}

/// Salvages `map`. Returns `None` unless `map` is an etcd database whose bucket `key` is damaged.
/// With `restore_probable`, records that were probably live are restored too. `tick` is called
/// for each page.
pub fn salvage<'a>(
    map: &'a Map,
    restore_probable: bool,
    tick: &dyn Fn(),
) -> Option<SalvagedRecords<'a>> {
    let rebuilder = survey_etcd(map, tick)?;
    let Rebuilder { file, survey, .. } = &rebuilder;
    let root = survey.roots.first();
    let (tree, compacted) = match root {
        Some(root) => (tree::walk(file, root, &mut |_| {}), root.compacted),
        // Without a root, any record may have been compacted.
        None => (Tree::default(), survey.last_revision),
    };
    let pages = survey.records(file, root, compacted);
    let verdicts = judge_records(&pages, compacted);
    if root.is_some()
        && tree.damaged_pages.is_empty()
        && !has_stale_page(&pages, &verdicts, compacted)
    {
        return None;
    }

    let mut report = RebuildReport::default();
    let buckets = rebuilder.small_buckets(&Wal::default(), &Steps::default(), None, &mut report);
    let mut content = RebuiltContent::of_buckets(buckets);
    if root.is_none() {
        content.mark_compacted(compacted);
    }
    // The revisions of the restored records that the B+tree lacks, in order.
    let mut restored_revisions = Vec::new();
    let mut suspect = Vec::new();
    for (candidate, verdict) in pages.records.iter().zip(&verdicts) {
        let is_restored = match verdict {
            RecordDecision::Restore => true,
            RecordDecision::Probable => restore_probable,
            RecordDecision::LeaveOut => false,
        };
        if is_restored {
            content.records.push(candidate.record);
            if !candidate.is_in_tree {
                restored_revisions.push(candidate.revision());
            }
            if candidate.is_suspect {
                suspect.push(candidate.record.kv.key);
            }
        } else {
            content.strays.push(candidate.record);
        }
    }

    Some(SalvagedRecords {
        gaps: gaps_to_report(&pages.gaps, &tree, &restored_revisions),
        probable: verdicts.iter().filter(|&&verdict| verdict == RecordDecision::Probable).count(),
        damaged_pages: tree.damaged_pages,
        has_lost_root: root.is_none(),
        content,
        suspect,
        report,
    })
}

/// Returns true if other pages have a record that the B+tree must have. This exposes a stale page
/// that is well-formed. `verdicts` are those of the records of `pages`.
///
/// For example, the last compaction was at revision 100, the B+tree ends at revision 500, and
/// another page has revision 501. No compaction can have removed that record, so the last leaf
/// counts as stale. This conclusion is wrong if the other page is from a commit that did not
/// finish.
fn has_stale_page(pages: &PageRecords<'_>, verdicts: &[RecordDecision], compacted: i64) -> bool {
    pages.records.iter().zip(verdicts).any(|(candidate, &verdict)| {
        !candidate.is_in_tree
            && verdict == RecordDecision::Restore
            && candidate.revision() > compacted
    })
}

/// Returns the `gaps` in which `tree` may have lost records, each with the number of the sorted
/// `restored_revisions` that lie in it.
fn gaps_to_report(
    Ranges(gaps): &Ranges,
    tree: &Tree,
    restored_revisions: &[i64],
) -> Vec<RevisionGap> {
    let mut reported = Vec::new();
    for &revisions in gaps {
        let restored = restored_revisions.partition_point(|&at| at <= revisions.last)
            - restored_revisions.partition_point(|&at| at < revisions.first);
        if revisions.last == i64::MAX && tree.has_end && restored == 0 {
            // The scan counts the time after an undamaged last leaf as a gap, since that leaf may
            // be stale. No later record was restored, so nothing suggests that it is.
            continue;
        }
        reported.push(RevisionGap { revisions, restored });
    }
    reported
}

/// Surveys `map`. Returns `None` if it is not etcd's.
fn survey_etcd<'a>(map: &'a Map, tick: &dyn Fn()) -> Option<Rebuilder<'a>> {
    let file = RawFile::new(map);
    let options = OpenOptions { meta: None, allow_truncated: true };
    let meta_root = Snapshot::open(map.clone(), options).ok().map(|state| state.meta().root);
    let current_root = meta_root.and_then(|pgid| EtcdRoot::read(&file, pgid));
    let is_foreign = meta_root.and_then(|pgid| file.page(pgid)).is_some_and(|page| {
        let is_record = page.key(0).is_ok_and(|key| RecordKey::from_bytes(key).is_ok());
        current_root.is_none() && !EtcdRoot::is_candidate(&page) && !is_record
    });
    let mut rebuilder = Rebuilder::new(map, &Wal::default(), tick);
    let survey = &mut rebuilder.survey;
    if survey.last_revision == 0 || is_foreign && survey.roots.is_empty() {
        return None;
    }
    // A restore or an edit leaves roots with the same or a higher raft index on free pages.
    let newest_compaction = survey.roots.first().map_or(0, |root| root.compacted);
    if let Some(root) = current_root
        && root.compacted >= newest_compaction
    {
        survey.roots.insert(0, root);
    }
    Some(rebuilder)
}

/// Returns a verdict for each record, in their order. A record is *old* if its revision is at
/// most `compacted`.
fn judge_records(pages: &PageRecords<'_>, compacted: i64) -> Vec<RecordDecision> {
    let old_records = pages.records.iter().filter(|candidate| candidate.revision() <= compacted);
    let last_old_by_key: HashMap<_, _> = old_records
        .clone()
        .map(|candidate| (candidate.record.kv.key, candidate.record.key))
        .collect();
    let old_keys_in_tree: HashSet<_> = old_records
        .filter(|candidate| candidate.is_in_tree)
        .map(|candidate| candidate.record.kv.key)
        .collect();
    let judge = |candidate: &PageRecord<'_>| {
        let revision = candidate.revision();
        let key = candidate.record.kv.key;
        let is_lost = candidate.removal == Removal::None && pages.gaps.contains(revision);
        if candidate.is_in_tree && candidate.removal != Removal::ByLeaf
            || is_lost && revision > compacted
        {
            RecordDecision::Restore
        } else if !is_lost || last_old_by_key.get(key) != Some(&candidate.record.key) {
            // A compaction keeps only the last old record of each key.
            RecordDecision::LeaveOut
        } else if !candidate.record.key.is_tombstone {
            RecordDecision::Probable
        } else if old_keys_in_tree.contains(key) {
            // An unfinished compaction has left the put that this tombstone ends.
            RecordDecision::Restore
        } else {
            RecordDecision::LeaveOut
        }
    };
    pages.records.iter().map(judge).collect()
}
