//! Starting a mount under adverse conditions. Success means a working mount, and a failure leaves
//! nothing behind.

use std::time::Duration;

use crate::common::case::{Case, assert_failed};
use crate::common::process::{needs_root, run, run_within};

/// Runs the bash command `line`, which mounts `db` under a resource limit. Returns true if it
/// succeeded, and asserts that the exit status matches the state of the mount.
#[track_caller]
fn try_mount(case: &Case, line: &str) -> bool {
    let output = run(case.command("bash").args(["-c", line]));
    if !output.is_success() {
        assert!(!output.stderr.is_empty(), "no error message: {output}");
        assert!(case.mount_entry().is_none(), "failed, but left a mount: {output}");
        return false;
    }
    assert!(case.mount_entry().is_some(), "succeeded, but nothing is mounted: {output}");
    let listed = run_within(Duration::from_secs(20), case.command("ls").arg("mnt"));
    assert_eq!(listed.text(), "b\n", "{output}{listed}");
    true
}

// Proves T27.
#[test]
#[ignore = "slow: scripts/test --all"]
fn under_a_memory_limit_a_mount_works_or_fails_cleanly() {
    let case = Case::new();
    let mut failed = 0;
    let mut mounted = 0;
    // Below the size of the program, which depends on the build, the kernel cannot load it.
    let is_too_small = |kilobytes: &u32| {
        let line = format!("ulimit -v {kilobytes}; exec boltfs --version");
        !run(case.command("bash").args(["-c", &line])).is_success()
    };
    for kilobytes in (30..300).step_by(10).map(|megabytes| megabytes << 10).skip_while(is_too_small)
    {
        // By default, glibc reserves a 64 MiB arena for each thread that finds room, so a race
        // decides whether the mount has enough memory. With one arena, the limit alone decides.
        for allocator in ["", "MALLOC_ARENA_MAX=1"] {
            let line = format!("ulimit -v {kilobytes}; {allocator} exec boltfs db mnt");
            if try_mount(&case, &line) {
                mounted += 1;
                case.sh_ok("fusermount3 -u mnt");
                case.await_end();
            } else {
                failed += 1;
            }
        }
    }
    assert!(failed > 0 && mounted > 0, "{failed} failed, {mounted} mounted");
}

// Proves T27.
#[test]
#[ignore = "slow: scripts/test --all"]
fn under_a_descriptor_limit_a_mount_works_or_fails_cleanly() {
    let case = Case::new();
    let mut failed = 0;
    let mut mounted = 0;
    for files in 6..40 {
        if mounted == 8 {
            break;
        }
        let line = format!("ulimit -n {files}; exec boltfs db mnt");
        if !try_mount(&case, &line) {
            case.sh_ok(r#"not grep " $PWD/mnt " /proc/self/mountinfo"#);
            failed += 1;
            continue;
        }
        mounted += 1;
        // The journal needs a descriptor, and so does each connected command.
        let lines = format!(
            "printf {files} > mnt/b/k
             boltfs status mnt > /dev/null
             boltfs commit mnt
             printf {files}. > mnt/b/k
             boltfs umount mnt"
        );
        case.sh_ok(&lines);
        assert_eq!(case.value("b", "k"), Some(format!("{files}.")));
    }
    assert!(failed > 0 && mounted == 8, "{failed} failed, {mounted} mounted");
}

// Proves T27.
#[test]
#[ignore = "slow: scripts/test --all"]
fn under_a_thread_limit_a_mount_works_or_fails_cleanly_as_root() {
    needs_root!();
    let case = Case::new();
    // `games` has a user name, which fusermount3 needs, and no other processes.
    case.sh_ok(
        r#"
        chmod 755 .
        cp "$(command -v boltfs)" boltfs
        mkdir -p own/mnt
        mv db own/db
        chown -R games own
    "#,
    );
    let user = "setpriv --reuid games --regid games --clear-groups";
    let mut failed = 0;
    let mut mounted = 0;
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
            assert!(!output.stderr.is_empty(), "no error message: {output}");
            let has_timed_out = output.stderr.contains("not all FUSE threads");
            assert!(!has_timed_out, "{output}");
            continue;
        }
        mounted += 1;
        let lines = format!(
            "{user} timeout 20 ls own/mnt; {user} fusermount3 -u own/mnt; flock own/db true"
        );
        assert_eq!(case.sh_ok(&lines).text(), "b\n");
    }
    assert!(failed > 0 && mounted > 0, "{failed} failed, {mounted} mounted");
}

// Proves T27.
#[test]
fn a_link_in_place_of_the_mount_point_is_refused_as_root() {
    needs_root!();
    let case = Case::new();
    // strace delays mount(2) while the directory is swapped.
    let output = case.sh_ok(
        "
            mkdir victim own own/mnt
            echo important > victim/file
            delay='-e trace=mount -e inject=mount:delay_enter=3000000'
            (timeout 60 strace -f -o calls $delay boltfs db own/mnt || echo status $?) > msgs 2>&1 &
            until grep -qs 'mount(' calls; do
                kill -0 $!
                sleep 0.02
            done
            mv own/mnt own/moved
            ln -s ../victim own/mnt
            wait
            cat msgs victim/file
        ",
    );
    let text = output.text();
    assert!(text.contains("something else was put in the place of "), "{output}");
    assert!(text.ends_with("status 1\nimportant\n"), "{output}");
    let table = crate::common::mount::mount_table();
    let here = case.dir().to_str().unwrap();
    assert!(!table.contains(here), "{table}");
}

// Proves T27.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_new_database_is_locked_until_it_is_mounted() {
    let case = Case::new();
    // strace delays the check of the missing mount point until long after the file is created.
    let output = case.sh_ok(
        "
            delay='-e trace=readlink,readlinkat -e inject=readlink,readlinkat:delay_enter=400000'
            (
                timeout 60 strace -f -o calls $delay boltfs --create new none || echo status $?
            ) > msgs 2>&1 &
            until [ -s new ]; do
                kill -0 $!
                sleep 0.01
            done
            boltfs new mnt 2> second || echo second $?
            wait
            cat msgs second
        ",
    );
    let text = output.text();
    assert!(text.starts_with("second 1\n"), "{output}");
    assert!(text.contains("the mount point none does not exist"), "{output}");
    assert!(text.contains("new is in use by boltfs (pid "), "{output}");
    assert!(!case.join("new").exists(), "{output}");
    assert_failed(&case.boltfs(&["new", "mnt"]), 1, "new does not exist");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_warning_for_the_next_command_misses_the_output_of_the_mount_as_root() {
    needs_root!();
    // The first lookup of `.etcd` warns of encrypted objects. The delay holds back each redirection.
    Case::cluster().sh_ok(
        "strace -f -o trace -e trace=/^dup -e inject=/^dup:delay_enter=300ms sh -c \
             'boltfs db mnt; ls mnt/.etcd; boltfs umount mnt' 2>messages
         grep 'nothing to commit' messages
         not grep Secrets messages",
    );
}
