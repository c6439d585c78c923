//! The sequences that a commit raises, as the inspection of its edits collects them.

use std::collections::BTreeMap;

use crate::fs::overlay::Pending;
use crate::host::terminal::message::Note;
use crate::host::text::plural;
use crate::value::name;

/// The sequences that a commit raises, by the path of their bucket.
#[derive(Clone, Default)]
pub struct RaisedSequences(BTreeMap<Vec<Vec<u8>>, u64>);

impl RaisedSequences {
    /// Adds the sequences that the change `pending` raises.
    pub(super) fn add(&mut self, pending: &Pending<'_>) {
        if let (Some(sequence), [parent @ .., _]) = (pending.raises.of_parent, &*pending.path) {
            self.raise(parent, sequence);
        }
        if let Some(sequence) = pending.raises.of_new_bucket {
            self.raise(&pending.path, sequence);
        }
    }

    fn raise(&mut self, bucket: &[Vec<u8>], needed: u64) {
        if self.0.get(bucket).is_none_or(|&sequence| sequence < needed) {
            self.0.insert(bucket.to_vec(), needed);
        }
    }

    /// Returns the keys from the root down to each bucket, and its new sequence.
    pub fn iter(&self) -> impl Iterator<Item = (&[Vec<u8>], u64)> {
        self.0.iter().map(|(bucket, &sequence)| (&bucket[..], sequence))
    }

    /// Returns the note for the report, or `None` if no sequence is raised.
    pub(super) fn note(&self) -> Option<Note> {
        if self.0.is_empty() {
            return None;
        }
        let describe = |(bucket, sequence): (&[Vec<u8>], u64)| {
            format!("{} to {sequence}", name::path(bucket.iter().map(Vec::as_slice)))
        };
        let buckets = plural::names(&self.iter().map(describe).collect::<Vec<_>>());
        let text = format!("the sequence is raised, so that no record is overwritten: {buckets}");
        Some(Note::fact(text).quoting_data())
    }
}
