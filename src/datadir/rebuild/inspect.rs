//! Decides whether the B+tree of one transaction is the state that etcd had at its
//! `consistent_index`. A tree with stale pages can be well-formed and still be wrong.

use std::collections::HashSet;

use super::leaf::{LeafRecord, ValueTrust};
use super::ranges::RevisionRange;
use super::records::PageRecord;
use super::recreated::is_recreated;
use super::root::{EtcdRoot, RootBuckets};
use super::scan::PageSurvey;
use super::steps::{Anchors, StartState, Steps};
use super::tree::{self, Tree};
use crate::bolt::Map;
use crate::bolt::bucket::BucketRef;
use crate::bolt::raw::RawFile;
use crate::etcd::mvcc::record::Record;
use crate::etcd::wal::alarms::may_have_refused;
use crate::etcd::wal::entry::EntryData;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::request::{Operation, Put, PutCondition, Request};
use crate::etcd::wal::verify::{AppliedState, Verifier};

/// The reason why a database is not etcd's state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Defect {
    /// The root bucket is damaged, or lacks the bucket `key` or `meta`.
    Root,
    /// These pages of bucket `key` are damaged or stale.
    Pages(Vec<u64>),
    /// This bucket is damaged, or has a stale page of another bucket.
    Bucket(Vec<u8>),
    /// etcd has created the database anew, without the keys from before the cluster's restore.
    Recreated,
    /// The value of this key has a zeroed overflow page.
    Value(Vec<u8>),
    /// The database counts this entry as applied, and does not reflect it.
    Write(u64),
    /// Records of this revision are missing, although no compaction has reached it.
    Revision(i64),
}

/// Inspects the transaction of `map` whose root bucket is at page `root`. `tick` is called for
/// each leaf.
pub fn inspect(map: &Map, root: u64, wal: &Wal<'_>, tick: &dyn Fn()) -> Option<Defect> {
    let file = RawFile::new(map);
    match EtcdRoot::read(&file, root) {
        Some(root) => inspect_root(&file, &root, wal, tick),
        None => Some(Defect::Root),
    }
}

pub(super) fn inspect_root<'a>(
    file: &RawFile<'a>,
    root: &EtcdRoot<'a>,
    wal: &Wal<'a>,
    tick: &dyn Fn(),
) -> Option<Defect> {
    if is_recreated(file, root, wal) {
        return Some(Defect::Recreated);
    }
    let mut verifier = Verifier::new(wal);
    let mut zeroed = ZeroedValues::default();
    let tree = tree::walk(file, root, &mut |leaf| {
        tick();
        for stored in leaf.records {
            verifier.add(stored.record);
            zeroed.add(stored, file.page_size());
        }
    });
    let revision = tree.revision(root);
    if !tree.damaged_pages.is_empty() {
        return Some(Defect::Pages(tree.damaged_pages));
    }
    if has_stale_top(file, root, wal, &tree, &verifier) {
        let top = BucketRef::read(&root.records, 0).map_or(0, |bucket| bucket.root);
        return Some(Defect::Pages(vec![top]));
    }
    let RootBuckets { intact: buckets, lost, .. } = root.small_buckets(file);
    if let Some(bucket) = lost.into_iter().next() {
        return Some(Defect::Bucket(bucket));
    }
    if let Some(key) = find_zeroed_value(file, wal, root.applied, &verifier, &zeroed) {
        return Some(Defect::Value(key.to_vec()));
    }
    let applied = AppliedState {
        index: root.applied,
        revision,
        compacted: root.compacted,
        leases: buckets.lease_ids(),
        auth: buckets.auth(),
        has_alarm: may_have_refused(&buckets.cluster(), wal),
    };
    verifier
        .changed_values(wal, Some(&applied))
        .last()
        .map(|value| value.entry)
        .or_else(|| verifier.first_unreflected(wal, &applied))
        .map(Defect::Write)
        .or_else(|| compare_by_anchors(file, root, wal, &tree))
}

