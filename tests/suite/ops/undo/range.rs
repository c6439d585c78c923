//! `boltfs undo DB A..B`. The first commit to a case is transaction 3.

use super::application_commits;
use super::records::{RECORDS, bbolt_commits, put};
use crate::common::case::Case;
use crate::common::tree::Edit;
use crate::ops::assert_refused;

/// Returns a case whose transactions 3 to 6 change `b/text` twice, delete `b/line`, and move `c`.
fn after_four_commits() -> Case {
    let case = Case::rich().with_undo_records();
    case.sh_ok(
        "printf one | boltfs put db b/text; printf two | boltfs put db b/text
         boltfs rm db b/line; boltfs mv db c moved",
    );
    case
}

#[test]
fn a_range_is_one_commit_that_keeps_the_transactions_without_a_record() {
    let expected = Case::rich();
    (1..=2).for_each(|order| application_commits(&expected, order));
    for range in ["3..8", "8..3"] {
        let case = after_four_commits();
        application_commits(&case, 1);
        case.sh_ok("boltfs rm db b/json");
        application_commits(&case, 2);
        let slipped = case.content();

        let report = case.sh_ok(&format!("boltfs undo db {range}")).stderr;
        assert!(
            report.contains("transaction 10 ") && report.contains("1 transaction is kept"),
            "{report}"
        );
        expected.content().assert_same(&case.content(), range);
        case.sh_ok("boltfs undo db 10");
        slipped.assert_same(&case.content(), "after the undo of the undo");
    }
}

#[test]
fn a_dry_run_an_output_and_a_backup_keep_the_database() {
    let case = after_four_commits();
    let listed = case.sh_ok(
        "cp db before; boltfs undo db 3..6 --dry-run; boltfs undo db 3..6 --output out; cmp db before
         boltfs undo db 3..6 --backup backup; boltfs diff backup before; boltfs diff db out",
    );
    assert!(listed.text().contains("b/line") && listed.text().contains("some text"), "{listed}");
    Case::rich().content().assert_same(&case.content(), "after the undo");
}

#[test]
fn a_conflict_names_its_transaction_and_the_printed_command_undoes_the_rest() {
    let case = after_four_commits();
    bbolt_commits(&case, put("b", "line", b"later"));
    assert_refused(&case, "undo db 3..6", "transaction 5 has 1 conflict");
    case.sh_ok(case.sh("boltfs undo db 3..6").advice("to undo the rest"));
    let expected = Case::rich();
    bbolt_commits(&expected, put("b", "line", b"later"));
    expected.content().assert_same(&case.content(), "after --partial");
}

/// Returns a case whose transactions 3 and 4 replace the bucket `b`, as a script does.
fn after_replacing_a_bucket() -> Case {
    let case = Case::rich().with_undo_records();
    case.sh_ok(
        "boltfs dump db b | sed 's/some text/new/' >new; boltfs rm -r db b; boltfs load db <new",
    );
    case
}

fn deletion(bucket: &str, key: &str) -> Edit {
    Edit::Delete { path: vec![bucket.into()], key: key.into() }
}

#[test]
fn a_key_that_the_application_has_deleted_returns_only_with_force() {
    let without_key = Case::rich();
    bbolt_commits(&without_key, deletion("b", "line"));
    for (hint, expected) in
        [("to undo the rest", without_key), ("these later writes", Case::rich())]
    {
        let case = after_replacing_a_bucket();
        bbolt_commits(&case, deletion("b", "line"));
        assert_refused(&case, "undo db 3..4", "transactions 3 to 4: b/line");
        case.sh_ok(case.sh("boltfs undo db 3..4").advice(hint));
        expected.content().assert_same(&case.content(), hint);
    }
}

#[test]
fn no_hint_offers_the_rest_if_each_change_has_a_conflict() {
    let case = Case::new().with_undo_records();
    case.sh_ok("boltfs rm db b/k; printf new | boltfs put db b/k");
    bbolt_commits(&case, deletion("b", "k"));
    let refusal = case.sh("boltfs undo db 3..4").expect_failure().stderr;
    assert!(refusal.contains("--force") && !refusal.contains("--partial"), "{refusal}");
}

