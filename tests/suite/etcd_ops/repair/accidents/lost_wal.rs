//! A member has lost its WAL, and with it the acknowledged writes that its database lacks. The
//! operator may repair any member, not only the one that `check` chooses.

use std::path::Path;

use super::history::{Accident, Backup, Fate};
use super::operator::{Ending, Operator};
use super::unpack;
use crate::common::process::Output;
use crate::common::rng::{Floor, assert_floor, seeded};

struct Outcome {
    /// The report of `check` on all members, before the repair.
    comparison: String,
    repair: Output,
    /// The repair has exited with 0, although the result lacks an acknowledged write.
    hides_loss: bool,
}

/// Removes the WAL of `m2`, and repairs `member` from the two others.
fn repair(recordings: &Path, fates: [Fate; 3], is_purged: bool, member: &str) -> Outcome {
    let fates = fates.to_vec();
    let accident = Accident { is_purged, fates, backup: Backup::None, is_moved: false };
    let ledger = accident.ledger(recordings);
    let mut operator = Operator::new(&accident, &ledger, recordings, Ending::Files);
    operator.run("rm -r m2/member/wal").expect_success();
    let comparison = operator.run("boltfs check m0 m1 m2").text();
    let mut line = format!("boltfs repair {member} --force-new-cluster");
    for other in operator.paths.iter().filter(|&path| path != member) {
        line += &format!(" --from {other}");
    }
    let repair = operator.run(&line);
    let hides_loss =
        repair.is_success() && operator.read_state(member) != ledger.state_at(i64::MAX);
    Outcome { comparison, repair, hides_loss }
}

// Proves K239.
#[test]
#[ignore = "slow: scripts/test --all"]
fn generated_recoveries_without_the_newest_wal_report_their_loss() {
    let recordings = unpack("histories");
    seeded(1, 40, |_, rng| {
        let others = [Fate::Sound, Fate::StoppedEarly, Fate::Older, Fate::Emptied];
        let fates = [*rng.pick(&others), *rng.pick(&others), Fate::Sound];
        let member = *rng.pick(&["m0", "m1", "m2"]);
        let Outcome { repair, hides_loss, .. } =
            repair(recordings.path(), fates, rng.one_in(2), member);
        assert!(!hides_loss, "{fates:?}, {member}: {repair}");
    });
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn generated_recoveries_count_the_raft_index_of_a_damaged_database() {
    let recordings = unpack("histories");
    let mut provable = 0;
    seeded(1, 80, |seed, rng| {
        let fates = [Fate::StoppedEarly, Fate::StoppedEarly, Fate::LostPages { seed }];
        let Outcome { comparison, repair, hides_loss } =
            repair(recordings.path(), fates, rng.one_in(2), "m1");
        // Lost pages can take with them the raft index that shows the others to be older copies.
        if comparison.contains("some are older copies") {
            provable += 1;
            assert!(!hides_loss, "{comparison}{repair}");
        }
    });
    assert_floor("cases with a later raft index", provable, Floor { quick: 2, full: 30 });
}

// Proves K239.
#[test]
fn the_current_wal_of_another_member_makes_up_for_a_lost_one() {
    let recordings = unpack("histories");
    for m0 in [Fate::Sound, Fate::StoppedEarly] {
        for member in ["m0", "m1"] {
            let Outcome { repair, hides_loss, .. } =
                repair(recordings.path(), [m0, Fate::Sound, Fate::Sound], true, member);
            assert!(repair.is_success() && !hides_loss, "{m0:?}, {member}: {repair}");
        }
    }
}
