//! Exports of only some buckets.

use crate::common::case::Case;

// Proves U3.
#[test]
fn a_partial_export_leaves_other_buckets_untouched() {
    let case = Case::rich();
    let output = case.sh("boltfs export db out c/deep d
         (cd out; find . -not -path './.boltfs*' | sort | xargs)
         echo x > out/c/deep/k
         echo y > out/c/new
         boltfs apply out
         boltfs export db again b
         rm -r again/b/*
         rm -r out/c/deep
         boltfs apply out
         boltfs apply again");
    // The first apply changed the database, but nothing that the second directory contains.
    assert_eq!(
        output.expect_success().text(),
        ". ./c ./c/deep ./c/deep/k ./d\n"
    );
    assert_eq!(case.value("c", "new").as_deref(), Some("y\n"));
    let content = case.content();
    assert!(content.bucket(&[b"b".to_vec()]).unwrap().nodes.is_empty());
    assert!(content.bucket(&[b"c".to_vec(), b"deep".to_vec()]).is_none());
    // Keys that were not exported are neither overwritten nor deleted with their bucket.
    case.sh("boltfs export db third c
         boltfs mv db c/new d/new
         boltfs export db fourth d/none || true
         boltfs put db c/secret <(echo s)
         rm -r third/c")
        .expect_success();
    case.refuses(&["apply", "--merge", "third"]);
    case.refuses(&["export", "db", "fifth", "d/new"]);
    case.refuses(&["export", "db", "fifth", "none"]);
}
