//! Each kind of damage, and random power failures, on directories with Kubernetes' write pattern.
//!
//! For a longer run with other loads and other damage:
//! `LIVE=1 BOLTFS_SEED=random BOLTFS_CASES=10 cargo test --test etcd repair::trials`.

use std::fs;
use std::path::PathBuf;

use super::damage::{MemberFiles, PAGE, contains, flip, poke, remove, truncate};
use super::load::{Load, Source};
use super::{assert_exact, assert_healthy, boltfs, leaves_alone, quoted, wrong_values};
use crate::common::Rng;
use crate::common::rng::seeded;
use crate::support::data_dirs::DataDirs;

/// A copy of a [`Source`], in the directory `d`.
struct Trial<'a> {
    dirs: &'a DataDirs,
    source: &'a Source,
    d: MemberFiles,
}

/// The result of a repair, judged by etcd.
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
        if output.stderr.contains("add --force.") {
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
enum Cure {
    /// All keys, and exit status 0.
    Exact,
    /// All keys, but exit status 1: the files cannot show that nothing is missing.
    Unprovable,
    /// All keys.
    Complete,
    /// A directory that etcd starts from.
    Partial,
    /// Nothing, without `--force`.
    Refused,
}

use Cure::{Complete, Exact, Partial, Refused, Unprovable};

/// A name, the damage, whether etcd has one message for it that `check` must quote, and the cures
/// with a whole and with a recent WAL.
type Kind = (&'static str, fn(&Trial<'_>), bool, [Cure; 2]);

const WAL_KINDS: &[Kind] = &[
    (
        "the last WAL record is garbled",
        |t| flip(&t.d.wal(), t.last_write() + 200),
        true,
        [Complete; 2],
    ),
    (
        "an old WAL record is garbled",
        |t| flip(&t.d.wal(), t.lag() + 200),
        true,
        [Exact; 2],
    ),
    (
        "a page of the WAL is zeroed",
        |t| poke(&t.d.wal(), t.lag() / PAGE * PAGE, &[0; PAGE]),
        false,
        [Exact; 2],
    ),
    (
        "the WAL has zeros from the start of a record",
        |t| poke(&t.d.wal(), t.lag(), &[0; 512]),
        false,
        [Exact; 2],
    ),
    (
        "the WAL ends before the database",
        |t| truncate(&t.d.wal(), t.d.writes().into_iter().nth_back(9).unwrap()),
        false,
        [Unprovable; 2],
    ),
    (
        "the WAL segment is empty",
        |t| truncate(&t.d.wal(), 0),
        true,
        [Unprovable; 2],
    ),
    (
        "the WAL segment is gone",
        |t| remove(&t.d.wal()),
        false,
        [Unprovable; 2],
    ),
    (
        "the WAL directory is gone",
        |t| fs::remove_dir_all(t.d.0.join("member/wal")).unwrap(),
        false,
        [Unprovable; 2],
    ),
];

const DATABASE_KINDS: &[Kind] = &[
    (
        "the database is older than the last raft snapshot",
        |t| t.d.roll_back(&t.earlier(900)),
        true,
        [Exact; 2],
    ),
    (
        "the database is gone",
        |t| remove(&t.d.db()),
        true,
        [Exact, Refused],
    ),
    (
        "the database is empty",
        |t| truncate(&t.d.db(), 0),
        true,
        [Exact, Refused],
    ),
    (
        "both meta pages are zeroed",
        |t| t.d.zero_meta_pages(),
        true,
        [Exact, Complete],
    ),
    (
        "the database is truncated",
        |t| truncate(&t.d.db(), 100 * PAGE),
        false,
        [Exact, Partial],
    ),
    (
        "many pages are stale",
        |t| t.d.lose_pages(&t.earlier(160), &mut Rng::new(1), 70, false),
        false,
        [Exact, Partial],
    ),
    (
        "many pages are zeroed",
        |t| t.d.lose_pages(&t.earlier(160), &mut Rng::new(2), 70, true),
        false,
        [Exact, Partial],
    ),
];

/// Tries every kind on a source. `column` selects the cure.
fn try_kinds(dirs: &DataDirs, source: &Source, column: usize) {
    assert_healthy(&dirs.case, source.name);
    for (name, damage, has_message, cures) in WAL_KINDS.iter().chain(DATABASE_KINDS) {
        println!("== {name}");
        let (trial, cure) = (Trial::new(dirs, source), cures[column]);
        damage(&trial);
        let report = dirs.rejected("d");
        assert!(!has_message || !quoted(&report).is_empty(), "{report}");
        if cure == Refused {
            leaves_alone(&dirs.case, "d", 1, "repair d");
            continue;
        }
        assert!(report.contains("boltfs repair"), "{name}: {report}");
        let result = trial.repair();
        let is_complete = result.wrong_keys.is_empty();
        let is_cured = match cure {
            Exact => result.is_exact,
            Unprovable => is_complete && !result.is_exact,
            Complete => is_complete,
            Partial | Refused => true,
        };
        let (wrong, report) = (result.wrong_keys, result.report);
        assert!(is_cured, "{name}: not {cure:?}; wrong: {wrong:?}\n{report}");
    }
}

#[test]
fn each_kind_of_damage_is_found_and_repaired_with_a_whole_wal() {
    seeded(1, |_, rng| {
        let dirs = DataDirs::new();
        try_kinds(&dirs, &Load::new(rng).with_whole_wal(&dirs), 0);
    });
}

// Proves K40, K42, K43.
#[test]
fn each_kind_of_damage_is_found_and_repaired_with_a_recent_wal() {
    seeded(1, |_, rng| {
        let dirs = DataDirs::new();
        try_kinds(&dirs, &Load::new(rng).with_recent_wal(&dirs), 1);
    });
}

/// Imitates a power failure on a disk that ignores `fsync`.
fn cut_power(trial: &Trial<'_>, rng: &mut Rng) {
    let earlier = trial.earlier(*rng.pick(&[40, 40, 160, 400]));
    let percent = *rng.pick(&[3, 10, 30, 70]);
    match rng.below(5) {
        0 => poke(&trial.d.db(), 0, &fs::read(earlier).unwrap()[..2 * PAGE]),
        mode => trial.d.lose_pages(&earlier, rng, percent, mode == 1),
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
    /// The repair is exact as docs/etcd.md defines it: proved by the files, with exit status 0.
    exact: usize,
}

// Proves K43.
#[test]
fn after_power_failures_no_loss_is_silent_and_most_repairs_keep_all_values() {
    const CUTS: usize = 40;
    seeded(1, |seed, rng| {
        let dirs = DataDirs::new();
        let source = Source::saved_with_recent_wal(&dirs, rng.next());
        assert_healthy(&dirs.case, source.name);
        let mut counts = Counts::default();
        for number in 0..CUTS {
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
        assert!(counts.damaged >= CUTS / 2, "{counts:?}");
        assert!(
            counts.same_values * 100 >= counts.damaged * 70,
            "{counts:?}"
        );
        assert!(
            counts.same_values * 100 >= counts.curable * 80,
            "{counts:?}"
        );
    });
}
