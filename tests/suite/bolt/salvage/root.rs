//! The choice of the state to salvage, when meta pages or root pages are lost.

use std::fs::{self, File};
use std::path::Path;

use boltfs::bolt::{Map, OpenOptions, Snapshot};

use super::{Content, Salvaged, elements, salvage};
use crate::bolt::assertions::assert_output;
use crate::common::read::{open, read, read_all, show};
use crate::common::{Fixture, TempDir};

/// Without meta pages, the page size and the root candidates are inferred from the other pages.
/// They do not show which of the last two states is the newer one.
// Proves R12.
#[test]
fn without_meta_pages_the_root_is_found_or_chosen() {
    for name in ["three-levels.db", "many-buckets.db", "ps-512.db", "ps-16384.db", "json.db"] {
        let (directory, path) = Fixture::named(name).copy();
        let current = open(&path).unwrap();
        let whole = read(&current).tree;
        let root = current.meta().root;
        let mut bytes = fs::read(&path).unwrap();
        bytes[..2 * current.page_size()].fill(0);
        fs::write(&path, &bytes).unwrap();
        let out = directory.join("made");
        let output = salvage(&[&path, &out]);
        let candidate = format!("both meta pages are lost: --root {root} gives ");
        assert_output(&output, 1, &candidate);
        assert_output(&output, 1, " this was taken");
        let salvaged = Salvaged::read(&out);
        let tree = elements(&salvaged.in_place);
        let orphans = elements(&salvaged.orphans);
        let everything = tree.iter().chain(&orphans);
        let saved: Vec<_> = everything.map(|(path, content)| (path.last(), content)).collect();
        for (path, content) in &elements(&whole) {
            let is_key = matches!(content, Content::Value(_));
            assert!(!is_key || saved.contains(&(path.last(), content)), "{name}: {}", show(path));
        }

        let chosen = directory.join("chosen");
        salvage(&[&path, &chosen, &"--root", &root.to_string()]).expect_success();
        whole.assert_same(&Salvaged::read(&chosen).in_place, name);
    }
}

/// The root pages of both states are lost. bbolt rewrites the root page in each commit, so an
/// earlier copy is likely to exist.
// Proves R12.
#[test]
fn an_earlier_root_page_takes_the_place_of_a_lost_one() {
    let directory = TempDir::new("lost-root");
    let sample = "tests/fixtures/etcd-sample.db";
    let path = directory.join("db");
    fs::copy(Path::new(env!("CARGO_MANIFEST_DIR")).join(sample), &path).unwrap();
    let before = read_all(&path);
    let mut bytes = fs::read(&path).unwrap();
    for slot in [0, 1] {
        let options = OpenOptions { meta: Some(slot), allow_truncated: false };
        let map = Map::of(&File::open(&path).unwrap()).unwrap();
        let root = Snapshot::open(map, options).unwrap().meta().root as usize;
        bytes[4096 * root..][..4096].fill(0);
    }
    fs::write(&path, &bytes).unwrap();
    let out = directory.join("made");
    let output = salvage(&[&path, &out]);
    assert_output(&output, 1, "the last root page is lost: --root ");
    assert_output(&output, 1, "the content is not verified");
    let tree = Salvaged::read(&out).in_place;
    // The most recently added member was on the lost page, so only `key` is compared.
    assert_eq!(tree.nodes[&b"key"[..]], before.nodes[&b"key"[..]]);
}

/// After a truncation, for example, only the previous state may be complete.
// Proves R12.
#[test]
fn a_fallback_to_an_older_state_is_reported() {
    let (directory, path) = Fixture::named("three-levels.db").copy();
    let current = open(&path).unwrap();
    let txid = current.meta().txid;
    let root = current.meta().root as usize;
    let whole = fs::read(&path).unwrap();
    let mut bytes = whole.clone();
    bytes[current.page_size() * root..][..current.page_size()].fill(0);
    fs::write(&path, &bytes).unwrap();
    let expected = format!("the root page of the last transaction, {txid}, is lost");
    assert_output(&salvage(&[&path, &directory.join("a")]), 1, &expected);

    let mut bytes = whole;
    bytes[current.page_size() * usize::from(current.slot())..][..64].fill(0);
    fs::write(&path, &bytes).unwrap();
    let expected = format!("meta page {} is damaged", current.slot());
    assert_output(&salvage(&[&path, &directory.join("b")]), 1, &expected);
}

// Proves R12.
#[test]
fn the_older_state_can_be_salvaged() {
    let (directory, path) = Fixture::named("three-levels.db").copy();
    for slot in [0, 1] {
        let map = Map::of(&File::open(&path).unwrap()).unwrap();
        let options = OpenOptions { meta: Some(slot), allow_truncated: false };
        let content = read(&Snapshot::open(map, options).unwrap()).tree;
        let out = directory.join(&slot.to_string());
        salvage(&[&path, &out, &"--meta", &slot.to_string()]).expect_success();
        content.assert_same(&Salvaged::read(&out).in_place, "--meta");
    }
}
