//! Exports of only some buckets.

use crate::common::case::Case;
use crate::ops::assert_refused;

// Proves U3.
#[test]
fn a_partial_export_leaves_other_buckets_untouched() {
    let case = Case::rich();
    let exported = case.sh("boltfs export db out c/deep d
         cd out
         find . -not -path './.boltfs*' | sort | xargs");
    assert_eq!(exported.expect_success().text(), ". ./c ./c/deep ./c/deep/k ./d\n");

    case.sh_ok(
        "echo x > out/c/deep/k
         echo y > out/c/new
         boltfs apply out",
    );
    assert_eq!(case.value("c", "new").as_deref(), Some("y\n"));
    assert_eq!(case.value("b", "text").as_deref(), Some("some text"));

    // The first apply changes the database, but nothing that the second directory contains.
    case.sh_ok(
        "boltfs export db second b
         rm -r out/c/deep second/b/*
         boltfs apply out
         boltfs apply second",
    );
    assert_eq!(case.value("c", "new").as_deref(), Some("y\n"));
    let content = case.content();
    assert!(content.bucket(&[b"b".to_vec()]).unwrap().nodes.is_empty());
    assert!(content.bucket(&[b"c".to_vec(), b"deep".to_vec()]).is_none());
}

// Proves U3.
#[test]
fn a_key_that_was_not_exported_is_not_deleted_with_its_bucket() {
    let case = Case::rich();
    case.sh_ok(
        "boltfs export db out c
         boltfs put db c/secret <(echo s)
         rm -r out/c",
    );
    assert_refused(&case, "apply --merge out", "conflicting changes: c/");
}

// Proves U3.
#[test]
fn only_existing_buckets_can_be_exported() {
    let case = Case::rich();
    assert_refused(&case, "export db out b/text", "is not a bucket");
    assert_refused(&case, "export db out none", "has no none");
    assert_refused(&case, "export db out d/none", "has no d/none");
}
