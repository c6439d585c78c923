//! Heuristic recovery of records that probably survived a compaction of an append-only bucket.
//!
//! Survival cannot be proved: a free page may hold the last trace of a deleted record. Two rules
//! exclude records that are known to be gone:
//!
//! 1. Records are only appended, so no record is ever inserted between two others. If a page has
//!    keys on both sides of a record but lacks the record, that record was removed.
//! 2. Compaction keeps only the last old record of each subject, and not even that one if it is a
//!    tombstone.

use super::start::Log;
use crate::bolt::page::Element;
use std::collections::HashMap;

/// Earlier records on pages that are not known to be in use.
#[derive(Default)]
pub(super) struct Likely<'a> {
    records: Vec<Element<'a>>,
    /// The first and the last key of each page.
    pages: Vec<(&'a [u8], &'a [u8])>,
}

impl<'a> Likely<'a> {
    /// Adds the records of a page, in key order.
    pub fn add(&mut self, records: &[Element<'a>]) {
        if let (Some(first), Some(last)) = (records.first(), records.last()) {
            self.pages.push((first.key, last.key));
            self.records.extend(records);
        }
    }

    /// Returns the records before the key `end` that probably survived, in key order. `state` is
    /// the known content of the bucket.
    pub fn into_survivors(
        self,
        log: &Log,
        end: &[u8],
        state: impl Iterator<Item = Element<'a>>,
    ) -> Vec<Element<'a>> {
        let Likely { mut records, pages } = self;
        records.retain(|record| record.key < end);
        records.sort_by_key(|record| record.key);

        // The last record of each subject, on any page.
        let mut last_keys: HashMap<&[u8], &[u8]> = HashMap::new();
        for record in &records {
            if let Some(about) = (log.about)(record) {
                last_keys.insert(about.subject, record.key);
            }
        }
        for record in state.take_while(|record| record.key < end) {
            if let Some(about) = (log.about)(&record)
                && let Some(last) = last_keys.get_mut(about.subject)
            {
                *last = record.key.max(last);
            }
        }

        let (mut begins, mut ends): (Vec<_>, Vec<_>) = pages.into_iter().unzip();
        begins.sort_unstable();
        ends.sort_unstable();
        // Counts the pages whose key range spans this key.
        let spanning_pages = |key: &[u8]| {
            let begun = begins.partition_point(|first| *first <= key);
            let ended = ends.partition_point(|last| *last < key);
            begun.saturating_sub(ended)
        };
        let mut survivors = Vec::new();
        for copies in records.chunk_by(|a, b| a.key == b.key) {
            let record = copies[0];
            let Some(about) = (log.about)(&record) else {
                continue;
            };
            let is_last = last_keys.get(about.subject) == Some(&record.key);
            // Rule 2, then rule 1: each page that spans the key must have a copy of the record.
            if is_last && !about.is_end && copies.len() == spanning_pages(record.key) {
                survivors.push(record);
            }
        }
        survivors
    }
}
