//! A mount that says it is there is there; one that cannot be leaves nothing behind.

use std::time::Duration;

use crate::common::case::{Case, assert_failed};
use crate::common::process::{Output, needs_root, run, run_within};

/// Runs `boltfs db mnt` under a limit, as a line of bash, and returns whether it is mounted. Fails
/// the test unless that is what was said, and true.
#[track_caller]
fn is_honest(case: &Case, line: &str) -> bool {
    let output = run(case.command("bash").args(["-c", line]));
    let Some(0) = output.code() else {
        assert!(!output.stderr.is_empty(), "not a word: {output}");
        assert!(
            case.mount_entry().is_none(),
            "it failed, and is mounted: {output}"
        );
        return false;
    };
    assert!(case.mount_entry().is_some(), "it is not mounted: {output}");
    let listed = run_within(Duration::from_secs(20), case.command("ls").arg("mnt"));
    assert_eq!(listed.text(), "b\n", "{output}{listed}");
    true
}

// Proves T27.
#[test]
fn with_little_memory_a_mount_is_there_or_fails() {
    let case = Case::new();
    let (mut failed, mut mounted) = (0, 0);
    for megabytes in (20..300).step_by(10) {
        let kilobytes = megabytes << 10;
        let line = format!("ulimit -v {kilobytes}; exec boltfs db mnt");
        match is_honest(&case, &line) {
            true => {
                mounted += 1;
                case.sh("fusermount3 -u mnt").expect_success();
                case.await_end();
            }
            false => failed += 1,
        }
    }
    assert!(
        failed > 0 && mounted > 0,
        "{failed} failed, {mounted} mounted"
    );
}

// Proves T27.
#[test]
fn with_few_open_files_a_mount_can_be_unmounted_or_fails() {
    let case = Case::new();
    let (mut failed, mut mounted) = (0, 0);
    for files in 6..40 {
        if mounted == 8 {
            break;
        }
        let line = format!("ulimit -n {files}; exec boltfs db mnt");
        if !is_honest(&case, &line) {
            case.sh("not grep \" $PWD/mnt \" /proc/self/mountinfo")
                .expect_success();
            failed += 1;
            continue;
        }
        mounted += 1;
        // The journal takes one of them, and so does each command that is waited for.
        let lines = format!(
            "printf {files} > mnt/b/k; boltfs status mnt > /dev/null; boltfs commit mnt
             printf {files}. > mnt/b/k; boltfs umount mnt"
        );
        case.sh(&lines).expect_success();
        assert_eq!(case.value("b", "k"), Some(format!("{files}.")));
    }
    assert!(
        failed > 0 && mounted == 8,
        "{failed} failed, {mounted} mounted"
    );
}

// Proves T27.
#[test]
fn with_few_threads_a_mount_is_there_or_fails_as_root() {
    needs_root!();
    let case = Case::new();
    // A user whom fusermount3 knows, and who has no other process.
    case.sh(
        "chmod 755 .; cp \"$(command -v boltfs)\" boltfs; mkdir -p own/mnt; mv db own/db; \
         chown -R games own",
    )
    .expect_success();
    let user = "setpriv --reuid games --regid games --clear-groups";
    let (mut failed, mut mounted) = (0, 0);
    for threads in 1..100 {
        if mounted == 3 {
            break;
        }
        let line = format!("exec {user} prlimit --nproc={threads} ./boltfs own/db own/mnt");
        let output = run(case.command("bash").args(["-c", &line]));
        let is_mounted = case.mount_entry_of("own/mnt").is_some();
        assert_eq!(output.is_success(), is_mounted, "{threads}: {output}");
        if !is_mounted {
            failed += 1;
            assert!(!output.stderr.is_empty(), "not a word: {output}");
            continue;
        }
        mounted += 1;
        let lines = format!(
            "{user} timeout 20 ls own/mnt; {user} fusermount3 -u own/mnt; flock own/db true"
        );
        assert_eq!(case.sh(&lines).expect_success().text(), "b\n");
    }
    assert!(
        failed > 0 && mounted > 0,
        "{failed} failed, {mounted} mounted"
    );
}

// Proves T27.
#[test]
fn a_link_in_place_of_the_mount_point_is_refused_as_root() {
    needs_root!();
    let case = Case::new();
    // strace keeps mount(2) from beginning while the directory is swapped.
    let output = case.sh("mkdir victim own own/mnt; echo important > victim/file
         (timeout 60 strace -f -o calls -e trace=mount -e inject=mount:delay_enter=3000000 boltfs \
                          db own/mnt \\
            || echo status $?) > said 2>&1 &
         for n in $(seq 300); do grep -q 'mount(' calls && break; sleep 0.02; done
         mv own/mnt own/moved; ln -s ../victim own/mnt; wait; cat said victim/file");
    let output: Output = output.expect_success();
    let text = output.text();
    assert!(
        text.contains("something else was put in the place of "),
        "{output}"
    );
    assert!(text.ends_with("status 1\nimportant\n"), "{output}");
    let table = crate::common::mount::mount_table();
    let here = case.dir().to_str().unwrap();
    assert!(!table.contains(here), "{table}");
}

// Proves T28.
#[test]
fn a_new_database_is_locked_until_it_is_mounted() {
    let case = Case::new();
    // The mount point is looked at, and found missing, long after the file was made.
    let output = case.sh(
        "(timeout 60 strace -f -o calls -e trace=readlink,readlinkat -e \
         inject=readlink,readlinkat:delay_enter=400000 \\
            boltfs --create new none || echo status $?) > said 2>&1 &
         for n in $(seq 500); do [ -s new ] && break; sleep 0.01; done; [ -s new ]
         boltfs new mnt 2> second || echo second $?; wait; cat said second",
    );
    let output = output.expect_success();
    let text = output.text();
    assert!(text.starts_with("second 1\n"), "{output}");
    assert!(
        text.contains("the mount point none does not exist"),
        "{output}"
    );
    assert!(text.contains("new is in use by boltfs (pid "), "{output}");
    assert!(!case.join("new").exists(), "{output}");
    assert_failed(&case.boltfs(&["new", "mnt"]), 1, "new does not exist");
}
