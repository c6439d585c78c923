//! Range and reverse iteration, compared with the forward cursor and with `BTreeSet`.

use std::collections::BTreeSet;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::ops::RangeBounds;

use boltfs::bolt::{Bucket, Db, Element, Result};

use crate::state_of;

fn keys<'a>(elements: impl Iterator<Item = Result<Element<'a>>>) -> Vec<&'a [u8]> {
    elements.map(|element| element.unwrap().key).collect()
}

fn assert_range(bucket: Bucket<'_>, all: &BTreeSet<Vec<u8>>, bounds: [Bound<&[u8]>; 2]) {
    let bounds = (bounds[0], bounds[1]);
    let inside = |key: &&[u8]| RangeBounds::<&[u8]>::contains(&bounds, key);
    let mut expected: Vec<_> = all.iter().map(Vec::as_slice).filter(inside).collect();
    assert_eq!(keys(bucket.range(bounds)), expected, "{bounds:?}");

    let mut range = bucket.range(bounds);
    let mut front = Vec::new();
    let mut back = Vec::new();
    while let Some(element) = range.next() {
        front.push(element);
        back.extend(range.next_back());
    }
    assert!(range.next().is_none() && range.next_back().is_none());
    let met = front.into_iter().chain(back.into_iter().rev());
    assert_eq!(keys(met), expected, "from both ends: {bounds:?}");

    expected.reverse();
    assert_eq!(keys(bucket.range(bounds).rev()), expected, "{bounds:?}");
}

#[test]
fn a_range_has_the_keys_within_its_bounds_in_both_directions() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("db");
    let mut db = Db::create(&path).unwrap();
    // Long keys make a tree of several levels.
    let key = |n: usize| format!("{n:03}{}", "-".repeat(600)).into_bytes();
    for count in [0, 1, 100] {
        let all: BTreeSet<_> = (0..count).map(|n| key(2 * n + 1)).collect();
        let name = count.to_string().into_bytes();
        let tx = db.begin_write().unwrap();
        let filled = tx.create_bucket(&name).unwrap();
        all.iter().try_for_each(|key| filled.put(key, "")).unwrap();
        tx.commit().unwrap();
        let state = state_of(&path).unwrap();
        let bucket = state.root().bucket(&name).unwrap().unwrap();
        let limits: Vec<_> = (0..16).chain([99, 100, 199, 200]).map(key).collect();
        let bounds = limits.iter().map(Vec::as_slice);
        let bounds = bounds.flat_map(|key| [Included(key), Excluded(key)]);
        let bounds: Vec<_> = bounds.chain([Unbounded]).collect();
        for &start in &bounds {
            for &end in &bounds {
                assert_range(bucket, &all, [start, end]);
            }
        }
    }
}

#[test]
fn a_range_over_any_fixture_ends_and_reports_damage() {
    let fixtures = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures");
    let mut damaged = 0;
    for file in std::fs::read_dir(fixtures).unwrap() {
        let path = file.unwrap().path();
        // Some fixtures cannot be opened, and other files are no databases.
        let Ok(state) = state_of(&path) else {
            continue;
        };
        let root = state.root();
        let buckets = root.iter().flatten().filter(Element::is_bucket);
        for bucket in buckets.flat_map(|element| root.sub_bucket(&element)) {
            let mut cursor = bucket.iter();
            let forward: Vec<_> = cursor.by_ref().collect();
            let backward: Vec<_> = bucket.range(..).rev().collect();
            if forward.iter().any(Result::is_err) {
                assert!(backward.iter().any(Result::is_err), "{}", path.display());
                damaged += 1;
            } else if !cursor.is_disordered() {
                assert_eq!(keys(backward.into_iter().rev()), keys(forward.into_iter()));
            }
        }
    }
    assert!(damaged > 10, "{damaged}");
}
