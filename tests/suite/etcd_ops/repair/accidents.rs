//! Combined accidents on histories that a real etcd has written: a recovery is never worse than its
//! inputs. See `tests/fixtures/etcd/accidents/README.md`.

mod attempts;
mod grown;
mod hints;
mod history;
mod incomplete_backups;
mod lost_wal;
mod next_steps;
mod operator;
mod order;
mod promise;
mod running;
mod tasks;

use std::collections::{BTreeMap, BTreeSet};

use super::sides::side_rows;
use crate::common::environment::new_command;
use crate::common::mount::BOLTFS;
use crate::common::process::run;
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::common::temp::TempDir;
use crate::common::tier::Tier;
use history::{Accident, Backup, Fate, Ledger, Machine, State, read_state};
use operator::{Ending, Operator, Recovery};

/// The phrases in which "lost" reports no loss.
const DENIALS: [&str; 2] = ["nothing is lost", "of this member is lost"];

// The outcomes whose counts have a floor.
const HAS_RESULT: &str = "recoveries with a result";
const IS_REPAIRED: &str = "results of a repair";
const IS_EXACT: &str = "results that equal the ledger";
const HAS_DELETED: &str = "repairs of a cluster with a deleted machine";
const HAS_MOVED: &str = "repairs after which a moved machine joins";
const IS_COMPARED: &str = "comparisons with a result from less input";

/// Returns the keys in which two states differ.
fn differences<'a>(one: &'a State, other: &'a State) -> BTreeSet<&'a String> {
    one.keys().chain(other.keys()).filter(|&key| one.get(key) != other.get(key)).collect()
}

/// An accident and its recovery. Each assertion returns a description of its violation.
struct Trial<'a> {
    accident: &'a Accident,
    ledger: &'a Ledger,
    recovery: &'a Recovery,
}

