//! Every JSON key of 2.0.0 is still printed, with the same type.

use std::collections::HashSet;

use super::RELEASED;
use crate::common::case::Case;

#[test]
fn the_json_keys_of_2_0_0_are_printed() {
    let released = include_str!("2.0.0/json-keys.txt");
    let root = env!("CARGO_MANIFEST_DIR");
    let script = format!("root='{root}'; source '{RELEASED}/2.0.0/json-keys.sh'");
    let printed = Case::new().sh(&script).expect_success().text();
    let printed: HashSet<_> = printed.lines().collect();

    let missing: Vec<_> = released.lines().filter(|key| !printed.contains(key)).collect();
    assert!(missing.is_empty(), "missing:\n{}", missing.join("\n"));
}
