//! A mount is told from every other one, whatever its device number, its place and its source are;
//! and nothing that asks it something hangs in silence or leaves something behind when it is given
//! up.

use std::fs;
use std::process::Command;
use std::time::Duration;

use crate::common::case::{Case, Running, assert_failed, signal};
use crate::common::process::{Output, PATIENCE, needs_root, run_within, wait_until};

/// Two databases, and `a` mounted on `ma` by a process in the foreground, whose device number is
/// then free while it lives on.
struct Reused {
    case: Case,
    a: Running,
}

/// Mounts `a` by `mount`, runs `ending`, which ends that mount while its process lives on, and
/// mounts `b` so that it has the device number that `a` had.
///
/// Other mounts of this machine may take that number first: then it is tried anew.
fn reused(mount: &str, ending: &str) -> Reused {
    for _ in 0..20 {
        let case = Case::new();
        case.sh("cp db a; mv db b; mkdir ma mb").expect_success();
        let a = case.start(mount);
        wait_until("a is mounted", PATIENCE, || {
            case.mount_entry_of("ma").is_some()
        });
        let device = |name: &str| {
            let line = case.mount_entry_of(name).expect("it is mounted");
            line.split(' ').nth(2).expect("a device").to_owned()
        };
        let wanted = device("ma");
        case.sh(
            "until grep -q . ma/b/k; do sleep 0.05; done; echo of-a > ma/b/edited; \
             sync ma/b/edited",
        )
        .expect_success();
        let ending = ending.replace("$A", &a.id().to_string());
        case.sh(&ending).expect_success();
        // The lowest free number is given away first: all below the one that is wanted are taken.
        for n in 0..200 {
            case.sh(&format!("mkdir f{n}; mount -t tmpfs none f{n}"))
                .expect_success();
            if device(&format!("f{n}")) == wanted {
                case.sh(&format!(
                    "umount f{n}; boltfs b mb; echo of-b > mb/b/edited"
                ))
                .expect_success();
                if device("mb") == wanted {
                    return Reused { case, a };
                }
                break;
            }
        }
        signal("CONT", &a.id().to_string());
        signal("KILL", &a.id().to_string());
    }
    panic!("no mount got the device number of the one before it");
}

impl Reused {
    fn value(&self, db: &str) -> Option<String> {
        let shown = self.case.sh(&format!(
            "flock {db} true; boltfs -r {db} look; cat look/b/edited || true; \
             boltfs umount look > /dev/null 2>&1"
        ));
        let text = shown.expect_success().text();
        (!text.is_empty()).then(|| text.trim().to_owned())
    }
}

/// What is stopped between the end of its mount and its own end answers for nobody else's.
// Proves T31.
#[test]
fn a_stopped_process_whose_mount_has_ended_answers_for_no_other_as_root() {
    needs_root!();
    for (options, kept) in [(&["--discard"][..], None), (&[][..], Some("of-b"))] {
        let reused = reused("boltfs -f a ma", "kill -STOP $A; umount -i ma");
        let case = &reused.case;
        let status = case.boltfs(&["status", "mb"]).expect_success().text();
        assert!(status.contains("/b is mounted on "), "{status}");
        let diff = case.boltfs(&["diff", "mb"]);
        assert!(diff.text().contains("+of-b"), "{diff}");
        let mut words = vec!["umount"];
        words.extend(options);
        words.push("mb");
        let output = case.boltfs(&words).expect_success();
        assert!(output.stderr.contains("/b"), "{output}");
        assert!(case.mount_entry_of("mb").is_none());
        reused.a.signal("CONT");
        case.sh("mkdir look; for n in f*; do if mountpoint -q $n; then umount $n; fi; done")
            .expect_success();
        assert_eq!(reused.value("b").as_deref(), kept);
        assert_eq!(reused.value("a").as_deref(), Some("of-a"));
    }
}

