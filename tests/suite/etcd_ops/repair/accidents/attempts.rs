//! Accidents after the operator's own attempts, which etcd 3.4 and 3.5 have written. Whichever side
//! the operator keeps, the printed steps end at one cluster with the acknowledged writes of that side.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use serde::Deserialize;

use super::history::{Accident, Backup, Fate, Ledger, State, read_state};
use super::operator::{Ending, Operator, Recovery};
use super::{differences, unpack};
use crate::common::environment::new_command;
use crate::common::mount::BOLTFS;
use crate::common::process::run;
use crate::common::rng::{Floor, Rng, assert_floor, seeded};

const RELEASES: [&str; 2] = ["attempts-3.4", "attempts-3.5"];

/// The recorded attempts on `m2`. The first four were also made on `m1`.
const ATTEMPTS: [&str; 11] = [
    "forced",
    "forced-written",
    "restored",
    "restored-written",
    "forced-early",
    "forced-early-written",
    "forced-learner",
    "forced-without-database",
    "forced-without-database-written",
    "started-without-wal",
    "started-without-wal-written",
];

// The outcomes whose counts have a floor.
const HAS_RESULT: &str = "recoveries with a result";
const HAS_SIDES: &str = "recoveries with a choice of sides";
const KEEPS_ATTEMPT: &str = "results with the writes after an attempt";

/// The writes that one member has acknowledged or stored.
#[derive(Deserialize, Default)]
struct Holdings {
    /// The revision up to which the member has followed the ledger.
    revision: i64,
    /// The keys that it has served after an attempt; `None` without one, or if etcd did not start.
    served: Option<State>,
    /// The keys that it has written after an attempt.
    written: Vec<String>,
}

fn attempted(copy: &'static str) -> Fate {
    Fate::Attempted { copy, lost_pages: None }
}

fn accident_of(fates: [Fate; 3], is_purged: bool) -> Accident {
    Accident { is_purged, fates: fates.to_vec(), backup: Backup::None, is_moved: false }
}

pub fn random_accident(rng: &mut Rng) -> Accident {
    let [first, mut second] = [(); 2].map(|()| {
        let lost_pages = Fate::LostPages { seed: rng.next() % 1000 };
        let damaged = *rng.pick(&[Fate::NoDatabase, Fate::NoWal, lost_pages]);
        *rng.pick(&[Fate::Sound, Fate::Sound, Fate::StoppedEarly, damaged, Fate::Gone, Fate::Gone])
    });
    if rng.one_in(6) {
        let &copy = rng.pick(&ATTEMPTS[..4]);
        second = attempted(copy);
    }
    let lost_pages = rng.one_in(4).then(|| rng.next() % 1000);
    let &copy = rng.pick(&ATTEMPTS);
    let third = Fate::Attempted { copy, lost_pages };
    accident_of([first, second, third], rng.one_in(2))
}

/// An accident, with the holdings of each member that is left.
struct Trial<'a> {
    accident: &'a Accident,
    recordings: &'a Path,
    ledger: Ledger,
    members: BTreeMap<usize, Holdings>,
}

