//! `-o salvage`: a mount from which common tools can copy everything that is left of a corrupted
//! database.

use std::fs;

use crate::common::case::{Case, assert_failed};

/// Bucket `bad` has a page of zeros.
// Proves D19.
#[test]
fn common_tools_copy_all_salvaged_data() {
    let case = Case::of_fixture("page-zeroed.db");
    let before = fs::read(case.db()).unwrap();
    // Without the option, the tools stop at the corruption, and -v suggests the option.
    let stderr = case.boltfs(&["-v", "-r", "db", "mnt"]).expect_success().stderr;
    assert!(stderr.contains("a mount with -o salvage"), "{stderr}");
    assert_failed(&case.sh("ls -R mnt"), 1, "Input/output error");
    case.boltfs(&["umount", "mnt"]).expect_success();

    case.sh_ok("mkdir tmp other");
    let mounted = case.sh("TMPDIR=$PWD/tmp boltfs -o salvage db mnt");
    let stderr = mounted.expect_success().stderr;
    assert!(
        stderr.contains("shows the salvaged data\n") && stderr.contains(" are in place"),
        "{stderr}"
    );
    case.sh_ok(
        "
        ls -R mnt > list
        grep -qx key-009 list
        not grep -qx key-010 list
        grep -qx key-021 list
        cp -a mnt copied
        tar -C mnt -cf tar .
        mkdir untarred
        tar -C untarred -xf tar
        diff -r copied untarred
        diff -r copied mnt
        ls copied/bad | wc -l | grep -qx 52
        not touch mnt/good/new
    ",
    );
    let damage = fs::read_to_string(case.join("mnt/.boltfs/damage")).unwrap();
    assert_eq!(damage.lines().count(), 1, "{damage}");
    for part in ["missing: bucket bad", "\"key-010\" to before \"key-021\"", "page 9 is all zeros"]
    {
        assert!(damage.contains(part), "{damage}");
    }
    let status = case.boltfs(&["status", "mnt"]).expect_success().text();
    assert!(status.contains("damage: missing: bucket bad"), "{status}");
    // The database can be used meanwhile.
    assert!(!case.is_locked());
    case.boltfs(&["umount", "mnt"]).expect_success();
    case.sh_ok("rmdir tmp");
    assert!(before == fs::read(case.db()).unwrap());
}

/// Orphaned and deleted data is kept out of the main tree.
// Proves D19.
#[test]
fn orphaned_pages_are_in_lost_and_found() {
    let case = Case::of_fixture("page-id-mismatch.db");
    case.boltfs(&["-o", "salvage", "db", "mnt"]).expect_success();
    case.sh_ok(
        r"
        not 2 ls mnt/lost+found
        ls mnt mnt/.boltfs/base | not grep lost
        ls mnt/.boltfs | grep -qx lost+found
        find mnt/.boltfs/lost+found -type f | wc -l | grep -qx 11
        cp -a mnt/.boltfs/lost+found found
        diff -r mnt/.boltfs/lost+found found
        grep -q '^.boltfs/lost+found/page-.*: the page carries the number of another one$' \
            mnt/.boltfs/damage
    ",
    );
    case.boltfs(&["umount", "mnt"]).expect_success();

    let healthy = Case::new();
    healthy.boltfs(&["-o", "salvage", "db", "mnt"]).expect_success();
    healthy.sh("grep -qx value mnt/b/k; [ ! -s mnt/.boltfs/damage ]").expect_success();
    healthy.boltfs(&["umount", "mnt"]).expect_success();
}

// Proves D19.
#[test]
fn salvage_refuses_options_for_editing() {
    let case = Case::new();
    for option in ["--output=out", "--create", "--dry-run", "--recover", "--backup=out"] {
        let refused = case.boltfs(&["-o", "salvage", option, "db", "mnt"]);
        assert_failed(&refused, 2, "`boltfs salvage DB OUT` and edit OUT");
    }
    let both = case.boltfs(&["-o", "salvage", "-r", "--snapshot", "db", "mnt"]);
    assert_failed(&both, 2, "give one of them");
    let without_tmpdir = case.sh("TMPDIR=/nonexistent boltfs -o salvage db mnt");
    assert_failed(&without_tmpdir, 1, "TMPDIR=DIRECTORY");
}
