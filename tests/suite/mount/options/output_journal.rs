//! The journal of a mount with `--output` is next to the output, and each output has at most one
//! mount.

use super::output_and_backup::value;
use crate::common::case::{Case, assert_failed, signal};

// Proves T14.
#[test]
fn a_killed_mount_with_output_is_recovered() {
    let case = Case::rich();
    case.sh_ok("boltfs --output out db mnt; echo 1 > mnt/b/new");
    signal("KILL", &case.daemon().to_string());
    case.await_unlocked();
    // A mount with another output does not see the edits.
    case.sh_ok(
        "
        not boltfs umount mnt
        boltfs --output other --recover db mnt
        not 2 ls mnt/b/new
        boltfs umount mnt
        not boltfs --output out db mnt
        boltfs --output out --recover db mnt
        boltfs umount mnt
    ",
    );
    assert_eq!(value(&case.join("out"), "new").as_deref(), Some("1\n"));
    assert!(!case.join("out.boltfs-journal").exists());
}

// Proves T14.
#[test]
fn the_advice_recovers_a_killed_mount_that_has_committed_to_its_output() {
    let case = Case::rich();
    case.sh_ok("cp db before; boltfs --output out db mnt; echo 1 > mnt/b/new; boltfs commit mnt");
    case.sh_ok("echo 2 > mnt/b/later");
    signal("KILL", &case.daemon().to_string());
    case.sh_ok("flock out true");
    let dead = case.boltfs(&["umount", "mnt"]);
    let recover = dead.advice("exists by now, use").replace("FILE MOUNTPOINT", "out mnt");
    case.sh_ok(&format!("{recover}; boltfs umount mnt; cmp db before"));
    assert_eq!(value(&case.join("out"), "new").as_deref(), Some("1\n"));
    assert_eq!(value(&case.join("out"), "later").as_deref(), Some("2\n"));
}

/// The output is reserved even before it or its journal exists.
// Proves T14.
#[test]
fn an_output_file_has_one_mount() {
    let case = Case::rich();
    case.sh_ok(
        "
        mkdir two link
        ln -s . linked
        cp db other
        boltfs --output out db mnt
    ",
    );
    let out = case.join("out");
    let refused = "is already the output";
    for db in ["db", "other"] {
        let second = case.boltfs(&["--output", "linked/out", db, "two"]);
        assert_failed(&second, 1, refused);
        assert!(case.mount_entry_of("two").is_none());
    }
    // Another name in the same directory is free.
    case.sh_ok(
        "
        boltfs --output out2 db two
        echo 2 > two/b/new
        boltfs umount two
    ",
    );
    // The output stays reserved while its journal is removed and recreated.
    case.sh_ok(
        "
        echo 1 > mnt/b/new
        echo discard > mnt/.boltfs/control
        echo 1 > mnt/b/new
    ",
    );
    assert_failed(&case.boltfs(&["--output", "out", "db", "two"]), 1, refused);
    case.boltfs(&["umount", "mnt"]).expect_success();
    assert_eq!(value(&out, "new").as_deref(), Some("1\n"));
    assert_eq!(value(&case.join("out2"), "new").as_deref(), Some("2\n"));
    // The output is released when the mount ends, by a commit, a discard or a kill.
    case.sh_ok(
        "
        boltfs --output free db mnt
        boltfs umount mnt
        rm free
        boltfs --output free db mnt
        echo x > mnt/b/text
        boltfs umount --discard mnt
        boltfs --output free db mnt
    ",
    );
    signal("KILL", &case.daemon().to_string());
    case.sh_ok(
        "
        until (boltfs status mnt 2>&1 || true) | grep 'has died'; do
            sleep 0.05
        done
        boltfs umount mnt || true
        boltfs --output free db mnt
        boltfs umount mnt
    ",
    );
}

/// A directory occupies the name of the journal.
// Proves T89.
#[test]
fn a_missing_journal_is_reported_with_output() {
    for option in ["", "--output out"] {
        let case = Case::rich();
        let name = if option.is_empty() { "db" } else { "out" };
        let status = case.sh_ok(&format!(
            "boltfs {option} db mnt
                 mkdir {name}.boltfs-journal
                 echo x > mnt/b/text
                 boltfs status mnt
                 boltfs umount mnt"
        ));
        assert!(status.text().contains("No journal "), "{status}");
    }
}

