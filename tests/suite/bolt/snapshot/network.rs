//! Copies from a real sshfs, which shows neither the lock nor the commits of the other side.

use std::fs;

use crate::bolt::assertions::assert_stderr;
use crate::common::case::Case;
use crate::common::process::needs_root;
use crate::common::{Oracle, oracle};

/// Stands for ssh. When sftp-server has sent as many bytes as the file `after` says, counted from
/// the creation of that file, the real bbolt commits to the database.
///
/// Create `after` by a rename. sshfs closes files in the background, so the script may read it at any
/// time, and an empty file would end the script and the mount.
const SSH: &str = r#"#!/usr/bin/python3
import os, subprocess, sys

os.chdir(os.path.dirname(sys.argv[0]))
server = subprocess.Popen("/usr/lib/openssh/sftp-server", stdout=subprocess.PIPE)
sent = 0
while answer := server.stdout.read1():
    if os.path.exists("after"):
        sent += len(answer)
        if sent > int(open("after").read()):
            writer = subprocess.Popen(["./oracle", "churn", "disk/db", "1"], stdout=subprocess.PIPE)
            writer.stdout.readline()
            writer.kill()
            writer.wait()
            os.remove("after")
            sent = 0
    sys.stdout.buffer.write(answer)
    sys.stdout.flush()
"#;

/// Returns a case in which `net` shows the directory `disk`, with a database of 4 MB.
fn case_with_server() -> Case {
    let case = Case::new();
    fs::write(case.join("ssh"), SSH).unwrap();
    std::os::unix::fs::symlink(oracle::program(), case.join("oracle")).unwrap();
    case.sh_ok(
        r#"mkdir disk net; mv db disk/db; install ssh server
        head -c 4000000 /dev/urandom | boltfs put disk/db b/large
        sshfs -o ssh_command="$PWD/server" "server:$PWD/disk" net >/dev/null 2>&1"#,
    );
    case
}

// Proves R52.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_commit_on_the_other_side_is_noticed_as_root() {
    needs_root!();
    let case = case_with_server();
    for command in ["snapshot net/db copy", "cat --snapshot net/db b/k", "dump --snapshot net/db"] {
        // The page cache has the whole file, and would hide the commit.
        let output = case.sh(&format!(
            "cat net/db >/dev/null; echo 3000000 >limit; mv limit after; boltfs {command}"
        ));
        assert_stderr(&output, 1, "copy it on the machine that has its disk");
        assert!(output.stdout.is_empty() && !case.join("copy").exists());
        assert!(!case.join("after").exists(), "bbolt has not committed");
    }
}

// Proves R52.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_idle_database_is_copied_as_it_is_on_the_server_as_root() {
    needs_root!();
    let case = case_with_server();
    // The page cache keeps the state before this commit, which does not grow the file.
    case.sh_ok("exec 7<net/db; cat net/db >/dev/null; printf new | boltfs put disk/db b/k");
    assert_stderr(
        &case.sh("boltfs snapshot net/db copy"),
        0,
        "two reads of it gave the same bytes",
    );
    let content = |name| Oracle::shared().dump(&case.join(name)).unwrap();
    content("disk/db").assert_same(&content("copy"), "the copy");
    assert_eq!(case.sh_ok("boltfs cat --snapshot net/db b/k").text(), "new");
}
