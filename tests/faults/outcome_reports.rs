//! Commands report the true outcome in cases that resemble corruption, or a commit.

use std::fs;

use sha2::{Digest, Sha256};

use crate::common::Oracle;
use crate::common::case::{Case, assert_failed};
use crate::common::fs::{bucket, database, tree, value};
use crate::common::process::{failure_status, needs_root};
use crate::common::steps::at_each_step;

/// Makes the database an etcd snapshot: a file that ends in its SHA-256.
fn append_hash(case: &Case) {
    let mut bytes = fs::read(case.db()).unwrap();
    let hash = Sha256::digest(&bytes);
    bytes.extend(hash);
    fs::write(case.db(), bytes).unwrap();
}

/// A large value gets a write of its own, and this one starts like a meta page.
#[test]
fn a_value_that_is_a_database_is_stored_like_any_other() {
    let case = Case::new();
    let content = tree([("inner", bucket([("k", value("v"))]))]);
    let mut inner = database(&content, 1 << 16);
    inner.resize(1 << 20, 0);
    fs::write(case.join("inner"), &inner).unwrap();
    case.sh_ok(
        "boltfs put db b/backup inner
         boltfs compact db compacted
         boltfs salvage db salvaged
         boltfs redact db redacted b/k
         boltfs compact --in-place db",
    );
    for file in ["db", "compacted", "salvaged", "redacted"] {
        let content = Oracle::shared().dump(&case.join(file)).unwrap();
        let stored = content.value(&[b"b".to_vec()], b"backup");
        assert!(stored == Some(&inner[..]), "{file}");
    }
}

/// The second sync is that of the meta page, in a copy that is then discarded.
#[test]
fn a_failed_sync_of_a_copy_is_no_commit() {
    for command in
        ["put --no-strict db b/k /dev/null", "put --no-strict --output out db b/k /dev/null"]
    {
        let case = Case::new();
        append_hash(&case);
        let before = fs::read(case.db()).unwrap();
        let output = case.sh(&format!(
            "strace -f -o trace -e inject=fdatasync:error=ENOSPC:when=2 boltfs {command}"
        ));
        assert_failed(&output, 1, "nothing was changed");
        assert!(!output.stderr.contains("not known"), "{output}");
        assert!(fs::read(case.db()).unwrap() == before, "{command}");
        assert!(!case.join("out").exists(), "{command}");
    }
}

/// The last write is that of the meta page, and the last sync makes the meta page durable.
#[test]
fn a_disk_error_at_the_meta_page_is_reported_as_an_unknown_outcome_as_root() {
    // Under an ordinary user's strace, `fusermount3` loses its set-user-ID bit and cannot mount.
    needs_root!();
    for (command, status) in
        [("put --no-strict db b/k /dev/null", 1), ("db mnt -- rm mnt/b/k", 125)]
    {
        for call in ["pwrite64", "fdatasync"] {
            let output = Case::new().sh(&format!(
                "cp db before
                 strace -f -o trace -e trace={call} -P db boltfs {command} 2>/dev/null
                 last=$(grep -c '{call}(' trace)
                 cp before db
                 strace -f -o trace -e inject={call}:error=EIO:when=$last -P db boltfs {command}"
            ));
            assert_failed(&output, status, "boltfs: error: OUTCOME UNKNOWN: ");
            for untrue in ["NOT COMMITTED", "nothing was changed"] {
                assert!(!output.stderr.contains(untrue), "{command}, {call}: {output}");
            }
        }
    }
}

#[test]
fn a_failed_sync_of_a_repaired_copy_is_no_commit() {
    let case = Case::of_fixture("freelist-zeroed.db");
    let output = case.sh(
        "strace -f -o trace -e inject=fdatasync:error=EIO:when=2 boltfs repair db --output out",
    );
    assert_failed(&output, 1, "Input/output error");
    assert!(!output.stderr.contains("not known"), "{output}");
    assert!(!case.join("out").exists());
}

// Proves R9.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_next_wipe_finishes_one_that_was_interrupted() {
    let case = Case::new();
    case.sh_ok("seq -f TOPSECRET%g 1000 | boltfs put db b/secret; boltfs rm db b/secret");
    append_hash(&case);
    let db = case.db();
    let before = fs::read(case.db()).unwrap();
    let command = [env!("CARGO_BIN_EXE_boltfs"), "wipe", db.to_str().unwrap()];
    let steps = at_each_step(&command, |step| {
        let output = case.sh("boltfs wipe db; not grep -rl TOPSECRET .");
        assert!(output.is_success(), "{step:?}: {output}");
        assert_eq!(case.value("b", "k").as_deref(), Some("value"));
        fs::write(&db, &before).unwrap();
    });
    assert!(steps > 8, "{steps}");
}

// Proves T65.
#[test]
fn a_state_with_a_lost_write_never_becomes_current() {
    // strace reports 16 bytes as written and writes none, so the first new page lacks its header.
    const LOSE_A_WRITE: &str = "strace -f -o trace -e inject=pwrite64:retval=16:when=1";
    const EDIT: &str = "printf x | boltfs put small b/x";
    for (prepare, command) in [
        ("true", "put small b/new /dev/null"),
        (EDIT, "wipe small"),
        (EDIT, "repair small --meta 1"),
        (EDIT, "compact --in-place small"),
        (EDIT, "compact small out"),
        (EDIT, "salvage small out"),
    ] {
        let status = failure_status(command);
        let output = Case::new().sh(&format!(
            r#"echo '{{"path":"b/k","text":"v"}}' | boltfs load small
               {prepare}
               boltfs dump small >before
               not {status} {LOSE_A_WRITE} boltfs {command}
               boltfs dump small | cmp - before
               [ ! -e out ]"#
        ));
        let stderr = output.expect_success().stderr;
        assert!(stderr.contains("new pages"), "{command}: {stderr}");
    }
}

/// These commands replace an etcd snapshot. Their last write invalidates the old file.
// Proves T80.
#[test]
fn a_replaced_file_that_stays_valid_fails_the_command() {
    for (command, value) in [
        ("put --no-strict db b/k /dev/null", ""),
        ("compact --in-place db", "value"),
        ("wipe db", "value"),
    ] {
        let case = Case::new();
        case.sh_ok("seq 1000 | boltfs put db b/secret; boltfs rm db b/secret");
        append_hash(&case);
        let output = case.sh(&format!(
            "cp db before
             strace -f -o trace -e trace=pwrite64 boltfs {command} 2>/dev/null
             last=$(grep -c 'pwrite64(' trace)
             cp before db
             strace -f -o trace -e inject=pwrite64:error=EIO:when=$last boltfs {command}"
        ));
        assert_failed(&output, 1, "is committed, but a later step failed");
        assert_failed(&output, 1, "cannot invalidate");
        for untrue in ["NOT COMMITTED", "nothing was changed"] {
            assert!(!output.stderr.contains(untrue), "{output}");
        }
        assert_eq!(case.value("b", "k").as_deref(), Some(value));
    }
}
