//! Many round trips through `export` and `apply`.

use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::round_trip::round_trip;

// Proves U5.
#[test]
fn export_and_apply_lose_nothing() {
    const ROUNDS: usize = 8;
    let mut all_killed = 0;
    let mut all_refused = 0;
    let mut rounds = 0;
    seeded(0xe47e_d098_8bc8, 150, |_, rng| {
        let [killed, refused] = round_trip(rng, ROUNDS);
        rounds += ROUNDS;
        all_killed += killed;
        all_refused += refused;
    });
    assert_floor("killed applies", all_killed, Floor { quick: 5, full: 101 });
    assert_floor(
        "applies that were not refused",
        rounds - all_refused,
        Floor { quick: 40, full: 601 },
    );
}
