//! `boltfs DB -- COMMAND` on a system that cannot mount.

use std::fs;

use crate::common::case::{Case, assert_failed};
use crate::common::process::{Output, as_ordinary_user, is_root};

/// Defines `no_mount COMMAND`, which runs a command without the privilege to mount, as in a
/// container.
const NO_MOUNT: &str = r#"no_mount() {
    if [ $(id -u) = 0 ]; then
        setpriv --bounding-set=-sys_admin --inh-caps=-sys_admin "$@"
    else
        setpriv --no-new-privs "$@"
    fi
}"#;

/// Runs `boltfs OPTIONS db -- COMMAND` without the privilege to mount. `command` runs among the
/// plain files, which boltfs creates below `tmp`.
fn run_unmounted(case: &Case, options: &str, command: &str) -> Output {
    case.sh(&format!(
        "{NO_MOUNT}
         mkdir -p tmp
         export TMPDIR=$PWD/tmp
         no_mount boltfs {options} db -- sh -c 'cd $BOLTFS_MOUNT; {command}'"
    ))
}

/// Returns the number of temporary directories that boltfs has left behind.
fn count_leftovers(case: &Case) -> usize {
    fs::read_dir(case.join("tmp")).unwrap().count()
}

// Proves U6.
#[test]
fn a_failed_command_a_dry_run_and_a_reader_change_nothing() {
    let case = Case::rich();
    let before = fs::read(case.db()).unwrap();
    let failed = run_unmounted(&case, "", "cat b/text; rm b/line; exit 3");
    assert_eq!(failed.text(), "some text");
    assert_failed(&failed, 3, "nothing can be mounted here");
    assert_failed(&failed, 3, "discarded the command's edits");

    run_unmounted(&case, "--dry-run", "rm b/text").expect_success();
    run_unmounted(&case, "-r", "cat b/text").expect_success();
    assert_eq!(count_leftovers(&case), 0);
    assert!(fs::read(case.db()).unwrap() == before);
}

// Proves T1714.
#[test]
fn a_failed_command_and_a_dry_run_keep_the_files_that_were_moved_in() {
    let moved = "mv $OLDPWD/inbox/* b; mkdir new; echo hex >new/0x00ff; mv b/top .";
    for (options, command, status) in
        [("", format!("{moved}; exit 3"), 3), ("--dry-run", format!("{moved}; mv top b"), 0)]
    {
        let case = Case::rich().with_undo_records();
        let run = || {
            case.sh_ok("mkdir -p inbox; seq 300000 >inbox/large; echo top >inbox/top");
            if status != 0 {
                case.sh_ok("echo invalid >'inbox/50% off'");
            }
            run_unmounted(&case, options, &command)
        };
        run();
        let output = run();
        assert_eq!(output.code(), Some(status), "{output}");
        assert_eq!(count_leftovers(&case), 0);
        case.sh_ok(output.advice("to get them back"));
        case.sh_ok(&format!(
            "seq 300000 | cmp - DIR/b/large; grep hex DIR/new/0x00ff; test ! -e DIR/b/text
             if (({status})); then grep top DIR/top; grep invalid DIR/b/50*; else grep top DIR/b/top; fi
             [ $(ls .local/state/boltfs | wc -l) = 1 ]; boltfs wipe db; rmdir .local/state/boltfs"
        ));
    }
}

// Proves T1714.
#[test]
fn a_failed_command_leaves_nothing_without_written_files_or_undo_records() {
    let case = Case::rich().with_undo_records();
    run_unmounted(&case, "", "rm b/text; exit 3").expect_failure();
    case.sh_ok("test ! -e .local");
    let case = Case::rich();
    run_unmounted(&case, "", "echo hunter2 >b/text; exit 3").expect_failure();
    case.sh_ok("not grep -r hunter2 .");
}

