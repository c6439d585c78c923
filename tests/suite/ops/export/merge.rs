//! `boltfs apply --merge` when the database has deleted or moved something that the directory has
//! changed. The advice of each refusal must resolve the conflict.

use std::time::UNIX_EPOCH;

use crate::common::case::Case;
use crate::ops::assert_refused;

/// Returns true if the file system records birth times, as tmpfs does only since Linux 5.18.
/// Without them, a moved directory counts as one deleted and one new bucket (U35).
fn has_birth_times(case: &Case) -> bool {
    case.dir().metadata().unwrap().created().is_ok_and(|time| time > UNIX_EPOCH)
}

// Proves U4.
#[test]
fn a_new_key_in_a_deleted_bucket_is_a_conflict() {
    let case = Case::rich();
    case.sh_ok(
        "boltfs export db out
         printf F > out/c/deep/new
         boltfs rm -r db c",
    );
    assert_refused(&case, "apply --merge out", "move out/c/ out of");
    let output = case.sh("mv out/c saved
         boltfs apply --merge out
         mkdir -p out/c/deep
         cp saved/deep/new out/c/deep
         boltfs apply out
         boltfs ls -R db c");
    assert_eq!(output.expect_success().text(), "c/deep/\nc/deep/new\n");
}

// Proves U4.
#[test]
fn a_bucket_moved_on_both_sides_is_a_conflict() {
    for (theirs, left) in
        [("boltfs mv db c/deep x3", "x3/\nx3/k\n"), ("boltfs rm -r db c/deep", "")]
    {
        let case = Case::rich();
        case.sh_ok(&format!("boltfs export db out; mv out/c/deep out/x2; {theirs}"));
        if !has_birth_times(&case) {
            // The bucket counts as new, and its key as moved.
            assert_refused(&case, "apply --merge out", "back to out/c/deep/k");
            continue;
        }
        assert_refused(&case, "apply --merge out", "back to out/c/deep/");
        let output = case.sh("mv out/x2/ out/c/deep/
             boltfs apply --merge out
             boltfs ls -R db | grep '^[cx]'");
        let output = output.expect_success();
        assert_eq!(output.text(), format!("c/\n{left}"), "{theirs}");
    }
}

// Proves U4.
#[test]
fn a_moved_key_that_the_database_has_deleted_is_a_conflict() {
    for (ours, advice) in [
        ("mv out/users/ann out/users/anne", "move out/users/anne back to out/users/ann"),
        ("mv out/users/ann out/users/bob", "make out/users/bob match"),
        ("cp -r out/users out/people; rm -r out/users", "move out/people/ann back"),
    ] {
        let case = Case::new();
        case.sh_ok(&format!(
            "for name in ann bob; do printf \"$name's data\" | boltfs put -p db users/$name; done
             boltfs export db out; {ours}; cp db before; boltfs rm db users/ann"
        ));
        assert_refused(&case, "apply --merge out", advice);
        if ours.starts_with("mv") {
            case.sh_ok("cp -a out kept; boltfs apply --merge --force out; rm -r out; mv kept out");
        }
        // Any other later write leaves the move alone.
        case.sh_ok("cp before db; boltfs rm db b/k; boltfs apply --merge out");
    }
}

// Proves U4.
#[test]
fn a_key_that_both_sides_have_moved_alike_is_no_conflict() {
    let case = Case::new();
    case.sh_ok(
        "boltfs export db out; mv out/b/k out/b/moved; printf new > out/b/new
         boltfs mv db b/k b/moved; boltfs apply --merge out",
    );
    assert_eq!(case.value("b", "moved").as_deref(), Some("value"));
    assert_eq!(case.value("b", "new").as_deref(), Some("new"));
}

/// The directory has moved another bucket to the path of the deleted one.
// Proves U4.
#[test]
fn a_bucket_deleted_on_both_sides_can_be_replaced() {
    let case = Case::rich();
    case.sh_ok(
        "boltfs export db out
         rm -r out/c
         mv out/b out/c
         printf F > out/c/new
         boltfs rm -r db c",
    );
    if !has_birth_times(&case) {
        // The moved keys count as new keys in the deleted bucket.
        assert_refused(&case, "apply --merge out", "move out/c/ out of");
        case.sh_ok("mv out/c saved; boltfs apply --merge out; mv saved out/c");
    }
    let output = case.sh("boltfs apply --merge out
         boltfs ls db
         boltfs cat db c/new");
    assert_eq!(output.expect_success().text(), "c/\nd/\nF");
}

/// The database then has the same txid and meta page as at the export.
// Proves U4.
#[test]
fn a_restored_database_with_the_same_txid_is_detected() {
    let case = Case::rich();
    let output = case.sh("cp db copy
         boltfs put db b/text <(printf AAAA)
         boltfs export db out
         cp copy db
         boltfs put db b/text <(printf BBBB)
         printf mine > out/b/text
         not boltfs apply out
         boltfs cat db b/text
         printf AAAA > out/b/text
         printf new > out/b/new
         not boltfs apply out
         boltfs apply --merge out
         boltfs cat db b/text b/new");
    let output = output.expect_success();
    assert_eq!(output.text(), "BBBBBBBBnew", "{output}");
    let printed = "was changed since the export: changed b/text";
    assert_eq!(output.stderr.matches(printed).count(), 2, "{output}");
}

/// A message shortens a long path to `…/END`. A bucket with such a name is no conflict.
// Proves U4.
#[test]
fn a_merge_does_not_depend_on_how_messages_show_a_path() {
    let case = Case::rich();
    case.sh_ok(
        "printf old | boltfs put -p db …more/k
         boltfs export db out
         printf new >out/…more/k
         printf theirs | boltfs put db b/text
         boltfs apply --merge out",
    );
    assert_eq!(case.value("…more", "k").as_deref(), Some("new"));
}

// Proves T14.
#[test]
fn the_advised_merge_keeps_the_output() {
    let case = Case::rich();
    case.sh_ok("boltfs export db out; printf mine > out/b/text; boltfs rm -r db c; cp db before");
    let refusal = case.sh("boltfs apply --output copy out");
    case.sh_ok(refusal.advice("to merge your changes with these"));
    case.sh_ok("cmp db before; test $(boltfs cat copy b/text) = mine");
}
