//! `boltfs apply --merge` where the database has deleted or moved what the directory has changed.
//! What the message says must be possible, and help.

use crate::common::case::Case;

// Proves U4.
#[test]
fn a_key_in_a_bucket_that_the_database_has_deleted() {
    let case = Case::rich();
    case.sh("boltfs export db out; printf F > out/c/deep/new; boltfs rm -r db c")
        .expect_success();
    case.refuses(&["apply", "--merge", "out"]);
    let output = case.sh(
        "mv out/c saved; boltfs apply --merge out; mkdir -p out/c/deep; cp saved/deep/new out/c/deep
         boltfs apply out; boltfs ls -R db c",
    );
    assert_eq!(output.expect_success().text(), "c/deep/\nc/deep/new\n");
}

// Proves U4.
#[test]
fn a_bucket_that_both_have_moved() {
    for (theirs, left) in [
        ("boltfs mv db c/deep x3", "x3/\nx3/k\n"),
        ("boltfs rm -r db c/deep", ""),
    ] {
        let case = Case::rich();
        case.sh(&format!(
            "boltfs export db out; mv out/c/deep out/x2; {theirs}"
        ))
        .expect_success();
        case.refuses(&["apply", "--merge", "out"]);
        let output = case
            .sh("mv out/x2/ out/c/deep/; boltfs apply --merge out; boltfs ls -R db | grep '^[cx]'");
        let output = output.expect_success();
        assert_eq!(output.text(), format!("c/\n{left}"), "{theirs}");
    }
}

/// The directory has another bucket in the place of the one that was deleted.
// Proves U4.
#[test]
fn a_bucket_that_both_have_deleted_can_be_replaced() {
    let case = Case::rich();
    let output = case.sh(
        "boltfs export db out; rm -r out/c; mv out/b out/c; printf F > out/c/new; boltfs rm -r db c
         boltfs apply --merge out; boltfs ls db; boltfs cat db c/new",
    );
    assert_eq!(output.expect_success().text(), "c/\nd/\nF");
}

/// Its transaction number and its meta are those of the export then.
// Proves U4.
#[test]
fn a_database_that_was_restored_and_changed_again_is_another_one() {
    let case = Case::rich();
    let output = case.sh(
        "cp db copy; boltfs put db b/text <(printf AAAA); boltfs export db out
         cp copy db; boltfs put db b/text <(printf BBBB)
         printf mine > out/b/text; not boltfs apply out; boltfs cat db b/text
         printf AAAA > out/b/text; printf new > out/b/new; not boltfs apply out
         boltfs apply --merge out; boltfs cat db b/text b/new",
    );
    let output = output.expect_success();
    assert_eq!(output.text(), "BBBBBBBBnew", "{output}");
    let said = "was changed since the export: changed b/text";
    assert_eq!(output.stderr.matches(said).count(), 2, "{output}");
}