#[test]
fn a_command_does_not_empty_a_database() {
    let case = Case::new();
    case.sh_ok("boltfs mkdir db c");
    let before = case.content();
    let refused = run_unmounted(&case, "", r#"rm -r "./$unset"*"#);
    assert_failed(&refused, 125, "everything was deleted");
    before.assert_same(&case.content(), "after the refusal");

    run_unmounted(&case, "--no-strict", "rm -r ./*").expect_success();
    assert!(case.content().nodes.is_empty());
}

// Proves T29.
#[test]
fn a_terminal_is_asked_about_the_edits_of_a_failed_command() {
    for (edit, typed, is_committed, kept) in [
        ("rm b/k", r"c\n", true, 0),
        ("rm b/k", r"d\n", false, 0),
        ("rm b/k", r"k\n", false, 1),
        ("rm b/k", r"\003", false, 1), // Ctrl-C
        ("cat b/k", "", false, 0),
        ("touch .notes", "", false, 1),
    ] {
        let case = Case::new();
        let output = case.sh(&format!(
            r#"{NO_MOUNT}
            mkdir tmp
            export TMPDIR=$PWD/tmp
            command='cd $BOLTFS_MOUNT; {edit}; exit 3'
            mkfifo keyboard
            exec 3<> keyboard
            set -m # Otherwise a background job ignores Ctrl-C.
            no_mount script -qfec "exec boltfs db -- sh -c '$command'" screen <&3 &
            until grep -qsF 'later [k]?' screen || ! kill -0 $!; do sleep 0.05; done
            printf '{typed}' >&3
            wait $!"#
        ));
        assert_eq!(output.code(), Some(3), "{output}");
        assert_eq!(output.text().contains("deleted b/k"), !typed.is_empty(), "{output}");
        assert_eq!(case.value("b", "k").is_none(), is_committed, "{output}");
        assert_eq!(count_leftovers(&case), kept, "{output}");
    }
}

// Proves U6.
#[test]
fn a_command_works_on_plain_files() {
    let case = Case::rich();
    let before = fs::read(case.db()).unwrap();
    let edits = "sed -i s/some/more/ b/text; rm b/line";
    let output = run_unmounted(&case, "--backup old", edits).expect_success();
    assert!(output.stderr.contains("committed transaction 3"), "{output}");
    assert_eq!(count_leftovers(&case), 0);
    assert_eq!(case.value("b", "text").as_deref(), Some("more text"));
    assert!(fs::read(case.join("old")).unwrap() == before);
}

// Proves U6.
#[test]
fn edits_that_cannot_be_committed_are_kept() {
    let case = Case::rich();
    let output = run_unmounted(&case, "", "echo x > top");
    assert_failed(&output, 125, "can hold only buckets");
    case.sh_ok(&format!("mv tmp/*/db/top tmp/*/db/b; {}", output.advice("to commit them")));
    assert_eq!(case.value("b", "top").as_deref(), Some("x\n"));
    case.sh_ok(output.advice("to drop them"));
    assert_eq!(count_leftovers(&case), 0);
}

// Proves U6.
#[test]
fn an_ignored_file_is_kept() {
    let case = Case::rich();
    run_unmounted(&case, "", "echo x > .notes").expect_success();
    case.sh_ok("cat tmp/*/db/.notes");
}

// Proves U6.
#[test]
fn edits_of_a_read_only_copy_are_not_dropped_silently() {
    let case = Case::rich();
    let before = fs::read(case.db()).unwrap();
    // Root can write to any file. Other users get EACCES.
    let output = run_unmounted(&case, "-r", "printf 9 > b/text");
    if is_root() {
        assert_failed(&output, 125, "DROPPED");
    } else {
        assert_failed(&output, 2, "Permission denied");
    }
    let as_user = as_ordinary_user();
    let output = case.sh(&format!(
        r#"chmod 755 .
           cp "$boltfs" .
           chmod 644 db
           chmod 777 tmp
           export TMPDIR=$PWD/tmp
           unprivileged='{as_user} setpriv --no-new-privs'
           for edit in 'printf 9 > b/text' 'rm b/text' 'mkdir b/new' 'echo > top'; do
               not $unprivileged ./boltfs -r db -- bash -c "cd \$BOLTFS_MOUNT; $edit"
           done"#
    ));
    let output = output.expect_success();
    assert_eq!(count_leftovers(&case), 0);
    assert_eq!(output.stderr.matches("Permission denied").count(), 4, "{output}");
    assert!(fs::read(case.db()).unwrap() == before);
}

#[test]
fn a_failed_mount_suggests_export_and_apply() {
    let case = Case::rich();
    let output = case.sh(&format!("{NO_MOUNT}; no_mount boltfs db mnt"));
    assert_failed(&output, 1, "`export` and `apply`");
}

/// Otherwise the content of the database would stay in the temporary directory forever.
// Proves U6.
#[test]
fn files_of_a_killed_command_are_removed_or_reported() {
    let case = Case::rich();
    assert_eq!(run_unmounted(&case, "", "cat b/text; kill -9 $PPID").code(), Some(128 + 9));
    assert_eq!(count_leftovers(&case), 1);
    run_unmounted(&case, "", "true").expect_success();
    assert_eq!(count_leftovers(&case), 0);

    assert_eq!(
        run_unmounted(&case, "", "printf kept > b/text; kill -9 $PPID").code(),
        Some(128 + 9)
    );
    assert_eq!(count_leftovers(&case), 1);
    let output = run_unmounted(&case, "", "true").expect_success();
    assert_eq!(count_leftovers(&case), 1);
    assert!(output.stderr.contains("left its edits"), "{output}");
    case.sh_ok("boltfs apply tmp/*/db");
    assert_eq!(case.value("b", "text").as_deref(), Some("kept"));
}

#[cfg(feature = "mount")]
#[test]
fn a_temporary_directory_without_locks_is_refused() {
    let case = Case::rich();
    // The attempt to mount comes first, and takes two locks.
    let output = case.sh(&format!(
        "{NO_MOUNT}
         mkdir tmp
         export TMPDIR=$PWD/tmp
         no_mount strace -o trace -e inject=flock:error=ENOLCK:when=3+ boltfs db -- true"
    ));
    assert_failed(&output, 125, "TMPDIR=");
    assert_eq!(count_leftovers(&case), 0);
}

// Proves U6.
#[test]
fn the_files_are_at_the_given_mount_point() {
    let case = Case::rich();
    let as_user = as_ordinary_user();
    case.sh_ok(&format!(
        r#"{NO_MOUNT}
           chmod 751 mnt
           echo 'rm -f mnt/b/line; printf new >"$BOLTFS_MOUNT"/b/text' >script
           no_mount boltfs db mnt -- sh script
           test "$(stat -c %a mnt; ls -A mnt)" = 751
           cp "$boltfs" .
           chown -R $({as_user} id -u) .
           {as_user} setpriv --no-new-privs ./boltfs -r db mnt -- grep new mnt/b/text
           test "$(stat -c %a mnt; ls -A mnt)" = 751"#
    ));
    assert_eq!(case.value("b", "line"), None);
    assert_eq!(case.value("b", "text").as_deref(), Some("new"));
}

// Proves U6.
#[test]
fn the_command_does_not_run_if_the_mount_point_has_other_files() {
    Case::rich().sh_ok(&format!(
        "{NO_MOUNT}
         touch mnt/mine
         not 125 no_mount boltfs db mnt -- touch ran
         not test -e ran
         no_mount boltfs --force db mnt -- sh -c 'cp $BOLTFS_MOUNT/b/text ran' 2>warning
         grep 'some text' ran
         grep 'not in mnt' warning
         test $(ls -A mnt) = mine"
    ));
}

// Proves U6.
#[test]
fn kept_edits_are_committed_to_the_output() {
    let case = Case::rich();
    let before = fs::read(case.join("db")).unwrap();
    let output = run_unmounted(&case, "--output copy", "echo x > top");
    assert_failed(&output, 125, "can hold only buckets");
    case.sh_ok(&format!("mv tmp/*/db/top tmp/*/db/b; {}", output.advice("to commit them")));
    assert!(fs::read(case.join("db")).unwrap() == before);
    case.sh_ok("test $(boltfs cat copy b/top) = x");
}

// Proves U6.
#[test]
fn a_hangup_keeps_the_files_even_if_the_command_succeeds() {
    let case = Case::rich();
    let output = case.sh(&format!(
        r#"{NO_MOUNT}
           no_mount boltfs db mnt -- sh -c 'trap "exit 0" HUP; printf half >"$BOLTFS_MOUNT"/b/text
               kill -HUP $PPID; while :; do sleep 0.02; done'"#
    ));
    assert_failed(&output, 125, "cut off");
    assert_eq!(case.value("b", "text").as_deref(), Some("some text"));
    assert_failed(&case.sh(&format!("{NO_MOUNT}; no_mount boltfs db mnt -- true")), 125, "earlier");
    case.sh_ok(output.advice("to commit them"));
    assert_eq!(case.value("b", "text").as_deref(), Some("half"));
    case.sh_ok(&format!("{}; rmdir mnt", output.advice("to drop them")));
}

#[test]
fn the_steps_for_encrypted_objects_commit_an_edit() {
    let case = Case::cluster();
    let keys = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/encryption.yaml");
    fs::copy(keys, case.join("keys")).unwrap();
    let refused = run_unmounted(&case, "--etcd --encryption-config keys", "true");
    case.sh_ok(refused.advice("export them yourself"));
    case.sh_ok("rm DIR/registry/configmaps/shop/app");
    case.sh_ok(refused.advice("what you have edited"));
    case.sh_ok("not boltfs etcd get db cm/app -n shop; boltfs etcd get db ns/shop");
}
