//! Commands reach the right mount daemon, whatever the device number, path and source of the mount.
//! They report an unresponsive daemon, and giving up on it has no effect.

use std::fs;
use std::thread;
use std::time::Duration;

use crate::common::case::{Case, Running, assert_failed, signal};
use crate::common::process::{Output, WAIT_LIMIT, needs_root, run_within, wait_until};

/// Two databases `a` and `b`. The mount of `b` has the device number of the former mount of `a`,
/// whose daemon is still alive.
struct ReusedDevice {
    case: Case,
    a: Running,
}

/// Mounts `a` with the command `mount`, and runs `ending`, which unmounts it but keeps its daemon
/// alive. Then mounts `b` with the same device number.
///
/// Retries if another mount on this machine takes the number first.
fn reuse_device_number(mount: &str, ending: &str) -> ReusedDevice {
    for _ in 0..20 {
        let case = Case::new();
        case.sh_ok("cp db a; mv db b; mkdir ma mb look");
        let a = case.start(mount);
        wait_until("a is mounted", WAIT_LIMIT, || case.mount_entry_of("ma").is_some());
        let device = |name: &str| {
            let line = case.mount_entry_of(name).unwrap();
            line.split(' ').nth(2).unwrap().to_owned()
        };
        let expected = device("ma");
        case.sh_ok(
            "
            # A daemon that is stopped before it is ready would give up the mount.
            until boltfs status ma; do sleep 0.05; done
            echo of-a > ma/b/edited
            sync ma/b/edited
        ",
        );
        // An `ending` retries its unmount: a test that lists all mounts may keep this one busy.
        let ending = ending.replace("$A", &a.id().to_string());
        case.sh_ok(&ending);
        // The kernel assigns the lowest free number, so occupy all lower ones.
        for n in 0..200 {
            case.sh_ok(&format!("mkdir f{n}; mount -t tmpfs none f{n}"));
            if device(&format!("f{n}")) == expected {
                case.sh_ok(&format!("umount f{n}; boltfs b mb; echo of-b > mb/b/edited"));
                if device("mb") == expected {
                    return ReusedDevice { case, a };
                }
                break;
            }
        }
        signal("CONT", &a.id().to_string());
        // The command of the mount ends too.
        a.signal_group("KILL");
    }
    panic!("no mount got the device number of the one before it");
}

impl ReusedDevice {
    /// Unmounts the file systems that occupy the lower device numbers.
    fn unmount_fillers(&self) {
        self.case.sh_ok(
            "
                for dir in f*; do
                    if mountpoint -q $dir; then umount $dir; fi
                done
            ",
        );
    }

    /// Returns the committed value of `b/edited` in `db`.
    fn edited_value(&self, db: &str) -> Option<String> {
        let shown = self.case.sh(&format!(
            "flock {db} true
             boltfs -r {db} look
             cat look/b/edited || true
             boltfs umount look > /dev/null 2>&1"
        ));
        let text = shown.expect_success().text();
        (!text.is_empty()).then(|| text.trim().to_owned())
    }
}

/// A daemon that is stopped between its unmount and its exit does not answer for a later mount.
// Proves T31.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_stale_daemon_does_not_answer_for_another_mount_as_root() {
    needs_root!();
    for (options, kept) in [(&["--discard"][..], None), (&[][..], Some("of-b"))] {
        let reused = reuse_device_number(
            "boltfs -f a ma",
            "kill -STOP $A; until umount -i ma; do sleep 0.1; done",
        );
        let case = &reused.case;
        let status = case.boltfs(&["status", "mb"]).expect_success().text();
        assert!(status.starts_with("b is mounted on "), "{status}");
        let diff = case.boltfs(&["diff", "mb"]);
        assert!(diff.text().contains("+of-b"), "{diff}");
        let mut command_line = vec!["umount"];
        command_line.extend(options);
        command_line.push("mb");
        let output = case.boltfs(&command_line).expect_success();
        assert!(output.stderr.contains("/b"), "{output}");
        assert!(case.mount_entry_of("mb").is_none());
        reused.a.signal("CONT");
        reused.unmount_fillers();
        assert_eq!(reused.edited_value("b").as_deref(), kept);
        assert_eq!(reused.edited_value("a").as_deref(), Some("of-a"));
    }
}