impl Trial<'_> {
    /// Returns the revision of the cluster's own backup, if boltfs was given one.
    fn backup_revision(&self) -> Option<i64> {
        match self.accident.backup {
            Backup::Own(name) if self.recovery.has_seen_backup => Some(self.ledger.revisions[name]),
            _ => None,
        }
    }

    /// Returns the revision of each input that is of the ledger's history.
    fn input_revisions(&self) -> impl Iterator<Item = i64> {
        let members = self.accident.fates.iter().filter_map(|fate| fate.revision(self.ledger));
        members.chain(self.backup_revision())
    }

    /// Returns the state of an older copy that has run again, if no input is newer than that copy.
    /// The same files are left of a cluster that never had the ledger's later writes, and whose
    /// acknowledged writes are those of the copy.
    fn continuation(&self) -> Option<State> {
        let is_continued = self.accident.fates.contains(&Fate::OlderWritten)
            && self.input_revisions().all(|revision| revision <= self.ledger.revisions["older"]);
        is_continued.then(|| self.ledger.continuation.clone())
    }

    /// Returns the keys of the newest older input that the result keeps and lists as doubtful,
    /// although they were deleted. The request is purged and the tombstone compacted, so the same
    /// files are left after an update on a lost page; and then the floor demands the key.
    fn undecidable_deletions(&self) -> BTreeSet<&String> {
        let Ledger { writes, wal_start, .. } = self.ledger;
        let floor = self.input_revisions().filter(|revision| revision < wal_start).max();
        let (Some(floor), Some(state)) = (floor, &self.recovery.state) else {
            return BTreeSet::new();
        };
        let old_state = self.ledger.state_at(floor);
        writes
            .iter()
            .filter(|write| write.checksum.is_none())
            .filter(|write| floor < write.revision && write.revision < *wal_start)
            .map(|write| &write.key)
            .filter(|&key| state.contains_key(key) && state.get(key) == old_state.get(key))
            .filter(|&key| self.recovery.doubtful.contains(key))
            .collect()
    }

    /// Compares the verdict with the ledger, up to the newest input: no file shows a later write.
    fn hidden_loss(&self) -> Option<String> {
        let state = self.recovery.state.as_ref()?;
        let newest = self.input_revisions().max()?;
        let truth = self.continuation().unwrap_or_else(|| self.ledger.state_at(newest));
        let wrong = differences(&truth, state).len();
        if self.recovery.claims_no_loss && wrong > 0 {
            return Some(format!("{wrong} keys are wrong"));
        }
        let lost = truth.keys().filter(|&key| !state.contains_key(key)).count();
        let line = self.recovery.report.as_ref()?.lines().next()?.to_owned();
        let line = DENIALS.iter().fold(line, |line, denial| line.replace(denial, ""));
        (lost > 0 && !line.contains(" lost")).then(|| format!("{lost} keys are lost"))
    }

    /// Finds keys of the backup that have neither its value nor the outcome of a later write.
    fn below_backup(&self) -> Option<String> {
        let revision = self.backup_revision()?;
        let Some(state) = &self.recovery.state else {
            return Some("there is no result".to_owned());
        };
        let mut keys = self.ledger.state_at(revision);
        keys.retain(|key, checksum| state.get(key) != Some(checksum));
        for write in self.ledger.writes.iter().filter(|write| write.revision > revision) {
            if state.get(&write.key) == write.checksum.as_ref() {
                keys.remove(&write.key);
            }
        }
        Some(format!("{} keys, first {}", keys.len(), keys.keys().next()?))
    }

    /// Finds events that the result of a repair lacks, although a member's intact WAL creates them.
    /// Each event has a new key, so the outcome of its request is not in doubt.
    fn below_wal(&self) -> Option<String> {
        let has_last_wal = |fate: &Fate| {
            matches!(fate, Fate::NoDatabase | Fate::Truncated { .. } | Fate::LostPages { .. })
        };
        let mut left = self.accident.fates.iter().filter(|&&fate| fate != Fate::Gone);
        if self.recovery.report.is_none() || !left.all(has_last_wal) {
            return None;
        }
        let state = self.recovery.state.as_ref()?;
        let before_wal = self.ledger.state_at(self.ledger.wal_start);
        let mut events = self.ledger.state_at(self.ledger.revisions["fresh.db"]);
        let last = self.ledger.state_at(i64::MAX);
        events.retain(|key, _| key.contains("/events/") && last.contains_key(key));
        events.retain(|key, _| !before_wal.contains_key(key) && !state.contains_key(key));
        Some(format!("{} keys, first {}", events.len(), events.keys().next()?))
    }

    /// Returns the number of keys that `recovery` has wrong, by the inputs of this trial.
    fn wrong_keys(&self, recovery: &Recovery) -> usize {
        let truth = self.continuation().unwrap_or_else(|| self.ledger.state_at(i64::MAX));
        let undecidable = self.undecidable_deletions();
        let nothing = State::new();
        let wrong = differences(&truth, recovery.state.as_ref().unwrap_or(&nothing));
        wrong.difference(&undecidable).count()
    }

    /// Compares the number of wrong keys with that of a recovery from less input.
    fn worse_than(&self, lesser: &Recovery) -> Option<String> {
        let (more, less) = (self.wrong_keys(self.recovery), self.wrong_keys(lesser));
        (more > less).then(|| format!("{more} wrong keys, but {less} after\n{}", lesser.transcript))
    }

    fn second_cluster(&self) -> Option<String> {
        let members = &self.recovery.second_cluster;
        (!members.is_empty()).then(|| members.join(", "))
    }

    fn unreachable_member(&self) -> Option<String> {
        let members = &self.recovery.unreachable;
        (!members.is_empty()).then(|| members.join(", "))
    }

    fn misjudged_backup(&self) -> Option<String> {
        let phrases: &[&str] = match self.accident.backup {
            Backup::None => &[],
            Backup::Own(_) => &["histories have diverged", "two clusters", "another cluster"],
            Backup::Foreign(_) => &["restore backup.db"],
        };
        let phrase = phrases.iter().find(|&phrase| self.recovery.transcript.contains(phrase));
        let mut lines = self.recovery.report.iter().flat_map(|report| report.lines());
        let is_used = matches!(self.accident.backup, Backup::Foreign(_))
            && lines.any(|line| line.replace("backup.db is not used", "").contains("backup.db"));
        phrase.map(|phrase| phrase.to_string()).or(is_used.then(|| "it is used".to_owned()))
    }

    /// Keeps boltfs from passing the other assertions by leaving each choice to the operator.
    fn needless_question(&self) -> Option<String> {
        let has_diverged = self.accident.fates.iter().any(|fate| fate.has_diverged());
        (self.recovery.is_undecided && !has_diverged).then(|| "no member has diverged".to_owned())
    }
}

