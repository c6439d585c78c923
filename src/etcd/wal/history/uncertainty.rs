//! What is not known of the time before a compaction.

use std::collections::{BTreeMap, HashMap};
use std::ops::{Range, RangeInclusive};

use super::before::Before;
use super::counted::Counted;
use crate::etcd::record::{KeyValue, RecordKey};

/// What is not known of the time before the last compaction.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Uncertainty {
    /// Revisions of which it is open which change made them.
    unclear: Vec<RangeInclusive<i64>>,
    /// Keys, and the revisions at which it is open what they held.
    unknown: Vec<(Vec<u8>, Range<i64>)>,
}

impl Uncertainty {
    pub(super) fn new(
        counted: Counted<'_>,
        before: &Before<'_>,
        records: &BTreeMap<RecordKey, KeyValue<'_>>,
        compacted: i64,
    ) -> Uncertainty {
        let mut doubts = Uncertainty {
            unclear: counted.unclear,
            unknown: Vec::new(),
        };
        // From a change on, up to the next one of the same key.
        let mut next: HashMap<&[u8], i64> = HashMap::new();
        let mut touched = counted.touched.into_iter().rev().peekable();
        for (key, kv) in records.iter().rev() {
            let main = key.revision.main;
            while let Some((key, revision)) = touched.next_if(|&(_, revision)| revision >= main) {
                let changed = next.get(key).copied().unwrap_or(compacted);
                doubts.unknown.push((key.to_vec(), revision..changed));
            }
            let changed = next.insert(kv.key, main).unwrap_or(compacted);
            if let Some(unclear) = doubts.around(main) {
                let unknown = (kv.key.to_vec(), *unclear.start()..changed);
                doubts.unknown.push(unknown);
            }
        }
        // Their values are older than the log.
        let lost = before.keys().filter(|(_, kv)| kv.is_some());
        doubts.unknown.extend(lost.map(|(key, _)| {
            let changed = next.get(key).copied().unwrap_or(compacted);
            (key.to_vec(), 0..changed)
        }));
        doubts
            .unknown
            .sort_unstable_by(|one, other| one.0.cmp(&other.0));
        doubts
    }

    /// The revisions around this one of which it is open what made them; `None` if it is certain.
    pub fn around(&self, revision: i64) -> Option<RangeInclusive<i64>> {
        let mut unclear = self.unclear.iter();
        unclear.find(|span| span.contains(&revision)).cloned()
    }

    /// The keys of which it is open what they held at this revision, in order.
    pub fn unknown(&self, revision: i64) -> impl Iterator<Item = &[u8]> + Clone {
        let unknown = self.unknown.iter();
        let unknown = unknown.filter(move |(_, span)| span.contains(&revision));
        unknown.map(|(key, _)| &key[..])
    }
}