#[test]
fn a_partial_undo_keeps_the_only_copy_of_a_value_that_two_commits_have_moved() {
    let (copy, delete) = ("printf value | boltfs put db b/new", "boltfs rm db b/k");
    for commits in [format!("{copy}; {delete}"), format!("{delete}; {copy}")] {
        for flags in ["--partial", "--partial --force"] {
            let case = Case::new().with_undo_records();
            case.sh_ok(&format!("{commits}; printf v | boltfs put db b/other"));
            bbolt_commits(&case, put("b", "k", b"default"));
            case.sh_ok(&format!("boltfs undo db 3..5 {flags}"));
            let found = ["k", "new", "other"].map(|key| case.value("b", key));
            let expected = [Some("default"), Some("value"), None];
            assert_eq!(found.each_ref().map(Option::as_deref), expected, "{commits} {flags}");
        }
    }
}

#[test]
fn a_partial_undo_does_not_revive_a_key_with_a_conflict() {
    let case = Case::new().with_undo_records();
    case.sh_ok("boltfs rm db b/k");
    bbolt_commits(&case, put("b", "k", b"default"));
    case.sh_ok("printf new | boltfs put db b/k; printf v | boltfs put db b/other");
    bbolt_commits(&case, deletion("b", "k"));
    case.sh_ok("boltfs undo db 3..6 --partial");
    assert_eq!(["k", "other"].map(|key| case.value("b", key)), [None, None]);
}

#[test]
fn a_partial_undo_restores_a_bucket_at_the_path_that_a_rename_has_left_empty() {
    let case = Case::new().with_undo_records();
    case.sh_ok("boltfs rm -r db b; printf new | boltfs put -p db b/k; boltfs mv db b moved");
    bbolt_commits(&case, put("moved", "later", b"v"));
    case.sh_ok("boltfs undo db 3..5 --partial");
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
}

#[test]
fn a_partial_undo_lists_twenty_conflicts_in_all_and_its_dry_run_lists_each() {
    let case = Case::new().with_undo_records();
    case.sh_ok(
        r#"load() { seq -f '{"path":"b/%.0f","text":"'$1'"}' $2 $3 | boltfs load db; }
           load a 1 15; load a 16 31; BOLTFS_UNDO=0 load b 1 30
           boltfs undo db 3..4 --partial -n 2>out; test "$(grep -c 'changed since' out)" = 30
           boltfs undo db 3..4 --partial 2>out; test "$(grep -c 'changed since' out)" = 20
           grep '30 conflicts' out; grep 'and 10 more' out"#,
    );
    assert_eq!(case.value("b", "31"), None);
}

#[test]
fn both_ends_need_a_usable_record_and_no_record_may_be_damaged() {
    for (change, range, reason) in [
        (":", "3..7", "7 has no undo record"),
        (":", "2..6", "2 has no undo record"),
        (":", "0..18446744073709551615", "0 has no undo record"),
        // A rollback could undo this transaction.
        ("rm $records/6-*", "6..6", "6 has no undo record"),
        ("cp db copy; mv copy db", "3..6", "is stale"),
        ("cp db work; boltfs mkdir work a; boltfs mkdir work z; cp work db", "7..8", "one by one"),
        ("truncate -s -1 $records/4-*", "3..6", "4 is damaged"),
        ("boltfs undo db 3..6", "3..7", "nothing to undo"),
    ] {
        let case = after_four_commits();
        case.sh_ok(&format!("records={RECORDS}; {change}"));
        assert_refused(&case, &format!("undo db {range}"), reason);
    }
}

#[test]
fn a_stale_record_inside_the_range_stays_and_a_step_that_is_undone_is_skipped() {
    let case = after_four_commits();
    let report = case.sh_ok(&format!(
        r#"file=$(echo {RECORDS}/5-*); mv "$file" "${{file%.undo}}.stale"
           boltfs undo db 4; boltfs undo db 3..6"#
    ));
    assert!(report.stderr.contains("1 transaction is kept"), "{report}");
    assert_eq!(case.value("b", "line"), None);
    assert_eq!(case.value("b", "text").as_deref(), Some("some text"));
}

#[test]
fn a_file_with_the_name_of_a_range_is_a_record() {
    let case = after_four_commits();
    case.sh_ok(&format!("ln {RECORDS}/5-* 3..6; boltfs undo db 3..6"));
    assert!(case.value("b", "line").is_some());
    assert_eq!(case.value("b", "text").as_deref(), Some("two"));
}