/// A signal to it takes no other mount away.
// Proves T31.
#[test]
fn a_signal_ends_only_the_mount_of_the_process_that_gets_it_as_root() {
    needs_root!();
    let reused = reused("boltfs -f a ma", "kill -STOP $A; umount -i ma");
    let case = &reused.case;
    let user = case.start("env -C mb/b sleep 600");
    let cwd = format!("/proc/{}/cwd", user.id());
    wait_until("it uses the mount", PATIENCE, || {
        fs::read_link(&cwd).is_ok_and(|cwd| cwd.ends_with("mb/b"))
    });
    reused.a.signal("TERM");
    reused.a.signal("CONT");
    case.sh("flock a true").expect_success();
    assert!(
        case.mount_entry_of("mb").is_some(),
        "another mount was taken away"
    );
    case.sh("echo later > mb/b/later").expect_success();
    drop(user);
    case.boltfs(&["umount", "mb"]).expect_success();
    case.sh("mkdir look; for n in f*; do if mountpoint -q $n; then umount $n; fi; done")
        .expect_success();
    assert_eq!(reused.value("a").as_deref(), Some("of-a"));
    assert_eq!(reused.value("b").as_deref(), Some("of-b"));
}

/// The mount of a command that was unmounted from outside, while the command runs.
// Proves T31.
#[test]
fn a_command_without_its_mount_answers_for_none_as_root() {
    needs_root!();
    let reused = reused(
        "boltfs a ma -- bash -c 'until [ -e done ]; do sleep 0.05; done'",
        "fusermount3 -u ma",
    );
    let case = &reused.case;
    let status = case.boltfs(&["status", "mb"]).expect_success().text();
    assert!(status.contains("/b is mounted on "), "{status}");
    case.boltfs(&["umount", "mb"]).expect_success();
    case.sh(
        "touch done; mkdir look; for n in f*; do if mountpoint -q $n; then umount $n; fi; done",
    )
    .expect_success();
    assert_eq!(reused.value("b").as_deref(), Some("of-b"));
    assert_eq!(reused.value("a").as_deref(), Some("of-a"));
}

fn impatient(case: &Case, args: &[&str], seconds: u64) -> Output {
    // As Ctrl-C does it, after the time that a person is left without a word.
    let seconds = seconds.to_string();
    let mut words = vec!["-s", "INT", &seconds, "boltfs"];
    words.extend(args);
    run_within(PATIENCE, case.command("timeout").args(words))
}

/// Whoever asks a stopped process is told for whom he waits, and giving up has no effect.
// Proves T32.
#[test]
fn a_stopped_process_is_named_and_giving_up_changes_nothing() {
    let case = Case::new();
    case.sh("boltfs db mnt; echo precious > mnt/b/k")
        .expect_success();
    let server = case.daemon();
    signal("STOP", &server.to_string());
    for args in [
        &["status", "mnt"][..],
        &["diff", "mnt/b/k"],
        &["commit", "mnt"],
        &["discard", "mnt"],
        &["umount", "mnt"],
        &["umount", "--discard", "mnt"],
    ] {
        let output = impatient(&case, args, 10);
        let said = format!(
            "boltfs: waiting for boltfs (pid {server}), which serves {} and is stopped. Let it go \
             on: kill -CONT {server}. Ctrl-C gives up; nothing has been done yet\n",
            case.join("mnt").display()
        );
        assert_eq!(output.stderr, said, "{output}");
        assert_eq!(output.code(), Some(124), "{output}");
    }
    // One that does not answer does not keep all from being listed.
    let output = case.boltfs(&["status"]);
    let said = format!("boltfs (pid {server}), is stopped. Resume it: kill -CONT {server}.");
    assert!(output.text().contains(&said), "{output}");
    // Whoever unmounts now commits.
    // Another test may list all mounts, and has this one open until it gives up on the answer.
    case.sh("until fusermount3 -u mnt; do sleep 0.1; done")
        .expect_success();
    signal("CONT", &server.to_string());
    case.await_end();
    assert_eq!(case.value("b", "k").as_deref(), Some("precious"));
}

