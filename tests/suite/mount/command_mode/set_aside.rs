//! Edits that are not committed are set aside, and a refusal is told later.

use crate::common::case::Case;
use crate::common::process::{Output, needs_root};

const EDITS: &str = ".local/state/boltfs/*.edits";

fn case() -> Case {
    Case::new().with_undo_records()
}

/// Runs a command that moves a file with `content` into the mount, and then runs `ending`.
fn move_in(case: &Case, options: &str, content: &str, ending: &str) -> Output {
    case.sh(&format!(
        "printf {content} >file; boltfs {options} db mnt -- sh -c 'mv file mnt/b/; {ending}'"
    ))
}

fn count_edits(case: &Case) -> usize {
    case.sh(&format!("ls {EDITS}")).text().lines().count()
}

/// Asserts that the hint in `report` saves the moved file with `content`.
fn assert_saves(case: &Case, report: &Output, content: &str) {
    let save = report.advice("to get them back");
    case.sh_ok(&format!("{save}; printf {content} | cmp - DIR/b/file; rm -r DIR"));
}

// Proves T1711.
#[test]
fn a_failed_command_and_a_dry_run_keep_a_moved_file() {
    for (options, ending, status) in [
        ("", "exit 3", 3),
        ("--output new", "exit 3", 3),
        ("--dry-run", "true", 0),
        ("--dry-run", "exit 3", 3),
        ("--dry-run", ": >mnt/b/k", 125),
    ] {
        let case = case();
        let report = move_in(&case, options, "only-copy", ending);
        assert_eq!(report.code(), Some(status), "{report}");
        assert_eq!(report.stderr.matches(".edits").count(), 1, "{report}");
        assert_saves(&case, &report, "only-copy");
        assert_eq!(case.value("b", "file"), None);
        case.sh_ok("[ \"$(echo *)\" = 'db mnt' ]; boltfs wipe db; not grep -r only-copy .");
    }
}

// Proves T1711.
#[test]
fn a_dry_run_in_the_background_keeps_its_files_unless_they_are_discarded() {
    let case = case();
    case.sh_ok("boltfs -n db mnt; echo dropped >mnt/b/file; boltfs umount --discard mnt");
    assert_eq!(count_edits(&case), 0);
    let report = case.sh_ok(
        "boltfs -n db mnt; echo dropped >mnt/b/other; boltfs discard mnt
         printf only-copy >mnt/b/file; sync mnt/b/file; test ! -e db.boltfs-journal; boltfs umount mnt",
    );
    assert_saves(&case, &report, "only-copy");
    case.sh_ok("not grep -r dropped .");
}

// Proves T1711.
#[test]
fn nothing_is_kept_without_written_content_or_undo_records() {
    let case = case();
    case.sh_ok(
        "not boltfs db mnt -- sh -c 'rm mnt/b/k; mkdir mnt/c; false'; boltfs -n db mnt -- rm mnt/b/k
         export BOLTFS_UNDO=0; write='echo hunter2 >mnt/b/new'
         not boltfs db mnt -- sh -c \"$write; false\"; boltfs -n db mnt -- sh -c \"$write\"
         test ! -e .local; not grep -r hunter2 .",
    );
}

// Proves T1711.
#[test]
fn a_failed_recovery_keeps_its_own_files_apart_from_the_recovered_ones() {
    let case = case();
    case.sh_ok("boltfs db mnt; printf earlier >mnt/b/earlier");
    case.kill();
    case.sh_ok("not boltfs --recover db mnt -- false");
    assert_eq!(count_edits(&case), 0);
    let report = move_in(&case, "--recover", "only-copy", "false");
    assert_saves(&case, &report, "only-copy");
    case.sh_ok("boltfs --recover db mnt -- ls mnt");
    assert_eq!(case.value("b", "earlier").as_deref(), Some("earlier"));
    assert_eq!(case.value("b", "file"), None);
}

#[test]
fn a_later_refusal_goes_to_the_records_and_its_hint_gets_it_back() {
    let case = case();
    move_in(&case, "", "first", ": >mnt/b/k");
    let refusal = move_in(&case, "", "second", ": >mnt/b/k");
    assert_eq!(count_edits(&case), 1);
    case.sh_ok("not boltfs status db 2>out; grep REFUSED out; grep '2 journals' out");
    case.sh_ok(refusal.advice("to get the edits back, mount again"));
    case.sh_ok("printf fixed >mnt/b/k; boltfs umount mnt; grep first db.boltfs-journal.refused");
    assert_eq!(case.value("b", "file").as_deref(), Some("second"));
}

// Proves T1712.
#[test]
fn equal_edits_replace_only_the_previous_journal_of_their_database() {
    let case = case();
    case.sh_ok(
        "cp db other; not boltfs other mnt -- sh -c 'printf one >f; mv f mnt/b/file; false'",
    );
    let first = move_in(&case, "", "one", "false");
    case.sh_ok("boltfs mkdir db later");
    move_in(&case, "", "one", "false");
    assert_eq!(count_edits(&case), 2);
    move_in(&case, "", "two", "false");
    assert_eq!(count_edits(&case), 3);
    assert_saves(&case, &first, "one");
    case.sh_ok("boltfs discard db");
    assert_eq!(count_edits(&case), 1);
}