// Proves T31.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_signal_to_a_stale_daemon_spares_other_mounts_as_root() {
    needs_root!();
    let reused = reuse_device_number(
        "boltfs -f a ma",
        "kill -STOP $A; until umount -i ma; do sleep 0.1; done",
    );
    let case = &reused.case;
    let user = case.start("env -C mb/b sleep 600");
    let cwd = format!("/proc/{}/cwd", user.id());
    wait_until("the process uses the mount", WAIT_LIMIT, || {
        fs::read_link(&cwd).is_ok_and(|cwd| cwd.ends_with("mb/b"))
    });
    reused.a.signal("TERM");
    reused.a.signal("CONT");
    case.sh_ok("flock a true");
    assert!(case.mount_entry_of("mb").is_some(), "another mount was removed");
    case.sh_ok("echo later > mb/b/later");
    drop(user);
    case.boltfs(&["umount", "mb"]).expect_success();
    reused.unmount_fillers();
    assert_eq!(reused.edited_value("a").as_deref(), Some("of-a"));
    assert_eq!(reused.edited_value("b").as_deref(), Some("of-b"));
}

/// The mount of a command is unmounted from outside, while the command runs.
// Proves T31.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_unmounted_command_does_not_answer_for_another_mount_as_root() {
    needs_root!();
    let reused = reuse_device_number(
        "boltfs a ma -- bash -c 'until [ -e done ]; do sleep 0.05; done'",
        "fusermount3 -u ma",
    );
    let case = &reused.case;
    let status = case.boltfs(&["status", "mb"]).expect_success().text();
    assert!(status.starts_with("b is mounted on "), "{status}");
    case.boltfs(&["umount", "mb"]).expect_success();
    case.sh_ok("touch done");
    reused.unmount_fillers();
    assert_eq!(reused.edited_value("b").as_deref(), Some("of-b"));
    assert_eq!(reused.edited_value("a").as_deref(), Some("of-a"));
}

/// Runs `boltfs`, and interrupts it like Ctrl-C after `seconds`.
fn run_and_interrupt(case: &Case, args: &[&str], seconds: u64) -> Output {
    let seconds = seconds.to_string();
    let mut command_line = vec!["-s", "INT", &seconds, "boltfs"];
    command_line.extend(args);
    run_within(WAIT_LIMIT, case.command("timeout").args(command_line))
}

/// A command names the stopped daemon that it waits for, and interrupting the command has no
/// effect.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_stopped_daemon_is_named_and_giving_up_changes_nothing() {
    let case = Case::new();
    case.sh_ok("boltfs db mnt; echo precious > mnt/b/k");
    let daemon = case.daemon();
    signal("STOP", &daemon.to_string());
    let commands = [
        &["status", "mnt"][..],
        &["diff", "mnt/b/k"],
        &["commit", "mnt"],
        &["discard", "mnt"],
        &["umount", "mnt"],
        &["umount", "--discard", "mnt"],
    ];
    // Each command waits until it is interrupted, so run them in parallel.
    let outputs = thread::scope(|scope| {
        let threads = commands.map(|args| scope.spawn(|| run_and_interrupt(&case, args, 10)));
        threads.map(|thread| thread.join().unwrap())
    });
    for output in outputs {
        assert_eq!(output.stderr.matches("boltfs: ").count(), 1, "{output}");
        for part in [
            format!("waiting for boltfs (pid {daemon})"),
            "mnt and is stopped".to_owned(),
            format!("kill -CONT {daemon}"),
            "nothing has been done yet".to_owned(),
        ] {
            assert!(output.stderr.contains(&part), "{output}");
        }
        assert_eq!(output.code(), Some(124), "{output}");
    }
    // An unresponsive daemon does not prevent the listing of all mounts.
    let output = case.boltfs(&["status"]);
    let printed = format!("kill -CONT {daemon}");
    assert!(output.text().contains(&printed), "{output}");
    // An unmount now commits. Retry, because another test that lists all mounts keeps this one open
    // until its request times out.
    case.sh_ok("until fusermount3 -u mnt; do sleep 0.1; done");
    signal("CONT", &daemon.to_string());
    case.await_end();
    assert_eq!(case.value("b", "k").as_deref(), Some("precious"));
}

