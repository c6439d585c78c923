//! Each kind of damage, and random power failures, on directories with Kubernetes' write pattern.
//!
//! For a longer run with other loads and other damage:
//! `LIVE=1 BOLTFS_SEED=random BOLTFS_CASES=10 scripts/test --all --test suite etcd_ops::repair::trials`.

use std::fs;
use std::path::PathBuf;

use super::damage::{LostPage, MemberFiles, PAGE, contains, flip, overwrite, remove, truncate};
use super::load::{Load, Source};
use super::{assert_exact, assert_healthy, boltfs, exits_unchanged, quoted, wrong_values};
use crate::common::Rng;
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::tier::{is_full, sampled, scaled};
use crate::etcd::support::data_dirs::{DataDirs, WalSpan};

/// A copy of a [`Source`], in the directory `d`.
struct Trial<'a> {
    dirs: &'a DataDirs,
    source: &'a Source,
    d: MemberFiles,
}

/// The result of a repair, verified by etcd.
struct Repaired {
    /// `repair` exited with 0, and etcd serves every key with its value, revisions and lease.
    is_exact: bool,
    /// The keys that are missing, should not exist, or have a wrong value.
    wrong_keys: Vec<String>,
    report: String,
}

impl<'a> Trial<'a> {
    fn new(dirs: &'a DataDirs, source: &'a Source) -> Trial<'a> {
        dirs.copy(source.name, "d");
        let d = MemberFiles(dirs.case.join("d"));
        Trial { dirs, source, d }
    }

    /// Returns the copy of the database from `steps` before the end.
    fn earlier(&self, steps: usize) -> PathBuf {
        let name = format!("{}.db-{steps}", self.source.name);
        self.dirs.case.join(&name)
    }

    /// Makes the database need the last 40 steps of the WAL. Returns the offset of a write that is
    /// long before them.
    fn lag(&self) -> usize {
        self.d.roll_back(&self.earlier(40));
        self.d.writes()[200]
    }

    fn last_write(&self) -> usize {
        self.d.writes().pop().expect("a write")
    }

    /// Repairs `d`, and checks what must hold after every repair.
    #[track_caller]
    fn repair(&self) -> Repaired {
        // Without a WAL directory, or without any root page, the operator has to confirm the loss.
        let mut output = boltfs(&self.dirs.case, "repair d");
        let asks_for_force = ["left, add --force", "if the WAL is lost: boltfs repair d --force\n"];
        if asks_for_force.iter().any(|words| output.stderr.contains(words)) {
            assert_eq!(output.code(), Some(1), "{output}");
            output = boltfs(&self.dirs.case, "repair d --force");
        }
        assert!(matches!(output.code(), Some(0 | 1)), "{output}");
        // Shown if the test fails.
        println!("{output}");
        assert_healthy(&self.dirs.case, "d");
        let (keys, revision) = self.dirs.serve("d");
        if output.is_success() {
            assert_exact(&self.source.keys, &keys);
            assert!(revision >= self.source.revision, "{output}");
        } else {
            assert!(revision > self.source.revision, "{output}");
        }
        Repaired {
            is_exact: output.is_success(),
            wrong_keys: wrong_values(&self.source.keys, &keys),
            report: output.to_string(),
        }
    }
}

/// The least that `repair` must achieve.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Outcome {
    /// All keys, and exit status 0.
    Exact,
    /// All keys, but exit status 1: the files cannot show that nothing is missing.
    Unprovable,
    /// All keys.
    Complete,
    /// At least this share of the keys. It is well below the usual result, because etcd allocates
    /// other pages in each run.
    Partial { percent: usize },
    /// Nothing, without `--force`.
    Refused,
}

use Outcome::{Complete, Exact, Partial, Refused, Unprovable};

