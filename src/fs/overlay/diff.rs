//! The differences between two states of the tree, as pending changes and as counts.

pub mod compare;
pub mod pending;
mod sequence;
mod source;
