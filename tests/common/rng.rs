//! Runs a test with reproducible random numbers.

use std::time::{SystemTime, UNIX_EPOCH};

pub use super::splitmix::Rng;
use super::tier::{self, Tier};

/// Prints the seed when the test fails.
pub struct SeedGuard(u64);

impl Drop for SeedGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("seed {0}; to reproduce: BOLTFS_SEED={0} cargo test …", self.0);
        }
    }
}

/// Runs `case` with the seeds from `first_seed` on: `cases` of them in the full tier, and fewer in
/// the other tiers. For a new test, any `first_seed` will do. `BOLTFS_SEED=random` tries new seeds,
/// `BOLTFS_SEED=n` runs only seed `n`, and `BOLTFS_CASES=n` overrides the number of cases.
pub fn seeded(first_seed: u64, cases: usize, mut case: impl FnMut(u64, &mut Rng)) {
    let mut run = |seed| {
        let _guard = SeedGuard(seed);
        case(seed, &mut Rng::new(seed));
    };
    let base = match std::env::var("BOLTFS_SEED").as_deref() {
        Err(_) => first_seed,
        Ok("random") => {
            let now = SystemTime::now()
                .duration_since(UNIX_EPOCH)
                .expect("the clock is past 1970")
                .as_nanos() as u64;
            Rng::new(now).next() >> 16
        }
        Ok(seed) => return run(parse_variable("BOLTFS_SEED", seed)),
    };
    let cases = tier::scaled(cases);
    let cases =
        std::env::var("BOLTFS_CASES").map_or(cases as u64, |n| parse_variable("BOLTFS_CASES", &n));
    for n in 0..cases {
        run(base + n);
    }
}

/// The lowest acceptable value of a count over all cases of [`seeded`]. CI's floor follows from
/// those of the other two tiers.
#[derive(Clone, Copy, Debug)]
pub struct Floor {
    pub quick: usize,
    pub full: usize,
}

impl Floor {
    fn of(self, tier: Tier) -> usize {
        match tier {
            Tier::Quick => self.quick,
            // A quarter of the cases lies a sixth of the way from a tenth to all.
            Tier::Ci => (5 * self.quick + self.full) / 6,
            Tier::Full => self.full,
        }
    }
}

/// Asserts that `count`, the number of `what`, reaches `floor`, so that a test cannot pass by
/// skipping its comparison. No floor applies if `BOLTFS_SEED=n` or `BOLTFS_CASES` selects the cases.
#[track_caller]
pub fn assert_floor(what: &str, count: usize, floor: Floor) {
    let floor = floor.of(Tier::current());
    println!("{what}: {count} (floor: {floor})");
    let is_one_seed = std::env::var("BOLTFS_SEED").is_ok_and(|seed| seed != "random");
    if !is_one_seed && std::env::var_os("BOLTFS_CASES").is_none() {
        assert!(count >= floor, "too few {what}: {count}, expected at least {floor}");
    }
}

fn parse_variable(name: &str, text: &str) -> u64 {
    text.parse().unwrap_or_else(|_| panic!("{name} must be a number, not {text:?}"))
}
