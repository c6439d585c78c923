//! The hints of a recovery are done in order, so an alternative that loses more is a note.

use super::Judge;
use super::history::{Accident, Backup, Fate};
use super::operator::{Ending, Operator};

/// Runs the `commands` after an accident with the `fates`. Returns the output of each.
fn reports<const N: usize>(fates: &[Fate], commands: [&str; N]) -> [String; N] {
    let judge = Judge::new();
    let backup = Backup::Own("nightly.db");
    let accident = Accident { is_purged: true, fates: fates.to_vec(), backup, is_moved: false };
    let ledger = accident.ledger(judge.recordings.path());
    let mut operator = Operator::new(&accident, &ledger, judge.recordings.path(), Ending::Files);
    commands.map(|command| operator.run(command).text())
}

fn hints(report: &str) -> Vec<&str> {
    report.lines().filter(|line| line.starts_with("hint: ")).collect()
}

fn has_note(report: &str, words: &str) -> bool {
    report.lines().any(|line| line.starts_with("note: ") && line.contains(words))
}

// Proves K704.
#[test]
#[ignore = "slow: scripts/test --all"]
fn no_hint_gives_up_keys_that_the_next_hint_keeps() {
    let commands = ["boltfs repair m0", "boltfs repair m0 --from backup.db"];
    let [refusal, repaired] = reports(&[Fate::NoDatabase], commands);
    assert!(has_note(&refusal, "add --force"), "{refusal}");
    assert!(hints(&refusal)[0].contains("--from SNAPSHOT"), "{refusal}");
    assert!(has_note(&repaired, "boltfs etcd restore"), "{repaired}");
    assert!(hints(&repaired)[0].starts_with("hint: start etcd"), "{repaired}");

    let fates = [Fate::NoDatabase, Fate::Sound, Fate::Sound];
    let [report] = reports(&fates, ["boltfs check m0 m1 m2"]);
    assert!(has_note(&report, "--force-new-cluster"), "{report}");
    assert!(hints(&report)[0].contains("start the members m1, m2"), "{report}");
}

// Proves K704.
#[test]
#[ignore = "slow: scripts/test --all"]
fn several_damaged_members_are_asked_for_a_backup_before_their_repair() {
    let fates = [Fate::Truncated { percent: 52 }, Fate::Gone, Fate::Truncated { percent: 52 }];
    let commands = ["boltfs check m0 m2", "boltfs repair m0 --force-new-cluster --from m2 -n"];
    for report in reports(&fates, commands) {
        let [offer, repair] = hints(&report)[..] else { panic!("{report}") };
        assert!(offer.ends_with("add --from SNAPSHOT"), "{report}");
        assert!(repair.contains("boltfs repair"), "{report}");
    }
}

// Proves K704.
#[test]
#[ignore = "slow: scripts/test --all"]
fn check_offers_the_old_member_in_a_note() {
    let edit = "boltfs etcd restore m0 m0 && rm m0/member/snap/db";
    let [_, check, repair] = reports(&[Fate::Sound], [edit, "boltfs check m0", "boltfs repair m0"]);
    for report in [check, repair] {
        assert!(has_note(&report, "--from m0/member.old-"), "{report}");
        assert!(!hints(&report).concat().contains("member.old-"), "{report}");
    }
}