/// Unpacks the archive of recordings with this name.
fn unpack(name: &str) -> TempDir {
    let recordings = TempDir::new(name);
    let root = env!("CARGO_MANIFEST_DIR");
    let archive = format!("{root}/tests/fixtures/etcd/accidents/{name}.tar.xz");
    let arguments = ["--no-same-owner", "-xJf", &archive];
    run(new_command("tar").args(arguments).current_dir(recordings.path())).expect_success();
    recordings
}

/// The unpacked histories, and the counts of outcomes so far.
struct Judge {
    recordings: TempDir,
    recoveries: BTreeMap<Accident, Recovery>,
    counts: BTreeMap<&'static str, usize>,
    violations: usize,
}

impl Judge {
    fn new() -> Judge {
        Judge::of("histories")
    }

    fn of(archive: &str) -> Judge {
        let recordings = unpack(archive);
        Judge { recordings, recoveries: BTreeMap::new(), counts: BTreeMap::new(), violations: 0 }
    }

    fn recover(&mut self, accident: &Accident, ledger: &Ledger) -> Recovery {
        let known = self.recoveries.entry(accident.clone());
        let operator = || Operator::new(accident, ledger, self.recordings.path(), Ending::Files);
        known.or_insert_with(|| operator().recover()).clone()
    }

    /// Tries `accident`, and compares the result with those of `lesser`. Prints each violation.
    fn judge(&mut self, name: &str, accident: &Accident, lesser: &[Accident]) -> Recovery {
        let ledger = &accident.ledger(self.recordings.path());
        let recovery = self.recover(accident, ledger);
        let trial = Trial { accident, ledger, recovery: &recovery };
        // No recovery is better than one without a wrong key.
        let lesser = if trial.wrong_keys(&recovery) == 0 { &[] } else { lesser };
        let worse = lesser.iter().find_map(|lesser| {
            let lesser = self.recover(lesser, ledger);
            *self.counts.entry(IS_COMPARED).or_default() += usize::from(lesser.state.is_some());
            trial.worse_than(&lesser)
        });
        let assertions = [
            ("1. a loss is not reported", trial.hidden_loss()),
            ("2. the result is below the backup", trial.below_backup()),
            ("3. less input gives a better result", worse),
            ("4. the backup is misjudged", trial.misjudged_backup()),
            ("5. the operator must choose without need", trial.needless_question()),
            ("6. old members can boot beside the new cluster", trial.second_cluster()),
            ("7. a warning is not printed", recovery.unprinted_doubts.first().cloned()),
            ("8. writes of an intact WAL are dropped", trial.below_wal()),
            ("9. a step adds a deleted or moved machine", trial.unreachable_member()),
        ];
        for (assertion, violation) in assertions {
            *self.counts.entry(assertion).or_default() += usize::from(violation.is_some());
            if let Some(violation) = violation {
                self.violations += 1;
                println!(
                    "# {name}: {accident:?}\n{}=> {assertion}: {violation}",
                    recovery.transcript
                );
            }
        }
        if recovery.state.is_none() {
            println!("# {name} ends in a refusal: {accident:?}\n{}", recovery.transcript);
        }
        let machines = accident.machines();
        let has_joined = |number: usize| recovery.added.contains(&format!("m{number}"));
        let mut moved = (0..machines.len()).filter(|&number| machines[number] == Machine::Moved);
        for (outcome, applies) in [
            ("cases", true),
            (HAS_DELETED, recovery.report.is_some() && machines.contains(&Machine::Deleted)),
            (HAS_MOVED, moved.any(has_joined)),
            (IS_EXACT, recovery.state == Some(ledger.state_at(i64::MAX))),
            ("the operator chooses a side", recovery.is_undecided),
            (HAS_RESULT, recovery.state.is_some()),
            (
                IS_REPAIRED,
                recovery.report.as_ref().is_some_and(|report| report.starts_with("Repaired")),
            ),
        ] {
            *self.counts.entry(outcome).or_default() += usize::from(applies);
        }
        *self.counts.entry("wrong keys").or_default() += trial.wrong_keys(&recovery);
        recovery
    }

