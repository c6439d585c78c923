//! The differences between two states of the tree, as pending changes and as counts.

pub mod change_value;
pub mod compare;
pub mod count;
mod dir_pair;
mod original;
pub mod pending;
mod sequence;
pub mod shown_change;
mod source;