/// Finds a changed value or a lost revision that the [`Verifier`] cannot prove. The verifier compares
/// only the run of `wal` that has the last applied entry, and excuses requests that may have failed.
fn compare_by_anchors<'a>(
    file: &RawFile<'a>,
    root: &EtcdRoot<'a>,
    wal: &Wal<'a>,
    tree: &Tree,
) -> Option<Defect> {
    let is_split = wal.runs().count() > 1;
    if !is_split && tree.gaps.is_empty() {
        return None;
    }
    let mut records = Vec::new();
    tree::walk(file, root, &mut |leaf| {
        records.extend(leaf.records.iter().map(|stored| stored.record));
    });
    let steps = Steps::read(wal, u64::MAX);
    let start = StartState::of(wal);
    if is_split {
        let anchors = Anchors::find(&steps, records.iter().copied(), start);
        let contradicting_step = |&record| anchors.find_contradicting_step(record, &steps);
        if let Some(step) = records.iter().find_map(contradicting_step) {
            return steps.steps.get(step).map(|step| Defect::Write(step.index));
        }
    }
    // etcd skips no revision, but the stale version of a leaf lacks the records that were appended
    // later. A gap from before the WAL proves nothing: etcd may have started from an edited file.
    if start != StartState::Empty {
        records.retain(|record| is_written_by_wal(record, &steps, root.applied));
    }
    let anchors = Anchors::find(&steps, records.into_iter(), start);
    let first_anchor = anchors.anchors.first().filter(|_| !anchors.are_too_few)?;
    let gap = tree.gaps.iter().find(|gap| gap.first >= first_anchor.revision)?;
    Some(Defect::Revision(gap.first))
}

/// Returns true if the only put with the key and value of `record` must have left a record, in a
/// database that has applied the entries up to `applied`.
///
/// Example: a user has removed revision 30 on purpose, and the WAL begins at revision 60. At its
/// next start, the application repeats the put-if-absent requests of the revisions 2 to 9. They
/// fail, so the equal values do not show that the WAL reaches back to revision 30. The price: if an
/// application only creates keys, this test misses a lost revision.
fn is_written_by_wal(record: &Record<'_>, steps: &Steps<'_>, applied: u64) -> bool {
    let [attempt] = steps.puts_of(record.kv.key, Some(record.kv.value)) else {
        return false;
    };
    if attempt.condition == PutCondition::Other {
        return false;
    }
    steps.steps.get(attempt.step).is_some_and(|step| step.index <= applied)
}

/// Returns true if the top page of bucket `key` is from an earlier commit, although `tree` is
/// well-formed. Other pages then have a record that the tree must have: one between the last
/// compaction and the tree's first record, or one that an applied entry wrote after its last.
///
/// For example, the root has the `consistent_index` 900, and the tree ends at revision 500. A page
/// outside the tree has a record of revision 520, whose key and value only entry 880 puts. etcd had
/// applied that entry, so the tree must have the record, and its top page is stale.
///
/// The check misses a stale top page if the tree has its beginning and any of the [`last_puts`],
/// for example if it lacks only the last 2 of 8 puts. The other pages are not searched then.
fn has_stale_top<'a>(
    file: &RawFile<'a>,
    root: &EtcdRoot<'a>,
    wal: &Wal<'a>,
    tree: &Tree,
    verifier: &Verifier<'a>,
) -> bool {
    let leading_gap = gap_before_first_record(tree);
    // A search of all pages is slow, so it needs a sign that the tree lacks its beginning or end.
    if leading_gap.is_none() && !lacks_last_puts(wal, root.applied, verifier) {
        return false;
    }
    let pages = PageSurvey::read(file, &|| {}).records_without_tree(file);
    let steps = Steps::read(wal, u64::MAX);
    // The lost end of a shorter WAL could hide a later put of the same value.
    let wal_reaches_root = wal.last_entry().is_some_and(|last| last.index >= root.applied);
    for stored in &pages.records {
        if let Some(gap) = leading_gap
            && gap.contains(stored.revision())
        {
            // No compaction has reached this record, so the tree begins too late.
            return true;
        }
        let is_after_tree = stored.revision() > tree.revision(root);
        if wal_reaches_root && is_after_tree && is_from_applied_put(stored, &steps, root.applied) {
            // The root counts this write as applied, so the tree ends too early.
            return true;
        }
    }
    false
}

/// Returns the revisions that are missing before the first record of `tree`.
fn gap_before_first_record(tree: &Tree) -> Option<RevisionRange> {
    let gap = *tree.gaps.first()?;
    let first_record = tree.first?;
    if gap.last < first_record.revision.main { Some(gap) } else { None }
}

/// Returns true if the WAL has [`last_puts`], and the records of `verifier` include none of them.
fn lacks_last_puts<'a>(wal: &Wal<'a>, applied: u64, verifier: &Verifier<'a>) -> bool {
    let puts = last_puts(wal, applied);
    for put in &puts {
        if verifier.values(put.key).any(|value| value == put.value) {
            return false;
        }
    }
    !puts.is_empty()
}