    fn finish(&self) {
        println!("{} recoveries: {:#?}", self.recoveries.len(), self.counts);
        assert_eq!(self.violations, 0);
    }
}

// Proves K310, K311, K322.
#[test]
fn generated_recoveries_are_never_worse_than_their_inputs() {
    judge_generated_recoveries(Judge::new());
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn generated_recoveries_with_repeated_values_are_never_worse_than_their_inputs() {
    judge_generated_recoveries(Judge::of("repeats"));
}

fn judge_generated_recoveries(mut judge: Judge) {
    seeded(1, if Tier::current() == Tier::Quick { 50 } else { 100 }, |seed, rng| {
        let accident = Accident::random(rng);
        judge.judge(&format!("BOLTFS_SEED={seed}"), &accident, &accident.with_less_input());
    });
    judge.finish();
    // A refusal satisfies most of the assertions.
    for (outcome, floor) in [
        (HAS_RESULT, Floor { quick: 4, full: 85 }),
        (IS_REPAIRED, Floor { quick: 2, full: 65 }),
        (IS_EXACT, Floor { quick: 1, full: 40 }),
        (IS_COMPARED, Floor { quick: 1, full: 40 }),
        (HAS_DELETED, Floor { quick: 0, full: 4 }),
        (HAS_MOVED, Floor { quick: 0, full: 1 }),
    ] {
        assert_floor(outcome, judge.counts.get(outcome).copied().unwrap_or(0), floor);
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn generated_recoveries_that_have_found_a_fault_stay_correct() {
    let mut judge = Judge::new();
    let random_seeds = [92_961_102_493_460, 228_931_315_407_325, 93_591_012_234_938];
    for seed in [11, 68, 92, 147, 154, 166, 218, 325, 392, 449].into_iter().chain(random_seeds) {
        let accident = Accident::random(&mut Rng::new(seed));
        judge.judge(&format!("seed {seed}"), &accident, &accident.with_less_input());
    }
    judge.finish();
}

// Proves K322.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_sample_of_recoveries_ends_at_real_members_of_one_cluster() {
    let judge = Judge::new();
    let mut grown = 0;
    seeded(1, 12, |_, rng| {
        let accident = Accident::random(rng);
        let recordings = judge.recordings.path();
        let ledger = accident.ledger(recordings);
        let recovery = Operator::new(&accident, &ledger, recordings, Ending::Running).recover();
        if recovery.report.is_some() {
            let machines = accident.machines().into_iter();
            let existing = machines.filter(|&machine| machine != Machine::Deleted).count();
            assert_eq!(recovery.running_members, existing, "{}", recovery.transcript);
        }
        grown += usize::from(recovery.running_members > 1);
    });
    assert_floor("clusters that have grown again", grown, Floor { quick: 0, full: 4 });
}

// Proves K1001.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_steps_add_a_moved_machine_and_no_deleted_one() {
    let judge = Judge::new();
    let recordings = judge.recordings.path();
    for (second, added) in [(Fate::StoppedEarly, &["m1"][..]), (Fate::Gone, &[])] {
        let fates = vec![Fate::Sound, second, Fate::Gone];
        let accident = Accident { is_purged: true, fates, backup: Backup::None, is_moved: false };
        let ledger = accident.ledger(recordings);
        let mut operator = Operator::new(&accident, &ledger, recordings, Ending::Running);
        let report = operator.run("boltfs repair m0 --force-new-cluster");
        operator.follow_steps(&report.text(), "m0");
        let recovery = operator.recovery;
        assert!(recovery.added == added && recovery.unreachable.is_empty(), "{report}");
        assert_eq!(recovery.running_members, 1 + added.len(), "{report}");
    }
}

// Proves K325.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_repair_does_not_build_on_an_emptied_member() {
    let mut judge = Judge::new();
    for (fates, needs_backup) in [
        ([Fate::LostPages { seed: 3 }, Fate::EmptiedWritten, Fate::NoDatabase], false),
        ([Fate::EmptiedWritten, Fate::OlderWritten, Fate::LostPages { seed: 495 }], false),
        // An empty database is no substitute for the lost one.
        ([Fate::NoDatabase, Fate::Emptied, Fate::Truncated { percent: 42 }], true),
    ] {
        let fates = fates.to_vec();
        let accident = Accident { is_purged: true, fates, backup: Backup::None, is_moved: false };
        let Recovery { transcript, state, .. } =
            judge.judge("", &accident, &accident.with_less_input());
        assert_eq!(state.is_none(), needs_backup, "{transcript}");
        assert_eq!(transcript.contains("a backup is needed"), needs_backup, "{transcript}");
    }
    judge.finish();
}

