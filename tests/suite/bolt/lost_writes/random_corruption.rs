//! `repair` and `salvage` on randomly corrupted files: misplaced pages, altered links and sizes.

use std::fs;

use super::boltfs;
use super::workloads::{PAGE, Workload, record};
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::tier::{all_cases_in_ci, scaled};
use crate::common::{Options, Oracle, Rng, TempDir};

fn scramble(file: &mut [u8], rng: &mut Rng) {
    let pages = file.len() / PAGE;
    for _ in 0..rng.range(1, 12) {
        let to = rng.range(2, pages - 1) * PAGE;
        if rng.one_in(3) {
            file[to + rng.range(8, 80)] = rng.below(pages) as u8;
        } else {
            let from = rng.range(2, pages - 1) * PAGE;
            file.copy_within(from + 8..from + PAGE, to + 8);
        }
    }
    if rng.one_in(6) {
        file[..2 * PAGE].fill(0);
    }
}

// Proves R3.
#[test]
fn every_scrambled_file_gives_a_database_that_bbolt_can_check() {
    // Each of the three seeds has another workload.
    let _all = all_cases_in_ci();
    let mut repairs = 0;
    let mut salvages = 0;
    seeded(0x01ce_eead_0130, 3, |seed, rng| {
        let workloads = [Workload::Objects, Workload::RaftLog, Workload::Documents];
        let options = Options { no_freelist_sync: rng.one_in(2), ..Options::default() };
        let history = record(workloads[(seed % 3) as usize], options, 50, rng);
        for _ in 0..scaled(50) {
            let directory = TempDir::new("scrambled");
            let mut file = history[rng.range(30, 49)].file.clone();
            scramble(&mut file, rng);
            fs::write(directory.join("db"), file).unwrap();
            let repaired = boltfs(&directory, &["repair", "db", "--output", "repaired"]);
            if repaired.stderr.contains("nothing to repair") {
                assert!(repaired.is_success(), "{repaired}");
            } else if directory.join("repaired").exists() {
                assert!(matches!(repaired.code(), Some(0 | 1)), "{repaired}");
                Oracle::shared().assert_sound(&directory.join("repaired"));
                repairs += 1;
            } else {
                assert_eq!(repaired.code(), Some(1), "{repaired}");
            }
            let salvaged = boltfs(&directory, &["salvage", "db", "salvaged"]);
            if !salvaged.stderr.contains("no page in it can be the root") {
                assert!(matches!(salvaged.code(), Some(0 | 1)), "{salvaged}");
                Oracle::shared().assert_sound(&directory.join("salvaged"));
                salvages += 1;
            }
        }
    });
    assert_floor("salvaged files", salvages, Floor { quick: 3, full: 140 });
    // Most of these files have no complete state, so `repair` rightly refuses them. The five
    // files of the quick tier may all be refused.
    assert_floor("repaired files", repairs, Floor { quick: 0, full: 4 });
}
