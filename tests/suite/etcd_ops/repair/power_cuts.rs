//! Data directories that a real file system left on a disk that loses and reorders writes. See
//! `tests/fixtures/etcd/power-cuts/README.md`.

use std::fs;

use super::boltfs;
use crate::common::tier::{all_cases_in_ci, sampled};
use crate::etcd::support::data_dirs::DataDirs;

// Proves K78.
#[test]
fn each_recorded_directory_is_repaired_to_a_state_that_the_cluster_had() {
    let _all = all_cases_in_ci();
    let dirs = DataDirs::new();
    let root = env!("CARGO_MANIFEST_DIR");
    let archive = format!("'{root}/tests/fixtures/etcd/power-cuts/cuts.tar.xz'");
    dirs.sh(&format!("tar --no-same-owner -xJf {archive}"));
    let names = dirs.sh("ls cuts");
    assert!(names.lines().count() >= 5, "{names}");
    for name in sampled(names.lines()) {
        let directory = format!("cuts/{name}/dir");
        dirs.exits(1, &format!("check {directory}"));
        let output = boltfs(&dirs.case, &format!("repair {directory}"));
        assert_eq!(output.code(), Some(1), "{name}: {output}");

        let keys = dirs.keys_served(&directory);
        let served: Vec<_> = keys
            .iter()
            .map(|(key, key_state)| {
                format!(
                    "{} {:08x} {} {} {} {}",
                    String::from_utf8_lossy(key),
                    crc32fast::hash(&key_state.value),
                    key_state.mod_revision,
                    key_state.create_revision,
                    key_state.version,
                    key_state.lease
                )
            })
            .collect();
        let expected = dirs.case.join(&format!("cuts/{name}/expected.txt"));
        let expected = fs::read_to_string(expected).unwrap();
        let first_difference = expected.lines().zip(&served).find(|(one, other)| one != other);
        assert_eq!(first_difference, None, "{name}: {output}");
        assert_eq!(served.len(), expected.lines().count(), "{name}: {output}");
    }
}
