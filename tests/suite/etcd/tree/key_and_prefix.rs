//! A key that is also a prefix: its file is `p`, or `p%` while the directory `p` exists.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::common::environment::commit_unsafe_edits;
use crate::common::environment::new_command;
use crate::common::mount::boltfs;
use crate::common::process::run;
use crate::common::{Etcd, Mount, TempDir};
use crate::etcd::support::keys::{live_values, save_snapshot, served_keys, start_restored};

/// Creates a database in which `/p` lost the key below it and got another value. Revision 5 has
/// both keys, and revision 2 only `/p`.
fn create_database(dir: &TempDir) -> PathBuf {
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    etcd.ask(&["put", "/p", "first"]);
    etcd.ask(&["put", "/p", "{\"a\":1}"]);
    etcd.ask(&["put", "/q", "other"]);
    etcd.ask(&["put", "/p/c", "child"]);
    etcd.ask(&["del", "/p/c"]);
    etcd.ask(&["put", "/p", "{\"a\":2}"]);
    let file = dir.join("snapshot.db");
    save_snapshot(&etcd, &file);
    file
}

/// Runs `lines` in a mount of a copy of `file`, and returns the keys after the commit.
fn keys_after(file: &Path, lines: &[&str]) -> BTreeMap<String, String> {
    let copy = file.with_extension("copy");
    std::fs::copy(file, &copy).unwrap();
    let mount = Mount::new(&copy, &[]);
    for line in lines {
        mount.sh(line);
    }
    mount.umount();
    text_values(&copy)
}

fn text_values(file: &Path) -> BTreeMap<String, String> {
    live_values(file)
        .into_iter()
        .map(|(key, value)| (key, String::from_utf8(value).unwrap()))
        .collect()
}

fn key_map(expected: &[(&str, &str)]) -> BTreeMap<String, String> {
    expected.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect()
}

