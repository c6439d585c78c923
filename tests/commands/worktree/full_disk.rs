//! An exported directory whose disk has no room for what `boltfs apply` notes in it.

use crate::common::case::{Case, assert_failed};
use crate::common::process::needs_root;

/// What belongs to a part of the database is not known any more.
#[test]
fn a_part_that_cannot_be_noted_is_to_be_exported_again_as_root() {
    needs_root!();
    let case = Case::rich();
    let output = case.sh(
        "mkdir full; mount -t tmpfs -o size=1m tmpfs full; boltfs export db full/out c
         mv full/out/c full/out/moved; dd if=/dev/zero of=full/fill bs=4k status=none || true
         boltfs apply full/out; rm full/fill full/out/moved/deep/k; cp db before
         not boltfs apply full/out; cmp db before; umount full",
    );
    let said = output.expect_success().stderr;
    assert!(
        said.contains("Export it again before you change more"),
        "{said}"
    );
    // Nobody else has touched the database, and the buckets b and d were never exported.
    let refusal = said.lines().last().unwrap();
    assert!(refusal.contains("no room"), "{refusal}");
    let blames = refusal.contains("others") || refusal.contains("has changed");
    assert!(!blames, "{refusal}");
}

// Proves U4.
#[test]
fn a_commit_that_cannot_be_noted_is_one_all_the_same_as_root() {
    needs_root!();
    let case = Case::rich();
    case.sh(
        "mkdir full; mount -t tmpfs -o size=1m tmpfs full; boltfs export db full/out
         printf two > full/out/b/text; mv full/out/c full/out/moved
         dd if=/dev/zero of=full/fill bs=4k status=none || true",
    )
    .expect_success();
    let said = case.boltfs(&["apply", "full/out"]).expect_success().stderr;
    assert!(said.contains("committed transaction 3"), "{said}");
    assert!(said.contains("the changes are committed, but "), "{said}");
    assert!(!said.contains("NOT COMMITTED"), "{said}");
    assert!(!said.contains("Nothing was changed"), "{said}");
    assert_eq!(case.value("b", "text").as_deref(), Some("two"));

    case.sh("printf six > full/out/b/text").expect_success();
    let refused = case.boltfs(&["apply", "full/out"]);
    assert_failed(&refused, 1, "Make room on its disk, and apply again.");
    assert_eq!(case.value("b", "text").as_deref(), Some("two"));
    let output = case.sh(
        "rm full/fill; boltfs apply full/out; boltfs status full/out | tail -1
         boltfs apply full/out; umount full",
    );
    let output = output.expect_success();
    assert_eq!(output.text(), "Nothing was changed in it.\n");
    let said = output.stderr;
    assert!(said.contains(": 1 key changed\n"), "{said}");
    assert!(said.contains("nothing to commit"), "{said}");
    assert_eq!(case.value("b", "text").as_deref(), Some("six"));
}
