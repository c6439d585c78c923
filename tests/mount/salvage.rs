//! `-o salvage`: a mount in which the usual tools take all that is left of a damaged database.

use std::fs;

use crate::common::Fixture;
use crate::common::case::{Case, assert_failed};

fn damaged(name: &str) -> Case {
    let (_directory, path) = Fixture::named(name).copy();
    Case::with(|db| fs::rename(&path, db).unwrap())
}

/// Bucket `bad` has a page of zeros.
// Proves D19.
#[test]
fn the_usual_tools_take_all_that_is_there() {
    let case = damaged("page-zeroed.db");
    let before = fs::read(case.db()).unwrap();
    // Without the option they stop at the damage. The warning names it.
    let said = case.boltfs(&["-r", "db", "mnt"]).expect_success().stderr;
    assert!(said.contains("or mount it with -o salvage"), "{said}");
    assert_failed(&case.sh("ls -R mnt"), 1, "Input/output error");
    case.boltfs(&["umount", "mnt"]).expect_success();

    case.sh("mkdir tmp other").expect_success();
    let said = case.sh("TMPDIR=$PWD/tmp boltfs -o salvage db mnt");
    let said = said.expect_success().stderr;
    assert!(
        said.contains("shows the salvaged data: 1 part is missing"),
        "{said}"
    );
    case.sh(
        "ls -R mnt > list; grep -qx key-009 list; not grep -qx key-010 list; grep -qx key-021 list
         cp -a mnt copied; tar -C mnt -cf tar .; mkdir untarred; tar -C untarred -xf tar
         diff -r copied untarred; diff -r copied mnt; ls copied/bad | wc -l | grep -qx 52
         not touch mnt/good/new",
    )
    .expect_success();
    let missing = "missing: bucket bad: the keys from \"key-010\" to before \"key-021\": page 9 is \
                   all zeros (a write that never reached the disk)\n";
    assert_eq!(
        fs::read_to_string(case.join("mnt/.boltfs/damage")).unwrap(),
        missing
    );
    let status = case.boltfs(&["status", "mnt"]).expect_success().text();
    assert!(status.contains("damage: missing: bucket bad"), "{status}");
    // The database can be used meanwhile.
    assert!(!case.is_locked());
    case.boltfs(&["umount", "mnt"]).expect_success();
    case.sh("rmdir tmp").expect_success();
    assert!(before == fs::read(case.db()).unwrap());
}

/// What has lost its place, and what was deleted, is beside the tree, not in it.
// Proves D19.
#[test]
fn what_has_lost_its_place_is_in_lost_and_found() {
    let case = damaged("page-id-mismatch.db");
    case.boltfs(&["-o", "salvage", "db", "mnt"])
        .expect_success();
    case.sh(
        "not ls mnt/lost+found; ls mnt mnt/.boltfs/base | not grep lost
         ls mnt/.boltfs | grep -qx lost+found
         find mnt/.boltfs/lost+found -type f | wc -l | grep -qx 11
         cp -a mnt/.boltfs/lost+found found; diff -r mnt/.boltfs/lost+found found
         grep -q '^.boltfs/lost+found/page-.*: the page carries the number of another one$' \
           mnt/.boltfs/damage",
    )
    .expect_success();
    case.boltfs(&["umount", "mnt"]).expect_success();

    let sound = Case::new();
    sound
        .boltfs(&["-o", "salvage", "db", "mnt"])
        .expect_success();
    sound
        .sh("grep -qx value mnt/b/k; [ ! -s mnt/.boltfs/damage ]")
        .expect_success();
    sound.boltfs(&["umount", "mnt"]).expect_success();
}

// Proves D19.
#[test]
fn nothing_can_be_edited_there() {
    let case = Case::new();
    for option in [
        "--output=out",
        "--create",
        "--dry-run",
        "--recover",
        "--backup=out",
    ] {
        let refused = case.boltfs(&["-o", "salvage", option, "db", "mnt"]);
        assert_failed(&refused, 2, "`boltfs salvage DB OUT` and edit OUT");
    }
    let both = case.boltfs(&["-o", "salvage", "-r", "--snapshot", "db", "mnt"]);
    assert_failed(&both, 2, "give one of them");
    let full = case.sh("TMPDIR=/nonexistent boltfs -o salvage db mnt");
    assert_failed(&full, 1, "TMPDIR=DIRECTORY");
}
