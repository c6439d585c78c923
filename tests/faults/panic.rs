//! A panic in the mount daemon during a request. The tests provoke one by failing `getrandom`.

use std::fs;

use crate::common::case::{Case, assert_failed};
use crate::common::steps::inject;
use crate::{assert_edits_are_in_journal, create_database};

/// The first `HashSet` of each thread calls `getrandom`, and panics if that fails.
const FAULT: &str = "error=EIO";

// Proves T22.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_panic_fails_one_request_and_commits_nothing() {
    // Panic on a FUSE thread, and on the thread of a control command.
    for request in ["cat mnt/.boltfs/info", "echo discard > mnt/.boltfs/control"] {
        let case = Case::with(create_database);
        let before = fs::read(case.db()).unwrap();
        case.sh_ok(
            "boltfs db mnt
             echo first > mnt/b/k
             mkdir mnt/new
             rm mnt/b/l",
        );
        case.kill();
        // Recovery replays the edits before any thread starts, so no thread has called `getrandom`.
        case.sh_ok("boltfs --recover db mnt");
        let strace = inject(&case, "getrandom", FAULT);
        let failed = case.sh(request);
        drop(strace);
        let trace = fs::read_to_string(case.join("trace")).unwrap();
        assert!(trace.contains("(INJECTED)"), "{request}: {trace}");
        assert!(failed.stderr.contains("Input/output error"), "{failed}");
        // The mount becomes read-only, and still shows the acknowledged edits.
        assert_read_only_with_edits(&case);
        let ended = case.boltfs(&["umount", "mnt"]);
        assert_failed(&ended, 1, "boltfs: error: NOT COMMITTED: internal error in boltfs ");
        assert_edits_are_in_journal(&ended, &case.join("db.boltfs-journal"));
        assert!(fs::read(case.db()).unwrap() == before, "{request}: the database was written to");
        case.sh_ok(
            r#"boltfs --recover db mnt
             [ "$(wc -l < mnt/.boltfs/pending)" = 3 ]
             boltfs umount mnt"#,
        );
        assert_eq!(case.value("b", "k").as_deref(), Some("first"));
        assert_eq!(case.value("b", "l"), None);
    }
}

/// Asserts that the mount shows the acknowledged edits, and refuses further edits and a commit.
fn assert_read_only_with_edits(case: &Case) {
    let shown = case.sh_ok("cat mnt/b/k; ls mnt");
    assert_eq!(shown.text(), "first\nb\nnew\n");
    for edit in ["echo x > mnt/b/k", "mkdir mnt/other"] {
        assert_failed(&case.sh(edit), 1, "Read-only file system");
    }

    case.sh("echo commit > mnt/.boltfs/control").expect_failure();
    let refusal = case.sh_ok("cat mnt/.boltfs/control").text();
    assert_eq!(refusal.matches("NOT COMMITTED").count(), 1, "{refusal}");
    assert!(refusal.starts_with("NOT COMMITTED: internal error"), "{refusal}");
    let journal = format!("{}.boltfs-journal", case.db().display());
    for part in ["nothing was written", &journal, "no more edits are accepted", "boltfs umount "] {
        assert!(refusal.contains(part), "{refusal}");
    }
    let unedited = case.sh_ok("cat mnt/b/key000");
    assert_eq!(unedited.text(), "a".repeat(100));
}

/// A control command runs on a thread of its own, whose creation can fail.
#[test]
fn a_failed_thread_start_fails_only_its_command() {
    let case = Case::with(create_database);
    case.sh_ok("boltfs db mnt; echo first > mnt/b/k");
    let strace = inject(&case, "clone,clone3", "error=EAGAIN");
    let failed = case.sh("echo commit > mnt/.boltfs/control");
    drop(strace);
    assert!(failed.stderr.contains("Input/output error"), "{failed}");
    case.sh_ok(
        "echo second > mnt/b/l
         echo commit > mnt/.boltfs/control
         boltfs umount mnt",
    );
    assert_eq!(case.value("b", "l").as_deref(), Some("second"));
}
