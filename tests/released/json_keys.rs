//! Every released JSON key is still printed, with the same type.

use std::collections::HashSet;

use super::RELEASED;
use crate::common::case::Case;

/// Runs the script of `version`, whose output with that version was `released`.
fn assert_keys_are_printed(version: &str, released: &str) {
    let root = env!("CARGO_MANIFEST_DIR");
    let script = format!("root='{root}'; source '{RELEASED}/{version}/json-keys.sh'");
    let printed = Case::new().sh(&script).expect_success().text();
    let printed: HashSet<_> = printed.lines().collect();

    let missing: Vec<_> = released.lines().filter(|key| !printed.contains(key)).collect();
    assert!(missing.is_empty(), "missing:\n{}", missing.join("\n"));
}

#[test]
fn the_json_keys_of_0_2_0_are_printed() {
    assert_keys_are_printed("0.2.0", include_str!("0.2.0/json-keys.txt"));
}

#[test]
fn the_json_keys_of_0_3_0_are_printed() {
    assert_keys_are_printed("0.3.0", include_str!("0.3.0/json-keys.txt"));
}

#[test]
fn the_json_keys_of_0_4_0_are_printed() {
    assert_keys_are_printed("0.4.0", include_str!("0.4.0/json-keys.txt"));
}

#[test]
fn the_json_keys_of_0_5_0_are_printed() {
    assert_keys_are_printed("0.5.0", include_str!("0.5.0/json-keys.txt"));
}

#[test]
fn the_json_keys_of_0_6_0_are_printed() {
    assert_keys_are_printed("0.6.0", include_str!("0.6.0/json-keys.txt"));
}

#[test]
fn the_json_keys_of_0_7_0_are_printed() {
    assert_keys_are_printed("0.7.0", include_str!("0.7.0/json-keys.txt"));
}

#[test]
fn the_json_keys_of_0_8_0_are_printed() {
    assert_keys_are_printed("0.8.0", include_str!("0.8.0/json-keys.txt"));
}

#[test]
fn the_json_keys_of_0_9_0_are_printed() {
    assert_keys_are_printed("0.9.0", include_str!("0.9.0/json-keys.txt"));
}

#[test]
fn the_json_keys_of_1_0_0_are_printed() {
    assert_keys_are_printed("1.0.0", include_str!("1.0.0/json-keys.txt"));
}

#[test]
fn the_json_keys_of_1_1_0_are_printed() {
    assert_keys_are_printed("1.1.0", include_str!("1.1.0/json-keys.txt"));
}

#[test]
fn the_json_keys_of_1_2_0_are_printed() {
    assert_keys_are_printed("1.2.0", include_str!("1.2.0/json-keys.txt"));
}