/// `boltfs umount` that is stopped at any moment keeps nobody waiting, and one that is cancelled
/// leaves no wish behind.
// Proves T10.
#[test]
fn a_stopped_umount_blocks_nobody_and_a_cancelled_discard_is_forgotten() {
    let case = Case::new();
    let (mut early, mut late) = (0, 0);
    for round in 0..40u64 {
        case.sh(&format!("boltfs db mnt; echo {round} > mnt/b/k"))
            .expect_success();
        let discard = case.start("boltfs umount --discard mnt");
        std::thread::sleep(Duration::from_micros(round * 500));
        discard.signal("STOP");
        let output = case.boltfs(&["umount", "mnt"]);
        discard.signal("KILL");
        drop(discard);
        case.await_end();
        let kept = case.value("b", "k").expect("it is there");
        if output.is_success() && output.stderr.contains("committed transaction") {
            assert_eq!(kept, format!("{round}"), "{output}");
            late += 1;
        } else {
            // The other one had unmounted before it was stopped.
            assert!(
                output.stderr.contains("nothing is mounted on ")
                    || output.stderr.contains("discarded 1 change"),
                "{output}"
            );
            assert_ne!(kept, format!("{round}"), "{output}");
            // It was killed before the mount had ended: then the edit is kept there.
            case.sh("rm -f db.boltfs-journal").expect_success();
            early += 1;
        }
    }
    println!("40 rounds: {late} were stopped before they had unmounted, {early} after");
    assert!(late > 0);
}

