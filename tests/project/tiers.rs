//! Checks that the quick tier covers every subject, and that the full tier runs every test.

use crate::sources::{self, File};

/// The attribute of a test that only the full tier runs.
const SLOW: &str = r#"#[ignore = "slow: scripts/test --all"]"#;

/// The tests in these places need a program that only the full tier installs.
const NEED_A_DOWNLOAD: [&str; 3] =
    ["tests/etcd/apiserver", "tests/etcd/apiserver.rs", "tests/mount/posix.rs"];

/// Returns the files of which a user with Debian's packages can run every test.
fn files() -> Vec<File> {
    let mut files = sources::files(&["src", "tests"], "rs");
    files.retain(|file| !NEED_A_DOWNLOAD.iter().any(|at| file.path.starts_with(at)));
    files
}

/// Returns the number of lines that contain an attribute with this start.
fn count(file: &File, attribute: &str) -> usize {
    let lines = file.text.lines().map(|line| line.trim_start_matches([' ', '$', '(']));
    lines.filter(|line| line.starts_with(attribute)).count()
}

#[test]
fn every_test_file_keeps_a_test_in_the_quick_tier() {
    let mut files = files();
    files.retain(|file| count(file, SLOW) > 0 && count(file, SLOW) >= count(file, "#[test]"));
    let paths: Vec<_> = files.iter().map(|file| &file.path).collect();
    assert!(paths.is_empty(), "all tests are slow in {paths:?}");
}

#[test]
fn a_test_is_ignored_only_for_being_slow() {
    let mut files = files();
    files.retain(|file| count(file, "#[ignore") != count(file, SLOW));
    let paths: Vec<_> = files.iter().map(|file| &file.path).collect();
    assert!(paths.is_empty(), "write {SLOW} in {paths:?}");
}
