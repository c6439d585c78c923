//! Assertions that the tests of several commands share.

use boltfs::bolt::{Map, OpenOptions, Snapshot};

use crate::common::Tree;
use crate::common::process::Output;
use crate::common::read::read;

/// Asserts the exit status, and that standard error contains `expected`.
#[track_caller]
pub fn assert_stderr(output: &Output, status: i32, expected: &str) {
    assert_eq!(output.code(), Some(status), "{output}");
    let is_found = output.stderr.contains(expected);
    assert!(is_found, "expected {expected:?} in {output}");
}

/// Asserts the exit status, and that standard output or standard error contains `expected`.
#[track_caller]
pub fn assert_output(output: &Output, status: i32, expected: &str) {
    assert_eq!(output.code(), Some(status), "{output}");
    let text = output.text() + &output.stderr;
    assert!(text.contains(expected), "expected {expected:?} in {output}");
}

/// Asserts that the database `file` reads without errors, and holds `content`.
#[track_caller]
pub fn assert_holds(file: &[u8], content: &Tree, context: &str) {
    let map = Map::from(file.to_vec());
    let snapshot = Snapshot::open(map, OpenOptions::default()).expect(context);
    let reading = read(&snapshot);
    assert!(reading.errors.is_empty(), "{context}: {:?}", reading.errors);
    content.assert_same(&reading.tree, context);
}
