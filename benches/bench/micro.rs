//! Benchmarks of library code in this process, each next to the design that was not chosen.

use super::commits::update;
use super::data::{Place, changed_value, open_writable};
use super::measure::time;
use super::runner::{Runner, thousand};
use boltfs::bolt::{
    Bucket, BucketEdit, Changes, CommitOptions, DbFile, Disk, Edit, Snapshot, Source, commit,
};
use boltfs::value::json;
use std::borrow::Cow;
use std::fs;
use std::hint::black_box;
use std::path::Path;

const BUCKET: &[u8] = b"bucket-000000";
/// A prime, so that steps of this size visit the keys in a scattered order.
const STRIDE: u64 = 7919;

/// Returns the current state of a database.
pub fn snapshot(path: &Path) -> Snapshot {
    let writable = false;
    let disk = DbFile::open(path, writable).unwrap();
    let map = disk.map().unwrap();
    Snapshot::open(map, Default::default()).unwrap()
}

fn bucket(snapshot: &Snapshot) -> Bucket<'_> {
    let root = snapshot.root();
    let element = root.get(BUCKET).unwrap().unwrap();
    root.sub_bucket(&element).unwrap()
}

/// Lookups that verify the order of keys only after a miss, and lookups that verify each page.
pub fn finding(place: &Place, runner: &mut Runner<'_>) {
    let name = format!("library only: {} lookups by key", thousand(place.keys));
    if !runner.wants(&[&name]) {
        return;
    }
    let snapshot = snapshot(&place.large());
    let bucket = bucket(&snapshot);
    let find_all = |before_lookup: &dyn Fn(&[u8])| {
        for n in 0..u64::from(place.keys) {
            let key = format!("key-{:08}", n * STRIDE % u64::from(place.many));
            before_lookup(key.as_bytes());
            let found = bucket.get(key.as_bytes()).unwrap();
            assert!(black_box(found).is_some());
        }
    };
    let verify = |key: &[u8]| {
        bucket.verify_path(key, |_| false).unwrap();
    };
    runner.row(
        &name,
        &mut || time(None, || find_all(&|_| ())),
        Some(("verifying each page", &mut || time(None, || find_all(&verify)))),
    );
}

/// Sorted changes merged with the leaves they fall in, in one pass, and bbolt's insertion node by
/// node.
pub fn merging(place: &Place, runner: &mut Runner<'_>) {
    let keys = thousand(place.keys);
    let many = thousand(place.many);
    let name = format!("library only: the writer, {keys} scattered changes in {many} keys");
    if !runner.wants(&[&name]) {
        return;
    }
    let database = place.large();
    let mine = place.disk("ours.copy");
    let theirs = place.disk("theirs.copy");
    let mut changed: Vec<(String, Vec<u8>)> = (0..place.keys)
        .map(|n| {
            let key = u64::from(n) * STRIDE % u64::from(place.many);
            (format!("key-{key:08}"), changed_value(n, 450))
        })
        .collect();
    changed.sort();
    let spec = serde_json::json!(
        {"change": place.keys, "of": place.many, "stride": STRIDE, "value": 450});
    runner.row(
        &name,
        &mut || {
            place.copy(&database, &mine);
            let disk = open_writable(&mine);
            let base = snapshot(&mine);
            let puts = changed.iter().map(|(key, value)| {
                let key = Cow::Borrowed(key.as_bytes());
                let value = Cow::Borrowed(&value[..]);
                Ok((key, Edit::Put(value)))
            });
            let edit =
                BucketEdit { source: Source::Existing, sequence: None, edits: Box::new(puts) };
            let edits = std::iter::once(Ok((Cow::Borrowed(BUCKET), Edit::Bucket(edit))));
            let changes = Changes { edits: Box::new(edits), moved: Default::default() };
            let sample = time(None, || {
                commit(&disk, &base, None, changes, &CommitOptions::default()).map(drop).unwrap();
            });
            let _ = fs::remove_file(&mine);
            sample
        },
        Some(("bbolt", &mut || {
            place.copy(&database, &theirs);
            let sample = update(place, &theirs, &spec);
            let _ = fs::remove_file(&theirs);
            sample
        })),
    );
}

/// Indentation that copies tokens, and indentation that parses and prints each value.
pub fn rendering(place: &Place, runner: &mut Runner<'_>) {
    let name = format!("library only: {} JSON values indented", thousand(place.keys));
    if !runner.wants(&[&name]) {
        return;
    }
    let snapshot = snapshot(&place.database("json", place.keys, 200));
    let values: Vec<&[u8]> =
        bucket(&snapshot).iter().map(|element| element.unwrap().value).collect();
    let mut text = Vec::new();
    runner.row(
        &name,
        &mut || {
            time(None, || {
                for value in &values {
                    text.clear();
                    assert!(json::render(value, &mut text).is_some());
                    black_box(&text);
                }
            })
        },
        Some(("serde_json", &mut || {
            time(None, || {
                for value in &values {
                    let parsed: serde_json::Value = serde_json::from_slice(value).unwrap();
                    black_box(serde_json::to_vec_pretty(&parsed).unwrap());
                }
            })
        })),
    );
}
