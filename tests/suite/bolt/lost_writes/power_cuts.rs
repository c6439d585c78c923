//! Power failures on a simulated disk that ignores flushes. The tests run the command that `check`
//! advises, and the real bbolt verifies the result.

use std::fs;

use boltfs::bolt::check::check;
use boltfs::bolt::{Map, OpenOptions, Snapshot};

use super::workloads::{Commit, PAGE, Workload, distance, record};
use super::{advised_command, boltfs};
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::tier::{is_full, scaled};
use crate::common::{Options, Oracle, Rng, TempDir, Tree};

pub(super) const COMMITS: usize = 130;

/// Records each workload with and without a stored freelist.
pub(super) fn record_histories(rng: &mut Rng) -> Vec<Vec<Commit>> {
    let mut histories = Vec::new();
    for workload in [Workload::Objects, Workload::RaftLog, Workload::Documents] {
        for no_freelist_sync in [false, true] {
            let options = Options { no_freelist_sync, ..Options::default() };
            histories.push(record(workload, options, COMMITS, rng));
        }
    }
    histories
}

/// Returns the file of the first of `commits`, plus the later page writes that `arrives` accepts.
pub(super) fn replay(commits: &[Commit], mut arrives: impl FnMut(usize) -> bool) -> Vec<u8> {
    let mut disk = commits[0].file.clone();
    for pair in commits.windows(2) {
        let before = &pair[0].file;
        let after = &pair[1].file;
        disk.resize(after.len(), 0);
        for (pgid, page) in after.chunks(PAGE).enumerate() {
            let bytes = pgid * PAGE..(pgid + 1) * PAGE;
            if before.get(bytes.clone()) != Some(page) && arrives(pgid) {
                disk[bytes].copy_from_slice(page);
            }
        }
    }
    disk
}

/// Returns true if `disk` has every page of the tree of `commit`.
fn survives(commit: &Commit, disk: &[u8]) -> bool {
    let state = Snapshot::open(Map::from(commit.file.clone()), OpenOptions::default()).unwrap();
    let pages = check(&state, Default::default(), &mut |_| ()).reachable;
    pages.iter().all(|pgid| {
        let bytes = pgid as usize * PAGE..(pgid as usize + 1) * PAGE;
        disk.get(bytes.clone()) == commit.file.get(bytes)
    })
}

#[derive(Debug, Default)]
struct Tally {
    /// Cuts that `check` reports, or in which bbolt reads a state that never existed.
    damaged: usize,
    /// Damaged files for which `check` exits with 0.
    missed: usize,
    /// Damaged files that still have all pages of some state.
    recoverable: usize,
    /// Recoverable files that have a true state after the advice.
    recovered: usize,
    /// For each salvage, the wrong or missing entries in percent.
    mixtures: Vec<usize>,
}

impl Tally {
    /// Checks `disk`, which is what `history` has left, and follows the advice.
    fn add(&mut self, history: &[Commit], disk: &[u8]) {
        let directory = TempDir::new("cut");
        fs::write(directory.join("db"), disk).unwrap();
        let checked = boltfs(&directory, &["check", "db"]);
        let advice = advised_command(&checked);
        assert!(checked.is_success() || advice.is_some(), "{checked}");
        let advised = advice.map(|words| boltfs(&directory, &words));
        let is_salvaged = directory.join("OUT").exists();
        let result = directory.join(if is_salvaged { "OUT" } else { "db" });

        let mut content = Oracle::shared().dump(&result).unwrap();
        content.nodes.remove(&b"lost+found"[..]);
        let is_true_state = history.iter().any(|commit| commit.content == content);
        if let Some(advised) = advised {
            assert!(is_true_state || advised.code() == Some(1), "{checked}\n{advised}");
            let probe = Oracle::shared().probe(&result, Options::default()).unwrap();
            assert_eq!((probe.write, probe.after), (Ok(()), vec![]), "{advised}");
        }
        if checked.is_success() && is_true_state {
            return;
        }
        let is_recoverable = history.iter().rev().take(40).any(|old| survives(old, disk));
        self.damaged += 1;
        self.missed += usize::from(checked.is_success());
        self.recoverable += usize::from(is_recoverable);
        self.recovered += usize::from(is_recoverable && is_true_state);
        if is_salvaged {
            let percent_wrong = |commit: &Commit| {
                100 * distance(&commit.content, &content)
                    / distance(&commit.content, &Tree::default())
            };
            let closest = history.iter().rev().take(12).map(percent_wrong).min();
            self.mixtures.push(closest.expect("the history is not empty"));
        }
    }
}

// Proves D21, D22, R12.
#[test]
#[ignore = "slow: scripts/test --all"]
fn no_advice_vouches_for_a_state_that_never_existed() {
    seeded(0xa7ea_debe_38f1, 1, |_, rng| {
        let mut tally = Tally::default();
        for history in record_histories(rng) {
            for _ in 0..scaled(60) {
                let end = rng.range(COMMITS / 2, COMMITS);
                let window = *rng.pick(&[1, 1, 2, 3, 10]);
                let one_lost_in = *rng.pick(&[2, 5, 20]);
                let disk = replay(&history[end - window - 1..end], |_| !rng.one_in(one_lost_in));
                tally.add(&history[..end], &disk);
            }
        }
        tally.mixtures.sort_unstable();
        println!("{tally:?}");
        assert_floor("damaged files", tally.damaged, Floor { quick: 10, full: 101 });
        assert_floor("recoverable files", tally.recoverable, Floor { quick: 4, full: 41 });
        // Only the full tier has enough cases for percentages.
        if !is_full() {
            return;
        }
        assert!(tally.missed * 100 <= tally.damaged * 10, "{tally:?}");
        assert!(tally.recovered * 100 >= tally.recoverable * 85, "{tally:?}");
        assert!(tally.mixtures[tally.mixtures.len() / 2] <= 20, "{tally:?}");
    });
}

/// A disk that honours flushes may have any page of an interrupted commit, except the meta page.
// Proves D21.
#[test]
fn healthy_files_and_interrupted_commits_are_sound() {
    seeded(0x27db_8590_6950, 1, |_, rng| {
        let directory = TempDir::new("honest");
        for history in record_histories(rng) {
            for (number, pair) in history.windows(2).enumerate() {
                let percent_arrived = *rng.pick(&[0, 50, 100]);
                let disk = replay(pair, |pgid| pgid >= 2 && rng.below(100) < percent_arrived);
                fs::write(directory.join(&format!("{number}.db")), disk).unwrap();
            }
            let checked = boltfs(&directory, &["check", "."]).expect_success();
            let all_sound = format!("{0} paths: {0} sound\n", COMMITS - 1);
            assert!(checked.text().ends_with(&all_sound), "{checked}");
        }
    });
}