impl<'a> Trial<'a> {
    fn new(accident: &'a Accident, recordings: &'a Path) -> Trial<'a> {
        let ledger = accident.ledger(recordings);
        let history = accident.history(recordings, accident.is_purged);
        let mut members = BTreeMap::new();
        for (number, &fate) in accident.fates.iter().enumerate() {
            if let Fate::Attempted { copy, .. } = fate {
                let file = fs::read(history.join(format!("{copy}/m{number}.json"))).unwrap();
                members.insert(number, serde_json::from_slice(&file).unwrap());
            } else if let Some(revision) = fate.revision(&ledger) {
                members.insert(number, Holdings { revision, ..Holdings::default() });
            }
        }
        Trial { accident, recordings, ledger, members }
    }

    /// Follows the advice, and keeps the side of `member` if there is a choice.
    fn recover(&self, member: usize, ending: Ending) -> Recovery {
        let mut operator = Operator::new(self.accident, &self.ledger, self.recordings, ending);
        operator.favourite = Some(format!("m{member}"));
        operator.recover()
    }

    /// Returns true if etcd serves all that `member` holds from its directory.
    fn is_intact(&self, member: usize) -> bool {
        match self.accident.fates[member] {
            Fate::Sound | Fate::StoppedEarly => true,
            Fate::Attempted { lost_pages: None, .. } => self.members[&member].served.is_some(),
            _ => false,
        }
    }

    /// Counts the keys of `member` that have neither its value nor the outcome of a later write.
    fn missing_keys(&self, member: usize, state: &State) -> usize {
        let Holdings { revision, served, .. } = &self.members[&member];
        let followed = self.ledger.state_at(*revision);
        let mut keys: BTreeSet<_> = differences(served.as_ref().unwrap_or(&followed), state);
        // The attempt itself may have dropped the last writes of the ledger.
        keys.retain(|&key| {
            state.get(key) != followed.get(key) || self.members[&member].written.contains(key)
        });
        for write in self.ledger.writes.iter().filter(|write| write.revision > *revision) {
            if state.get(&write.key) == write.checksum.as_ref() {
                keys.remove(&write.key);
            }
        }
        // The writes of another side are no loss.
        let is_of_attempt = |key| self.members.values().any(|other| other.written.contains(key));
        keys.retain(|&key| !(state.contains_key(key) && is_of_attempt(key)));
        keys.len()
    }

    /// Returns true if an attempt has begun a cluster whose files do not show the old members.
    fn has_new_cluster(&self) -> bool {
        self.members.iter().any(|(&number, holdings)| {
            let is_forced = matches!(self.accident.fates[number],
                Fate::Attempted { copy, .. } if copy.starts_with("forced"));
            !holdings.written.is_empty() || holdings.served.is_some() && !is_forced
        })
    }

    /// Returns the assertions that `recovery`, which favours `member`, violates.
    fn violations(&self, member: usize, recovery: &Recovery) -> Vec<&'static str> {
        let Some(state) = &recovery.state else {
            return Vec::from_iter(self.is_intact(member).then_some("1. there is no result"));
        };
        let is_attempted = |name: &String| {
            matches!(
                self.accident.fates[name[1..].parse::<usize>().unwrap()],
                Fate::Attempted { .. }
            )
        };
        let lacks_writes = self.missing_keys(member, state) > 0;
        // A whole WAL has every write after a forced start, whatever pages are lost.
        let has_whole_wal = !self.accident.is_purged
            && matches!(self.accident.fates[member],
                Fate::Attempted { copy, .. } if copy.starts_with("forced"));
        let lacks_written =
            self.members[&member].written.iter().any(|key| !state.contains_key(key));
        // One directory of three cannot prove that the others have no later writes.
        let hides_others = self.members.len() == 1 && !self.has_new_cluster();
        let assertions = [
            ("2. split members are started", recovery.started.iter().any(is_attempted)),
            ("3. writes of an intact member are lost", self.is_intact(member) && lacks_writes),
            ("4. writes in a whole WAL are lost", has_whole_wal && lacks_written),
            (
                "5. a loss is not reported",
                recovery.claims_no_loss && (lacks_writes || hides_others),
            ),
            ("6. old members can boot beside the new cluster", !recovery.second_cluster.is_empty()),
        ];
        assertions
            .into_iter()
            .filter_map(|(name, is_violated)| is_violated.then_some(name))
            .collect()
    }

    /// Recovers each side, prints the violations, and adds all outcomes to `counts`. Returns true if
    /// there is no violation.
    fn judge(&self, name: &str, counts: &mut BTreeMap<&'static str, usize>) -> bool {
        let mut violated = BTreeSet::new();
        let mut only_recovery = None;
        for (&member, holdings) in &self.members {
            let recover = || catch_unwind(AssertUnwindSafe(|| self.recover(member, Ending::Files)));
            let Ok(recovery) = only_recovery.take().map_or_else(recover, Ok) else {
                println!("# {name}, for m{member}: {:?}", self.accident);
                violated.insert("7. the steps cannot be followed");
                continue;
            };
            let violations = self.violations(member, &recovery);
            if !violations.is_empty() {
                let transcript = &recovery.transcript;
                println!(
                    "# {name}, for m{member}: {:?}\n{transcript}=> {violations:?}",
                    self.accident
                );
            }
            violated.extend(violations);
            let is_kept =
                |key| recovery.state.as_ref().is_some_and(|state| state.contains_key(key));
            for (outcome, applies) in [
                (HAS_RESULT, recovery.state.is_some()),
                (HAS_SIDES, recovery.is_undecided),
                (KEEPS_ATTEMPT, holdings.written.iter().any(is_kept)),
            ] {
                *counts.entry(outcome).or_default() += usize::from(applies);
            }
            only_recovery = (!recovery.is_undecided).then_some(recovery);
        }
        for assertion in &violated {
            *counts.entry(assertion).or_default() += 1;
        }
        violated.is_empty()
    }
}

