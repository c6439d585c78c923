//! The differences between two states of the tree, as pending changes and as counts.

pub mod compare;
mod library;
pub mod pending;
mod sequence;
mod source;
