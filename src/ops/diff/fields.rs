//! `boltfs diff --fields`: sums up changes for each bucket and each member of its records.
//!
//! Invariant: every change is counted in some line, and the number and length of the lines have
//! fixed limits. A change beyond a limit is counted in a line for the "other" buckets, members or notes.
//!
//! - `decoded`: turns binary values into JSON
//! - `compare`: finds the members in which two JSON texts differ
//! - `members`: counts those differences by their paths
//! - `excerpt`: shortens values and paths, and makes them safe for a terminal
//! - `row`: a count with its example, and the columns of the output

mod compare;
mod decoded;
mod excerpt;
mod members;
mod row;

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use crate::bolt;
use crate::fs::overlay::diff::pending::{ChangeKind, SequenceChange, ShownChange};
use crate::fs::overlay::form::Objects;
use crate::fs::overlay::{Change, ChangeFilter, Form};
use crate::fs::program::ObjectFormat;
use crate::fs::vfs::Vfs;
use crate::host::pipeline::{Batch, with_pipeline};
use crate::host::text::plural::{count, list_counts};
use decoded::Decoded;
use members::Members;
use row::{Key, Row, Tally};

/// The number of buckets that get lines of their own.
const MAX_BUCKETS: usize = 50;
/// The number of different notes that are listed for a bucket.
const MAX_NOTES: usize = 20;

/// Returns the text of `diff --fields` for the edits that are staged in `vfs`; nothing if there are
/// none. Binary records are decoded in any view.
pub fn summarize_staged(vfs: &Vfs) -> Result<String, bolt::Error> {
    let mut summary = Summary::new(vfs.options().view.form_unless_raw());
    vfs.pending(ChangeFilter::ForDiff, &mut |change| summary.add_staged(&change))?;
    Ok(summary.text())
}

/// Returns the format in which objects are compared by a view that shows them in `shown`.
pub(super) fn compared_format(shown: ObjectFormat) -> ObjectFormat {
    if shown == ObjectFormat::Yaml { ObjectFormat::Json } else { shown }
}

/// A change with its old and its new value.
pub(super) struct OwnedChange {
    pub change: ShownChange,
    pub values: [Option<Vec<u8>>; 2],
}

impl OwnedChange {
    /// Returns the values of a changed key.
    fn values(&self) -> Option<[&[u8]; 2]> {
        let [old, new] = &self.values;
        Some([old.as_deref()?, new.as_deref()?])
    }
}

/// The summary of the changes so far.
pub struct Summary {
    form: Form,
    /// The first buckets that have changed, by their paths.
    buckets: BTreeMap<String, BucketSummary>,
    /// The sum of all later buckets.
    others: BucketSummary,
    /// The number of later buckets with changed keys, and the last of them. The keys of a bucket
    /// arrive one after the other.
    other_count: u64,
    last_other: Option<String>,
    change_count: u64,
}

impl Summary {
    /// Creates an empty summary for a view that shows values in `form`.
    pub fn new(form: Form) -> Summary {
        Summary {
            form,
            buckets: BTreeMap::new(),
            others: BucketSummary::default(),
            other_count: 0,
            last_other: None,
            change_count: 0,
        }
    }

    /// Counts a staged change.
    pub fn add_staged(&mut self, change: &Change<'_>) {
        let form = change.objects.map_or(Form::Raw, |objects| {
            Form::Objects(Objects { format: compared_format(objects.format), ..objects })
        });
        let values = change.old.zip(change.new).map(|(old, new)| [old, new].map(|v| form.shown(v)));
        let values = values.as_ref().map(|[old, new]| [&**old, &**new]);
        self.add(&ShownChange::from(&change.pending), values);
    }

    /// Counts a change. A changed key has its old and its new value, with objects as JSON.
    fn add(&mut self, change: &ShownChange, values: Option<[&[u8]; 2]>) {
        self.add_decoded(change, values, &Decoded::new(values, self.form));
    }

    /// Counts the changes that `feed` passes to its argument, and decodes their values on all cores.
    pub(super) fn add_all<T>(&mut self, feed: impl FnOnce(&mut dyn FnMut(OwnedChange)) -> T) -> T {
        let form = self.form;
        let decode = |change: &OwnedChange, _: &mut Vec<u8>| Decoded::new(change.values(), form);
        let mut count = |batch: &Batch<OwnedChange, Decoded>| {
            for (owned, decoded, _) in batch.rendered() {
                self.add_decoded(&owned.change, owned.values(), decoded);
            }
            ControlFlow::<()>::Continue(())
        };
        with_pipeline(&decode, |pipeline| {
            let result = feed(&mut |owned| {
                let len = owned.values.iter().flatten().map(Vec::len).sum::<usize>();
                let _ = pipeline.push(owned, len, &mut count);
            });
            let _ = pipeline.flush(&mut count);
            result
        })
    }

    fn add_decoded(&mut self, change: &ShownChange, values: Option<[&[u8]; 2]>, decoded: &Decoded) {
        self.change_count += 1;
        let key = Key { number: self.change_count, path: &change.path };
        let bucket = self.bucket_of(change);
        if change.bucket {
            bucket.add_own_change(change, key);
        } else {
            match change.kind {
                ChangeKind::Added => bucket.added.add_path(key),
                ChangeKind::Deleted => bucket.deleted.add_path(key),
                ChangeKind::Changed | ChangeKind::Moved => bucket.add_changed(key, values, decoded),
            }
        }
        for note in &change.warnings {
            bucket.add_note(note, key);
        }
    }

