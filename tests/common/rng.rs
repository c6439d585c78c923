//! Reproducible random numbers.

use std::time::{SystemTime, UNIX_EPOCH};

use super::tier;

/// A SplitMix64 generator.
#[derive(Clone, Debug)]
pub struct Rng(u64);

impl Rng {
    pub fn new(seed: u64) -> Self {
        Rng(seed)
    }

    /// Returns the next 64 bits.
    pub fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// Returns a number in `0..n`, or 0 if `n` is 0.
    pub fn below(&mut self, n: usize) -> usize {
        if n == 0 { 0 } else { (self.next() % n as u64) as usize }
    }

    /// Returns a number in `low..=high`.
    pub fn range(&mut self, low: usize, high: usize) -> usize {
        low + self.below(high - low + 1)
    }

    /// Returns true with probability `1 / n`.
    pub fn one_in(&mut self, n: usize) -> bool {
        self.below(n) == 0
    }

    /// Returns a random element. Panics if `items` is empty.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.below(items.len())]
    }

    /// Returns `n` random bytes.
    pub fn bytes(&mut self, n: usize) -> Vec<u8> {
        let mut out = Vec::with_capacity(n + 8);
        while out.len() < n {
            out.extend_from_slice(&self.next().to_le_bytes());
        }
        out.truncate(n);
        out
    }
}

/// Prints the seed when the test fails.
pub struct SeedGuard(u64);

impl Drop for SeedGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("seed {0}; to reproduce: BOLTFS_SEED={0} cargo test …", self.0);
        }
    }
}

/// Runs `case` with the seeds from `first_seed` on: `cases` of them in the full tier, and a tenth in
/// the quick tier. For a new test, any `first_seed` will do. `BOLTFS_SEED=random` tries new seeds,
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

/// The lowest acceptable value of a count over all cases of [`seeded`], in each tier.
#[derive(Clone, Copy, Debug)]
pub struct Floor {
    pub quick: usize,
    pub full: usize,
}

/// Asserts that `count`, the number of `what`, reaches `floor`, so that a test cannot pass by
/// skipping its comparison. No floor applies if `BOLTFS_SEED=n` or `BOLTFS_CASES` selects the cases.
#[track_caller]
pub fn assert_floor(what: &str, count: usize, floor: Floor) {
    let floor = if tier::is_full() { floor.full } else { floor.quick };
    println!("{what}: {count} (floor: {floor})");
    let is_one_seed = std::env::var("BOLTFS_SEED").is_ok_and(|seed| seed != "random");
    if !is_one_seed && std::env::var_os("BOLTFS_CASES").is_none() {
        assert!(count >= floor, "too few {what}: {count}, expected at least {floor}");
    }
}

fn parse_variable(name: &str, text: &str) -> u64 {
    text.parse().unwrap_or_else(|_| panic!("{name} must be a number, not {text:?}"))
}
