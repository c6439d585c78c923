//! Turns staged edits into the change set of a commit.

pub mod changes;
mod encoded;
pub mod last_commit;
mod patterns;
pub mod stored_value;
