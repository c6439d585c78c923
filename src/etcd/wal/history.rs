//! What the log tells of revisions that are compacted in the database: often hours of them.
//!
//! An entry does not say which revision it made, nor what the keys were before the log begins. So
//! the log is applied anew, from what its requests tell of that time (`before`), and the revisions
//! are compared with all that is certain (`count`): what the database still has, and the conditions
//! of later requests. Where it stays open which entry made a revision, that revision is unclear.

mod before;
mod count;
mod counted;
mod doubt;
mod evidence;
mod guess;
mod uncertainty;

use std::collections::BTreeMap;

use self::before::Before;
use self::count::Count;
use self::counted::Counted;
pub use self::evidence::Evidence;
pub use self::uncertainty::Uncertainty;
use crate::bolt::{Edit, Edits, Snapshot};
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::compact::compacted_at;
use crate::etcd::edit::root_edits;
use crate::etcd::record::{KeyValue, RecordKey};

/// The records that a database had before it was compacted, as far as the log tells.
#[derive(Debug, Clone, Default)]
pub struct RebuiltRevisions<'a> {
    /// In the order of their revisions, up to that of the last compaction: etcd 3.4 drops a
    /// deletion that is there.
    records: BTreeMap<RecordKey, KeyValue<'a>>,
    /// What is not known of them.
    pub uncertainty: Uncertainty,
}

impl<'a> RebuiltRevisions<'a> {
    /// Reads the log up to the last entry that the database holds.
    pub fn read(facts: Evidence<'a, '_>) -> RebuiltRevisions<'a> {
        let mut before = Before::read(&facts);
        let counted = match guess::find_start(&facts, &mut before) {
            None => return RebuiltRevisions::default(),
            Some(false) => Counted::attempts(&facts, before.revision),
            Some(true) => {
                let mut count = Count::new(facts, &before);
                count.run(usize::MAX);
                count.finish()
            }
        };
        let compacted = facts.index.revision();
        let mut past = RebuiltRevisions::default();
        for &(mut key, kv) in &counted.records {
            if key.revision.main > compacted {
                break;
            }
            // Two that are unclear can have got the same number.
            while past.records.contains_key(&key) {
                key.revision.sub += 1;
            }
            past.records.insert(key, kv);
        }
        past.uncertainty = Uncertainty::new(counted, &before, &past.records, compacted);
        past
    }

    /// The first revision that is known; `None` if the log tells of none before the compaction.
    pub fn first(&self) -> Option<i64> {
        let (first, _) = self.records.first_key_value()?;
        Some(first.revision.main)
    }

    /// As edits of the root of `base`, which then shows revisions from the first one on.
    pub fn edits<'e>(&'e self, base: &'e Snapshot) -> Edits<'e> {
        let stored = bucket(base, KEY_BUCKET).ok().flatten();
        let is_new =
            move |key: &[u8]| stored.is_none_or(|stored| !matches!(stored.get(key), Ok(Some(_))));
        let records = self.records.iter().map(|(key, kv)| (key.to_bytes(), kv));
        let records = records.filter(move |(key, _)| is_new(key));
        let records = records.map(|(key, kv)| Ok((key.into(), Edit::Put(kv.to_bytes().into()))));
        let first = self.first().unwrap_or(0);
        root_edits(Box::new(records), compacted_at(first))
    }
}
