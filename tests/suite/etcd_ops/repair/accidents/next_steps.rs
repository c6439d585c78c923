//! A report that does not promise a working etcd leads to a next step, whichever of `check` and
//! `repair` the operator starts with.

use super::attempts::random_accident;
use super::history::Accident;
use super::operator::{Ending, Operator};
use super::unpack;
use crate::common::rng::{Floor, assert_floor, seeded};

/// Returns true if the first line of `report` leaves nothing to do but to start etcd.
fn promises_service(report: &str) -> bool {
    let verdict = report.lines().next().unwrap_or_default();
    let promises = ["etcd will start", "the cluster will work", "nothing to repair"];
    promises.iter().any(|promise| verdict.contains(promise)) && !verdict.contains(", but ")
}

/// Returns true if `line` tells the operator to change something. A command that only prints
/// another report does not count, nor does advice that needs other members.
fn is_action(line: &str) -> bool {
    let actions = ["--force", "--from", "etcd restore", ": mv ", "start etcd", "start the members"];
    let is_advice = line.starts_with("hint: ") && !line.contains("if the others have quorum");
    let is_side = line.starts_with(' ') && line.contains("boltfs repair");
    is_side || is_advice && actions.iter().any(|action| line.contains(action))
}

/// Runs `command`, and then the command that each report refers to, until one has an action. The
/// operator panics at a circle. Returns true if the first report is about a missing quorum.
fn follow_to_action(operator: &mut Operator<'_>, command: &str) -> bool {
    let mut report = operator.run(command).text();
    let lacks_quorum = report.lines().next().is_some_and(|line| line.ends_with("for quorum"));
    while !promises_service(&report) && !report.lines().any(is_action) {
        let mut commands = report.lines().filter_map(|line| Some(line.split_once(": boltfs ")?.1));
        let Some(next) = commands.rfind(|command| !command.contains("DIR1")) else {
            panic!("no next step:\n{}", operator.recovery.transcript);
        };
        report = operator.run(&format!("boltfs {next}")).text();
    }
    lacks_quorum
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn generated_recoveries_always_have_a_next_step() {
    let (histories, attempts) = (unpack("repeats"), unpack("attempts-3.5"));
    let mut without_quorum = 0;
    seeded(1, 40, |_, rng| {
        let (accident, recordings) = if rng.one_in(3) {
            (random_accident(rng), attempts.path())
        } else {
            (Accident::random(rng), histories.path())
        };
        let ledger = accident.ledger(recordings);
        let new_operator = || Operator::new(&accident, &ledger, recordings, Ending::Files);
        let paths = new_operator().paths;
        let mut commands = vec![format!("boltfs check {}", paths.join(" "))];
        for path in &paths {
            commands.extend([format!("boltfs check {path}"), format!("boltfs repair {path}")]);
        }
        commands.dedup();
        for command in commands {
            without_quorum += usize::from(follow_to_action(&mut new_operator(), &command));
        }
    });
    assert_floor("reports of a missing quorum", without_quorum, Floor { quick: 1, full: 30 });
}
