//! Compares every database in tests/fixtures with MANIFEST.json.

mod corruption;

use std::fs;
use std::path::Path;

use boltfs::bolt::Bucket;
use serde_json::{Map as Object, Value, json};
use sha2::{Digest, Sha256};

use crate::common::read;
use crate::common::tree::to_hex;
use crate::common::{Fixture, Oracle};

/// Returns the content of a bucket in the format of the manifest.
fn describe(bucket: Bucket<'_>) -> Value {
    let mut keys = Object::new();
    let mut buckets = Object::new();
    for element in bucket.iter() {
        let element = element.expect("the bucket is readable");
        let name = to_hex(element.key);
        if element.is_bucket() {
            let sub = bucket.sub_bucket(&element).expect("the sub-bucket is readable");
            buckets.insert(name, describe(sub));
        } else {
            let sum = to_hex(&Sha256::digest(element.value));
            keys.insert(name, json!({"len": element.value.len(), "sha256": sum}));
        }
    }
    json!({
        "seq": bucket.sequence(),
        "inline": bucket.at().is_inline(),
        "keys": keys,
        "buckets": buckets
    })
}

fn is_refused_by_design(fixture: &Fixture) -> bool {
    fixture.text("byte_order") == "big"
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn sizes_and_hashes_match_the_manifest() {
    let mut count = 0;
    for fixture in Fixture::all() {
        let (_dir, file) = fixture.copy();
        let bytes = fs::read(&file).unwrap();
        assert_eq!(Some(bytes.len() as u64), fixture.number("size"), "{}", fixture.name());
        assert_eq!(to_hex(&Sha256::digest(&bytes)), fixture.text("sha256"), "{}", fixture.name());
        count += 1;
    }
    assert_eq!(count, 106);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn sound_and_recoverable_files_read_exactly() {
    for class in ["healthy", "quirk", "recoverable"] {
        for fixture in Fixture::of_class(class).filter(|f| !is_refused_by_design(f)) {
            let name = fixture.name();
            let (_dir, file) = fixture.copy();
            let snapshot = read::open(&file).unwrap_or_else(|e| panic!("{name}: {e}"));
            let reading = read::read(&snapshot);
            assert!(reading.errors.is_empty(), "{name}: {:?}", reading.errors);
            assert!(reading.lost.is_empty(), "{name}: lookup misses {:?}", reading.lost);
            assert!(reading.doubled.is_empty(), "{name}: {:?}", reading.doubled);
            assert_eq!(describe(snapshot.root()), fixture.entry["content"], "{name}");
        }
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn metas_and_freelists_match_the_manifest() {
    // Fixtures whose freelist page cannot be parsed.
    let unreadable =
        ["freelist-zeroed.db", "freelist-count-huge.db", "freelist-count-past-page.db"];
    for class in ["healthy", "quirk", "recoverable"] {
        for fixture in Fixture::of_class(class).filter(|f| !is_refused_by_design(f)) {
            let name = fixture.name();
            let (_dir, file) = fixture.copy();
            let snapshot = read::open(&file).unwrap();
            let meta = snapshot.meta();
            assert_eq!(Some(snapshot.page_size() as u64), fixture.number("page_size"), "{name}");
            assert_eq!(Some(u64::from(snapshot.slot())), fixture.number("active_meta"), "{name}");
            assert_eq!(Some(meta.txid), fixture.number("txid"), "{name}");
            assert_eq!(Some(meta.root), fixture.number("root_pgid"), "{name}");
            assert_eq!(Some(meta.hwm), fixture.number("hwm"), "{name}");
            match snapshot.freelist() {
                Ok(None) => assert_eq!(fixture.text("freelist"), "none", "{name}"),
                Ok(Some(ids)) => {
                    assert_eq!(meta.freelist.to_string(), fixture.text("freelist"), "{name}");
                    assert_eq!(Some(ids.len() as u64), fixture.number("free_count"), "{name}");
                }
                Err(error) => {
                    assert!(unreadable.contains(&name), "{name}: {error}");
                    let text = error.to_string();
                    assert!(text.contains(&format!("page {}", meta.freelist)), "{name}: {text}");
                }
            }
        }
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn bbolt_reads_the_same_from_healthy_files() {
    let oracle = Oracle::new();
    for fixture in Fixture::of_class("healthy") {
        let (_dir, file) = fixture.copy();
        let theirs = oracle.dump(&file).unwrap_or_else(|e| panic!("{}: {e}", fixture.name()));
        theirs.assert_same(&read::read_all(&file), fixture.name());
        oracle.assert_sound(&file);
    }
}

#[test]
fn a_big_endian_file_is_refused_with_a_reason() {
    let (_dir, file) = Fixture::named("big-endian-s390x.db").copy();
    let text = open_error(&file);
    assert!(text.contains("big-endian"), "{text}");
}

fn open_error(file: &Path) -> String {
    match read::open(file) {
        Ok(_) => panic!("{} is opened", file.display()),
        Err(error) => error.to_string(),
    }
}
