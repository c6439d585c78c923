//! Every released JSON key is still printed, with the same type.

use std::collections::HashSet;

use super::RELEASED;
use crate::common::case::Case;

#[test]
fn the_json_keys_of_0_2_0_are_printed() {
    let root = env!("CARGO_MANIFEST_DIR");
    let script = format!("root='{root}'; source '{RELEASED}/0.2.0/json-keys.sh'");
    let printed = Case::new().sh(&script).expect_success().text();
    let printed: HashSet<_> = printed.lines().collect();

    let released = include_str!("0.2.0/json-keys.txt").lines();
    let missing: Vec<_> = released.filter(|key| !printed.contains(key)).collect();
    assert!(missing.is_empty(), "missing:\n{}", missing.join("\n"));
}
