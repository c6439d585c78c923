//! `boltfs umount --discard`, and unmounting a busy mount.

use std::fs;
use std::mem;

use crate::common::case::{Case, assert_failed};
use crate::common::masks::deterministic;
use crate::common::{Oracle, Tree};

// Proves T3.
#[test]
fn a_discard_leaves_the_database_unchanged_and_no_journal() {
    let case = Case::rich();
    let before = fs::read(case.db()).unwrap();
    let time = fs::metadata(case.db()).unwrap().modified().unwrap();
    case.sh_ok(
        "
        boltfs db mnt
        cd mnt
        rm -r b c
        rmdir d
        mkdir n
        seq 100000 > n/k
        sync n/k
        [ -s ../db.boltfs-journal ]
    ",
    );
    case.boltfs(&["umount", "--discard", "mnt"]).expect_success();
    assert!(case.mount_entry().is_none() && !case.is_locked());
    assert!(fs::read(case.db()).unwrap() == before);
    assert_eq!(fs::metadata(case.db()).unwrap().modified().unwrap(), time);
    assert!(!case.join("db.boltfs-journal").exists());
    // The next mount finds no journal.
    let output = case.sh("
        boltfs db mnt
        cat mnt/.boltfs/pending
        boltfs umount --discard mnt
    ");
    assert_eq!(output.expect_success().text(), "");
}

// Proves T3.
#[test]
fn a_discard_keeps_earlier_commits() {
    let case = Case::rich();
    case.sh_ok(
        "
        boltfs db mnt
        echo one > mnt/b/new
        echo commit > mnt/.boltfs/control
        echo two > mnt/b/new
        rm mnt/b/text
    ",
    );
    let committed = fs::read(case.db()).unwrap();
    case.boltfs(&["umount", "--discard", "mnt"]).expect_success();
    assert!(fs::read(case.db()).unwrap() == committed);
    assert_eq!(case.value("b", "new").as_deref(), Some("one\n"));
    assert_eq!(case.value("b", "text").as_deref(), Some("some text"));
}

// Proves C7.
#[test]
fn a_discard_through_the_control_file_keeps_the_mount() {
    let case = Case::rich();
    let before = Oracle::shared().dump(&case.db()).unwrap();
    let output = case.sh("
        boltfs db mnt
        cd mnt
        echo x > b/new
        rm b/text
        mv c/deep n
        rmdir d
        cat b/new > /dev/null
        test -e ../db.boltfs-journal

        echo discard > .boltfs/control
        cat .boltfs/control .boltfs/pending
        not test -e ../db.boltfs-journal
        not test -e b/new
        not test -e n
        test -d d
        paste c/deep/k b/text
        diff -r .boltfs/base/b b
        diff -r .boltfs/base/c c
        echo after > b/after
    ");
    assert_eq!(output.expect_success().text(), "discarded 4 changes\nv\tsome text\n");
    case.boltfs(&["umount", "mnt"]).expect_success();
    let mut expected: Tree = before;
    expected
        .apply(&crate::common::Edit::Put {
            path: vec![b"b".to_vec()],
            key: b"after".to_vec(),
            value: b"after\n".to_vec(),
        })
        .unwrap();
    expected.assert_same(&case.content(), "only what followed the discard");
}

/// With or without `--discard`, the refusal names the process and how it uses the mount.
// Proves T67.
#[test]
#[ignore = "slow: scripts/test --all"]
fn unmounting_a_busy_mount_is_refused_without_effect() {
    let case = Case::rich();
    case.sh_ok(
        "
        boltfs db mnt
        echo staged > mnt/b/text
        cp $(which sleep) mnt/b/prog
        chmod +x mnt/b/prog
    ",
    );
    let pending = || fs::read_to_string(case.join("mnt/.boltfs/pending")).unwrap();
    let before = pending();
    let users = [
        ("env -C mnt/b sleep 600", "sleep", "has its working directory in it"),
        ("sleep 600 < mnt/b/line", "sleep", "mnt/b/line open"),
        ("sleep 600 3>> mnt/b/text", "sleep", "mnt/b/text open"),
        ("mnt/b/prog 600", "prog", "has a file of it mapped"),
    ];
    for (line, name, usage) in users {
        let user = case.start(line);
        user.await_program(name);
        let process = format!("{name} (pid {}) has ", user.id());
        for options in [&["umount", "mnt"][..], &["umount", "--discard", "mnt"]] {
            let output = case.boltfs(options);
            assert_failed(&output, 1, &process);
            assert_failed(&output, 1, usage);
            assert!(case.mount_entry().is_some() && case.is_locked());
            assert_eq!(pending(), before);
            case.sh_ok(r#"echo staged > mnt/b/text; [ "$(cat mnt/b/text)" = staged ]"#);
        }
    }
    case.boltfs(&["umount", "mnt"]).expect_success();
    assert_eq!(case.value("b", "text").as_deref(), Some("staged"));
}

/// The result of one `boltfs umount`.
struct Unmount {
    /// The outcome and its details, on one line.
    message: String,
    succeeded: bool,
}

impl Unmount {
    fn found_no_mount(&self) -> bool {
        self.message.starts_with("boltfs: error: nothing is mounted on ")
    }

    fn came_too_late(&self) -> bool {
        self.found_no_mount() || self.message.starts_with("boltfs: error: NOT DISCARDED, ")
    }
}

/// Parses the output of two unmounts, each of which is a message and an exit status.
fn parse_unmounts(text: &str) -> [Unmount; 2] {
    let mut unmounts = Vec::new();
    let mut message = String::new();
    for line in deterministic(text).lines() {
        if matches!(line, "0" | "1") {
            unmounts.push(Unmount { message: mem::take(&mut message), succeeded: line == "0" });
        } else if line.starts_with("boltfs: ") || line.starts_with("  ") {
            message += line;
        }
    }
    unmounts.try_into().unwrap_or_else(|_| panic!("{text}"))
}

/// The first process to unmount decides. The other one gets the same report or, if the daemon has
/// exited, an error that nothing is mounted.
// Proves T69.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_first_of_two_unmounts_decides() {
    let case = Case::rich();
    let mut both_reported = 0;
    let mut discards = 0;
    for _ in 0..50 {
        case.sh_ok("boltfs db mnt; echo x > mnt/b/text");
        let output = case.sh("
            set +e
            (boltfs umount mnt; echo $? >&2) 2> one &
            (boltfs umount --discard mnt; echo $? >&2) 2> two &
            wait
            cat one two
        ");
        let text = output.expect_success().text();
        case.await_end();
        let [commit, discard] = parse_unmounts(&text);
        assert_eq!(commit.succeeded, !commit.found_no_mount(), "{text}");
        assert_eq!(discard.succeeded, !discard.came_too_late(), "{text}");
        assert!(commit.succeeded || !discard.found_no_mount(), "{text}");
        if commit.succeeded && !discard.found_no_mount() {
            both_reported += 1;
            // A discard that came too late quotes the report of the commit.
            let (_, report) = commit.message.split_once("boltfs: ").unwrap();
            let separator = if discard.succeeded { "boltfs: " } else { " first  " };
            let quoted = discard.message.split_once(separator);
            assert_eq!(quoted.map(|(_, quoted)| quoted), Some(report), "{text}");
        }
        let discarded = [&commit, &discard]
            .iter()
            .any(|unmount| unmount.message.contains("discarded 1 change"));
        discards += u32::from(discarded);
        assert!(discarded || commit.message.contains("committed transaction "), "{text}");
        assert_eq!(discarded, discard.succeeded, "{text}");
        let value = case.value("b", "text");
        let expected = if discarded { "some text" } else { "x" };
        assert_eq!(value.as_deref(), Some(expected), "{text}");
        case.sh_ok(
            "
            boltfs db mnt
            printf 'some text' > mnt/b/text
            boltfs umount mnt
        ",
        );
    }
    println!("50 rounds: both got a report {both_reported} times, {discards} discards");
    assert!(both_reported > 0);
}

/// Concurrent unmounts of a busy mount all fail with the same error.
// Proves T67.
#[test]
fn failed_unmounts_do_not_block_others() {
    let case = Case::rich();
    case.sh_ok("boltfs db mnt; echo x > mnt/b/text");
    let user = case.start("env -C mnt/b sleep 600");
    user.await_program("sleep");
    let output = case.sh("
        for n in 1 2 3 4; do
            boltfs umount mnt 2> msgs$n &
        done
        wait
        cat msgs?
    ");
    let text = output.expect_success().text();
    assert_eq!(text.matches(" is in use: sleep (pid ").count(), 4, "{text}");
    drop(user);
    case.boltfs(&["umount", "mnt"]).expect_success();
    assert_eq!(case.value("b", "text").as_deref(), Some("x"));
}

/// Users of Git expect a discard with a path to affect only that file.
#[test]
fn a_discard_of_one_file_does_not_drop_the_others() {
    let case = Case::rich();
    let output = case.sh("
        boltfs db mnt
        echo 1 > mnt/b/text
        echo 2 > mnt/b/line
        for command in discard 'umount --discard'; do
            not boltfs $command mnt/b/text
            not boltfs $command mnt/b
        done
        wc -l < mnt/.boltfs/pending
        cd mnt
        boltfs discard .
        cd ..
        wc -l < mnt/.boltfs/pending
        boltfs umount mnt
    ");
    assert_eq!(output.expect_success().text(), "2\n0\n");
}
