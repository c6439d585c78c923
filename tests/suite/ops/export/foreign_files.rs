//! Files that other programs, such as git, create in an exported directory.

use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;

// Proves U39.
#[test]
fn version_control_files_are_not_applied() {
    let case = Case::rich();
    let output = case.sh("boltfs export db out/
         git -C out init -q
         git -C out add .
         git -C out/b init -q
         printf '*.bak' > out/.gitignore
         touch out/.gitattributes out/.DS_Store
         boltfs status out | tail -1
         rm out/b/text
         boltfs apply out
         boltfs ls db b");
    let output = output.expect_success();
    let expected = "Nothing was changed in it.\nb/binary\nb/empty\nb/json\nb/line\n";
    assert_eq!(output.text(), expected);
    assert!(!output.stderr.contains("is ignored"), "{output}");
    // An unknown file causes a warning.
    let output = case.sh("touch out/.other; boltfs status out | tail -1");
    let stderr = output.expect_success().stderr;
    assert_eq!(stderr.matches(".other is ignored").count(), 1, "{stderr}");
}

// Proves U39.
#[test]
fn buckets_and_keys_named_like_git_files_are_applied() {
    commit_unsafe_edits();
    let case = Case::rich();
    let output = case.sh("for key in .git/HEAD b/.git/HEAD b/.gitignore; do
             printf 1 | boltfs put -p db $key 2> /dev/null
         done
         boltfs export db out
         boltfs status out | tail -1
         printf 2 > out/.git/HEAD
         printf 2 > out/b/.git/HEAD
         printf 2 > out/b/.gitignore
         mkdir out/c/.git
         printf 2 > out/c/.git/key
         mv out/b/.git out/d
         boltfs apply out
         boltfs cat db .git/HEAD d/.git/HEAD b/.gitignore c/.git/key
         boltfs apply out");
    let output = output.expect_success();
    assert_eq!(output.text(), "Nothing was changed in it.\n2222");
    assert!(output.stderr.contains("nothing to commit"), "{output}");
}

#[test]
fn a_revert_in_git_is_named_and_the_restore_of_the_guide_is_stored() {
    let case = Case::new();
    let output = case.sh_ok(
        "boltfs export db out; cd out
         git init -q; git config user.name test; git config user.email test@example.com
         git add .; git commit -qm start
         printf wrong >b/k; boltfs apply .; git commit -qam edit
         git revert --no-edit HEAD; boltfs apply .
         git restore --source HEAD~ .boltfs; boltfs apply .",
    );
    assert_eq!(output.stderr.matches("Git has reverted").count(), 1, "{output}");
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
}
