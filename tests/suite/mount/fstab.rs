//! mount(8), umount(8) and /etc/fstab, as root and as a user whom fstab permits. Each script runs
//! in its own mount namespace, with or without the boltfs helpers in /sbin.

use crate::common::case::{Case, assert_failed};
use crate::common::environment::new_command;
use crate::common::process::{Output, needs_root, run};

/// The content of /sbin.
#[derive(Clone, Copy, PartialEq)]
enum Sbin {
    /// Debian's programs, and the mount helpers of boltfs.
    Helpers,
    /// Only Debian's programs.
    Plain,
}

/// Runs a bash script as root in the case's directory, in a new mount namespace.
#[track_caller]
fn sh(case: &Case, sbin: Sbin, lines: &str) -> Output {
    // The modes give ordinary users access.
    let prelude = r#"
        chmod 755 .
        chmod 666 db
        chmod 777 mnt

        # Replace /sbin by a writable copy without the helpers, and install boltfs.
        sbin=$(realpath /sbin)
        mkdir original
        mount --bind $sbin original
        mount -t tmpfs none $sbin
        cp -as $PWD/original/. $sbin/
        rm -f $sbin/mount.fuse.boltfs $sbin/umount.fuse.boltfs
        mount -t tmpfs none /usr/local/bin
        cp "$boltfs" /usr/local/bin/boltfs
        chmod 755 /usr/local/bin/boltfs

        mounted_type() { findmnt -n -o FSTYPE mnt || true; }
        options() { findmnt -n -o OPTIONS mnt; }
        is_free() { flock -n db true; }
        await_free() { timeout 20 flock db true; }
        daemon() { pgrep -f -- "^boltfs --serving $PWD/db "; }
        fails() {
            local status=0
            "$@" || status=$?
            echo "status $status"
            [ $status != 0 ]
        }
        nobody() { setpriv --reuid=nobody --regid=nogroup --clear-groups env -u HOME "$@"; }
    "#;
    let helpers = "
        ln -s /usr/local/bin/boltfs $sbin/mount.fuse.boltfs
        ln -s /usr/local/bin/boltfs $sbin/umount.fuse.boltfs
    ";
    let helpers = if sbin == Sbin::Helpers { helpers } else { "" };
    case.sh_in_namespace(&format!("{prelude}{helpers}{lines}"))
}

/// Like [`sh`], and asserts that the script succeeds.
#[track_caller]
fn sh_ok(case: &Case, sbin: Sbin, lines: &str) -> Output {
    sh(case, sbin, lines).expect_success()
}

#[test]
fn mount_and_umount_as_root() {
    needs_root!();
    let case = Case::new();
    let output = sh_ok(
        &case,
        Sbin::Helpers,
        "mount -t fuse.boltfs db mnt -o ro,allow_other,nofail,_netdev,noatime,x-test=1
         mounted_type
         options
         cat mnt/b/k
         not touch mnt/b/new 2> /dev/null
         umount mnt
         is_free
         mounted_type
         mount -t fuse.boltfs db mnt
         echo changed > mnt/b/k
         umount mnt
         is_free",
    );
    let text = output.text();
    let lines: Vec<_> = text.lines().collect();
    let [fstype, options, value] = lines[..] else { panic!("{output}") };
    assert_eq!(fstype, "fuse.boltfs");
    assert!(options.starts_with("ro,nosuid,nodev,"), "{options}");
    assert!(options.contains(",allow_other"), "{options}");
    assert_eq!(value, "value");
    assert!(output.stderr.contains("nothing to commit"), "{output}");
    assert!(output.stderr.contains("boltfs: committed transaction 3"), "{output}");
    assert_eq!(case.value("b", "k").as_deref(), Some("changed"));
}

// Proves T10.
#[test]
#[ignore = "slow: scripts/test --all"]
fn umount_returns_when_the_edits_are_committed_as_root() {
    needs_root!();
    let case = Case::new();
    sh_ok(
        &case,
        Sbin::Helpers,
        "for n in $(seq 10); do
             mount -t fuse.boltfs db mnt
             for k in $(seq 10); do echo $n > mnt/b/$k; done
             umount mnt
             is_free
         done
         # umount waits for a slow daemon.
         mount -t fuse.boltfs db mnt
         printf slow > mnt/b/k
         pid=$(daemon)
         kill -STOP $pid
         umount mnt 2>said &
         until grep -s waiting said; do kill -0 $!; sleep 0.05; done
         kill -0 $!
         test $(mounted_type) = fuse.boltfs
         kill -CONT $pid
         wait $!
         is_free",
    );
    assert_eq!(case.value("b", "10").as_deref(), Some("10\n"));
    assert_eq!(case.value("b", "k").as_deref(), Some("slow"));
}