// Proves T1712.
#[test]
fn the_report_names_each_journal_that_expires() {
    let case = case();
    for (content, deleting_run) in [
        ("one", "boltfs db mnt; mkdir mnt/new; boltfs umount mnt"),
        ("two", "not boltfs db mnt -- sh -c 'echo other >mnt/b/new; false'"),
    ] {
        move_in(&case, "", content, "false");
        let file = case.sh_ok(&format!("basename {EDITS}")).text();
        case.sh_ok(&format!(
            "touch -d '13 days ago' {EDITS}; boltfs mkdir db {content}
             touch -c -d '15 days ago' {EDITS}; boltfs rm -n db b/k; ls {EDITS}"
        ));
        let report = case.sh_ok(deleting_run);
        let is_named = |line: &str| line.starts_with("warning:") && line.contains(file.trim_end());
        assert!(report.stderr.lines().any(is_named), "{report}");
        case.sh_ok(&format!("test ! -e .local/state/boltfs/{file}"));
    }
}

// Proves T1712.
#[test]
fn a_journal_without_a_place_among_the_records_stays_next_to_the_database() {
    let case = case();
    case.sh_ok("touch .local");
    for (options, content) in [("", "failed"), ("--dry-run", "dry")] {
        let report = move_in(&case, options, content, "false");
        assert_saves(&case, &report, content);
    }
    case.sh_ok("grep failed db.boltfs-journal.refused-2; grep dry db.boltfs-journal.refused-3");
    case.sh_ok("[ $(stat -c %a db.boltfs-journal.refused-3) = 600 ]; boltfs rm db b/k");
}

// Proves T1713.
#[test]
fn the_last_line_frees_a_disk_that_the_command_has_filled_as_root() {
    needs_root!();
    case()
        .sh_in_namespace(
            r#"mkdir vol; mount -t tmpfs -o size=2M,mode=755 none vol; cp db vol; head -c 3M /dev/urandom >large
               fill_and_free() {
                   not boltfs vol/db mnt -- cp large mnt/b/ 2>out; not fallocate -l 1M vol/log
                   eval "$(tail -n 1 out | sed 's/.*: boltfs/boltfs/')"
                   fallocate -l 1M vol/log; rm vol/log
               }
               fill_and_free
               not 125 boltfs vol/db mnt -- sh -c 'echo only-copy >mnt/b/new; : >mnt/b/k' 2>out
               not grep 'boltfs discard' out
               fill_and_free; grep only-copy vol/db.boltfs-journal.refused"#,
        )
        .expect_success();
}

// Proves T1712.
#[test]
fn a_dry_run_leaves_room_for_the_real_run_as_root() {
    needs_root!();
    case()
        .sh_in_namespace(
            r#"mkdir vol; mount -t tmpfs -o size=20M,mode=755 none vol; cp db vol; head -c 7500000 /dev/urandom >large
               boltfs -n vol/db mnt -- cp large mnt/b/ 2>out
               grep "boltfs discard .*\.edits" out
               head -c 4M /dev/urandom >other; boltfs vol/db mnt -- sh -c 'cp other mnt/b; rm mnt/b/other; mkdir mnt/c'
               find vol -name '*.edits' | grep .
               boltfs vol/db mnt -- cp large mnt/b/; boltfs cat vol/db b/large | cmp - large"#,
        )
        .expect_success();
}

// Proves T1712.
#[test]
fn the_temporary_names_of_a_dry_run_do_not_keep_its_room_as_root() {
    needs_root!();
    case()
        .sh_in_namespace(
            r#"mkdir vol; mount -t tmpfs -o size=20M,mode=755 none vol; cp db vol; head -c 7500000 /dev/urandom >large
               job='new=$(mktemp -p mnt/b) && cat large >$new && mv $new mnt/b/large'
               boltfs -n vol/db mnt -- sh -c "$job"; find vol -name '*.edits' | grep .
               boltfs vol/db mnt -- sh -c "$job"; boltfs cat vol/db b/large | cmp - large"#,
        )
        .expect_success();
}

// Proves T1710.
#[test]
fn later_commands_tell_why_a_plain_unmount_was_refused_as_root() {
    needs_root!();
    // The file system of the test's directory need not have extended attributes.
    Case::rich()
        .sh_in_namespace(
            r#"truncate -s 4M image; /sbin/mkfs.ext4 -q -b 1024 -O ^has_journal image
               mkdir vol; mount -o loop image vol; cp db vol; db=vol/db
               refuse() {
                   boltfs $db mnt; touch mnt/b/{1..40}.éééééééééééééééé~; echo '{' >mnt/b/json
                   fusermount3 -u mnt; flock $db true
               }
               tells() { boltfs "$@" >/dev/null 2>out || true; grep -A1 REFUSED out | grep 'unsafe edits'; }
               boltfs $db mnt; echo '{' | tee mnt/b/json mnt/b/{1..300}~; fusermount3 -u mnt; tells status $db
               boltfs discard $db; refuse
               for command in "status $db" "ls $db" "check $db" "journal $db.boltfs-journal" \
                       "rm $db b/text" "wipe $db" "$db mnt -- true" "-r $db mnt -- true"; do
                   tells $command; grep -A2 REFUSED out | grep '^  b/'
               done
               not boltfs --recover $db mnt -- false; not tells ls $db; grep 'uncommitted edits' out

               boltfs discard $db; refuse; mv $db.boltfs-journal vol/away; boltfs mkdir $db later
               mv vol/away $db.boltfs-journal; tells $db mnt -- true
               not boltfs --recover-partial $db mnt -- false; not tells ls $db"#,
        )
        .expect_success();
}