/// A `boltfs umount` that is stopped at any point blocks no other one, and a killed one leaves no
/// pending request to discard.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_stopped_umount_blocks_nobody_and_a_cancelled_discard_is_forgotten() {
    let case = Case::new();
    let mut discarded = 0;
    let mut committed = 0;
    for round in 0..40u64 {
        case.sh_ok(&format!("boltfs db mnt; echo {round} > mnt/b/k"));
        let discard = case.start("boltfs umount --discard mnt");
        thread::sleep(Duration::from_micros(round * 500));
        discard.signal("STOP");
        let output = case.boltfs(&["umount", "mnt"]);
        discard.signal("KILL");
        drop(discard);
        case.await_end();
        let kept = case.value("b", "k").unwrap();
        if output.is_success() && output.stderr.contains("committed transaction") {
            assert_eq!(kept, format!("{round}"), "{output}");
            committed += 1;
        } else {
            // The discard had unmounted before it was stopped.
            assert!(
                output.stderr.contains("nothing is mounted on ")
                    || output.stderr.contains("discarded 1 change"),
                "{output}"
            );
            assert_ne!(kept, format!("{round}"), "{output}");
            // If it was killed before the daemon exited, the journal still has the edit.
            case.sh_ok("rm -f db.boltfs-journal");
            discarded += 1;
        }
    }
    println!("40 rounds: {committed} were stopped before they had unmounted, {discarded} after");
    assert!(committed > 0);
}

/// Another file system is mounted over the mount point, or over its parent.
// Proves T31.
#[test]
fn a_covered_mount_is_left_alone_as_root() {
    needs_root!();
    for cover in ["mount -t tmpfs none r/mnt", "mount --bind r r"] {
        let case = Case::new();
        case.sh_ok(&format!(
            "mkdir r
             mv mnt db r
             boltfs r/db r/mnt
             echo x > r/mnt/b/k
             {cover}"
        ));
        let covering = cover.rsplit(' ').next().unwrap();
        let covered =
            format!("{} covers {}", case.join(covering).display(), case.join("r/mnt").display());
        let mnt = case.join("r/mnt");
        let mnt = mnt.to_str().unwrap();
        for args in [&["status", mnt][..], &["umount", mnt], &["umount", "--discard", mnt]] {
            let output = case.boltfs(args);
            if covering == "r/mnt" {
                // The path now leads to the tmpfs.
                assert_failed(&output, 1, "is not boltfs (type tmpfs)");
            } else {
                assert_failed(&output, 1, &covered);
            }
        }
        case.sh_ok(&format!(
            r#"umount {covering}
               [ "$(cat r/mnt/b/k)" = x ]
               echo y > r/mnt/b/k
               boltfs umount r/mnt
               boltfs -r r/db r/mnt
               [ "$(cat r/mnt/b/k)" = y ]
               boltfs umount r/mnt"#
        ));
    }
}

