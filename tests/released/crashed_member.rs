//! The journal and the export that 1.3.0 made on a member whose WAL ends with a write that is not
//! known to be committed. That release skipped the write, and did not record so.
//!
//! `1.3.0/crashed-member/record.sh` has the edits.

use super::RELEASED;
use crate::common::case::Case;

/// Returns the data directory `d`, the `journal` of a killed mount of it, and its export `out`.
fn crashed_member() -> Case {
    let case = Case::with(|_| {});
    case.sh_ok(&format!(
        "tar --no-same-owner -xSf '{RELEASED}/../fixtures/etcd/never-started.tar.xz' timed-out
         mv timed-out d
         tar --no-same-owner -xf '{RELEASED}/1.3.0/crashed-member/files.tar.xz'
         sed -i s,/srv/,$PWD/, out/.boltfs/origin"
    ));
    case
}

/// Asserts that `d` has all edits of `record.sh`.
fn assert_has_the_edits(case: &Case) {
    case.sh_ok("ls -d d/member.old-*");
    for key in ["/late", "/added"] {
        assert_eq!(case.sh_ok(&format!("boltfs cat d .etcd{key}")).text(), "edited");
    }
}

// Proves K206.
#[cfg(feature = "mount")]
#[test]
fn the_refusal_of_the_journal_names_the_option_that_recovers_it_whole() {
    let case = crashed_member();
    case.sh_ok("cp journal d/member/snap/db.boltfs-journal");
    let refusal = case.sh("boltfs --recover d mnt -- true").expect_failure();
    assert!(refusal.stderr.contains("--committed-only"), "{refusal}");
    case.sh_ok("boltfs --recover --committed-only d mnt -- true");
    assert_has_the_edits(&case);
}

// Proves K206.
#[test]
fn the_refusal_of_the_export_has_the_command_that_applies_it_whole() {
    for option in ["", "--merge"] {
        let case = crashed_member();
        let refusal = case.sh(&format!("boltfs apply out {option}")).expect_failure();
        let (_, rest) = refusal.stderr.split_once("last requests of the WAL: ").unwrap();
        let command = rest.lines().next().unwrap();
        assert!(command.contains("--committed-only"), "{refusal}");
        case.sh_ok(command);
        assert_has_the_edits(&case);
    }
}
