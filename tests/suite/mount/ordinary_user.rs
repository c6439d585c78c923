//! Mounts by users other than root, through `fusermount3` or `mount`.

use std::fs;

use crate::common::case::Case;
use crate::common::process::{Output, needs_root};

/// Makes /dev/fuse accessible to everyone in a mount namespace, as on an ordinary system. The
/// device gets a tmpfs of its own, because /tmp may be mounted with `nodev`.
pub const FUSE_FOR_EVERYONE: &str = "
mkdir devices
mount -t tmpfs none devices
mknod -m 666 devices/fuse c 10 229
mount --bind devices/fuse /dev/fuse
";

/// Defines `user COMMAND`, which runs a command as the owner of the directory `user`, with `db` and
/// `mnt` in it. A background job uses `$user COMMAND`, so that `$!` is the PID of the command and
/// not of a subshell.
const WITH_USER: &str = r#"
cp "$(command -v boltfs)" .
mkdir user user/mnt
mv db user/db
chmod 755 .
chown -R 65534:65534 user
user="setpriv --reuid=65534 --regid=65534 --clear-groups"
user() { $user "$@"; }
"#;

#[track_caller]
fn run_with_user(case: &Case, lines: &str) -> Output {
    run_with_fuse(case, &[WITH_USER, lines].concat())
}

#[track_caller]
fn run_with_fuse(case: &Case, lines: &str) -> Output {
    case.sh_in_namespace(&[FUSE_FOR_EVERYONE, lines].concat()).expect_success()
}

/// Defines `kill_and_recover [RUNNER...]`, which leaves a killed daemon stuck in the kernel, and
/// frees the database. Another mount of the same user must not be affected.
const KILL_AND_RECOVER: &str = r#"
kill_and_recover() {
    seq 100 | sed 's,.*,{"path":"d/k&"\,"text":"v"},' | "$@" ./boltfs load user/db
    "$@" mkdir user/other
    "$@" ./boltfs --create user/other.db user/other
    "$@" ./boltfs user/db user/mnt
    trap 'umount -cf $PWD/user/mnt $PWD/user/other || true' EXIT
    timeout 90 python3 kill_during_prefetch.py user/mnt "$@"
    not flock -n user/db true
    not timeout 60 "$@" ./boltfs commit user/mnt 2>message
    grep -q 'has died' message
    not timeout 60 "$@" ./boltfs umount user/mnt
    flock -n user/db true

    "$@" ./boltfs user/db user/mnt
    "$@" rm user/mnt/b/k
    timeout 90 python3 kill_during_prefetch.py user/mnt "$@"
    timeout 60 "$@" ./boltfs --recover user/db user/mnt -- test ! -e user/mnt/b/k
    "$@" ./boltfs umount user/other
}
"#;

#[test]
fn umount_frees_the_database_of_a_stuck_daemon_as_root() {
    needs_root!();
    for lines in [
        "mount -t tmpfs none /sys/fs/fuse; chown -R 0:0 user; kill_and_recover",
        "mountpoint -q /sys/fs/fuse/connections || mount -t fusectl none /sys/fs/fuse/connections
         kill_and_recover $user",
    ] {
        let case = Case::new();
        let script = include_str!("ordinary_user/kill_during_prefetch.py");
        fs::write(case.join("kill_during_prefetch.py"), script).unwrap();
        run_with_user(&case, &[KILL_AND_RECOVER, lines].concat());
    }
}

#[test]
fn a_user_who_cannot_abort_the_mount_gets_no_prefetching_as_root() {
    needs_root!();
    let output = run_with_user(
        &Case::new(),
        "mount -t tmpfs none /sys/fs/fuse
         user ./boltfs -r user/db user/mnt -- ./boltfs status user/mnt",
    );
    assert!(output.text().contains("fusectl"), "{output}");
}

/// All unmapped users of a user namespace have the same ID there. Such a daemon must not be
/// reported as an impostor.
#[test]
fn a_daemon_outside_the_user_namespace_is_recognised_as_root() {
    needs_root!();
    let case = Case::new();
    let output = case.sh_ok(
        r#"
            cp "$boltfs" boltfs
            chmod 755 . boltfs
            ./boltfs db mnt
            nobody="setpriv --reuid=nobody --regid=nogroup --clear-groups"
            not 2 $nobody unshare --user --map-root-user ./boltfs diff $PWD/mnt
            ./boltfs umount --discard mnt 2> /dev/null
        "#,
    );
    let expected = "outside this namespace";
    assert!(output.stderr.contains(expected), "{output}");
}

