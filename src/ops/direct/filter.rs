//! Runs [filters](crate::value::filter) over the records of a database.
//!
//! - `source`: the records below the operands, and the messages about them
//! - [`query`]: prints the results
//! - [`edit`]: stages the changes of `update` and `rm --where`

pub mod edit;
pub mod query;
mod source;

pub use source::{failure_of, prepare};
