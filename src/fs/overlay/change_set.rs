//! Turns staged edits into the change set of a commit.

pub mod changes;
mod encoded;
pub mod last_commit;
pub mod stored_value;
pub(in crate::fs) mod templates;
