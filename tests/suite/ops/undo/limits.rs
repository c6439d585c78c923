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
        "mkdir .local; mount -t tmpfs -o size=1M none .local; head -c 1020K /dev/zero >.local/full",
    ] {
        let case = Case::new().with_undo_records();
        case.sh_in_namespace(&format!(
            r#"export BOLTFS_UNDO=anywhere; touch boltfs; chown -R 65534 .; mount --bind "$boltfs" boltfs; umask 022; {obstacle}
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
fn a_commit_that_is_too_large_for_a_record_is_announced_as_root() {
    needs_root!();
    Case::new()
        .with_undo_records()
        .sh_in_namespace(
            r#"mkdir .local; mount -t tmpfs -o size=1G none .local; export BOLTFS_UNDO=anywhere
           for key in 1 2; do head -c 33M /dev/zero | boltfs put -p db big/deep/$key; done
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
           not asks BOLTFS_UNDO=0 boltfs rm -r db big; grep committed out
           says boltfs rm -rn db big; cp full db; boltfs rm -r db big 2>out
           grep 'warning: no undo record' out
           eval "$(sed -n 's/.*is committed: //p' out)"; boltfs diff db full"#,
        )
        .expect_success();
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_large_record_is_named_and_undoes_a_purge_after_the_application_has_run_as_root() {
    needs_root!();
    // The room is the free space of about 480 MiB.
    Case::new().with_undo_records().sh_in_namespace(
        r#"truncate -s 512M image; /sbin/mkfs.ext4 -q -m0 -N 64 -O ^has_journal image
           mkdir .local; mount -o loop image .local; export BOLTFS_UNDO=anywhere
           for key in 1 2; do head -c 40M /dev/urandom | BOLTFS_UNDO=0 boltfs put --raw -p db big/$key; done
           cp db full; boltfs rm -rn db big 2>out; not grep 'undo record' out
           boltfs rm -r --strict db big 2>out
           test -f "$(sed -n 's/^note: the undo record takes 80.* MiB: //p' out)"
           BOLTFS_UNDO=0 boltfs mkdir db later; boltfs undo db 5; boltfs rm -r db later; boltfs diff db full

           # Half of the room is too little, although the record would fit.
           rm -r .local/state; fallocate -l 360M .local/other
           boltfs rm -r db big 2>out; grep 'no undo record was saved: it needs more than' out

           # The same room would do, if a compaction did not need a copy of the database there.
           truncate -s 140M .local/other; cp full db; boltfs rm -rn db big 2>out; not grep 'too large' out
           rm .local/other; cp --sparse=never full .local/db; truncate -s 320M .local/db
           boltfs rm -rn .local/db big 2>out; grep 'too large' out"#,
    ).expect_success();
}

// Proves U83.
#[test]
fn large_and_small_records_do_not_push_each_other_out() {
    Case::rich().with_undo_records().sh_ok(&format!(
        r#"boltfs rm db b/text; cd {RECORDS}; db=$OLDPWD/db
           truncate -s 1500M {{20..22}}-0-0-0-0-0.undo; touch -d yesterday 21-0-*; touch -d '2 days ago' 3-*
           boltfs rm "$db" b/line; not 2 ls 21-0-*; ls 3-* 20-0-* 22-0-*
           touch -d '3 days ago' 20-0-*; truncate -s 64M {{30..46}}-0-0-0-0-0.undo
           boltfs rm "$db" b/json; ls 3-* 20-0-* 22-0-*; test "$(ls [34]?-0-* | wc -l)" = 15"#
    ));
}

// Proves U731.
#[test]
fn an_undo_deletes_no_record_and_the_next_commit_prunes() {
    // With 200 records, the directory has an index.
    for others in ["{10..11}", "{10..210}"] {
        Case::rich().with_undo_records().sh_ok(&format!(
            r#"boltfs rm db b/text; touch {RECORDS}/{others}-0-0-0-0-0.undo; boltfs rm db b/line
               (cd {RECORDS}; truncate -s 64M {{300..320}}-0-0-0-0-0.undo; truncate -s 5G 400-0-0-0-0-0.undo
                touch -d '15 days ago' 10-0-*)
               ls {RECORDS} >before; boltfs undo db 4; boltfs undo db 3..3
               ls {RECORDS} | comm -13 - before | not grep .
               BOLTFS_UNDO=0 boltfs rm db b/json; cd {RECORDS}
               not 2 ls 10-0-*; not 2 ls 400-0-*; test "$(ls 3??-0-* | wc -l)" -le 16"#
        ));
    }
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
