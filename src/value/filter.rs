//! Filters in jq's language, for `boltfs query`, `update` and `rm --where`.
//!
//! The crates of jaq run a filter. This module corrects the results in which jaq silently differs from
//! jq, and adds the four rules of docs/reference/filters.md, which turn the usual mistakes into errors.
//!
//! - `program`: compiles a filter and runs it. `rewrite` first turns its operators and lookups into
//!   calls of the `natives`, and of the definitions in `prelude.jq`. `context` is the state of one run.
//! - `arithmetic`, `compare`, `paths`, `regex`: the logic of those functions
//! - `key_forms`: the conditions on a binary `$key`, which must not depend on its form
//! - `loss`: the members that an update loses
//! - `names`: the member names that a filter spells out, and whether any object had them
//! - `record`: a stored value as the input of a filter, and the meaning of the output
//! - `write`: a value as JSON; `splice` keeps the bytes of everything that is unchanged

mod arithmetic;
mod compare;
mod context;
mod error;
mod key_forms;
mod loss;
mod names;
mod natives;
mod paths;
mod program;
mod record;
mod regex;
mod rewrite;
mod splice;
mod write;

pub use error::FilterError;
pub use jaq_json::{Num, Val};
pub use loss::LostMember;
pub use names::{UnknownName, is_identifier, member_path};
pub use program::{Argument, Inputs, Place, Program, unknown_names};
pub use record::{Encoding, Record, Update};
pub use write::{Layout, write_output};

#[cfg(test)]
mod tests;