/// Returns true if the WAL puts the key and value of `stored`, and only up to the entry `applied`.
fn is_from_applied_put(stored: &PageRecord<'_>, steps: &Steps<'_>, applied: u64) -> bool {
    let kv = stored.record.kv;
    if stored.revision() != kv.mod_revision {
        // etcd stores each put under its `mod_revision`, so this record is not such a put.
        return false;
    }
    let puts = steps.puts_of(kv.key, Some(kv.value));
    if puts.is_empty() {
        return false;
    }
    // If a later entry repeats the put, the record may belong to a later transaction.
    puts.iter().all(|put| steps.steps.get(put.step).is_some_and(|step| step.index <= applied))
}

/// Returns the last few puts of any branch, up to the entry `applied`.
fn last_puts<'a>(wal: &Wal<'a>, applied: u64) -> Vec<Put<'a>> {
    const MAX_ENTRIES: u64 = 1000;
    const ENOUGH_PUTS: usize = 8;
    let mut puts = Vec::new();
    for index in (applied.saturating_sub(MAX_ENTRIES)..=applied).rev() {
        let Some(EntryData::Request(data)) = wal.entry(index).map(|entry| entry.content) else {
            continue;
        };
        if let Some(txn) = Request::read(data).ok().and_then(Request::into_txn) {
            txn.visit(&mut |operation| {
                if let Operation::Put(put) = operation {
                    puts.push(*put);
                }
            });
        }
        if puts.len() >= ENOUGH_PUTS {
            break;
        }
    }
    puts
}

/// The values that may have a zeroed overflow page.
#[derive(Default)]
struct ZeroedValues<'a> {
    values: Vec<LeafRecord<'a>>,
    /// The application pads its values with zeros, so that some runs start at a page by chance.
    has_padding: bool,
}

impl<'a> ZeroedValues<'a> {
    fn add(&mut self, stored: &LeafRecord<'a>, page_size: usize) {
        if matches!(stored.trust, ValueTrust::ZeroPage(_)) {
            self.values.push(*stored);
        }
        self.has_padding |= stored.ends_in_zeros() && !stored.has_aligned_zeros(page_size);
    }
}

/// Returns the key of a value in `zeroed` whose zeros start exactly at a page, or that the WAL or
/// another page has without the zeros. A value may really contain zeros.
///
/// For example, pages have 4,096 bytes, and a value of 10,000 bytes reaches its first overflow page
/// at offset 4,000. Bytes 4,000 to 8,095 are zeros, and bytes 3,999 and 8,096 are not. Unless the
/// WAL puts exactly this value, or the application pads its values, the page counts as zeroed. This
/// conclusion is wrong if the application wrote those zeros, and they fill the page by chance.
fn find_zeroed_value<'a>(
    file: &RawFile<'a>,
    wal: &Wal<'a>,
    applied: u64,
    verifier: &Verifier<'a>,
    zeroed: &ZeroedValues<'a>,
) -> Option<&'a [u8]> {
    if zeroed.values.is_empty() {
        return None;
    }
    let steps = Steps::read(wal, applied);
    let keys: HashSet<_> = zeroed.values.iter().map(|stored| stored.record.key).collect();
    let mut copies = PageSurvey::read(file, &|| {}).copies(file, &keys);
    copies.retain(|copy| copy.trust >= ValueTrust::Overflow);
    copies.sort_unstable_by_key(|copy| copy.record.key);
    for stored in &zeroed.values {
        let Record { key, kv } = stored.record;
        if steps.values(kv.key).any(|value| value == kv.value) {
            // The WAL has checksums, so a value that it puts is intact.
            continue;
        }
        if !zeroed.has_padding && stored.has_aligned_zeros(file.page_size()) {
            // Zeros that an application has written rarely start exactly at a page.
            return Some(kv.key);
        }
        if has_original_in_wal(stored, &steps, verifier) {
            return Some(kv.key);
        }
        if let Ok(position) = copies.binary_search_by_key(&key, |copy| copy.record.key)
            && let Some(copy) = copies.get(position)
            && stored.is_zeroed_copy_of(copy.record.kv.value)
        {
            // etcd never modifies a record, so its copies on other pages must be equal to it.
            return Some(kv.key);
        }
    }
    None
}

/// Returns true if the WAL puts the value that `stored` had before one of its pages was zeroed.
fn has_original_in_wal<'a>(
    stored: &LeafRecord<'a>,
    steps: &Steps<'a>,
    verifier: &Verifier<'a>,
) -> bool {
    let key = stored.record.kv.key;
    steps.values(key).any(|put| {
        // A value that another record has belongs to a different revision.
        stored.is_zeroed_copy_of(put) && verifier.values(key).all(|in_tree| in_tree != put)
    })
}