// Proves K310.
#[test]
fn a_divergence_that_only_a_third_member_shows_separates_the_sides() {
    let fates = vec![Fate::EmptiedWritten, Fate::Sound, Fate::LostPages { seed: 495 }];
    let accident = Accident { is_purged: true, fates, backup: Backup::None, is_moved: false };
    let Recovery { transcript, state, .. } = Judge::new().judge("", &accident, &[]);
    let mut sides = Vec::from_iter(side_rows(&transcript).iter().map(|side| side.names));
    sides.sort_unstable();
    assert_eq!(sides, ["m0", "m1, m2"], "{transcript}");
    assert!(!has_keys_of_emptied_member(&state.unwrap()), "{transcript}");
}

fn has_keys_of_emptied_member(state: &State) -> bool {
    state.keys().any(|key| key.contains("/emptied-written/"))
}

#[test]
fn a_member_that_only_the_cluster_id_ties_is_no_base_without_force() {
    let mut judge = Judge::new();
    for (fate, has_result) in [(Fate::LostPages { seed: 495 }, true), (Fate::NoDatabase, false)] {
        let fates = vec![Fate::EmptiedWritten, Fate::Gone, fate];
        let accident = Accident { is_purged: true, fates, backup: Backup::None, is_moved: false };
        let Recovery { transcript, state, .. } = judge.judge("", &accident, &[]);
        assert!(transcript.contains("m0 is left out"), "{transcript}");
        // Without a result, `check` has asked for a backup.
        assert_eq!(state.is_some(), has_result, "{transcript}");
        assert!(!state.iter().any(has_keys_of_emptied_member), "{transcript}");

        let ledger = accident.ledger(judge.recordings.path());
        let mut operator =
            Operator::new(&accident, &ledger, judge.recordings.path(), Ending::Files);
        let repair = "boltfs repair m2 --force-new-cluster --from m0";
        let refusal = operator.run(repair).expect_failure().text();
        assert!(refusal.contains("not repaired: m0 may not belong to m2"), "{refusal}");
        let report = operator.run(&format!("{repair} --force")).text();
        operator.follow_steps(&report, "m2");
        assert!(has_keys_of_emptied_member(&operator.recovery.state.unwrap()), "{report}");
    }
    judge.finish();
}

