//! The number of cases that a generated test or a table runs. CONTRIBUTING.md says which tests each
//! tier runs.
//!
//! A test takes its size from [`scaled`], as `rng::seeded` does, and its rows from [`sampled`].

use std::cell::Cell;

/// A value of `BOLTFS_TIER`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tier {
    /// `scripts/test`, with or without a filter, and `cargo test`.
    Quick,
    /// `scripts/test --ci`.
    Ci,
    /// `scripts/test --all`.
    Full,
}

thread_local! {
    /// True while the test of this thread holds an [`AllCases`].
    static KEEPS_ALL_CASES: Cell<bool> = const { Cell::new(false) };
}

impl Tier {
    /// Returns the tier of the calling test.
    pub fn current() -> Tier {
        match std::env::var("BOLTFS_TIER").as_deref() {
            Ok("quick") | Err(_) => Tier::Quick,
            Ok("ci") if KEEPS_ALL_CASES.get() => Tier::Full,
            Ok("ci") => Tier::Ci,
            Ok("full") => Tier::Full,
            Ok(other) => panic!("BOLTFS_TIER must be quick, ci or full, not {other:?}"),
        }
    }

    /// Returns the number of cases of which this tier runs one.
    fn divisor(self) -> usize {
        match self {
            Tier::Quick => 10,
            Tier::Ci => 4,
            Tier::Full => 1,
        }
    }
}

/// The guard of [`all_cases_in_ci`].
#[must_use]
pub struct AllCases(());

/// Gives this thread the cases and floors of the full tier in CI too, until the guard is dropped.
pub fn all_cases_in_ci() -> AllCases {
    KEEPS_ALL_CASES.set(true);
    AllCases(())
}

impl Drop for AllCases {
    fn drop(&mut self) {
        KEEPS_ALL_CASES.set(false);
    }
}

/// Returns true if the calling test runs all its cases.
pub fn is_full() -> bool {
    Tier::current() == Tier::Full
}

/// Returns `full` in the full tier, a quarter in CI, and a tenth in the quick tier, rounded up.
pub fn scaled(full: usize) -> usize {
    full.div_ceil(Tier::current().divisor())
}

/// Returns all `cases` in the full tier, every fourth in CI, and every tenth in the quick tier. The
/// first case is always among them.
pub fn sampled<T>(cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    cases.into_iter().step_by(Tier::current().divisor())
}
