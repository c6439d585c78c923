//! Helpers that the tests of several subjects share.

pub mod cluster_state;
pub mod data_dirs;
pub mod gateway;
pub mod keys;
pub mod traffic;

#[track_caller]
pub fn assert_contains(text: &str, expected: &str) {
    assert!(text.contains(expected), "{expected:?} is not in:\n{text}");
}
