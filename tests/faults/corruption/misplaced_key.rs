//! A key that corruption has put on the wrong page, so that a B+tree lookup misses it.

use crate::common::case::{Case, assert_failed};

/// Returns a case in which a later page of the bucket `bad` starts with the key `aaaa`.
fn case_with_stale_page() -> Case {
    Case::of_fixture("page-stale.db")
}

#[test]
fn a_misplaced_key_can_only_be_read() {
    for first in ["true", "ls mnt/bad > /dev/null"] {
        let case = case_with_stale_page();
        case.sh_ok(&format!("boltfs db mnt; {first}; test -n \"$(cat mnt/bad/aaaa)\""));
        for line in [
            "rm mnt/bad/aaaa",
            "mv mnt/bad/aaaa mnt/good/",
            "mv mnt/bad/key-000 mnt/bad/aaaa",
            "echo NEW > mnt/bad/aaaa",
            "truncate -s 0 mnt/bad/aaaa",
        ] {
            assert_failed(&case.sh(line), 1, "Input/output error");
        }
        let status = case.sh("echo x > mnt/bad/zz
             boltfs umount mnt
             boltfs db mnt
             ls mnt/bad | grep -c aaaa
             boltfs umount mnt");
        assert_eq!(status.expect_success().text(), "1\n");
    }
}

/// A refused commit advises these steps.
// Proves D2.
#[test]
fn a_bucket_with_a_misplaced_key_can_be_copied_and_removed() {
    let case = case_with_stale_page();
    case.sh_ok("boltfs db mnt");
    // `rmdir` is refused until the readable keys are removed.
    assert_failed(&case.sh("rmdir mnt/bad"), 1, "not empty");
    case.sh_ok("mkdir mnt/new; cp -r mnt/bad/* mnt/new/");
    let removed = case.sh("rm -r mnt/bad/*");
    assert_failed(&removed, 1, "cannot remove 'mnt/bad/aaaa': Input/output error");
    let replaced = case.sh("rmdir mnt/bad
         mv mnt/new mnt/bad
         ls mnt/bad
         boltfs umount mnt");
    let listed = replaced.expect_success().text();
    assert!(listed.starts_with("aaaa\n"), "{listed}");
    let now = case.sh("boltfs db mnt
         ls mnt/bad
         echo NEW > mnt/bad/aaaa
         boltfs umount mnt
         not sh -c 'boltfs check db | grep ^error'");
    assert_eq!(now.expect_success().text(), listed);
    assert_eq!(case.value("bad", "aaaa").as_deref(), Some("NEW"));
}

/// The removal of the bucket survives a kill.
// Proves D2.
#[test]
fn the_removal_of_such_a_bucket_is_recovered() {
    let case = case_with_stale_page();
    case.sh_ok(
        "boltfs db mnt
         rm -r mnt/bad 2> /dev/null || rmdir mnt/bad
         mkdir mnt/bad
         echo x > mnt/bad/x",
    );
    let pid = case.daemon();
    crate::common::case::signal("KILL", &pid.to_string());
    let found = case.sh("fusermount3 -u mnt 2> /dev/null || true
         boltfs --recover db mnt
         boltfs umount mnt
         boltfs -r db mnt
         ls mnt/bad
         cat mnt/bad/x
         boltfs umount mnt");
    assert_eq!(found.expect_success().text(), "x\nx\n");
}
