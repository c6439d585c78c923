//! Large undo records, and large numbers of them.

use super::application_commits;
use super::records::{RECORDS, records};
use crate::common::case::Case;
use crate::common::process::{as_ordinary_user, needs_root};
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

// Proves U83.
#[test]
fn a_record_counts_once_however_many_names_it_has() {
    let case = Case::rich().with_undo_records();
    // The names are those that 10,100 compacted backups would leave.
    case.sh_ok(&format!(
        r#"boltfs rm db b/text; boltfs rm db b/empty; boltfs compact db backup; rm backup
           (cd {RECORDS}; perl -e '$_ = shift; ($path) = /^4-(\w+)/;
               for $n (1..10100) {{ link $_, "4-$path-$n-0-0-0.undo" or die }}' 4-*)
           boltfs rm db b/line; boltfs undo db 3"#
    ));
    assert_eq!(case.value("b", "text").as_deref(), Some("some text"));
}

// Proves U135.
#[test]
fn a_commit_whose_record_has_no_place_is_announced_as_root() {
    needs_root!();
    for obstacle in [
        "touch .local",
        "mkdir -p .local/state; chown 0 .local/state; chmod 755 .local/state",
        "mkdir -p .local/state other; ln -s ../../other .local/state/boltfs",
        "mkdir .local; mount -t tmpfs -o ro none .local",
        "mkdir .local; mount -t tmpfs -o size=1M none .local; head -c 900K /dev/zero >.local/full",
    ] {
        let case = Case::new().with_undo_records();
        case.sh_in_namespace(&format!(
            r#"touch boltfs; chown -R 65534 .; mount --bind "$boltfs" boltfs; umask 022; {obstacle}
               run="{} ./boltfs"; cp db before
               $run rm -n db b/k 2>out; grep 'no undo record' out
               echo n | not script -qec "$run rm db b/k" /dev/null >out; grep 'y/N' out; cmp db before
               printf value | $run put -n db b/k 2>out; not grep undo out
               $run rm db b/k 2>out; grep 'no undo record was saved' out"#,
            as_ordinary_user()
        ))
        .expect_success();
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
