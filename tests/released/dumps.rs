//! A dump that a released version wrote is loaded completely.

use super::RELEASED;
use crate::common::case::Case;

#[test]
fn a_dump_of_0_3_0_restores_the_database_that_was_dumped() {
    let directory = format!("{RELEASED}/0.3.0/dumped");
    let dumped = Case::copy_of(format!("{directory}/db").as_ref());
    let loaded = Case::new();
    loaded.sh_ok(&format!("rm db; boltfs load db '{directory}/dump.jsonl'"));
    dumped.content().assert_same(&loaded.content(), "the loaded dump");
    assert!(loaded.value("users", "alice").is_some());
}
