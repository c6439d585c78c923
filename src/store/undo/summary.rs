//! Describes the changes of a commit in one line: "2 keys deleted: users/bob, users/eve".

use std::path::Path;

use super::delta::{BucketDelta, Delta, PlaceContent, PlaceId};
use super::directory::MAX_SMALL;
use super::directory::RecordFile;
use super::format::RecordWriter;
use super::inverse::{RecordError, changes_key_space, write_inverse};
use crate::bolt::Snapshot;
use crate::fs::journal::Origin;
use crate::fs::overlay::{ViewOptions, naming};
use crate::fs::program::Program;
use crate::host::text::plural::{count, list_counts};
use crate::host::text::size::size;
use crate::host::text::visible::line;

/// The number of paths in a summary.
const MAX_PATHS: usize = 2;

/// Describes the commit of `record`.
pub fn of_record(record: &RecordFile, view: &ViewOptions) -> String {
    Delta::read(record).map_or("the record is damaged".to_owned(), |delta| describe(&delta, view))
}

/// Describes the transaction that has turned `old` into `new`, in a database of `program`.
pub fn of_states(
    [old, new]: [&Snapshot; 2],
    program: Option<&dyn Program>,
    view: &ViewOptions,
) -> String {
    let compare = || {
        if let Some(program) = program
            && changes_key_space(program, old, new)?
        {
            return Ok(format!("{} keys changed", program.title()));
        }
        let mut record = Vec::new();
        let mut writer = RecordWriter::new(&mut record, Origin::of(new.meta(), true), MAX_SMALL);
        let buckets = write_inverse(old, new, &[], &mut writer)?;
        writer.finish(Path::new(""), &buckets)?;
        Ok(describe(&Delta::parse(record.into()).ok_or(RecordError::Damaged)?, view))
    };
    compare().unwrap_or_else(|e| match e {
        RecordError::Damaged => "the changes cannot be read".to_owned(),
        RecordError::Io(_) => format!("more than {} of changes", size(MAX_SMALL)),
    })
}

fn describe(delta: &Delta, view: &ViewOptions) -> String {
    let keys = |sides: [bool; 2]| {
        let places = delta.places.iter();
        places.filter(|it| [it.before.is_value(), it.after.is_value()] == sides).count() as u64
    };
    let buckets = |is_match: fn(&BucketDelta) -> bool| {
        delta.buckets.iter().filter(|bucket| is_match(bucket)).count() as u64
    };
    let key_counts = [
        (keys([false, true]), "added"),
        (keys([true, true]), "changed"),
        (keys([true, false]), "deleted"),
    ];
    let bucket_counts = [
        (buckets(BucketDelta::is_created), "added"),
        (buckets(BucketDelta::is_moved), "moved"),
        (buckets(BucketDelta::is_deleted), "deleted"),
    ];
    let counts = [list_counts(Some("key"), key_counts), list_counts(Some("bucket"), bucket_counts)];
    let counts: Vec<_> = counts.into_iter().flatten().collect();
    if !counts.is_empty() {
        // An added or deleted bucket stands for its content.
        let outer = delta.buckets.iter().filter(|it| !it.is_created() && !it.is_deleted());
        let places = outer.flat_map(|bucket| bucket.places.clone());
        let changed = places.filter(|&at| delta.places[at].is_changed());
        return format!("{}: {}", counts.join("; "), list_paths(delta, changed, view));
    }
    let places = delta.buckets.iter().filter_map(|bucket| bucket.old_sequence.and(bucket.before));
    match places.clone().count() as u64 {
        0 => "no key changed".to_owned(),
        n => format!("{} changed: {}", count(n, "sequence"), list_paths(delta, places, view)),
    }
}

fn list_paths(
    delta: &Delta,
    mut places: impl Iterator<Item = PlaceId>,
    view: &ViewOptions,
) -> String {
    let shown = |at: PlaceId| {
        let slash = match (delta.places[at].before, delta.places[at].after) {
            (PlaceContent::Bucket(_), _) | (PlaceContent::Absent, PlaceContent::Bucket(_)) => "/",
            _ => "",
        };
        format!("{}{slash}", line(&naming::shown_path(&delta.path(at), view)))
    };
    let mut paths: Vec<_> = places.by_ref().take(MAX_PATHS).map(shown).collect();
    paths.extend(places.next().map(|_| "...".to_owned()));
    paths.join(", ")
}
