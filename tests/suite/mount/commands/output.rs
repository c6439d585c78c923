//! Commands whose stdout cannot be written.

use crate::common::case::Case;

const COMMANDS: [&str; 9] = [
    "check sample",
    "stats sample",
    "stats --json sample",
    "etcd status sample",
    "etcd get sample",
    "salvage sample new",
    "journal db.boltfs-journal",
    "status mnt",
    "diff mnt",
];

fn case() -> Case {
    let case = Case::rich();
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/etcd-sample.db");
    case.sh_ok(&format!("cp '{sample}' sample; boltfs db mnt; echo new > mnt/b/k"));
    case
}

/// Otherwise the output would be truncated silently.
#[test]
fn a_full_disk_is_an_error() {
    let case = case();
    for command in COMMANDS {
        let output = case.sh(&format!("rm -f new; boltfs {command} > /dev/full"));
        assert!(!output.is_success(), "{command}: {output}");
        let printed = "standard output: No space left on device";
        assert!(output.stderr.contains(printed), "{command}: {output}");
    }
}

#[test]
fn a_closed_pipe_is_not_an_error() {
    let case = case();
    for command in COMMANDS {
        let output = case.sh(&format!(
            "rm -f new fifo
             mkfifo fifo
             # Close the pipe's only reader before anything is written to it.
             exec 3<> fifo 4> fifo 3<&-
             boltfs {command} >&4"
        ));
        // `diff` exits with 1 if there are differences.
        let status = if command == "diff mnt" { 1 } else { 0 };
        assert_eq!(output.code(), Some(status), "{output}");
        assert!(!output.stderr.contains("standard output"), "{output}");
    }
}
