//! Directories of an export that take the places of other ones.

use std::fs;

use crate::common::case::Case;

/// Each pair of buckets has the same keys, and no file is touched.
const BUCKETS: &str = "boltfs rm -r db '*' 2> /dev/null
    for bucket in old new x/a x/b; do printf $bucket | boltfs put -p db $bucket/k 2> /dev/null; done
    boltfs export db out 2> /dev/null; cd out; ";

// Proves U3.
#[test]
fn a_bucket_that_replaces_another_one_is_moved() {
    for (edits, status, keys) in [
        (
            "rm -r old; mv new old",
            "deleted old/, moved old/ from new/",
            "old/k=new x/a/k=x/a x/b/k=x/b",
        ),
        (
            "rm -r x/a; mv x/b x/a",
            "deleted x/a/, moved x/a/ from x/b/",
            "new/k=new old/k=old x/a/k=x/b",
        ),
        (
            "rm -r x; mv old x",
            "deleted x/, moved x/ from old/",
            "new/k=new x/k=old",
        ),
        (
            "mv old t; mv x/a old; mv t x/a",
            "moved old/ from x/a/, moved x/a/ from old/",
            "new/k=new old/k=x/a x/a/k=old x/b/k=x/b",
        ),
    ] {
        let case = Case::rich();
        let output = case.sh(&format!(
            "{BUCKETS} {edits}; cd ..
             boltfs status out | sed -n 's/^  //p' | xargs -L1 | paste -sd, | sed 's/,/, /g'
             boltfs apply out; boltfs apply out
             boltfs ls -R db | grep '/k$' | sort | while read key; do
                 echo $key=$(boltfs cat db $key)
             done | xargs"
        ));
        let output = output.expect_success();
        assert_eq!(output.text(), format!("{status}\n{keys}\n"), "{edits}");
        let said = output.stderr;
        assert!(said.contains("nothing to commit"), "{edits}: {said}");
    }
}

/// As on a file system that does not say when a directory was made.
// Proves U3.
#[test]
fn untouched_files_of_another_directory_are_read() {
    let case = Case::rich();
    let output = case.sh(&format!(
        "{BUCKETS} rm -r old; mv new old; cd ..
         jq -c '.buckets[][1] = 0' out/.boltfs/buckets > notes; cp notes out/.boltfs/buckets
         boltfs apply out; boltfs cat db old/k"
    ));
    assert_eq!(output.expect_success().text(), "new");
}

/// There, directories are parts of keys.
// Proves U3.
#[test]
fn a_directory_of_etcds_keys_that_replaces_another_one_is_read() {
    let case = Case::with(|db| {
        let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/etcd-sample.db");
        fs::copy(sample, db).expect("a fixture can be copied");
    });
    let output = case.sh(
        "boltfs export --etcd db out; mkdir out/one out/two; printf 1 > out/one/k
         printf 2 > out/two/k; boltfs apply out; rm -r out; boltfs export --etcd db out
         rm -r out/one; mv out/two out/one; boltfs apply out; boltfs cat db .etcd/one/k
         mv out/one out/three; boltfs apply out; boltfs cat db .etcd/three/k",
    );
    assert_eq!(output.expect_success().text(), "22");
}