/// No local user can impersonate a mount daemon, or read its secret.
// Proves T31.
#[test]
fn only_the_owner_can_read_the_secret_of_a_mount_as_root() {
    needs_root!();
    let case = Case::new();
    case.sh_ok(
        "
        chmod 755 .
        chmod 644 db
        boltfs -o allow_other db mnt
        getfattr -n system.boltfs.secret mnt > secret 2>/dev/null
        grep -q secret= secret
        not setpriv --reuid=65534 --regid=65534 --clear-groups getfattr -n system.boltfs.secret mnt
        not grep -q boltfs <(getfattr -m - -d mnt 2>&1)
    ",
    );
    // Each mount has a new secret.
    let read = || fs::read(case.join("secret")).unwrap();
    let first = read();
    case.sh_ok(
        "
        boltfs umount mnt
        boltfs db mnt
        getfattr -n system.boltfs.secret mnt > secret 2>/dev/null
        boltfs umount mnt
    ",
    );
    assert_ne!(first, read());
}

// Proves C7.
#[test]
fn a_path_inside_a_mount_selects_the_mount() {
    let case = Case::new();
    case.sh_ok(
        r#"
        boltfs db mnt
        echo new > mnt/b/k
        ln -s mnt/b link
        for path in mnt mnt/ mnt/b mnt/b/k mnt/./b/../b/no-such link/k ../${PWD##*/}/mnt; do
            boltfs status $path | grep -q '1 change is pending'
        done
        cd mnt/b
        boltfs status . | grep -q '1 change is pending'
        boltfs diff . > ../../diff || true
        cd ../..
        grep -q +new diff
        (cd mnt/b; boltfs commit .) 2> msgs
        grep -q 'committed transaction 3' msgs
        boltfs status mnt | grep -q 'Nothing is pending'
        echo newer > mnt/b/k
        boltfs discard mnt/ 2> msgs
        grep -qx 'boltfs: discarded 1 change' msgs
        [ "$(cat mnt/b/k)" = new ]
        echo newest > mnt/b/k
        (cd mnt; not boltfs umount . 2> ../msgs)
        grep -q 'is in use: .*bash ' msgs
        boltfs umount mnt/b
    "#,
    );
    assert_eq!(case.value("b", "k").as_deref(), Some("newest"));
}

#[test]
fn discarding_a_dead_mount_removes_its_journal() {
    for (options, journal) in [("", "db.boltfs-journal"), ("--output out", "out.boltfs-journal")] {
        let case = Case::new();
        let before = fs::read(case.db()).unwrap();
        case.sh_ok(&format!("boltfs {options} db mnt; echo x > mnt/b/k; [ -e {journal} ]"));
        signal("KILL", &case.daemon().to_string());
        case.await_unlocked();
        let output = case.boltfs(&["umount", "--discard", "mnt"]).expect_success();
        let dropped = format!("discarded: {journal} was removed");
        assert!(output.stderr.contains(&dropped), "{output}");
        assert!(case.mount_entry().is_none() && !case.join(journal).exists());
        assert!(fs::read(case.db()).unwrap() == before);
        case.sh_ok("boltfs db mnt; boltfs umount mnt");
    }
}

#[test]
fn the_mount_of_another_user_is_listed_without_an_error_as_root() {
    needs_root!();
    let case = Case::new();
    case.sh_ok(r#"chmod 755 .; boltfs db mnt; cp "$(command -v boltfs)" program"#);
    let user = "setpriv --reuid=65534 --regid=65534 --clear-groups";
    let output = case.sh_ok(&format!("{user} ./program status"));
    let listed = format!(
        "{} is mounted on {}\n  It was mounted by user 0",
        case.db().display(),
        case.join("mnt").display()
    );
    assert!(output.text().contains(&listed), "{output}");
    // Run as root of a user namespace that maps only the caller.
    case.sh_ok("unshare --user --map-root-user ./program status mnt");
    let outside = case
        .sh(&format!("{user} unshare --user --map-root-user ./program status mnt 2>&1 || true"));
    assert!(outside.text().contains("outside this namespace"), "{outside}");
    case.boltfs(&["umount", "mnt"]).expect_success();
}