/// `fusermount3` needs a user name.
#[test]
fn a_user_without_a_name_gets_a_reason_as_root() {
    needs_root!();
    let case = Case::new();
    let output = run_with_fuse(
        &case,
        r#"
        cp "$boltfs" boltfs
        chmod 755 . boltfs
        chown -R 4321 .
        not setpriv --reuid=4321 --regid=4321 --clear-groups ./boltfs db mnt
        "#,
    );
    let stderr = output.stderr;
    assert!(stderr.contains("4321 is not in /etc/passwd"), "{stderr}");
    assert_eq!(stderr.matches("boltfs: ").count(), 1, "{stderr}");
}

/// A copy of `fusermount3` is not set-user-ID root, and so cannot mount.
#[test]
fn a_fusermount3_that_is_not_setuid_is_reported_as_root() {
    needs_root!();
    let case = Case::new();
    let output = run_with_fuse(
        &case,
        r#"
        cp "$boltfs" "$(command -v fusermount3)" .
        chmod 755 . boltfs fusermount3
        chown -R nobody db mnt
        not setpriv --reuid=nobody --regid=nogroup --clear-groups \
            env "PATH=$PWD:$PATH" boltfs db mnt
        "#,
    );
    let expected = "chmod u+s \"$(command -v fusermount3)\"";
    assert!(output.stderr.contains(expected), "{output}");
}

#[test]
fn an_ordinary_user_mounts_through_fusermount3_as_root() {
    needs_root!();
    let case = Case::new();
    let output = run_with_user(
        &case,
        r#"
        user ./boltfs user/db user/mnt
        grep -o "fuse.boltfs $PWD.*" /proc/self/mountinfo
        user cat user/mnt/b/k
        echo
        not 2 ls user/mnt/b 2> /dev/null

        # A busy mount is not unmounted.
        $user sh -c 'cd user/mnt; exec sleep 600' &
        sleeper=$!
        until [ "$(readlink /proc/$sleeper/cwd)" = "$PWD/user/mnt" ]; do
            sleep 0.05
        done
        not user ./boltfs umount user/mnt 2> busy
        grep -o "has its working directory in it" busy
        kill $sleeper
        wait $sleeper || true
        user ./boltfs umount user/mnt 2>&1

        # A signal unmounts.
        $user ./boltfs -f user/db user/mnt &
        front=$!
        until grep -q "fuse.boltfs $PWD" /proc/self/mountinfo; do sleep 0.05; done
        kill -TERM $front
        wait $front
        not grep "fuse.boltfs $PWD" /proc/self/mountinfo

        # Root can unmount the user's mount.
        user ./boltfs user/db user/mnt
        ./boltfs umount user/mnt 2>&1
        "#,
    );
    let db = case.join("user/db");
    let db = db.display();
    let text = output.text();
    let mut lines = text.lines();
    let expected = format!("fuse.boltfs {db} rw,user_id=65534,group_id=65534,default_permissions");
    assert_eq!(lines.next(), Some(expected.as_str()), "{output}");
    assert_eq!(lines.next(), Some("value"), "{output}");
    assert_eq!(lines.next(), Some("has its working directory in it"), "{output}");
    let nothing_to_commit = format!("boltfs: nothing to commit, {db} is unchanged");
    assert_eq!(lines.next(), Some(nothing_to_commit.as_str()), "{output}");
    assert_eq!(lines.next(), Some(nothing_to_commit.as_str()), "{output}");
    assert_eq!(lines.next(), None, "{output}");
}

#[test]
fn an_ordinary_user_is_told_which_permission_is_missing_as_root() {
    needs_root!();
    let case = Case::new();
    let output = run_with_user(
        &case,
        "
        not user ./boltfs -o allow_other user/db user/mnt 2>&1
        chmod 600 devices/fuse
        not user ./boltfs user/db user/mnt 2>&1
        chown 0 user/db
        chmod 644 user/db
        not user ./boltfs user/db user/mnt 2>&1
        chmod 600 user/db
        not user ./boltfs user/db user/mnt 2>&1
        ",
    );
    let text = output.text();
    let errors: Vec<_> = text.split("boltfs: error: ").skip(1).collect();
    let expected: [&[&str]; 4] = [
        &["`user_allow_other` to /etc/fuse.conf"],
        &["chmod 666 /dev/fuse"],
        &["cannot be written: Permission denied", "write access", "--output FILE", "boltfs -r "],
        &["cannot be opened: permission denied"],
    ];
    assert_eq!(errors.len(), expected.len(), "{output}");
    for (error, parts) in errors.iter().zip(expected) {
        assert!(parts.iter().all(|part| error.contains(part)), "{parts:?} {output}");
    }
}