    /// Returns the summary that counts `change`: that of the bucket itself, or of a key's bucket.
    fn bucket_of(&mut self, change: &ShownChange) -> &mut BucketSummary {
        // The path of a bucket ends in a slash.
        let path = change.path.rsplit_once('/').map_or("", |(bucket, _)| bucket);
        if self.buckets.len() < MAX_BUCKETS && !self.buckets.contains_key(path) {
            self.buckets.insert(path.to_owned(), BucketSummary::default());
        }
        if let Some(bucket) = self.buckets.get_mut(path) {
            return bucket;
        }
        if !change.bucket && self.last_other.as_deref() != Some(path) {
            self.other_count += 1;
            self.last_other = Some(path.to_owned());
        }
        &mut self.others
    }

    /// Returns the lines of the summary; nothing if there was no change.
    pub fn text(&self) -> String {
        let mut text = String::new();
        for (path, bucket) in &self.buckets {
            let name = if path.is_empty() { "/".into() } else { excerpt::of_path(path) };
            let events = bucket.events.values().map(Tally::example);
            let facts = Vec::from_iter(events.map(str::to_owned).chain(bucket.key_counts()));
            text.push_str(&format!("{name}: {}\n", facts.join(", ")));
            text.push_str(&row::format(&bucket.rows()));
        }
        let others = &self.others;
        let events = others.events.iter().map(|(event, tally)| tally.row_of_paths(event.label()));
        let rows = Vec::from_iter(events.chain(others.rows()));
        if !rows.is_empty() {
            text.push_str(&format!("other buckets than these {MAX_BUCKETS}:"));
            if let Some(counts) = others.key_counts() {
                text.push_str(&format!(" {counts} in {}", count(self.other_count, "bucket")));
            }
            text.push('\n');
            text.push_str(&row::format(&rows));
        }
        text
    }
}

/// A change of a bucket itself.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Deleted,
    Added,
    Moved,
    Sequence,
}

impl Event {
    fn label(self) -> &'static str {
        match self {
            Event::Deleted => "(deleted buckets)",
            Event::Added => "(added buckets)",
            Event::Moved => "(moved buckets)",
            Event::Sequence => "(sequences)",
        }
    }
}

/// The changes of one bucket, or the sum of several.
#[derive(Default)]
struct BucketSummary {
    events: BTreeMap<Event, Tally>,
    added: Tally,
    deleted: Tally,
    changed_count: u64,
    members: Members,
    /// The records whose format or prefix has changed.
    reencoded: Tally,
    /// The changed keys in which no member differs.
    shown_alike: Tally,
    /// The notes of `diff`, by their text without numbers.
    notes: BTreeMap<String, Tally>,
    other_notes: Tally,
}

impl BucketSummary {
    fn add_own_change(&mut self, change: &ShownChange, key: Key<'_>) {
        let mut add = |event, text: String| {
            self.events.entry(event).or_default().add(key, key.number, || text);
        };
        match change.kind {
            ChangeKind::Added => add(Event::Added, "bucket added".into()),
            ChangeKind::Deleted => {
                add(Event::Deleted, "bucket deleted with all its content".into())
            }
            ChangeKind::Moved => {
                let from = change.from.as_deref().unwrap_or_default().trim_end_matches('/');
                add(Event::Moved, format!("bucket moved from {}", excerpt::of_path(from)));
            }
            ChangeKind::Changed if change.sequence.is_none() => {
                add(Event::Sequence, "sequence changed".into());
            }
            ChangeKind::Changed => {}
        }
        if let Some(SequenceChange { old, new }) = change.sequence {
            add(Event::Sequence, format!("sequence {old} → {new}"));
        }
    }

    fn add_changed(&mut self, key: Key<'_>, values: Option<[&[u8]; 2]>, decoded: &Decoded) {
        self.changed_count += 1;
        let Some(values) = values.filter(|[old, new]| old != new) else {
            return self.shown_alike.add_path(key);
        };
        let texts = decoded.texts(values);
        let [Some(old), Some(new)] = texts else {
            return self.members.add_whole(key, values, texts);
        };
        let mut is_explained = false;
        compare::for_each_difference([old, new], &mut |path, difference| {
            is_explained = true;
            self.members.add(key, path, difference);
        });
        if let Some(change) = &decoded.changed_encoding {
            self.reencoded.add(key, change, || change.clone());
        } else if !is_explained {
            self.shown_alike.add_path(key);
        }
    }

    fn add_note(&mut self, note: &str, key: Key<'_>) {
        let wording = excerpt::of_path(note).replace(|c: char| c.is_ascii_digit(), "");
        let tally = if self.notes.len() < MAX_NOTES || self.notes.contains_key(&wording) {
            self.notes.entry(wording).or_default()
        } else {
            &mut self.other_notes
        };
        tally.add(key, note, || excerpt::of_path(note).into_owned());
    }

    fn key_counts(&self) -> Option<String> {
        let (added, deleted) = (self.added.count(), self.deleted.count());
        list_counts(None, [(added, "added"), (self.changed_count, "changed"), (deleted, "deleted")])
    }

    /// Returns the rows of the keys and the notes.
    fn rows(&self) -> Vec<Row> {
        let mut rows = vec![
            self.added.row_of_paths("(added keys)"),
            self.deleted.row_of_paths("(deleted keys)"),
        ];
        rows.extend(self.members.rows());
        rows.push(self.reencoded.row("(encoding)"));
        rows.push(self.shown_alike.row_of_paths("(no member differs)"));
        rows.extend(self.notes.values().map(|tally| tally.row("(note)")));
        rows.push(self.other_notes.row("(other notes)"));
        rows.retain(|row| row.count > 0);
        rows
    }
}

#[cfg(test)]
mod tests;