/// After a kill, `umount` names no journal of another database or of a live mount. For a journal
/// elsewhere, it explains where to look.
// Proves T14.
#[test]
fn journals_of_other_databases_are_left_alone() {
    let case = Case::rich();
    case.sh_ok(
        "
        mkdir two far
        cp db other
        boltfs other two
        echo 1 > two/b/new
        boltfs umount two
        cp other third
        cp other fourth
        boltfs --output lives db two
        echo 1 > two/b/new
    ",
    );
    let live_daemon = case.daemon();
    let mount_kill_and_umount = |mount: &str| {
        case.sh_ok(mount);
        let daemon = case.daemons().into_iter().find(|&pid| pid != live_daemon);
        signal("KILL", &daemon.unwrap().to_string());
        case.sh_ok(
            "
            until (boltfs status mnt 2>&1 || true) | grep 'has died'; do
                sleep 0.05
            done
        ",
        );
        case.boltfs(&["umount", "mnt"])
    };
    // Leave journals of a later state, next to an output and next to their own database.
    let _ = mount_kill_and_umount("boltfs --output foreign other mnt; echo 2 > mnt/b/new");
    let _ = mount_kill_and_umount("boltfs third mnt; echo 2 > mnt/b/new");
    let output = mount_kill_and_umount("boltfs --output far/out db mnt; echo 2 > mnt/b/new");
    assert_failed(&output, 1, "FILE.boltfs-journal");
    assert!(case.join("far/out.boltfs-journal").exists());
    case.sh_ok(
        "
        boltfs --recover --output far/out db mnt
        boltfs umount mnt
        boltfs umount two
    ",
    );
    assert_eq!(value(&case.join("far/out"), "new").as_deref(), Some("2\n"));
}

// Proves T14.
#[test]
fn an_existing_output_with_a_journal_is_refused() {
    let case = Case::rich();
    case.sh_ok(
        "
        boltfs --output out db mnt
        echo 1 > mnt/b/new
        echo x > out
        not boltfs umount mnt
        not boltfs --output out --recover db mnt
        not boltfs --output out --discard db mnt
    ",
    );
    // This mount creates the output, and then stages more edits.
    case.sh_ok(
        "
        rm out
        boltfs --output out --recover db mnt
        echo commit > mnt/.boltfs/control
        echo 2 > mnt/b/new
    ",
    );
    signal("KILL", &case.daemon().to_string());
    case.sh_ok(
        "
        until (boltfs status mnt 2>&1 || true) | grep 'has died'; do
            sleep 0.05
        done
        boltfs umount mnt || true
    ",
    );
    let refused = case.boltfs(&["--output", "out", "--recover", "db", "mnt"]);
    assert_failed(&refused, 1, ": boltfs --recover out mnt\n");
    case.sh_ok("boltfs --recover out mnt; boltfs umount mnt");
    assert_eq!(value(&case.join("out"), "new").as_deref(), Some("2\n"));
}

// Proves T14.
#[test]
fn the_journal_of_a_live_mount_is_not_reported_as_abandoned() {
    let case = Case::rich();
    case.sh_ok("boltfs --output out db mnt; echo 1 > mnt/b/new");
    let output_refusal = "out is the output of a mount";
    assert_failed(&case.boltfs(&["compact", "db", "out"]), 1, output_refusal);
    let repair = case.boltfs(&["repair", "db", "--output", "out"]);
    assert_failed(&repair, 1, output_refusal);
    case.sh_ok("boltfs commit mnt; echo 2 > mnt/b/new");
    let commit_refusal = "a mount commits to it now";
    assert_failed(&case.boltfs(&["compact", "db", "out"]), 1, commit_refusal);
    let second = case.sh("mkdir two; boltfs --output out db two");
    assert_failed(&second, 1, commit_refusal);
    case.boltfs(&["umount", "mnt"]).expect_success();
    assert_eq!(value(&case.join("out"), "new").as_deref(), Some("2\n"));
}

/// A crash during the creation of a journal leaves it empty.
#[test]
fn an_empty_journal_causes_no_warning() {
    let case = Case::rich();
    let output = case.sh(": > db.boltfs-journal; boltfs -r db mnt; ls mnt/b; boltfs umount mnt");
    assert_eq!(output.expect_success().stderr.matches("warning").count(), 0);
}