/// A kind of damage, and the results that it must have.
struct Kind {
    name: &'static str,
    damage: fn(&Trial<'_>),
    /// etcd always fails with the same message, which `check` must quote.
    has_message: bool,
    with_whole_wal: Outcome,
    with_recent_wal: Outcome,
}

const WAL_KINDS: &[Kind] = &[
    Kind {
        name: "the last WAL record is corrupted",
        damage: |t| flip(&t.d.wal(), t.last_write() + 200),
        has_message: true,
        with_whole_wal: Complete,
        with_recent_wal: Complete,
    },
    Kind {
        name: "an old WAL record is corrupted",
        damage: |t| flip(&t.d.wal(), t.lag() + 200),
        has_message: true,
        with_whole_wal: Exact,
        with_recent_wal: Exact,
    },
    Kind {
        name: "a page of the WAL is zeroed",
        damage: |t| overwrite(&t.d.wal(), t.lag() / PAGE * PAGE, &[0; PAGE]),
        has_message: false,
        with_whole_wal: Exact,
        with_recent_wal: Exact,
    },
    Kind {
        name: "the WAL has zeros from the start of a record",
        damage: |t| overwrite(&t.d.wal(), t.lag(), &[0; 512]),
        has_message: false,
        with_whole_wal: Exact,
        with_recent_wal: Exact,
    },
    Kind {
        name: "the WAL ends before the database",
        damage: |t| truncate(&t.d.wal(), t.d.writes().into_iter().nth_back(9).unwrap()),
        has_message: false,
        with_whole_wal: Unprovable,
        with_recent_wal: Unprovable,
    },
    Kind {
        name: "the WAL segment is empty",
        damage: |t| truncate(&t.d.wal(), 0),
        has_message: true,
        with_whole_wal: Unprovable,
        with_recent_wal: Unprovable,
    },
    Kind {
        name: "the WAL segment is gone",
        damage: |t| remove(&t.d.wal()),
        has_message: false,
        with_whole_wal: Unprovable,
        with_recent_wal: Unprovable,
    },
    Kind {
        name: "the WAL directory is gone",
        damage: |t| fs::remove_dir_all(t.d.0.join("member/wal")).unwrap(),
        has_message: false,
        with_whole_wal: Unprovable,
        with_recent_wal: Unprovable,
    },
];

const DATABASE_KINDS: &[Kind] = &[
    Kind {
        name: "the database is older than the last raft snapshot",
        damage: |t| t.d.roll_back(&t.earlier(900)),
        has_message: true,
        with_whole_wal: Exact,
        with_recent_wal: Exact,
    },
    Kind {
        name: "the database is gone",
        damage: |t| remove(&t.d.db()),
        has_message: true,
        with_whole_wal: Exact,
        with_recent_wal: Refused,
    },
    Kind {
        name: "the database is empty",
        damage: |t| truncate(&t.d.db(), 0),
        has_message: true,
        with_whole_wal: Exact,
        with_recent_wal: Refused,
    },
    Kind {
        name: "both meta pages are zeroed",
        damage: |t| t.d.zero_meta_pages(),
        has_message: true,
        with_whole_wal: Exact,
        with_recent_wal: Complete,
    },
    Kind {
        name: "the database is truncated",
        damage: |t| truncate(&t.d.db(), 100 * PAGE),
        has_message: false,
        with_whole_wal: Exact,
        with_recent_wal: Partial { percent: 40 },
    },
    Kind {
        name: "many pages are stale",
        damage: |t| t.d.lose_pages(&t.earlier(160), &mut Rng::new(1), 70, LostPage::Stale),
        has_message: false,
        with_whole_wal: Exact,
        with_recent_wal: Partial { percent: 70 },
    },
    Kind {
        name: "many pages are zeroed",
        damage: |t| t.d.lose_pages(&t.earlier(160), &mut Rng::new(2), 70, LostPage::Zeroed),
        has_message: false,
        with_whole_wal: Exact,
        with_recent_wal: Partial { percent: 70 },
    },
];

/// Applies each kind of damage to a copy of `source`, whose WAL covers `wal`, and repairs it.
fn try_kinds(dirs: &DataDirs, source: &Source, wal: WalSpan) {
    assert_healthy(&dirs.case, source.name);
    for kind in sampled(WAL_KINDS.iter().chain(DATABASE_KINDS)) {
        let name = kind.name;
        println!("== {name}");
        let expected = match wal {
            WalSpan::Whole => kind.with_whole_wal,
            WalSpan::Recent => kind.with_recent_wal,
        };
        let trial = Trial::new(dirs, source);
        (kind.damage)(&trial);
        let report = dirs.rejected("d");
        assert!(!kind.has_message || !quoted(&report).is_empty(), "{report}");
        if expected == Refused {
            exits_unchanged(&dirs.case, "d", 1, "repair d");
            continue;
        }
        assert!(report.contains("boltfs repair"), "{name}: {report}");
        let result = trial.repair();
        let is_complete = result.wrong_keys.is_empty();
        let is_achieved = match expected {
            Exact => result.is_exact,
            Unprovable => is_complete && !result.is_exact,
            Complete => is_complete,
            Partial { percent } => {
                result.wrong_keys.len() * 100 <= source.keys.len() * (100 - percent)
            }
            Refused => unreachable!("a refused repair has no result"),
        };
        let wrong = result.wrong_keys;
        let report = result.report;
        assert!(is_achieved, "{name}: not {expected:?}; wrong: {wrong:?}\n{report}");
    }
}

// Proves K40, K42, K43.
#[test]
#[ignore = "slow: scripts/test --all"]
fn each_kind_of_damage_is_found_and_repaired_with_a_whole_wal() {
    seeded(0x9ff8_e70a_4f8c, 1, |_, rng| {
        let dirs = DataDirs::new();
        try_kinds(&dirs, &Load::new(rng).with_whole_wal(&dirs), WalSpan::Whole);
    });
}

// Proves K40, K42, K43, K238.
#[test]
#[ignore = "slow: scripts/test --all"]
fn each_kind_of_damage_is_found_and_repaired_with_a_recent_wal() {
    seeded(0x6e98_6fe6_6ebe, 1, |_, rng| {
        let dirs = DataDirs::new();
        try_kinds(&dirs, &Load::new(rng).with_recent_wal(&dirs), WalSpan::Recent);
    });
}

/// Imitates a power failure on a disk that ignores `fsync`.
fn cut_power(trial: &Trial<'_>, rng: &mut Rng) {
    let earlier = trial.earlier(*rng.pick(&[40, 40, 160, 400]));
    let percent = *rng.pick(&[3, 10, 30, 70]);
    match rng.below(5) {
        0 => overwrite(&trial.d.db(), 0, &fs::read(earlier).unwrap()[..2 * PAGE]),
        1 => trial.d.lose_pages(&earlier, rng, percent, LostPage::Zeroed),
        _ => trial.d.lose_pages(&earlier, rng, percent, LostPage::Stale),
    }
}

/// The results of the power failures after which etcd did not serve the right keys.
#[derive(Debug, Default)]
struct Counts {
    damaged: usize,
    /// Every value that the repair got wrong, if any, was still somewhere in the files.
    curable: usize,
    /// etcd serves the right keys and values after the repair, whatever its exit status.
    same_values: usize,
    /// The repair is exact as docs/etcd/repair.md defines it: proved by the files, with exit status 0.
    exact: usize,
}

// Proves K43.
#[test]
fn after_power_failures_no_loss_is_silent_and_most_repairs_keep_all_values() {
    const CUTS: usize = 40;
    seeded(0x0311_1c64_e89a, 1, |seed, rng| {
        let dirs = DataDirs::new();
        let source = Source::saved_with_recent_wal(&dirs, rng.next());
        assert_healthy(&dirs.case, source.name);
        let mut counts = Counts::default();
        for number in 0..scaled(CUTS) {
            println!("== power failure {number}");
            let trial = Trial::new(&dirs, &source);
            cut_power(&trial, &mut Rng::new(rng.next()));
            let check = boltfs(&dirs.case, "check d");
            if check.is_success() {
                assert_exact(&source.keys, &dirs.keys_served("d"));
                continue;
            }
            assert_eq!(check.code(), Some(1), "{check}");
            dirs.verify_quote("d", &check.text());
            // Damage that etcd does not notice yet is repaired, too, but is not counted.
            let is_damaged = dirs.keys_if_started("d").as_ref() != Some(&source.keys);
            let files = trial.d.bytes();
            let repaired = trial.repair();
            if !is_damaged {
                continue;
            }
            let is_curable = repaired
                .wrong_keys
                .iter()
                .filter_map(|key| source.keys.get(key.as_bytes()))
                .all(|lost| contains(&files, &lost.value));
            counts.damaged += 1;
            counts.curable += usize::from(is_curable);
            counts.same_values += usize::from(repaired.wrong_keys.is_empty());
            counts.exact += usize::from(repaired.is_exact);
        }
        println!("seed {seed}: {counts:?}");
        assert_floor("damaged members", counts.damaged, Floor { quick: 1, full: CUTS / 2 });
        assert_floor(
            "repairs that keep all values",
            counts.same_values,
            Floor { quick: 2, full: 14 },
        );
        // Only the full tier has enough cases for percentages.
        if !is_full() {
            return;
        }
        assert!(counts.exact * 2 >= counts.damaged, "{counts:?}");
        assert!(counts.same_values * 100 >= counts.damaged * 70, "{counts:?}");
        assert!(counts.same_values * 100 >= counts.curable * 80, "{counts:?}");
    });
}
