//! The two tiers of the tests: the quick one (`scripts/test`, with or without a filter) and the
//! full one (`scripts/test --all`). CONTRIBUTING.md says which tests each tier runs.
//!
//! A test takes its size from [`scaled`], as `rng::seeded` does.

/// The quick tier runs one of this many cases.
const FACTOR: usize = 10;

/// Returns true in the full tier, which `BOLTFS_TIER=full` selects.
pub fn is_full() -> bool {
    match std::env::var("BOLTFS_TIER").as_deref() {
        Ok("full") => true,
        Ok("quick") | Err(_) => false,
        Ok(other) => panic!("BOLTFS_TIER must be quick or full, not {other:?}"),
    }
}

/// Returns `full` in the full tier, and a tenth of it, rounded up, in the quick tier.
pub fn scaled(full: usize) -> usize {
    if is_full() { full } else { full.div_ceil(FACTOR) }
}

/// Returns all `cases` in the full tier. In the quick tier, returns every tenth, from the first on.
pub fn sampled<T>(cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    cases.into_iter().step_by(if is_full() { 1 } else { FACTOR })
}
