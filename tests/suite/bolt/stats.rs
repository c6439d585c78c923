//! `boltfs stats`, compared with the statistics of the real bbolt.

use std::fs;
use std::path::Path;

use boltfs::value::name::{Decoded, Parent, decode};
use serde_json::Value;

use crate::bolt::assertions::assert_output;
use crate::common::case::while_in_use;
use crate::common::environment::new_command;
use crate::common::mount::BOLTFS;
use crate::common::process::{Output, run};
use crate::common::tree::to_hex;
use crate::common::{Bulk, Fixture, Options, Oracle, TempDir};

fn stats(arguments: &[&dyn AsRef<std::ffi::OsStr>]) -> Output {
    run(new_command(BOLTFS).arg("stats").args(arguments))
}

/// Runs `boltfs stats --json`, and returns the parsed output.
#[track_caller]
fn stats_json(file: &Path, more: &[&str]) -> Value {
    let output = run(new_command(BOLTFS).args(["stats", "--json"]).arg(file).args(more));
    assert!(matches!(output.code(), Some(0 | 1)), "{output}");
    let value: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(output.is_success(), value["whole"] == true, "{output}");
    value
}

/// Converts a bucket's counts to the fields of bbolt's `BucketStats`, which counts the bucket
/// itself as a bucket, and each sub-bucket as a key.
fn as_bucket_stats(bucket: &Value) -> Vec<(&'static str, u64)> {
    let count = |name: &str| bucket[name].as_u64().unwrap();
    vec![
        ("BranchPageN", count("branch_pages")),
        ("LeafPageN", count("leaf_pages")),
        ("KeyN", count("keys") + count("buckets")),
        ("BucketN", count("buckets") + 1),
        ("InlineBucketN", count("inline_buckets")),
        ("InlineBucketInuse", count("inline_bytes")),
    ]
}

// Proves R8.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_counts_of_each_bucket_match_bbolt() {
    let mut compared = 0;
    for fixture in Fixture::of_class("healthy") {
        let (_directory, path) = fixture.copy();
        let Ok(theirs) = Oracle::shared().stats(&path) else {
            continue;
        };
        let ours = stats_json(&path, &[]);
        let each = theirs["each"].as_object().unwrap();
        let buckets = ours["buckets"].as_array().unwrap();
        assert_eq!(buckets.len(), each.len(), "{}", fixture.name());
        for bucket in buckets {
            let name = bucket["name"].as_str().unwrap();
            let Ok(Decoded::Key(key)) = decode(name.as_bytes(), Parent::Root) else {
                continue; // Too long for a name.
            };
            let theirs = &each[&to_hex(&key)];
            let number = |name: &str| theirs[name].as_u64().unwrap();
            for (field, ours) in as_bucket_stats(&bucket["total"]) {
                let what = format!("{}: {name}: {field}", fixture.name());
                assert_eq!(number(field), ours, "{what}");
            }
            let overflow = number("BranchOverflowN") + number("LeafOverflowN");
            assert_eq!(bucket["total"]["overflow_pages"], overflow, "{name}");
            let used = number("BranchInuse") + number("LeafInuse");
            assert_eq!(bucket["total"]["used_bytes"], used, "{name}");
            compared += 1;
        }
        let free = fixture.number("free_count");
        assert!(free.is_none_or(|free| ours["file"]["free_pages"] == free));
    }
    assert!(compared > 100, "{compared}");
}

/// The predicted size after a compaction is exact.
// Proves R8.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_predicted_compacted_size_is_exact() {
    let directory = TempDir::new("stats");
    let mut files: Vec<_> =
        Fixture::of_class("healthy").map(|fixture| fixture.copy_to(directory.path())).collect();
    for (key, value) in [("text", 20), ("binary", 900), ("random", 5000)] {
        let path = directory.join(key);
        let bulk = Bulk { buckets: 3, depth: 1, keys: 3000, key, value, ..Bulk::default() };
        Oracle::shared().create_bulk(&path, &bulk, Options::default()).unwrap();
        files.push(path);
    }
    for path in files {
        let predicted = stats_json(&path, &[])["file"]["compacted_bytes"].as_u64();
        let compacted = directory.join("made");
        let compact = run(new_command(BOLTFS).arg("compact").arg(&path).arg(&compacted));
        let name = path.display();
        assert!(compact.is_success(), "{name}: {compact}");
        let len = fs::metadata(&compacted).unwrap().len();
        assert_eq!(predicted, Some(len), "{name}");
        fs::remove_file(&compacted).unwrap();
    }
}

