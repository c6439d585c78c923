//! Decides whether the B+tree of one transaction is the state that etcd had at its
//! `consistent_index`. A tree with stale pages can be well-formed and still be wrong.

use std::collections::HashSet;

use super::leaf::{Found, Trust};
use super::recreated::is_recreated;
use super::root::Root;
use super::scan::Survey;
use super::steps::Steps;
use super::tree;
use crate::bolt::Map;
use crate::bolt::raw::RawFile;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::verify::{Applied, Verifier};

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
}

/// Inspects the transaction of `map` whose root bucket is at page `root`. `tick` is called for
/// each leaf.
pub fn inspect(map: &Map, root: u64, wal: &Wal<'_>, tick: &dyn Fn()) -> Option<Defect> {
    let file = RawFile::new(map);
    match Root::read(&file, root) {
        Some(root) => inspect_root(&file, &root, wal, tick),
        None => Some(Defect::Root),
    }
}

pub(super) fn inspect_root<'a>(
    file: &RawFile<'a>,
    root: &Root<'a>,
    wal: &Wal<'a>,
    tick: &dyn Fn(),
) -> Option<Defect> {
    if is_recreated(file, root, wal) {
        return Some(Defect::Recreated);
    }
    let (mut verifier, mut zeroed) = (Verifier::new(wal), Zeroed::default());
    let tree = tree::walk(file, root, &mut |leaf| {
        tick();
        for found in leaf.records {
            verifier.add(found.record);
            zeroed.add(found, file.page_size());
        }
    });
    let revision = tree.revision(root);
    if !tree.damaged_pages.is_empty() {
        return Some(Defect::Pages(tree.damaged_pages));
    }
    let (buckets, lost) = root.small_buckets(file);
    if let Some(bucket) = lost.into_iter().next() {
        return Some(Defect::Bucket(bucket));
    }
    if let Some(key) = find_zeroed_value(file, (wal, root.applied), &verifier, &zeroed) {
        return Some(Defect::Value(key.to_vec()));
    }
    let applied = Applied {
        index: root.applied,
        revision,
        compacted: root.compacted,
        leases: buckets.lease_ids(),
        auth: buckets.auth(),
        has_alarm: !buckets.cluster().alarms.is_empty(),
    };
    let changed = verifier.changed_values(wal, Some(&applied));
    let changed = changed.last().map(|value| value.entry);
    changed
        .or_else(|| verifier.first_unreflected(wal, &applied))
        .map(Defect::Write)
}

/// The values that may have a zeroed overflow page.
#[derive(Default)]
struct Zeroed<'a> {
    values: Vec<Found<'a>>,
    /// The application pads its values with zeros, so that some runs start at a page by chance.
    has_padding: bool,
}

impl<'a> Zeroed<'a> {
    fn add(&mut self, found: &Found<'a>, page_size: usize) {
        if matches!(found.trust, Trust::ZeroPage(_)) {
            self.values.push(*found);
        }
        self.has_padding |= found.ends_in_zeros() && !found.has_aligned_zeros(page_size);
    }
}

/// Returns the key of a value in `zeroed` whose zeros start exactly at a page, or that the WAL or
/// another page has without the zeros. A value may really contain zeros.
fn find_zeroed_value<'a>(
    file: &RawFile<'a>,
    (wal, applied): (&Wal<'a>, u64),
    verifier: &Verifier<'a>,
    zeroed: &Zeroed<'a>,
) -> Option<&'a [u8]> {
    let is_aligned =
        |found: &Found<'a>| !zeroed.has_padding && found.has_aligned_zeros(file.page_size());
    let zeroed = &zeroed.values;
    if zeroed.is_empty() {
        return None;
    }
    let steps = Steps::read(wal, applied);
    let keys: HashSet<_> = zeroed.iter().map(|found| found.record.key).collect();
    let mut copies = Survey::of(file, &|| {}).copies(file, &keys);
    copies.retain(|copy| copy.trust >= Trust::Overflow);
    copies.sort_unstable_by_key(|copy| copy.record.key);
    let is_damaged = |found: &&Found<'a>| {
        let (key, kv) = (found.record.key, found.record.kv);
        let copy = copies
            .binary_search_by_key(&key, |copy| copy.record.key)
            .ok();
        let copy = copy
            .and_then(|at| copies.get(at))
            .map(|copy| copy.record.kv.value);
        // A value that another record has belongs to a different revision.
        let is_unexplained = |value| verifier.values(kv.key).all(|own| own != value);
        let mut puts = steps.values(kv.key);
        steps.values(kv.key).all(|value| value != kv.value)
            && (is_aligned(found)
                || puts.any(|put| found.is_zeroed_copy_of(put) && is_unexplained(put))
                || copy.is_some_and(|copy| found.is_zeroed_copy_of(copy)))
    };
    zeroed
        .iter()
        .find(is_damaged)
        .map(|found| found.record.kv.key)
}
