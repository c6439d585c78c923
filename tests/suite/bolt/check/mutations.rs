//! Randomly corrupted fixtures: the check terminates without a panic, and finds every error that
//! the real bbolt finds.

use std::collections::HashMap;

use boltfs::bolt::check::Severity;
use boltfs::bolt::{Bucket, Cursor, Snapshot};

use super::{check_consistently, findings_text, open, read};
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::{Fixture, Oracle, Rng, TempDir};

/// The total number of mutated files.
const ROUNDS: usize = 20_000;
/// One in this many files that pass our check is also checked by the real bbolt.
const BBOLT_SAMPLING: usize = 6;
/// The size limit for fixtures, in bytes. Larger ones add time, but no coverage.
const MAX_FIXTURE_SIZE: usize = 600 << 10;

/// Boundary values for the fields of a page.
const BOUNDARY_VALUES: [u32; 10] =
    [0, 1, 2, 3, 0x10, 0xFFFF, 0x10000, 0x7FFF_FFFF, 0x8000_0000, u32::MAX];

/// Corrupts `file`, and returns a description of the change.
fn mutate(rng: &mut Rng, file: &mut Vec<u8>, page_size: usize) -> String {
    let pages = file.len() / page_size;
    let random_page_offset = |rng: &mut Rng| rng.below(pages) * page_size;
    match rng.below(12) {
        0..=2 => {
            // Flip a bit in the page header or in the first element headers.
            let at = random_page_offset(rng) + rng.below(160.min(page_size));
            let bit = rng.below(8);
            file[at] ^= 1 << bit;
            format!("bit {bit} of byte {at}")
        }
        3..=4 => {
            let at = rng.below(file.len());
            let bit = rng.below(8);
            file[at] ^= 1 << bit;
            format!("bit {bit} of byte {at}")
        }
        5 => {
            let a = random_page_offset(rng);
            let b = random_page_offset(rng);
            for i in 0..page_size {
                file.swap(a + i, b + i);
            }
            format!("pages at {a} and {b} swapped")
        }
        6 => {
            let at = random_page_offset(rng);
            file[at..at + page_size].fill(0);
            format!("page at {at} zeroed")
        }
        7 => {
            // Another page's content with this page's number: a stale or misdirected write.
            let from = random_page_offset(rng);
            let to = random_page_offset(rng);
            let id = (to / page_size) as u64;
            file.copy_within(from..from + page_size, to);
            file[to..to + 8].copy_from_slice(&id.to_le_bytes());
            format!("page at {to} replaced by that at {from}")
        }
        8 => {
            // A torn write: only one sector is replaced.
            let from = random_page_offset(rng);
            let to = random_page_offset(rng);
            let sector = rng.below(page_size / 512) * 512;
            file.copy_within(from + sector..from + sector + 512, to + sector);
            format!("sector {sector} of page at {to} torn")
        }
        9 => {
            let len = rng.below(file.len());
            file.truncate(len.max(2 * page_size));
            format!("cut to {} bytes", file.len())
        }
        10 => {
            let at = random_page_offset(rng) + 16 * rng.below(8) + 4 * rng.below(4);
            let n = *rng.pick(&BOUNDARY_VALUES);
            file[at..at + 4].copy_from_slice(&n.to_le_bytes());
            format!("{n:#x} at {at}")
        }
        _ => {
            // Redirect the child link of a branch element.
            let at = random_page_offset(rng) + 16 + 16 * rng.below(6) + 8;
            let n = rng.below(pages + 2) as u64;
            file[at..at + 8].copy_from_slice(&n.to_le_bytes());
            format!("number {n} at {at}")
        }
    }
}

/// Reads all buckets, and returns the first error.
fn first_read_error(snapshot: &Snapshot) -> Option<String> {
    let mut buckets: Vec<(Cursor<'_>, usize)> = vec![(snapshot.root().iter(), 0)];
    let mut budget = 200_000;
    while let Some((cursor, depth)) = buckets.last_mut() {
        let depth = *depth;
        budget -= 1;
        match cursor.next() {
            None => {
                buckets.pop();
            }
            Some(Err(e)) => return Some(e.to_string()),
            Some(Ok(element)) if element.is_bucket() => {
                let bucket: Result<Bucket<'_>, _> = snapshot.root().sub_bucket(&element);
                match bucket {
                    Err(e) => return Some(e.to_string()),
                    Ok(_) if depth > 300 || budget < 0 => return Some("no end".into()),
                    Ok(bucket) => buckets.push((bucket.iter(), depth + 1)),
                }
            }
            Some(Ok(_)) => {}
        }
    }
    None
}

#[test]
fn the_check_finds_every_error_that_bbolt_finds() {
    let originals: Vec<(String, usize, Vec<u8>)> = Fixture::of_class("healthy")
        .filter_map(|fixture| {
            let (_directory, path) = fixture.copy();
            let bytes = read(&path);
            let page_size = fixture.number("page_size")? as usize;
            let name = fixture.name().to_owned();
            (bytes.len() <= MAX_FIXTURE_SIZE).then_some((name, page_size, bytes))
        })
        .collect();
    assert!(originals.len() > 15);
    let oracle = Oracle::new();
    let directory = TempDir::new("check");
    let mut checked_by_bbolt = 0;
    let mut verdicts = HashMap::new();
    seeded(0xc3e3_8d42_a287, ROUNDS, |_, rng| {
        let (name, page_size, bytes) = rng.pick(&originals);
        let mut file = bytes.clone();
        let mut description = format!("{name}: {}", mutate(rng, &mut file, *page_size));
        while rng.one_in(4) && file.len() == bytes.len() {
            description = format!("{description}; {}", mutate(rng, &mut file, *page_size));
        }
        if file == *bytes {
            return;
        }
        let Ok(snapshot) = open(file.clone()) else {
            *verdicts.entry("refused").or_insert(0) += 1;
            return;
        };
        let report = check_consistently(&snapshot);
        let errors = report.findings.count(Severity::Error);
        if let Some(e) = first_read_error(&snapshot) {
            assert!(errors > 0, "{description}: reading fails ({e}), the check does not");
        }
        let verdict = match report.worst() {
            Some(Severity::Error) => "errors",
            Some(Severity::Warning) => "warnings",
            _ => "sound",
        };
        *verdicts.entry(verdict).or_insert(0) += 1;
        if report.is_sound() && rng.one_in(BBOLT_SAMPLING) {
            checked_by_bbolt += 1;
            let path = directory.path().join("db");
            std::fs::write(&path, &file).unwrap();
            match oracle.check(&path) {
                Ok(errors) => assert!(errors.is_empty(), "{description}: bbolt says {errors:#?}"),
                Err(e) => panic!("{description}: {e}; we say: {}", findings_text(&report)),
            }
        }
    });
    for verdict in ["refused", "errors", "warnings", "sound"] {
        let count = verdicts.get(verdict).copied().unwrap_or(0);
        assert_floor(&format!("verdicts {verdict:?}"), count, Floor { quick: 1, full: 10 });
    }
    assert_floor("files checked by bbolt", checked_by_bbolt, Floor { quick: 80, full: 800 });
}
