//! Many round trips through `export` and `apply`.

use crate::common::rng::{runs_all_cases, seeded};
use crate::common::round_trip::round_trip;

// Proves U5.
#[test]
fn export_and_apply_lose_nothing() {
    let mut all_killed = 0;
    let mut all_refused = 0;
    seeded(0xe47e_d098_8bc8, 150, |_, rng| {
        let [killed, refused] = round_trip(rng, 8);
        all_killed += killed;
        all_refused += refused;
    });
    if runs_all_cases() {
        assert!(all_killed > 100, "{all_killed}");
    }
    assert!(all_refused < 600, "{all_refused}");
}
