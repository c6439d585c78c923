//! Runs the commands of README.md and docs/: one module for each page.

mod damage;
mod errors;
mod guide;
mod kubernetes;
mod programs;
// Quick tier: needs bbolt, fuse, jq.
mod readme;
mod recipes;
mod refusals;
mod repair;
mod runbooks;
mod scripts;
mod scripts_keys;
mod transcript;
mod troubleshooting;

use std::fs;
use std::path::Path;

fn read_page(name: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(name);
    fs::read_to_string(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()))
}
