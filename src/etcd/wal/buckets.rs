//! Pending changes to the root buckets other than `key`, as a WAL replay makes them.

use std::borrow::Cow;
use std::collections::BTreeMap;

use crate::bolt::{BucketEdit, Edit, Edits, Snapshot, Source};
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::meta::{elements, value};

/// Changed keys by root bucket. A value of `None` is a deletion.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Buckets {
    changed: BTreeMap<&'static [u8], Changed>,
}

type Changed = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

impl Buckets {
    /// Sets a key, or deletes it.
    pub fn set(&mut self, bucket: &'static [u8], key: &[u8], value: Option<Vec<u8>>) {
        let changed = self.changed.entry(bucket).or_default();
        changed.insert(key.to_vec(), value);
    }

    /// Returns the current value of a key.
    pub fn get<'s>(
        &'s self,
        base: &'s Snapshot,
        bucket: &'static [u8],
        key: &[u8],
    ) -> Option<&'s [u8]> {
        let changed = self.changed.get(bucket).and_then(|keys| keys.get(key));
        match changed {
            Some(now) => now.as_deref(),
            None => value(base, bucket, key),
        }
    }

    /// Deletes all keys of the bucket.
    pub fn clear(&mut self, base: &Snapshot, bucket: &'static [u8]) {
        let changed = self.changed.entry(bucket).or_default();
        changed.values_mut().for_each(|value| *value = None);
        changed.extend(elements(base, bucket).map(|element| (element.key.to_vec(), None)));
    }

    /// Returns the changes as edits of the root bucket, with `records` as the edits of bucket
    /// `key`.
    pub fn edits<'e>(&'e self, base: &'e Snapshot, records: Edits<'e>) -> Edits<'e> {
        let others = self.changed.iter().map(|(&name, keys)| {
            let edits = keys.iter().map(|(key, value)| {
                let edit = match value {
                    Some(value) => Edit::Put(Cow::Borrowed(&value[..])),
                    None => Edit::Delete,
                };
                Ok((Cow::Borrowed(&key[..]), edit))
            });
            (name, Box::new(edits) as Edits<'e>)
        });
        let mut by_bucket: BTreeMap<_, _> = others.collect();
        by_bucket.insert(KEY_BUCKET, records);
        Box::new(by_bucket.into_iter().map(|(name, edits)| {
            let source = match bucket(base, name)? {
                Some(_) => Source::Existing,
                None => Source::New,
            };
            let edit = BucketEdit { source, sequence: None, edits };
            Ok((Cow::Borrowed(name), Edit::Bucket(edit)))
        }))
    }
}
