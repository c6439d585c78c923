//! Turns staged edits into the change set of a commit.

pub mod changes;
pub mod last_commit;
mod patterns;
pub mod startup_check;
pub mod stored_value;
