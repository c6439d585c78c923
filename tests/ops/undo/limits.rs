//! Large undo records, and large numbers of them.

use super::application_commits;
use super::records::{RECORDS, records};
use crate::common::case::Case;
use crate::ops::assert_refused;

// Proves U83.
#[test]
fn the_database_that_uses_most_of_a_limit_loses_its_oldest_records() {
    for fill in ["touch {2..10000}-0-0-0-0-0.undo", "truncate -s 64M {1..16}-0-0-0-0-0.undo"] {
        let case = Case::rich().with_undo_records();
        case.sh_ok(&format!(
            "boltfs rm db b/text
             (cd {RECORDS}; touch -d '2 days ago' 3-*; {fill}; touch -d yesterday 7-0-*)
             BOLTFS_UNDO=0 boltfs rm db b/json; boltfs rm db b/line; boltfs undo db 3
             cd {RECORDS}; not 2 ls 7-0-*; ls 16-0-* || ls 10000-0-*"
        ));
        assert!(matches!(records(&case).len(), 18 | 9900..=10_000), "{fill}");
    }
}

// Proves U82, U83.
#[test]
fn a_commit_lists_many_records_only_if_it_has_to() {
    let case = Case::rich().with_undo_records();
    case.sh_ok(&format!(
        r#"lists() {{ strace -f -o trace "$@"; grep -q '150-0-0-0-0-0.undo' trace; }}
           boltfs rm db b/text; cp db backup; cp db other; touch {RECORDS}/{{10..200}}-0-0-0-0-0.undo
           lists boltfs rm db b/line
           not lists boltfs rm db b/json
           not lists boltfs rm other b/json
           not lists env BOLTFS_UNDO=0 boltfs rm db b/empty
           touch -d '15 days ago' {RECORDS}/300-0-0-0-0-0.undo; touch -d '1 minute' {RECORDS}
           boltfs rm other b/line; not 2 ls {RECORDS}/300-*
           truncate -s 7 {RECORDS}/.index; touch -r {RECORDS} {RECORDS}/.index
           lists boltfs rm other b/empty
           cp backup db; BOLTFS_UNDO=0 boltfs rm db b/json"#
    ));
    (1..=4).for_each(|order| application_commits(&case, order));
    assert_refused(&case, "undo db 5", "went back");
}

// Proves U135.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_commit_that_is_too_large_for_a_record_is_announced() {
    let case = Case::new().with_undo_records();
    case.sh_ok(
        r#"for key in 1 2; do head -c 33M /dev/zero | boltfs put -p db big/deep/$key; done
           mv db full
           says() { cp full db; "$@" >out 2>&1; grep -q 'too large' out; }
           asks() { cp full db; echo n | script -qc "$*" /dev/null >out; grep -q 'y/N' out; }
           says boltfs rm -rn db big
           says boltfs rm -n db big/deep/1 big/deep/2
           not says boltfs rm -n db big/deep/1
           not says boltfs mv -n db big moved
           asks boltfs rm -r db big; grep -e --backup out; cmp db full
           for option in --strict --force '--backup copy' '--output copy'; do
               not asks boltfs rm -r db big $option; grep committed out; rm -f copy
           done
           not asks BOLTFS_UNDO=0 boltfs rm -r db big; grep committed out"#,
    );
    let committed = case.sh_ok("cp full db; boltfs rm -r db big");
    assert!(committed.stderr.contains("warning: no undo record"), "{committed}");
    case.sh_ok(&format!("{}; boltfs diff db full", committed.advice("is committed")));
}

// Proves U135.
#[test]
fn the_forecast_covers_the_new_buckets_of_a_load_and_an_undo() {
    // The limit of a file's size is also that of a record.
    Case::new().with_undo_records().sh_ok(
        r#"says() { (ulimit -f 200; boltfs "$@" -n 2>&1 >/dev/null) | grep 'too large'; }
           seq -f '{"path":"new/k%0100.0f","text":""}' 1000 >lines; head -500 lines >half
           says load db lines; not says load db half
           boltfs load db lines; says undo db 3"#,
    );
}

// Proves U80.
#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_large_undo_needs_little_memory() {
    let case = Case::new().with_undo_records();
    case.sh_ok(
        r#"seq -f '{"path":"index/user%08.0f","text":"12345678"}' 100000 >lines
           BOLTFS_UNDO=0 boltfs load db lines"#,
    );
    let before = case.content();
    // The keys come back with their bucket, into a bucket that was created again, and are removed.
    case.sh_ok(
        "boltfs rm -r db index; ulimit -d $((64 << 10))
         boltfs undo db 4; boltfs undo db 5; boltfs mkdir db index; boltfs undo db 4",
    );
    before.assert_same(&case.content(), "after the undo");
}
