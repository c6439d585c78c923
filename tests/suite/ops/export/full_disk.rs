//! `boltfs apply` when the disk of the exported directory is too full to update `.boltfs`.

use crate::common::case::{Case, assert_failed};
use crate::common::process::needs_root;

/// Without the update, a partial export no longer knows which buckets it covers.
#[test]
fn a_partial_export_on_a_full_disk_must_be_repeated_as_root() {
    needs_root!();
    let case = Case::rich();
    let output = case.sh("mkdir full
         mount -t tmpfs -o size=1m tmpfs full
         boltfs export db full/out c
         mv full/out/c full/out/moved
         dd if=/dev/zero of=full/fill bs=4k status=none || true
         boltfs apply full/out
         rm full/fill full/out/moved/deep/k
         cp db before
         not boltfs apply full/out
         cmp db before
         umount full");
    let stderr = output.expect_success().stderr;
    assert!(stderr.contains("export it again"), "{stderr}");
    // No other program changed the database, and the buckets b and d were never exported.
    let (_, refusal) = stderr.split_once("boltfs: error: ").expect(&stderr);
    assert!(refusal.contains("no room"), "{refusal}");
    let blames_others = refusal.contains("others") || refusal.contains("has changed");
    assert!(!blames_others, "{refusal}");
}

// Proves U3.
#[test]
fn a_commit_is_reported_even_if_the_directory_is_full_as_root() {
    needs_root!();
    let case = Case::rich();
    case.sh_ok(
        "mkdir full
         mount -t tmpfs -o size=1m tmpfs full
         boltfs export db full/out
         printf two > full/out/b/text
         mv full/out/c full/out/moved
         dd if=/dev/zero of=full/fill bs=4k status=none || true",
    );
    let stderr = case.boltfs(&["apply", "full/out"]).expect_success().stderr;
    assert!(stderr.contains("committed transaction 3"), "{stderr}");
    assert!(stderr.contains("the changes are committed, but "), "{stderr}");
    assert!(!stderr.contains("NOT COMMITTED"), "{stderr}");
    assert!(!stderr.contains("nothing was changed"), "{stderr}");
    assert_eq!(case.value("b", "text").as_deref(), Some("two"));

    case.sh_ok("printf six > full/out/b/text");
    let refused = case.boltfs(&["apply", "full/out"]);
    assert_failed(&refused, 1, "apply again");
    assert_eq!(case.value("b", "text").as_deref(), Some("two"));
    let output = case.sh("rm full/fill
         boltfs apply full/out
         boltfs status full/out | tail -1
         boltfs apply full/out
         umount full");
    let output = output.expect_success();
    assert_eq!(output.text(), "Nothing was changed in it.\n");
    let stderr = output.stderr;
    assert!(stderr.contains(": 1 key changed\n"), "{stderr}");
    assert!(stderr.contains("nothing to commit"), "{stderr}");
    assert_eq!(case.value("b", "text").as_deref(), Some("six"));
}
