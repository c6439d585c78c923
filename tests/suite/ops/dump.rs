//! `boltfs dump` and `boltfs load`, verified by bbolt.

mod fixtures;
// Quick tier.
mod lines;
mod load;
mod refusals;
mod rounding;

use std::fs;

use crate::common::Oracle;
use crate::common::case::Case;
use crate::common::process::Output;
use crate::common::tree::Tree;

/// Writes `lines` to the file `in`, and runs `boltfs load` with `args` and that file.
fn load(case: &Case, args: &[&str], lines: impl AsRef<[u8]>) -> Output {
    fs::write(case.join("in"), lines).unwrap();
    case.boltfs(&[&["load"], args, &["in"]].concat())
}

/// Returns the content of the database `name`. Asserts that bbolt's check passes.
fn read_content(case: &Case, name: &str) -> Tree {
    Oracle::shared().assert_sound(&case.join(name));
    Oracle::shared().dump(&case.join(name)).unwrap()
}
