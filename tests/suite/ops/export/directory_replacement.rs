//! Exported directories that are moved over other directories.

use std::path::Path;

use crate::common::case::Case;

/// Exports buckets that all have the same key names, so only a directory's identity reveals a move.
const BUCKETS: &str = "boltfs rm -r --glob db '*' 2> /dev/null
    for bucket in old new x/a x/b; do
        printf $bucket | boltfs put -p db $bucket/k 2> /dev/null
    done
    boltfs export db out 2> /dev/null";

/// Edits that move a directory to the path of another one.
struct Replacement {
    edits: &'static str,
    /// The changes that `status` lists.
    status: &'static str,
    /// The keys and their values after the apply.
    keys: &'static str,
}

const REPLACEMENTS: [Replacement; 4] = [
    Replacement {
        edits: "rm -r old; mv new old",
        status: "deleted old/, moved old/ from new/",
        keys: "old/k=new x/a/k=x/a x/b/k=x/b",
    },
    Replacement {
        edits: "rm -r x/a; mv x/b x/a",
        status: "deleted x/a/, moved x/a/ from x/b/",
        keys: "new/k=new old/k=old x/a/k=x/b",
    },
    Replacement {
        edits: "rm -r x; mv old x",
        status: "deleted x/, moved x/ from old/",
        keys: "new/k=new x/k=old",
    },
    Replacement {
        edits: "mv old t; mv x/a old; mv t x/a",
        status: "moved old/ from x/a/, moved x/a/ from old/",
        keys: "new/k=new old/k=x/a x/a/k=old x/b/k=x/b",
    },
];

// Proves U35.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_bucket_that_replaces_another_one_is_moved() {
    for Replacement { edits, status, keys } in REPLACEMENTS {
        let case = Case::rich();
        let output = case.sh(&format!(
            "{BUCKETS}
             (cd out; {edits})
             # Print the pending changes on one line.
             boltfs status out | sed -n 's/^  //p' | xargs -L1 | paste -sd, | sed 's/,/, /g'
             boltfs apply out
             boltfs apply out
             boltfs ls -R db | grep '/k$' | sort | while read key; do
                 echo $key=$(boltfs cat db $key)
             done | xargs"
        ));
        let output = output.expect_success();
        assert_eq!(output.text(), format!("{status}\n{keys}\n"), "{edits}");
        let stderr = output.stderr;
        assert!(stderr.contains("nothing to commit"), "{edits}: {stderr}");
    }
}

/// Simulates a file system without birth times.
// Proves U3.
#[test]
fn a_replaced_directory_is_detected_without_birth_times() {
    let case = Case::rich();
    let output = case.sh(&format!(
        "{BUCKETS}
         rm -r out/old
         mv out/new out/old
         # Zero the recorded birth time of each directory.
         jq -c '.buckets[][1] = 0' out/.boltfs/buckets > notes
         cp notes out/.boltfs/buckets
         boltfs apply out
         boltfs cat db old/k"
    ));
    assert_eq!(output.expect_success().text(), "new");
}

/// In the etcd tree, directories are key prefixes instead of buckets.
// Proves U3.
#[test]
fn a_replaced_etcd_directory_is_detected() {
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/etcd-sample.db");
    let case = Case::copy_of(Path::new(sample));
    let output = case.sh("boltfs export --etcd db out
         mkdir out/one out/two
         printf 1 > out/one/k
         printf 2 > out/two/k
         boltfs apply out
         rm -r out
         boltfs export --etcd db out
         rm -r out/one
         mv out/two out/one
         boltfs apply out
         boltfs cat db .etcd/one/k
         mv out/one out/three
         boltfs apply out
         boltfs cat db .etcd/three/k");
    assert_eq!(output.expect_success().text(), "22");
}
