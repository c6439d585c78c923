//! Finds the MVCC records that new keys were copied from.
//!
//! A copied file has the rendered text of a value, not its stored bytes: JSON is indented, whatever
//! white space is stored. `mv` of a directory copies files, and so does restoring a deleted key.
//! The remaining records reveal the original bytes.

use std::collections::{BTreeMap, HashMap, HashSet};

use crate::bolt::Snapshot;
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::mvcc::append::NewRecord;
use crate::etcd::mvcc::record::{KeyValue, Record};
use crate::fs::program::tree::{OriginalRecord, RecordLocation};
use crate::k8s::display::{ObjectForm, ShownValue};
use crate::value::text;

// Similarity scores: the highest wins. A matching earlier value of the key itself scores
// `SAME_TEXT` or `SAME_OBJECT`, and so outranks the value of any other key.
const SAME_TEXT: usize = usize::MAX;
const SAME_OBJECT: usize = usize::MAX - 1;
const NO_MATCH: usize = 0;

/// The content of new keys: the rendered text, or for a Kubernetes object its storage encoding.
type NewKeys<'a> = BTreeMap<&'a [u8], &'a [u8]>;

/// Reads the record that `original` refers to; `None` if it is no longer readable.
pub fn read<'a>(
    original: &OriginalRecord,
    snapshot: &'a Snapshot,
    earlier: &'a [NewRecord],
) -> Option<KeyValue<'a>> {
    let bytes = match original.place {
        RecordLocation::Base(offset) => snapshot.element_at(offset).ok()?.value,
        RecordLocation::Appended(index) => &earlier.get(index)?.bytes,
    };
    KeyValue::from_bytes(bytes).ok()
}

/// Finds the original of each key in `new`. `earlier` holds the records of previous commits.
///
/// If several values render to the same text, the latest value of the key itself wins; otherwise
/// the value of the most similar key, and among those the latest.
///
/// Scans all of bucket `key`.
pub fn originals(
    snapshot: &Snapshot,
    earlier: &[NewRecord],
    new: &NewKeys<'_>,
) -> HashMap<Vec<u8>, OriginalRecord> {
    let mut search = Search::new(new);
    let bucket = bucket(snapshot, KEY_BUCKET).ok().flatten();
    for element in bucket.iter().flat_map(|bucket| bucket.iter()).flatten() {
        if let Ok(record) = Record::read(&element)
            && !record.key.is_tombstone
        {
            search.compare(&record.kv, RecordLocation::Base(element.offset));
        }
    }
    for (index, record) in earlier.iter().enumerate() {
        if let Ok(kv) = KeyValue::from_bytes(&record.bytes)
            && !record.record.is_tombstone
        {
            search.compare(&kv, RecordLocation::Appended(index));
        }
    }
    search.best.into_iter().map(|(key, (_, original))| (key, original)).collect()
}

struct Search<'a> {
    new: &'a NewKeys<'a>,
    /// The new keys by text, for texts that end in a newline: such a text is ambiguous, or would
    /// cause a warning.
    by_text: HashMap<&'a [u8], Vec<&'a [u8]>>,
    /// The lengths of these texts.
    lengths: HashSet<u64>,
    /// The best original so far, with the similarity of the two keys.
    best: HashMap<Vec<u8>, (usize, OriginalRecord)>,
}

impl<'a> Search<'a> {
    fn new(new: &'a NewKeys<'a>) -> Search<'a> {
        let mut by_text: HashMap<_, Vec<_>> = HashMap::new();
        for (&key, &text) in new.iter().filter(|(_, text)| text.ends_with(b"\n")) {
            by_text.entry(text).or_default().push(key);
        }
        Search {
            new,
            lengths: by_text.keys().map(|text| text.len() as u64).collect(),
            by_text,
            best: HashMap::new(),
        }
    }

    fn compare(&mut self, kv: &KeyValue<'_>, place: RecordLocation) {
        if let Some((&key, text)) = self.new.get_key_value(kv.key) {
            let similarity = if kv.value == *text || is_shown_as(kv.value, text) {
                SAME_TEXT
            } else if is_same_object(kv.value, text) {
                SAME_OBJECT
            } else {
                NO_MATCH
            };
            let original = OriginalRecord { place, is_own: true };
            self.keep_if_best(key, original, similarity);
        }
        // Only these values can render with a trailing newline.
        let has_newline = matches!(kv.value, [b'{' | b'[', ..] | [.., b'\n']);
        if has_newline && self.lengths.contains(&text::shown_len(kv.value)) {
            let shown = text::shown(kv.value);
            for key in self.by_text.get(&*shown).cloned().unwrap_or_default() {
                if key != kv.key {
                    let original = OriginalRecord { place, is_own: false };
                    self.keep_if_best(key, original, similarity(key, kv.key));
                }
            }
        }
    }

    /// Keeps `original` for `key`, unless a more similar one is known.
    fn keep_if_best(&mut self, key: &[u8], original: OriginalRecord, similarity: usize) {
        let best_similarity = self.best.get(key).map_or(NO_MATCH, |(similarity, _)| *similarity);
        // Records are compared in revision order, so the latest wins a tie.
        if similarity != NO_MATCH && similarity >= best_similarity {
            self.best.insert(key.to_vec(), (similarity, original));
        }
    }
}

fn is_shown_as(value: &[u8], text: &[u8]) -> bool {
    text::shown_len(value) == text.len() as u64 && *text::shown(value) == *text
}

/// Returns true if two values encode the same Kubernetes object, perhaps in different bytes.
fn is_same_object(one: &[u8], other: &[u8]) -> bool {
    let one = ShownValue::of(one, ObjectForm::Yaml);
    let other = ShownValue::of(other, ObjectForm::Yaml);
    one != ShownValue::AsStored && one == other
}

/// Returns the sum of the lengths of the common prefix and the common suffix, plus one to stay
/// above [`NO_MATCH`].
fn similarity(one: &[u8], other: &[u8]) -> usize {
    let prefix = one.iter().zip(other).take_while(|(a, b)| a == b).count();
    let suffix = one.iter().rev().zip(other.iter().rev()).take_while(|(a, b)| a == b).count();
    prefix + suffix + 1
}