// Proves K8.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_prefix_is_restored_over_a_live_key() {
    commit_unsafe_edits();
    let dir = TempDir::new("etcd-twins-back");
    let file = create_database(&dir);
    let both = key_map(&[("/p", "{\"a\":1}"), ("/p/c", "child"), ("/q", "other")]);
    let lines = [
        "tar -C .etcd@5 -c . | tar -C .etcd -x",
        "tar -C .etcd@5 -c p p% q | tar -C .etcd -x",
        "tar -C .etcd@5 -c p% p q | tar -C .etcd -x",
        "cp -r .etcd@5/. .etcd/",
        "cp -a .etcd@5/. .etcd/",
        "rsync -a .etcd@5/ .etcd/",
        "mv .etcd/p .etcd/p%
         mkdir .etcd/p
         cp -r .etcd@5/* .etcd/",
    ];
    for line in lines {
        // With and without the old name in the kernel's cache.
        for first in ["true", "cat .etcd/*"] {
            assert_eq!(keys_after(&file, &[first, line]), both, "{first}; {line}");
        }
    }
    let alone = key_map(&[("/p", "first")]);
    let lines = [
        "cp .etcd@2/p .etcd/p",
        "cp -a .etcd@2/p .etcd/",
        "tar -C .etcd@2 -c . | tar -C .etcd -x",
        "rsync -a .etcd@2/ .etcd/",
    ];
    for line in lines {
        let before = "cp -r .etcd@5/. .etcd/
             rm -r .etcd/p .etcd/q
             test -e .etcd/p%";
        assert_eq!(keys_after(&file, &[before, line]), alone, "{line}");
    }
}

// Proves K8.
#[test]
fn the_last_write_to_either_name_wins() {
    commit_unsafe_edits();
    let dir = TempDir::new("etcd-twins-latest");
    let file = create_database(&dir);
    let cases = [
        ("mv .etcd/p .etcd/p%", "{\"a\":2}"),
        ("mv .etcd/p .etcd/p% && mv .etcd/p% .etcd/p", "{\"a\":2}"),
        ("printf 1 > .etcd/p%", "1"),
        ("printf 1 > .etcd/p%; printf 2 > .etcd/p", "2"),
        ("printf 1 > .etcd/p; printf 2 > .etcd/p%", "2"),
        ("printf 1 > .etcd/x; mv .etcd/x .etcd/p%", "1"),
        // An open file descriptor follows the rename.
        (
            "exec 3>>.etcd/p
             printf 1 > .etcd/p
             mv .etcd/p .etcd/p%
             printf 2 >&3",
            "12",
        ),
    ];
    for (line, value) in cases {
        let expected = key_map(&[("/p", value), ("/q", "other")]);
        assert_eq!(keys_after(&file, &[line]), expected, "{line}");
    }
}

// Proves K8.
#[test]
fn discard_restores_the_original_name() {
    let dir = TempDir::new("etcd-twins-discard");
    let mount = Mount::new(&create_database(&dir), &["--etcd"]);
    mount.sh("cat p
         printf 1 > p%
         test ! -e p
         mkdir p
         printf 1 > p/c");
    boltfs().arg("discard").arg(mount.path()).run().expect_success();
    assert_eq!(mount.sh("ls"), "p\nq\n");
    assert_eq!(mount.sh("tr -d ' \\n' < p"), "{\"a\":2}");
    mount.sh("printf 3 > p && test \"$(cat p)\" = 3");
}

/// A journal that begins after a commit is replayed over a newly built tree.
// Proves K8.
#[test]
fn a_killed_mount_finds_the_key_under_either_name() {
    commit_unsafe_edits();
    let dir = TempDir::new("etcd-twins-killed");
    let file = create_database(&dir);
    let expected = key_map(&[("/empty/x", "new"), ("/p", "12"), ("/p/c", "new"), ("/q", "other")]);
    for commits in [false, true] {
        let copy = file.with_extension("copy");
        std::fs::copy(&file, &copy).unwrap();
        let mount = Mount::new(&copy, &[]);
        mount.sh("printf 0 > .etcd/p%
             printf 0 > .etcd/x
             mv .etcd/x .etcd/p
             printf 1 > .etcd/p%");
        mount.sh("mkdir .etcd/empty");
        if commits {
            boltfs().arg("commit").arg(mount.path()).run().expect_success();
        }
        mount.sh("printf 2 >> .etcd/p%
             mkdir .etcd/p
             printf new > .etcd/p/c");
        mount.sh("printf new > .etcd/empty/x; sync .");
        for pid in mount.processes() {
            run(new_command("kill").args(["-9", &pid.to_string()])).expect_success();
        }
        drop(mount);
        Mount::new(&copy, &["--recover"]).umount();
        assert_eq!(text_values(&copy), expected, "{commits}");
    }
}

// Proves K8.
#[test]
fn an_open_file_is_stale_once_the_other_name_replaces_it() {
    let dir = TempDir::new("etcd-twins-stale");
    let mount = Mount::new(&create_database(&dir), &["--etcd"]);
    let report = mount.sh("exec 3>>p
         printf 1 > p%
         not /usr/bin/printf 2 2>&1 >&3");
    assert!(report.contains("Stale file handle"), "{report}");
    assert_eq!(mount.sh("cat p%"), "1");
}

/// A key has one file name next to a directory of the same name, and another once that is gone.
// Proves K8, K144.
#[test]
fn a_file_takes_the_place_of_a_directory() {
    let dir = TempDir::new("etcd-mount-place");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    let long = "n".repeat(255);
    let inside = format!("/{long}/x");
    for key in ["/a", "/a/b", "/c/d", "/e/f", "/g", &format!("/{long}"), &inside] {
        etcd.ask(&["put", key, "old"]);
    }
    let file = dir.join("snapshot.db");
    save_snapshot(&etcd, &file);
    drop(etcd);
    let mount = Mount::new(&file, &["--etcd"]);
    // Both names stand for the key `/a`.
    mount.sh("rm -r a
         printf new > a
         test ! -e a%");
    mount.sh("printf other > a%
         test ! -e a
         printf new > a
         test ! -e a%");
    mount.sh("rm -r c
         printf new > c
         rm c
         mkdir c
         printf new > c/d");
    mount.sh("rm -r e
         printf new > e
         rm g
         mkdir g
         printf new > g/h");
    mount.sh("rm -r n*");
    let pending = mount.sh("cut -f 1,2 .boltfs/pending");
    let expected = [
        "changed\ta",
        "deleted\ta/b",
        "changed\tc/d",
        "added\te",
        "deleted\te/f",
        "deleted\tg",
        "added\tg/h",
    ];
    assert_eq!(pending.lines().take(7).collect::<Vec<_>>(), expected);
    // The two keys with the long name follow.
    assert_eq!(pending.lines().count(), expected.len() + 2, "{pending}");
    mount.umount();
    let keys = served_keys(&start_restored(&dir, "restored", &file));
    let keys: Vec<_> =
        keys.iter().map(|(key, key_state)| (&key[..], &key_state.value[..])).collect();
    let expected: [&[u8]; 4] = [b"/a", b"/c/d", b"/e", b"/g/h"];
    assert_eq!(keys, expected.map(|key| (key, &b"new"[..])));
}
