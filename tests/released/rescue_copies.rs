//! The marks in a rescue copy that a released version wrote are recognized, and never become data.

use super::RELEASED;
use crate::common::case::Case;

const VERSIONS: [&str; 3] = ["1.2.0", "1.3.0", "2.0.0"];

/// Returns a case with a file of `VERSION/rescued`, whose `commands.sh` describes the damage.
fn case_with(version: &str, name: &str) -> Case {
    Case::copy_of(format!("{RELEASED}/{version}/rescued/{name}").as_ref())
}

#[test]
fn a_salvage_of_a_released_rescue_copy_leaves_out_exactly_the_marked_keys() {
    for version in VERSIONS {
        let mut expected = case_with(version, "original.db").content();
        expected.bucket_mut(&[b"files".to_vec()]).unwrap().nodes.remove(&b"photo"[..]).unwrap();
        let users = expected.bucket_mut(&[b"users".to_vec()]).unwrap();
        // The keys of the marked leaf.
        for number in 60..119 {
            users.nodes.remove(format!("u{number:03}").as_bytes()).unwrap();
        }

        let case = case_with(version, "copy.db");
        let report = case.sh_ok("not boltfs check db; not boltfs salvage db saved; mv saved db");
        assert!(report.text().contains("rescue copy"), "{report}");
        expected.assert_same(&case.content(), version);
    }
}

#[test]
fn a_backup_fills_the_marked_pages_of_a_released_rescue_copy() {
    for version in VERSIONS {
        let case = case_with(version, "copy.db");
        let backup = format!("{RELEASED}/{version}/rescued/original.db");
        case.sh_ok(&format!(
            "cp '{backup}' old; not boltfs salvage db saved --from old; mv saved db"
        ));
        case_with(version, "original.db").content().assert_same(&case.content(), version);
    }
}
