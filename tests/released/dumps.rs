//! A dump that a released version wrote is loaded completely.

use super::RELEASED;
use crate::common::case::Case;

#[test]
fn a_released_dump_restores_the_database_that_was_dumped() {
    for version in [
        "0.3.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0", "1.0.0", "1.1.0", "1.2.0", "1.3.0",
        "2.0.0", "2.1.0",
    ] {
        let directory = format!("{RELEASED}/{version}/dumped");
        let dumped = Case::copy_of(format!("{directory}/db").as_ref());
        let loaded = Case::new();
        loaded.sh_ok(&format!("rm db; boltfs load db '{directory}/dump.jsonl'"));
        dumped.content().assert_same(&loaded.content(), &format!("the dump of {version}"));
        assert!(loaded.value("users", "carol").is_some());
    }
}
