//! Data directories on a file system that rejects the flags of `renameat2`, as NFS does.

use super::{ALL_KEYS, key_names, killed_etcd};
use crate::common::environment::hours_earlier;
use crate::common::process::needs_root;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::keys::served_revision;

/// Makes `boltfs` a function under which `renameat2` fails.
const WITHOUT_FLAGS: &str = r#"boltfs() {
    strace -f -o /dev/null -e trace=renameat2 -e inject=renameat2:error=EINVAL boltfs "$@"; }"#;

/// Asserts that `command` is refused and changes nothing, and follows the steps of its dry run.
fn follow_refusal(dirs: &DataDirs, command: &str) {
    let state = || dirs.sh("find d -printf '%p %i %s\n' | sort");
    let before = state();
    let [_, report] =
        ["", "-n"].map(|flag| dirs.sh(&format!("{WITHOUT_FLAGS}; not boltfs {command} {flag}")));
    assert_contains(&report, "cannot exchange");
    assert_eq!(state(), before);
    for line in report.lines().skip(1) {
        if let Some(start) = line.find("boltfs ").or(line.find("test -d ")) {
            dirs.sh(&format!("{WITHOUT_FLAGS}; {}", &line[start..]));
        }
    }
}

// Proves R182.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_steps_of_each_refusal_do_the_work() {
    let dirs = killed_etcd(&[]);
    dirs.copy("d", "killed");
    for (damage, command, keys) in [
        (":", "rm d /old/2", &ALL_KEYS[..4]),
        (":", "etcd restore before.db d", &ALL_KEYS[3..]),
        ("rm d/member/snap/db", "etcd restore before.db d --wal d", &ALL_KEYS[..]),
        ("truncate -s 5000 d/member/snap/db", "repair d", &ALL_KEYS[..]),
    ] {
        dirs.copy("killed", "d");
        dirs.sh(damage);
        follow_refusal(&dirs, command);
        dirs.sh("test -d d/member.old-*");
        assert_eq!(key_names(&dirs.start("d")), keys, "{command}");
    }
}

// Proves R182.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_separate_wal_is_replaced_by_the_steps_or_written_anew() {
    let dirs = killed_etcd(&["--wal-dir={}/wal"]);
    follow_refusal(&dirs, "rm d /old/2 --wal-dir wal");
    assert_eq!(key_names(&dirs.start("d")), ALL_KEYS[..4]);
    let restore = "boltfs etcd restore before.db new --wal-dir wal";
    dirs.sh(&format!("{WITHOUT_FLAGS}; not {restore}; test ! -e new"));
    for setup in [":", "mkdir -p wal new/member"] {
        dirs.sh(&format!("{WITHOUT_FLAGS}; rm -rf wal* new; {setup}; {restore}"));
        assert_eq!(dirs.sh("ls -d wal*; ls -A new"), "wal\nmember\n");
        assert_eq!(key_names(&dirs.start("new")), ALL_KEYS[3..]);
    }
}

// Proves R182.
#[test]
#[ignore = "slow: scripts/test --all"]
fn sshfs_gets_a_new_directory_and_no_replacement_as_root() {
    needs_root!();
    let dirs = killed_etcd(&[]);
    let lines = r#"mkdir server remote
        printf '#!/bin/sh\nexec /usr/lib/openssh/sftp-server\n' >ssh; chmod +x ssh
        sshfs -o ssh_command="$PWD/ssh" "local:$PWD/server" remote >/dev/null 2>&1
        trap 'umount -l remote' EXIT
        boltfs etcd restore d remote/d
        not boltfs rm -n remote/d /old/1"#;
    assert_contains(&dirs.case.sh_in_namespace(lines).expect_success().stderr, "cannot exchange");
    assert_eq!(dirs.sh("ls -A server/d"), "member\n");
    assert_eq!(key_names(&dirs.start("server/d")), ALL_KEYS);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_steps_of_a_second_restore_keep_the_owner_and_reuse_no_revision_as_root() {
    needs_root!();
    let dirs = killed_etcd(&[]);
    let restore = "etcd restore before.db d";
    // The steps write a new directory, so only the clock can pass the first restore.
    dirs.sh(&format!("{} boltfs {restore}", hours_earlier(1)));
    let etcd = dirs.start("d");
    let served = served_revision(&etcd);
    assert_contains(&dirs.sh(&format!("{WITHOUT_FLAGS}; not boltfs {restore}")), "in use");
    etcd.stop();
    dirs.sh("chown -R 65534 d");
    follow_refusal(&dirs, restore);
    assert_eq!(dirs.sh("find d/member ! -uid 65534"), "");
    assert!(served_revision(&dirs.start("d")) > served);
}