// Proves K404, K405.
#[test]
#[ignore = "slow: scripts/test --all"]
fn generated_recoveries_after_an_attempt_keep_the_writes_of_the_chosen_side() {
    let releases = RELEASES.map(unpack);
    let mut counts = BTreeMap::new();
    let (mut cases, mut failed_seeds) = (0, Vec::new());
    // The first 11 seeds have found faults, so they are the quarter that CI runs.
    seeded(1, 44, |seed, rng| {
        let release = rng.below(RELEASES.len());
        let accident = random_accident(rng);
        let name = format!("BOLTFS_SEED={seed}, {}", RELEASES[release]);
        cases += 1;
        if !Trial::new(&accident, releases[release].path()).judge(&name, &mut counts) {
            failed_seeds.push(seed);
        }
    });
    println!("{} of {cases} cases have failed: {counts:#?}", failed_seeds.len());
    assert!(failed_seeds.is_empty(), "seeds {failed_seeds:?}");
    for (outcome, floor) in [
        (HAS_RESULT, Floor { quick: 2, full: 60 }),
        (HAS_SIDES, Floor { quick: 0, full: 35 }),
        (KEEPS_ATTEMPT, Floor { quick: 0, full: 10 }),
    ] {
        assert_floor(outcome, counts.get(outcome).copied().unwrap_or(0), floor);
    }
}

#[test]
fn a_forced_start_that_has_panicked_does_not_hide_the_other_members() {
    for release in RELEASES {
        let recordings = unpack(release);
        let accident = accident_of([Fate::Gone, Fate::Gone, attempted("forced-learner")], false);
        let recovery = Trial::new(&accident, recordings.path()).recover(2, Ending::Files);
        let transcript = &recovery.transcript;
        assert!(recovery.state.is_some() && !recovery.claims_no_loss, "{transcript}");
        assert!(transcript.contains("2 other members may have later writes"), "{transcript}");
    }
}

// Proves K406.
#[test]
#[ignore = "slow: scripts/test --all"]
fn lost_records_prove_neither_a_whole_history_nor_another_cluster() {
    let recordings = unpack(RELEASES[1]);
    let without_last_records = Fate::Attempted { copy: "forced-written", lost_pages: Some(671) };
    for accident in [
        accident_of([Fate::Gone, Fate::Gone, without_last_records], false),
        accident_of([Fate::Gone, Fate::NoDatabase, attempted("restored-written")], true),
        accident_of([Fate::NoDatabase, Fate::Gone, attempted("started-without-wal")], true),
    ] {
        assert!(Trial::new(&accident, recordings.path()).judge("", &mut BTreeMap::new()));
    }
}

#[test]
fn a_backup_in_place_of_the_database_does_not_hide_a_forced_cut() {
    for release in RELEASES {
        let recordings = unpack(release);
        let history = recordings.join("3-purged");
        let directory = history.join("forced-written/m1");
        fs::copy(history.join("fresh.db"), directory.join("member/snap/db")).unwrap();
        let repaired = run(new_command(BOLTFS).arg("repair").arg(&directory));

        // etcd had applied a write that the forced start has cut off, and the backup is older.
        let holdings = fs::read(history.join("forced-written/m1.json")).unwrap();
        let holdings: Holdings = serde_json::from_slice(&holdings).unwrap();
        let is_exact = holdings.served == Some(read_state(&directory));
        assert_eq!(repaired.is_success(), is_exact, "{repaired}");
        assert!(is_exact || repaired.text().contains("has cut"), "{repaired}");
    }
}

// Proves K404, K405.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_side_of_an_attempt_grows_into_a_cluster_of_real_members() {
    // Every later release starts from a directory of etcd 3.4.
    let recordings = unpack(RELEASES[0]);
    let accident = accident_of([Fate::Sound, Fate::Sound, attempted("forced-written")], false);
    let trial = Trial::new(&accident, recordings.path());
    let recovery = trial.recover(2, Ending::Running);
    assert_eq!(recovery.running_members, 3, "{}", recovery.transcript);
    assert_eq!(recovery.state, trial.members[&2].served, "{}", recovery.transcript);
}