#[test]
fn an_older_member_that_records_tie_is_still_a_base() {
    let mut judge = Judge::new();
    let fates = vec![Fate::Older, Fate::Gone, Fate::NoDatabase];
    let accident = Accident { is_purged: true, fates, backup: Backup::None, is_moved: false };
    let Recovery { transcript, state, .. } = judge.judge("", &accident, &[]);
    assert!(state.is_some() && !transcript.contains("is left out"), "{transcript}");
    judge.finish();
}

// Proves K325.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_guessed_outcome_of_a_request_does_not_refute_another_member() {
    let mut judge = Judge::new();
    let (truncated, lost) = (Fate::Truncated { percent: 69 }, Fate::LostPages { seed: 154 });
    for (fates, backup) in [
        ([truncated, Fate::LostPages { seed: 718 }, truncated], Backup::None),
        ([Fate::OlderWritten, lost, lost], Backup::Own("nightly.db")),
    ] {
        let accident = Accident { is_purged: true, fates: fates.to_vec(), backup, is_moved: false };
        judge.judge("", &accident, &accident.with_less_input());
    }
    judge.finish();
}

// Proves K325.
#[test]
fn a_repair_continues_with_the_less_damaged_input() {
    let judge = Judge::new();
    let fates = vec![Fate::LostPages { seed: 3 }, Fate::EmptiedWritten, Fate::NoDatabase];
    let accident = Accident { is_purged: true, fates, backup: Backup::None, is_moved: false };
    let ledger = accident.ledger(judge.recordings.path());
    let keys_after = |member: &str, inputs: &str| {
        let mut operator =
            Operator::new(&accident, &ledger, judge.recordings.path(), Ending::Files);
        let line = format!("boltfs repair {member} --force-new-cluster {inputs}");
        let report = operator.run(&line).expect_failure().text();
        operator.follow_steps(&report, member);
        operator.recovery.state.unwrap().into_keys().collect::<BTreeSet<_>>()
    };
    assert_eq!(keys_after("m2", "--from m0 --from m1"), keys_after("m0", ""));
}

#[test]
fn check_says_that_etcd_does_not_read_a_renamed_member() {
    let mut judge = Judge::new();
    for fate in [Fate::Sound, Fate::NoDatabase] {
        let accident =
            Accident { is_purged: false, fates: vec![fate], backup: Backup::None, is_moved: true };
        let recovery = judge.judge("", &accident, &[]);
        assert!(recovery.state.is_some(), "{}", recovery.transcript);
        for words in ["repair m0/member.bak", "will start from m0/member.bak"] {
            assert!(!recovery.transcript.contains(words), "{}", recovery.transcript);
        }
    }
    judge.finish();
}

#[test]
fn the_last_hint_for_one_damaged_member_keeps_the_cluster() {
    let judge = Judge::new();
    let fates = vec![Fate::NoDatabase, Fate::Sound, Fate::Sound];
    let accident = Accident { is_purged: false, fates, backup: Backup::None, is_moved: false };
    let ledger = accident.ledger(judge.recordings.path());
    let mut operator = Operator::new(&accident, &ledger, judge.recordings.path(), Ending::Files);
    for command in ["boltfs check m0", "boltfs repair m0", "boltfs check m0 m1 m2"] {
        let report = operator.run(command).expect_failure().text();
        let (earlier, last) = report.trim_end().rsplit_once('\n').unwrap();
        assert!(last.contains("`etcdctl member remove`") && !last.contains("boltfs"), "{report}");
        assert!(earlier.contains("--force-new-cluster"), "{report}");
    }
}