/// A user unmounts through `fusermount3`, which continues if `boltfs umount` is killed. The edits
/// must then stay in the journal.
// Proves T69.
#[test]
fn a_killed_discard_of_a_user_drops_nothing_as_root() {
    needs_root!();
    let case = Case::new();
    let before = fs::read(case.db()).unwrap();
    let slow_fusermount3 = format!(
        r#"#!/bin/bash
        if [ "$1" = -u ]; then
            touch {dir}/begun
            until [ -e {dir}/go ]; do sleep 0.05; done
        fi
        exec /bin/fusermount3 "$@""#,
        dir = case.join("user").display()
    );
    fs::write(case.join("slow-fusermount3"), slow_fusermount3).unwrap();
    run_with_user(
        &case,
        r#"
        mkdir slow
        mv slow-fusermount3 slow/fusermount3
        chmod 755 slow slow/fusermount3
        PATH="$PWD/slow:$PATH" $user ./boltfs user/db user/mnt
        $user sh -c 'echo new > user/mnt/b/k'
        $user ./boltfs umount --discard user/mnt &
        umount=$!
        until [ -e user/begun ]; do sleep 0.05; done
        kill -9 $umount
        wait $umount || true
        touch user/go
        while grep -q "fuse.boltfs $PWD/user/db " /proc/self/mountinfo; do
            sleep 0.05
        done
        flock user/db true
        cp user/db db
        ls user/db.boltfs-journal
        "#,
    );
    assert!(fs::read(case.db()).unwrap() == before);
}

// Proves A1.
#[test]
fn a_reader_of_the_database_can_edit_a_copy_as_root() {
    needs_root!();
    let case = Case::new();
    let output = run_with_user(
        &case,
        r#"
        chown 0:0 user/db
        chmod 444 user/db
        for option in "--output user/out" --dry-run; do
            user ./boltfs $option user/db user/mnt
            user stat -c '%u %g %a' user/mnt/b user/mnt/b/k
            user sh -c 'cd user/mnt; echo new > b/k; mkdir c; echo x > c/x; mv b/k c'
            user ./boltfs umount user/mnt 2>&1
        done
        stat -c 'output: %u %a' user/out
        user ./boltfs -r user/out user/mnt
        echo "value: $(user cat user/mnt/c/k)"
        user ./boltfs umount user/mnt
        user ./boltfs --dry-run -o umask=277 user/db user/mnt
        user stat -c 'with umask: %u %a' user/mnt/b/k
        not 2 user sh -c 'echo new > user/mnt/b/k' 2> /dev/null
        user ./boltfs umount user/mnt
        "#,
    );
    let text = output.text();
    let shown = "65534 0 755\n65534 0 644\n";
    assert_eq!(text.matches(shown).count(), 2, "{output}");
    assert!(text.contains("\nboltfs: committed transaction "), "{output}");
    assert!(text.contains("\nboltfs: dry run: would commit "), "{output}");
    // The user cannot give the copy the group of the database.
    let last_lines = "\noutput: 65534 404\nvalue: new\nwith umask: 65534 400\n";
    assert!(text.ends_with(last_lines), "{output}");
}

#[test]
fn mount_8_mounts_through_its_helper_as_root() {
    needs_root!();
    let case = Case::new();
    // mount(8) has its own search path.
    let output = case
        .sh_in_namespace(
            r#"
            boltfs=$(command -v boltfs)
            mount -t tmpfs none /usr/local/bin
            cp "$boltfs" /usr/local/bin
            mount -t fuse.boltfs -o ro,allow_other,nofail,x-anything db mnt
            grep -o "[^ ]* - fuse.boltfs $PWD.*" /proc/self/mountinfo
            cat mnt/b/k
            umount mnt
            flock db true
            not mount -t fuse.boltfs none mnt 2>&1
            "#,
        )
        .expect_success();
    let expected = format!(
        "- fuse.boltfs {} ro,user_id=0,group_id=0,default_permissions,allow_other\nvalue",
        case.db().display()
    );
    assert!(output.text().contains(&expected), "{output}");
    assert!(output.text().contains("none does not exist\n"), "{output}");
    assert!(case.mount_entry().is_none() && !case.is_locked());
}

// Proves A1.
#[test]
fn the_file_mode_restricts_other_users_as_root() {
    needs_root!();
    let case = Case::new();
    let output = case
        .sh_in_namespace(
            r"
            chown 0 db
            chmod 755 .
            chmod 600 db
            boltfs -o allow_other db mnt
            not setpriv --reuid=65534 --regid=65534 --clear-groups cat mnt/b/k 2>&1
            boltfs umount mnt
            chmod 644 db
            boltfs -o allow_other db mnt
            setpriv --reuid=65534 --regid=65534 --clear-groups cat mnt/b/k
            not 2 setpriv --reuid=65534 --regid=65534 --clear-groups sh \
                -c 'echo x > mnt/b/k' 2> /dev/null
            boltfs umount mnt
            ",
        )
        .expect_success();
    let text = output.text();
    assert!(text.contains("Permission denied") && text.ends_with("value"), "{output}");
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
}
