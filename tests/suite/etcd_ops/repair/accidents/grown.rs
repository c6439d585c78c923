//! The generated accidents, on clusters that have grown by `member add` and by promoted learners.

use super::history::Accident;
use super::{HAS_RESULT, Judge};
use crate::common::rng::{Floor, assert_floor, seeded};

#[test]
#[ignore = "slow: scripts/test --all"]
fn generated_recoveries_of_grown_clusters_are_never_worse_than_their_inputs() {
    let mut judge = Judge::of("grown");
    seeded(1, 60, |seed, rng| {
        let mut accidents = std::iter::repeat_with(|| Accident::random(rng));
        let accident = accidents.find(|accident| accident.fates.len() == 3).unwrap();
        judge.judge(&format!("BOLTFS_SEED={seed}"), &accident, &accident.with_less_input());
    });
    judge.finish();
    let results = judge.counts.get(HAS_RESULT).copied().unwrap_or(0);
    assert_floor(HAS_RESULT, results, Floor { quick: 4, full: 50 });
}