// Proves K311.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_guess_of_another_member_does_not_displace_the_backup() {
    let mut judge = Judge::new();
    let fates =
        vec![Fate::Truncated { percent: 52 }, Fate::LostPages { seed: 595 }, Fate::NoDatabase];
    let backup = Backup::Own("nightly.db");
    judge.judge("", &Accident { is_purged: true, fates, backup, is_moved: false }, &[]);
    judge.finish();
}

// Proves K311.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_older_member_does_not_refute_a_backup_that_is_ahead_of_the_wal() {
    let mut judge = Judge::new();
    let fates = vec![Fate::OlderWritten, Fate::Gone, Fate::Older];
    let accident =
        Accident { is_purged: true, fates, backup: Backup::Own("fresh.db"), is_moved: false };
    let recovery = judge.judge("", &accident, &[]);
    assert!(recovery.has_seen_backup && recovery.state.is_some(), "{}", recovery.transcript);
    judge.finish();
}

#[test]
fn a_member_without_its_wal_is_repaired_with_the_backup_and_reports_the_loss() {
    let mut judge = Judge::new();
    let fates = vec![Fate::Gone, Fate::Gone, Fate::NoWal];
    let accident =
        Accident { is_purged: true, fates, backup: Backup::Own("nightly.db"), is_moved: false };
    let recovery = judge.judge("", &accident, &[]);
    assert!(recovery.has_seen_backup && recovery.state.is_some(), "{}", recovery.transcript);
    judge.finish();
}

#[test]
fn the_printed_restore_of_a_snapshot_names_one_member_of_several() {
    let judge = Judge::new();
    let recordings = judge.recordings.path();
    // Without the WAL, the operator fills in the name.
    for (fate, name) in [(Fate::NoDatabase, "m1"), (Fate::NoWal, "NAME")] {
        let fates = vec![Fate::Gone, fate, Fate::Gone];
        let accident =
            Accident { is_purged: true, fates, backup: Backup::Own("nightly.db"), is_moved: false };
        let place = TempDir::new("accident");
        accident.create(recordings, place.path());
        if fate == Fate::NoWal {
            Fate::Truncated { percent: 50 }.damage(&place.join("m1/member"));
        }
        let boltfs = |arguments: &str| {
            run(new_command(BOLTFS).args(arguments.split(' ')).current_dir(place.path()))
        };

        let refusal = boltfs("repair m1 --from backup.db").expect_failure().stderr;
        assert!(!refusal.contains("other member IDs"), "{refusal}");
        let mut commands = refusal.lines().filter_map(|line| Some(line.split_once(": boltfs ")?.1));
        let restore = commands.find(|command| command.starts_with("etcd restore")).expect(&refusal);
        assert!(restore.contains(&format!(" --name {name}")), "{refusal}");

        boltfs(&restore.replace("NAME", "m1")).expect_success();
        let ledger = accident.ledger(recordings);
        assert_eq!(read_state(&place.join("m1")), ledger.state_at(ledger.revisions["nightly.db"]));
    }
}

// Proves K310.
#[test]
fn a_majority_does_not_outvote_a_member_with_writes_of_its_own() {
    let mut judge = Judge::new();
    for (is_purged, majority) in [(false, Fate::EmptiedWritten), (true, Fate::OlderWritten)] {
        let fates = vec![majority, Fate::Sound, majority];
        let recovery = judge.judge(
            "",
            &Accident { is_purged, fates, backup: Backup::None, is_moved: false },
            &[],
        );
        assert!(recovery.is_undecided, "{}", recovery.transcript);
        let sides = side_rows(&recovery.transcript);
        let with_own_keys = sides.iter().filter(|side| side.own.contains(" key"));
        assert_eq!(with_own_keys.count(), 2, "{}", recovery.transcript);
    }
    judge.finish();
}
