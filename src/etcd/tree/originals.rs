//! Finds the records that new keys are copies of.
//!
//! A copied file has the text that is shown of a value, and not its bytes: JSON is shown indented,
//! whatever white space is stored. `mv` of a directory copies, and so does whoever brings back a
//! deleted key. The records that are still there tell which value was meant.

use std::collections::{BTreeMap, HashMap, HashSet};

use crate::bolt::Snapshot;
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::mvcc::append::NewRecord;
use crate::etcd::mvcc::record::{KeyValue, Record};
use crate::k8s::display::{Form, Shown};
use crate::keyspace::tree::{Original, RecordLocation};
use crate::view::text;

/// What was saved for new keys, as it is shown; a Kubernetes object as it would be stored.
pub type NewKeys<'a> = BTreeMap<&'a [u8], &'a [u8]>;

/// The record that `original` is; `None` if it cannot be read any more.
pub fn read<'a>(
    original: &Original,
    snapshot: &'a Snapshot,
    earlier: &'a [NewRecord],
) -> Option<KeyValue<'a>> {
    let bytes = match original.place {
        RecordLocation::Base(offset) => snapshot.element_at(offset).ok()?.value,
        RecordLocation::Appended(index) => &earlier.get(index)?.bytes,
    };
    KeyValue::from_bytes(bytes).ok()
}

/// Finds the originals of `new`, by their keys. `earlier` is what former commits have appended.
///
/// Where several values are shown alike, the latest counts that the key itself had; or else the one
/// whose key is most like it, the latest of several.
///
/// Reads all of bucket `key`.
pub fn originals(
    snapshot: &Snapshot,
    earlier: &[NewRecord],
    new: &NewKeys<'_>,
) -> HashMap<Vec<u8>, Original> {
    let mut search = Search::of(new);
    let bucket = bucket(snapshot, KEY_BUCKET).ok().flatten();
    for element in bucket.iter().flat_map(|bucket| bucket.iter()).flatten() {
        if let Ok(record) = Record::read(&element)
            && !record.key.is_tombstone
        {
            search.look_at(&record.kv, RecordLocation::Base(element.offset));
        }
    }
    for (index, record) in earlier.iter().enumerate() {
        if let Ok(kv) = KeyValue::from_bytes(&record.bytes)
            && !record.record.is_tombstone
        {
            search.look_at(&kv, RecordLocation::Appended(index));
        }
    }
    let found = search.found.into_iter();
    found.map(|(key, (_, original))| (key, original)).collect()
}

struct Search<'a> {
    new: &'a NewKeys<'a>,
    /// The keys with each text that does not tell its value, or would be remarked on.
    by_text: HashMap<&'a [u8], Vec<&'a [u8]>>,
    /// The lengths of these texts.
    lengths: HashSet<u64>,
    /// What was found, and how much the two keys are alike.
    found: HashMap<Vec<u8>, (usize, Original)>,
}

impl<'a> Search<'a> {
    fn of(new: &'a NewKeys<'a>) -> Search<'a> {
        let mut by_text: HashMap<_, Vec<_>> = HashMap::new();
        for (&key, &text) in new.iter().filter(|(_, text)| text.ends_with(b"\n")) {
            by_text.entry(text).or_default().push(key);
        }
        Search {
            new,
            lengths: by_text.keys().map(|text| text.len() as u64).collect(),
            by_text,
            found: HashMap::new(),
        }
    }

    fn look_at(&mut self, kv: &KeyValue<'_>, place: RecordLocation) {
        if let Some((&key, text)) = self.new.get_key_value(kv.key) {
            let likeness = match () {
                () if kv.value == *text || is_shown_as(kv.value, text) => usize::MAX,
                () if is_same_object(kv.value, text) => usize::MAX - 1,
                () => 0,
            };
            self.note(key, place, likeness, true);
        }
        // No other value is shown with a newline at its end.
        let has_newline = matches!(kv.value, [b'{' | b'[', ..] | [.., b'\n']);
        if has_newline && self.lengths.contains(&text::shown_len(kv.value, false)) {
            let shown = text::shown(kv.value, false);
            for key in self.by_text.get(&*shown).cloned().unwrap_or_default() {
                if key != kv.key {
                    self.note(key, place, likeness(key, kv.key), false);
                }
            }
        }
    }

    fn note(&mut self, key: &[u8], place: RecordLocation, likeness: usize, is_own: bool) {
        let known = self.found.get(key).map_or(1, |(likeness, _)| *likeness);
        if likeness >= known {
            let original = Original { place, is_own };
            self.found.insert(key.to_vec(), (likeness, original));
        }
    }
}

fn is_shown_as(value: &[u8], text: &[u8]) -> bool {
    text::shown_len(value, false) == text.len() as u64 && *text::shown(value, false) == *text
}

/// Whether two values are the same Kubernetes object, which encoders write differently.
fn is_same_object(one: &[u8], other: &[u8]) -> bool {
    let [one, other] = [one, other].map(|value| Shown::of(value, Form::Yaml));
    one != Shown::AsStored && one == other
}

/// Number of bytes that two keys have in common at their start and at their end, and one.
fn likeness(one: &[u8], other: &[u8]) -> usize {
    let start = one.iter().zip(other).take_while(|(a, b)| a == b).count();
    let rest = one.iter().rev().zip(other.iter().rev());
    start + rest.take_while(|(a, b)| a == b).count() + 1
}