#[test]
fn mount_and_umount_work_without_helpers_as_root() {
    needs_root!();
    let case = Case::new();
    let output = sh_ok(
        &case,
        Sbin::Plain,
        "mount -t fuse.boltfs db mnt -o allow_other,uid=nobody,nofail,_netdev,x-test=1
         mounted_type
         stat -c %U mnt/b/k
         echo changed > mnt/b/k
         umount mnt
         await_free
         mounted_type",
    );
    assert_eq!(output.text(), "fuse.boltfs\nnobody\n");
    assert_eq!(case.value("b", "k").as_deref(), Some("changed"));
}

#[test]
fn mount_from_fstab_as_root() {
    needs_root!();
    let case = Case::new();
    let output = sh_ok(
        &case,
        Sbin::Helpers,
        r#"with=defaults,raw,uid=nobody,gid=0,umask=027,noexec,nofail
         with=$with,x-systemd.automount,comment=ours
         cat > fstab <<END
$PWD/a\040db $PWD/mnt fuse.boltfs $with 0 0
$PWD/none $PWD/mnt fuse.boltfs noauto,ro 0 0
END
         mv db 'a db'
         mount -T fstab -a
         options
         stat -c '%U %G %a' mnt/b mnt/b/k
         echo changed > mnt/b/k
         umount mnt
         flock -n 'a db' true
         mv 'a db' db"#,
    );
    let text = output.text();
    assert!(text.contains("noexec"), "{text}");
    assert!(text.contains("\nnobody root 750\nnobody root 640\n"), "{text}");
    // With `raw`, the final newline is kept.
    assert_eq!(case.value("b", "k").as_deref(), Some("changed\n"));
}

#[test]
fn a_user_can_mount_an_fstab_entry_as_root() {
    needs_root!();
    let case = Case::new();
    let output = sh_ok(
        &case,
        Sbin::Helpers,
        r#"echo "$PWD/db $PWD/mnt fuse.boltfs noauto,user 0 0" > /etc/fstab.boltfs
           mount --bind /etc/fstab.boltfs /etc/fstab
           rm /etc/fstab.boltfs
           chown nobody:nogroup db mnt .
           chmod 600 db
           nobody mount mnt
           options
           nobody sh -c 'echo changed > mnt/b/k'
           not cat mnt/b/k 2> /dev/null
           nobody umount mnt
           is_free
           mounted_type"#,
    );
    let text = output.text();
    assert!(text.contains("user_id=65534"), "{text}");
    assert_eq!(text.lines().count(), 1, "{text}");
    assert!(output.stderr.contains("committed transaction"), "{output}");
    assert_eq!(case.value("b", "k").as_deref(), Some("changed"));
}