// Proves R8.
#[test]
fn one_bucket_can_be_selected() {
    let (_directory, path) = Fixture::named("freelist-missing.db").copy();
    let whole = stats_json(&path, &[]);
    let bad = stats_json(&path, &["bad"]);
    let row = |value: &Value, name: &str| {
        let rows = value["buckets"].as_array().unwrap();
        let row = rows.iter().find(|row| row["name"] == name);
        row.unwrap_or_else(|| panic!("no {name} in {value}")).clone()
    };
    assert_eq!(row(&whole, "bad")["total"]["keys"], bad["total"]["keys"]);
    assert_eq!(row(&bad, "bad/sub")["total"]["keys"], 8);
    assert_eq!(row(&bad, "bad/tiny")["inline"], true);
    assert_eq!(bad["own"]["keys"], 61);
    assert!(bad["file"].is_null());
    assert_eq!(stats_json(&path, &["bad/sub/"])["own"]["value_bytes"], 8 * 40);
    // The largest values have their paths.
    let largest = whole["largest"].as_array().unwrap();
    let bytes: Vec<_> = largest.iter().map(|large| large["bytes"].as_u64()).collect();
    assert!(bytes.is_sorted_by(|a, b| a >= b), "{bytes:?}");
    assert_eq!(largest[0]["name"], "bad/sub/s0", "{whole}");

    let text = stats(&[&path]);
    assert_output(&text, 0, "  bad/sub/s0\n");
    assert_output(&text, 0, "18 pages of 1024 bytes: 4 free (4 KiB), 1 for");
    assert_output(&stats(&[&path, &"bad/no"]), 2, "has no bucket bad/no\nhint: ");
    assert_output(&stats(&[&path, &"bad/last"]), 2, "has no bucket bad/last");
    assert_output(&stats(&[&path, &"good/last"]), 2, "which is not a bucket");
}

// Proves R8.
#[test]
#[ignore = "slow: scripts/test --all"]
fn counts_of_a_corrupted_file_are_reported_as_incomplete() {
    let mut incomplete = 0;
    let mut refused = 0;
    for fixture in Fixture::of_class("corrupt") {
        let (_directory, path) = fixture.copy();
        let bytes = fs::read(&path).unwrap();
        let output = stats(&[&path]);
        match output.code() {
            Some(0) => {}
            Some(1) => {
                assert_output(&output, 1, "\nincomplete: ");
                incomplete += 1;
            }
            Some(2) => refused += 1,
            _ => panic!("{}: {output}", fixture.name()),
        }
        assert!(bytes == fs::read(&path).unwrap());
    }
    assert!(incomplete > 10 && refused > 3, "{incomplete} {refused}");
}

// Proves R8.
#[test]
fn invalid_input_is_refused_with_a_reason() {
    let (directory, path) = Fixture::named("three-levels.db").copy();
    assert_output(&stats(&[&directory.path()]), 2, "is a directory");
    assert_output(&stats(&[&directory.join("none")]), 2, "does not exist");
    let (_other, foreign) = Fixture::named("big-endian-s390x.db").copy();
    assert_output(&stats(&[&foreign]), 2, "big-endian");
    let refused = while_in_use(&path, || stats(&[&path]));
    assert_output(&refused, 2, "is in use by ");
    let whole = fs::read(&path).unwrap();
    fs::write(&path, &whole[..whole.len() / 2]).unwrap();
    assert_output(&stats(&[&path]), 1, "\nincomplete: ");
}
