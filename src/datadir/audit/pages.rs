//! The newest MVCC record of each key, on any page of some database files.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use crate::bolt::page::Page;
use crate::bolt::raw::RawFile;
use crate::bolt::{Element, Map, OpenOptions, Snapshot};
use crate::etcd::buckets::{KEY_BUCKET, META_BUCKET, bucket};
use crate::etcd::meta::{CompactionState, SCHEDULED};
use crate::etcd::mvcc::record::Record;
use crate::etcd::revision::{KEY_LEN, Revision};

/// The newest record of a key.
pub struct Newest<'a> {
    pub record: Record<'a>,
    /// The differing values of other copies of the record. All but one of the copies are damaged.
    pub other_values: Vec<&'a [u8]>,
    /// The B+tree of the database has the record.
    pub is_in_tree: bool,
}

/// The records of all pages, used or free.
#[derive(Default)]
pub struct AuditedPages<'a> {
    pub newest: HashMap<&'a [u8], Newest<'a>>,
    /// The highest revision of a record.
    pub revision: i64,
    /// The revision of the B+tree, as far as the tree is readable.
    pub tree_revision: i64,
    /// The highest compact revision in any version of bucket `meta`.
    pub compacted: i64,
    /// The revision after which records are ignored.
    max_revision: i64,
}

/// The most values that are kept of the copies of one record.
const MAX_VALUES: usize = 8;

impl<'a> AuditedPages<'a> {
    /// Reads every page of `database` and of the `received` databases, up to `max_revision`.
    pub fn read(database: &'a Map, received: &[&'a Map], max_revision: i64) -> AuditedPages<'a> {
        let mut pages = AuditedPages { max_revision, ..AuditedPages::default() };
        for map in received.iter().chain([&database]) {
            let compacted = visit_records(map, &mut |record| pages.add(record));
            pages.compacted = pages.compacted.max(compacted);
        }
        let options = OpenOptions { meta: None, allow_truncated: true };
        if let Ok(tree) = Snapshot::open(database.clone(), options) {
            pages.mark_tree(&tree);
            pages.tree_revision = pages.tree_revision.min(max_revision);
        }
        pages
    }

    /// Keeps `record` if it is the newest of its key, or its value if it is a copy of the newest.
    fn add(&mut self, record: Record<'a>) {
        if record.key.revision.main > self.max_revision {
            return;
        }
        self.revision = self.revision.max(record.key.revision.main);
        // An empty key is the placeholder of a revision bump.
        if record.kv.key.is_empty() {
            return;
        }
        let new = Newest { record, other_values: Vec::new(), is_in_tree: false };
        let newest = match self.newest.entry(record.kv.key) {
            Entry::Vacant(place) => {
                place.insert(new);
                return;
            }
            Entry::Occupied(place) => place.into_mut(),
        };
        if newest.record.key < record.key {
            *newest = new;
            return;
        }
        let is_copy = newest.record.key == record.key && newest.other_values.len() < MAX_VALUES;
        if is_copy && !newest.has_value(record.kv.value) {
            newest.other_values.push(record.kv.value);
        }
    }

    /// Marks the newest records that `tree` has, and finds its revision.
    fn mark_tree(&mut self, tree: &Snapshot) {
        self.tree_revision = CompactionState::read(tree).revision();
        let Ok(Some(records)) = bucket(tree, KEY_BUCKET) else {
            return;
        };
        for element in records.iter().flatten() {
            let Some(record) = intact_record(&element) else {
                continue;
            };
            self.tree_revision = self.tree_revision.max(record.key.revision.main);
            if let Some(newest) = self.newest.get_mut(record.kv.key) {
                newest.is_in_tree |= newest.record.key == record.key;
            }
        }
    }
}

impl Newest<'_> {
    /// Returns true if a copy of the record has `value`.
    pub fn has_value(&self, value: &[u8]) -> bool {
        self.record.kv.value == value || self.other_values.contains(&value)
    }
}

/// Calls `visit` with each intact record on any page of `map`. Returns the highest compact revision
/// in any version of bucket `meta`.
pub fn visit_records<'a>(map: &'a Map, visit: &mut dyn FnMut(Record<'a>)) -> i64 {
    let file = RawFile::new(map);
    let mut compacted = 0;
    let pages = (0..file.pages()).filter_map(|pgid| file.page(pgid));
    for leaf in pages.filter(|page| page.is_leaf()) {
        for element in elements(&leaf) {
            if let Some(record) = intact_record(&element) {
                visit(record);
                continue;
            }
            if !element.is_bucket() || ![KEY_BUCKET, META_BUCKET].contains(&element.key) {
                continue;
            }
            // A small bucket is inline, and has no page of its own. The first leaf covers that.
            let first_leaf = file.walk_bucket(&element).next().and_then(|part| part.leaf);
            for inner in first_leaf.iter().flat_map(elements) {
                if let Some(record) = intact_record(&inner) {
                    visit(record);
                } else if inner.key == SCHEDULED
                    && let Some(Ok(at)) = inner.value.get(..KEY_LEN).map(Revision::from_bytes)
                {
                    compacted = compacted.max(at.main);
                }
            }
        }
    }
    compacted
}

/// Iterates over the elements of a leaf, up to the first damaged one. A marked page costs only the
/// elements on it.
fn elements<'a>(leaf: &Page<'a>) -> impl Iterator<Item = Element<'a>> {
    let unmarked = (0..leaf.count()).filter(|&index| !leaf.is_marked(index));
    unmarked.map_while(|index| leaf.leaf(index).ok())
}

/// Parses an MVCC record. Rejects a put whose key and value disagree about its revision.
fn intact_record<'a>(element: &Element<'a>) -> Option<Record<'a>> {
    let record = Record::read(element).ok()?;
    let is_put = !record.key.is_tombstone && !record.kv.key.is_empty();
    (!is_put || record.key.revision.main == record.kv.mod_revision).then_some(record)
}
