//! The outcomes of `boltfs repair`.

/// The outcome of a repair that was not refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// No repair was needed.
    NothingToDo,
    /// The result provably has all content.
    Exact,
    /// The database has the older state that the user asked for, which passes all tests.
    RolledBack,
    /// The result lacks content, or is not proved to have all of it.
    WithLosses,
}