// Proves A1.
#[test]
fn uid_gid_and_umask_options_set_owner_and_mode() {
    let case = Case::new();
    let output = case.sh("
        chmod 640 db
        show() {
            stat -c '%u %g %a' mnt mnt/b mnt/b/k
            boltfs umount mnt
            echo
        }
        boltfs db mnt
        show
        boltfs -o umask=072,uid=12,gid=34 db mnt -o gid=56
        show
        boltfs -o umask=0 db mnt
        show
    ");
    let uid = id("-u");
    let gid = id("-g");
    let expected = format!(
        "{uid} {gid} 750\n{uid} {gid} 750\n{uid} {gid} 640\n\n12 56 705\n12 56 705\n12 56 604\n\n\
         {uid} {gid} 777\n{uid} {gid} 777\n{uid} {gid} 666\n\n"
    );
    assert_eq!(output.expect_success().text(), expected);
}

fn id(which: &str) -> String {
    run(new_command("id").arg(which)).text().trim().to_owned()
}

#[test]
fn invalid_mount_options_are_refused() {
    let case = Case::new();
    let assert_refused = |options: &str, message: &str| {
        assert_failed(&case.boltfs(&["-o", options, "db", "mnt"]), 2, message);
        assert!(case.mount_entry().is_none());
    };
    assert_refused("ro,alow_other", "unknown mount option 'alow_other'");
    assert_refused("uid=no-such-user", "'uid=no-such-user': there is no such user");
    assert_refused("gid=", "'gid=': there is no such group");
    assert_refused("umask=99", "'umask=99': give three octal digits");
    assert_refused("backup=", "'backup=': give the file");
    assert_refused("remount,ro", "remount is not supported");
}

#[test]
fn the_helpers_fail_with_the_exit_statuses_of_mount_as_root() {
    needs_root!();
    let case = Case::new();

    let output = sh_ok(
        &case,
        Sbin::Helpers,
        "fails mount -t fuse.boltfs db mnt -o ro,alow_other
         mounted_type
         fails mount -t fuse.boltfs none mnt
         mounted_type
         mount -f -t fuse.boltfs db mnt
         mounted_type
         mount -s -t fuse.boltfs db mnt -o ro,alow_other
         options
         fails mount -o remount,rw mnt
         fails umount.fuse.boltfs
         fails mount.fuse.boltfs db
         umount mnt",
    );
    let text = output.text();
    let lines: Vec<_> = text.lines().collect();
    let [bad_option, missing_file, options, remount, umount_usage, mount_usage] = lines[..] else {
        panic!("{output}")
    };
    assert_eq!([bad_option, remount, umount_usage, mount_usage], ["status 1"; 4]);
    assert_eq!(missing_file, "status 32");
    assert!(options.starts_with("ro,"), "{output}");
    assert!(output.stderr.contains("none does not exist"), "{output}");
    assert!(output.stderr.contains("unmount (which commits)"), "{output}");
}

// Proves T67.
#[test]
fn umount_of_a_busy_mount_as_root() {
    needs_root!();
    let case = Case::new();
    let output = sh_ok(
        &case,
        Sbin::Helpers,
        "mount -t fuse.boltfs db mnt
         exec 7> mnt/b/open
         fails umount mnt
         mounted_type
         umount -l mnt
         mounted_type
         not is_free
         echo written later >&7
         exec 7>&-
         await_free
         # On an idle mount, -l makes no difference.
         mount -t fuse.boltfs db mnt
         printf lazy > mnt/b/k
         umount -l mnt
         is_free",
    );
    assert_eq!(output.text(), "status 32\nfuse.boltfs\n");
    // Processes are listed by PID, and PIDs wrap around, so bash need not come before umount.
    for (message, offset) in [("mnt is in use: ", 0), ("and is still in use", 1)] {
        let line = output.stderr.lines().skip_while(|line| !line.contains(message)).nth(offset);
        assert!(line.is_some_and(|line| line.contains(" bash (pid ")), "{message:?} in {output}");
    }
    assert!(output.advice("to wait for the commit").starts_with("flock "), "{output}");
    assert_eq!(case.value("b", "open").as_deref(), Some("written later\n"));
    assert_eq!(case.value("b", "k").as_deref(), Some("lazy"));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn forced_umount_as_root() {
    needs_root!();
    let case = Case::new();
    let output = sh_ok(
        &case,
        Sbin::Helpers,
        "mount -t fuse.boltfs db mnt
         echo forced > mnt/b/k
         umount -f mnt
         is_free
         mount -t fuse.boltfs db mnt
         echo hung > mnt/b/hung
         pid=$(daemon)
         kill -STOP $pid
         fails umount -f mnt
         mounted_type
         kill -CONT $pid
         await_free",
    );
    assert_eq!(output.text(), "status 32\n");
    let printed = "does not answer";
    assert!(output.stderr.contains(printed), "{output}");
    assert_eq!(case.value("b", "k").as_deref(), Some("forced"));
    // The abort may have interrupted a writer.
    assert_eq!(case.value("b", "hung"), None);
    case.sh_ok("boltfs --recover db mnt; boltfs umount mnt");
    assert_eq!(case.value("b", "hung").as_deref(), Some("hung\n"));
}

// Proves T10.
#[test]
fn umount_without_the_helper_commits_too_as_root() {
    needs_root!();
    let case = Case::new();
    sh_ok(
        &case,
        Sbin::Helpers,
        "mount -t fuse.boltfs db mnt
         echo one > mnt/b/1
         umount -i mnt
         await_free
         mount -t fuse.boltfs db mnt
         echo two > mnt/b/2
         umount -i -l mnt
         await_free
         mount -t fuse.boltfs db mnt
         echo three > mnt/b/3
         umount -i -f mnt
         await_free
         mount -t fuse.boltfs db mnt
         echo four > mnt/b/4
         umount db
         is_free",
    );
    for (key, value) in [("1", "one\n"), ("2", "two\n"), ("3", "three\n"), ("4", "four\n")] {
        assert_eq!(case.value("b", key).as_deref(), Some(value));
    }
}