/// Something is mounted over the mount, or over what leads to it.
// Proves T31.
#[test]
fn a_covered_mount_is_left_alone_as_root() {
    needs_root!();
    for cover in ["mount -t tmpfs none r/mnt", "mount --bind r r"] {
        let case = Case::new();
        case.sh(&format!(
            "mkdir r; mv mnt db r; boltfs r/db r/mnt; echo x > r/mnt/b/k; {cover}"
        ))
        .expect_success();
        let by = cover.rsplit(' ').next().expect("a place");
        let covered = format!(
            "the mount on {} covers {}. Unmount that first: umount ",
            case.join(by).display(),
            case.join("r/mnt").display()
        );
        let mnt = case.join("r/mnt");
        let mnt = mnt.to_str().expect("text");
        for args in [
            &["status", mnt][..],
            &["umount", mnt],
            &["umount", "--discard", mnt],
        ] {
            let output = case.boltfs(args);
            if by == "r/mnt" {
                // What is seen there is not ours.
                assert_failed(&output, 1, "is not boltfs (type tmpfs)");
            } else {
                assert_failed(&output, 1, &covered);
            }
        }
        case.sh(&format!(
            "umount {by}; [ \"$(cat r/mnt/b/k)\" = x ]; echo y > r/mnt/b/k; boltfs umount r/mnt; \
             boltfs -r r/db r/mnt
             [ \"$(cat r/mnt/b/k)\" = y ]; boltfs umount r/mnt"
        ))
        .expect_success();
    }
}

/// No local user can take the place of a mount's process, or learn its secret.
// Proves T31.
#[test]
fn the_secret_of_a_mount_is_told_to_its_owner_alone_as_root() {
    needs_root!();
    let case = Case::new();
    case.sh("chmod 755 .; chmod 644 db; boltfs -o allow_other db mnt
         getfattr -n system.boltfs.secret mnt > secret 2>/dev/null; grep -q secret= secret
         not setpriv --reuid=65534 --regid=65534 --clear-groups getfattr -n system.boltfs.secret mnt
         not grep -q boltfs <(getfattr -m - -d mnt 2>&1)")
        .expect_success();
    // Two mounts have two.
    let read = || fs::read(case.join("secret")).expect("it was written");
    let first = read();
    case.sh(
        "boltfs umount mnt; boltfs db mnt; getfattr -n system.boltfs.secret mnt > secret \
         2>/dev/null; boltfs umount mnt",
    )
    .expect_success();
    assert_ne!(first, read());
}

/// A path inside a mount stands for the mount, and `.` as well.
// Proves T33.
#[test]
fn a_path_inside_a_mount_stands_for_it() {
    let case = Case::new();
    case.sh("boltfs db mnt; echo new > mnt/b/k; ln -s mnt/b link
         for path in mnt mnt/ mnt/b mnt/b/k mnt/./b/../b/no-such link/k ../${PWD##*/}/mnt; do
             boltfs status $path | grep -q '1 change is pending'
         done
         cd mnt/b; boltfs status . | grep -q '1 change is pending'; boltfs diff . \
             > ../../diff || true; cd ../..; grep -q +new diff
         (cd mnt/b; boltfs commit .) 2> said; grep -q 'committed transaction 3' said; \
             boltfs status mnt | grep -q 'Nothing is pending'
         echo newer > mnt/b/k; boltfs discard mnt/ 2> said; grep -qx 'boltfs: \
             discarded 1 change' said; [ \"$(cat mnt/b/k)\" = new ]
         echo newest > mnt/b/k; (cd mnt; not boltfs umount . 2> ../said); grep -q 'is in use: \
             bash ' said
         boltfs umount mnt/b")
        .expect_success();
    assert_eq!(case.value("b", "k").as_deref(), Some("newest"));
}

/// The edits of a mount whose process was killed are dropped when that is asked for.
// Proves T33.
#[test]
fn a_discard_of_a_dead_mount_is_obeyed() {
    for (options, journal) in [
        ("", "db.boltfs-journal"),
        ("--output out", "out.boltfs-journal"),
    ] {
        let case = Case::new();
        let before = fs::read(case.db()).unwrap();
        case.sh(&format!(
            "boltfs {options} db mnt; echo x > mnt/b/k; [ -e {journal} ]"
        ))
        .expect_success();
        signal("KILL", &case.daemon().to_string());
        case.await_unlocked();
        let output = case
            .boltfs(&["umount", "--discard", "mnt"])
            .expect_success();
        let dropped = format!(
            "The dead mount was removed. Its uncommitted edits are discarded: {} was removed\n",
            case.join(journal).display()
        );
        assert!(output.stderr.ends_with(&dropped), "{output}");
        assert!(case.mount_entry().is_none() && !case.join(journal).exists());
        assert!(fs::read(case.db()).unwrap() == before);
        case.sh("boltfs db mnt; boltfs umount mnt").expect_success();
    }
}

/// Where somebody else has a mount, nothing is wrong.
// Proves T33.
#[test]
fn the_mount_of_another_user_is_listed_and_not_complained_of_as_root() {
    needs_root!();
    let case = Case::new();
    case.sh("chmod 755 .; boltfs db mnt; cp \"$(command -v boltfs)\" program")
        .expect_success();
    let user = "setpriv --reuid=65534 --regid=65534 --clear-groups";
    let output = case
        .sh(&format!("{user} ./program status"))
        .expect_success();
    let listed = format!(
        "{} is mounted on {}\n  It was mounted by user 0, and answers to that user and to root \
         alone.\n",
        case.db().display(),
        case.join("mnt").display()
    );
    assert!(output.text().contains(&listed), "{output}");
    // Root of a namespace that knows neither of the two.
    let outside = Command::new("unshare")
        .args(["--user", "--map-root-user", "./program", "status", "mnt"])
        .current_dir(case.dir())
        .output()
        .expect("unshare runs");
    let said = String::from_utf8_lossy(&outside.stderr).into_owned();
    assert!(outside.status.success(), "root is root there too: {said}");
    let outside = case.sh(&format!(
        "{user} unshare --user --map-root-user ./program status mnt 2>&1 || true"
    ));
    assert!(
        outside
            .text()
            .contains("belongs to a user outside this namespace; not asked"),
        "{outside}"
    );
    case.boltfs(&["umount", "mnt"]).expect_success();
}
