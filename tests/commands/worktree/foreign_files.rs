//! What other programs keep in an exported directory.

use crate::common::case::Case;

// Proves U4.
#[test]
fn versions_of_the_directory_are_not_applied() {
    let case = Case::rich();
    let output = case.sh(
        "boltfs export db out/; cd out; git init -q; git add .; cd b; git init -q; cd ../..
         printf '*.bak' > out/.gitignore; touch out/.gitattributes out/.DS_Store
         boltfs status out | tail -1; rm out/b/text; boltfs apply out; boltfs ls db b",
    );
    let output = output.expect_success();
    let wanted = "Nothing was changed in it.\nb/binary\nb/empty\nb/json\nb/line\n";
    assert_eq!(output.text(), wanted);
    assert!(!output.stderr.contains("is ignored"), "{output}");
    // Of a file that is not known, a person is told.
    let output = case.sh("touch out/.other; boltfs status out | tail -1");
    let said = output.expect_success().stderr;
    assert_eq!(said.matches(".other is ignored").count(), 1, "{said}");
}

/// They can be called as they like.
// Proves U4.
#[test]
fn buckets_and_keys_that_look_like_versions_are_not_left_out() {
    let case = Case::rich();
    let output = case.sh("for key in .git/HEAD b/.git/HEAD b/.gitignore; do
             printf 1 | boltfs put -p db $key 2> /dev/null
         done
         boltfs export db out; boltfs status out | tail -1
         printf 2 > out/.git/HEAD; printf 2 > out/b/.git/HEAD; printf 2 > out/b/.gitignore
         mkdir out/c/.git; printf 2 > out/c/.git/key; mv out/b/.git out/d
         boltfs apply out; boltfs cat db .git/HEAD d/.git/HEAD b/.gitignore c/.git/key
         boltfs apply out");
    let output = output.expect_success();
    assert_eq!(output.text(), "Nothing was changed in it.\n2222");
    assert!(output.stderr.contains("nothing to commit"), "{output}");
}
