//! Keys of `.etcd/` keep their bytes and leases when they are moved, copied or restored.

use std::fs;
use std::io::ErrorKind;

use boltfs::etcd::mvcc::index::Index;

use super::edit::CONFIG;
use crate::common::environment::commit_unsafe_edits;
use crate::common::environment::new_command;
use crate::common::mount::boltfs;
use crate::common::process::run;
use crate::common::{Etcd, Mount, TempDir};
use crate::etcd::support::keys::{live_values, save_snapshot, start_restored, unpack};

/// Undoes an accidental `etcdctl del --prefix` with `cp`, `tar` and `rsync`.
// Proves K8.
#[test]
#[ignore = "slow: scripts/test --all"]
fn keys_that_are_also_prefixes_are_restored_in_any_order() {
    let dir = TempDir::new("etcd-mount-beside");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    let long = "n".repeat(255);
    let keys = ["/s/q", "/s/q/f", "/s/q/g/h", "/s/q/g", "/s/%", "/s/r"]
        .map(str::to_owned)
        .into_iter()
        .chain([format!("/s/{long}"), format!("/s/{long}/x")]);
    for key in keys {
        etcd.ask(&["put", &key, &format!("of {key}")]);
    }
    let file = dir.join("snapshot.db");
    let revision = Index::latest(&save_snapshot(&etcd, &file)).unwrap().revision();
    let expected = live_values(&file);
    etcd.ask(&["del", "--prefix", "/s/"]);
    save_snapshot(&etcd, &file);
    drop(etcd);
    let old = format!(".etcd@{revision}/s");
    let lines = [
        format!("cp -r {old} .etcd/"),
        format!("mkdir .etcd/s && tar -C {old} -c . | tar -C .etcd/s -x"),
        format!("rsync -a {old} .etcd/"),
        // The key comes first, or the directory does.
        format!(
            "mkdir .etcd/s
             cp -r {old}/*% .etcd/s
             cp -r {old}/* .etcd/s"
        ),
        format!(
            "mkdir -p .etcd/s/q
             cp {old}/q% .etcd/s
             cp -r {old}/* .etcd/s"
        ),
    ];
    let mount = Mount::new(&file, &[]);
    for line in lines {
        mount.sh(&line);
        mount.sh(&format!("diff -r {old} .etcd/s"));
        // One key has one name at a time.
        mount.sh("rm -r .etcd/s/q
             echo > .etcd/s/q
             test ! -e .etcd/s/q%");
        mount.sh("cut -f 2 .boltfs/pending | grep -qx .etcd/s/q");
        boltfs().arg("discard").arg(mount.path()).run().expect_success();
    }
    mount.sh(&format!("cp -r {old} .etcd/"));
    mount.umount();
    assert_eq!(live_values(&file), expected);
}

/// Values with different bytes can be shown as the same text.
// Proves K9.
#[test]
#[ignore = "slow: scripts/test --all"]
fn moved_and_restored_keys_keep_their_bytes() {
    let dir = TempDir::new("etcd-mount-bytes");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    let styles = [
        ("py", "{\"a\": 1, \"b\": [2, 3]}"),
        ("go", "{\"a\":1,\"b\":[2,3]}"),
        ("newline", "{\"a\":1,\"b\":[2,3]}\n"),
        ("shown", "{\n  \"a\": 1,\n  \"b\": [\n    2,\n    3\n  ]\n}\n"),
        ("tabs", "{\n\t\"a\": 1\n}"),
        ("text", "one\ntwo\n"),
    ];
    for (name, value) in styles {
        etcd.ask(&["put", "--", &format!("/app/cfg/{name}"), value]);
        etcd.ask(&["put", "--", &format!("/gone/{name}"), "{\"a\": 1}"]);
        etcd.ask(&["put", "--", &format!("/gone/{name}"), value]);
    }
    let file = dir.join("snapshot.db");
    let revision = Index::latest(&save_snapshot(&etcd, &file)).unwrap().revision();
    etcd.ask(&["del", "--prefix", "/gone/"]);
    save_snapshot(&etcd, &file);
    drop(etcd);
    let mount = Mount::new(&file, &[]);
    mount.sh("mv .etcd/app/cfg .etcd/app/cfg2");
    mount.sh(&format!("cp -r .etcd@{revision}/gone .etcd/"));
    let pending = mount.sh("cut -f 5- .boltfs/pending");
    assert_eq!(pending.trim(), "", "nobody wrote anything");
    let commit = || boltfs().arg("commit").arg(mount.path()).run().expect_success();
    commit();
    // A key that was created in this mount keeps its bytes too.
    mount.sh("printf '{\"new\": [1, 2]}' > .etcd/app/cfg2/new");
    commit();
    mount.sh("mv .etcd/app/cfg2 .etcd/app/cfg3");
    mount.umount();
    let found = live_values(&file);
    for (name, value) in styles.into_iter().chain([("new", "{\"new\": [1, 2]}")]) {
        let text = |key: &str| String::from_utf8_lossy(&found[key]).into_owned();
        assert_eq!(text(&format!("/app/cfg3/{name}")), value, "{name}");
        if name != "new" {
            assert_eq!(text(&format!("/gone/{name}")), value, "{name}");
        }
    }
}

/// A key would never expire without its lease, nor with a lease that has ended.
// Proves K16.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_moved_key_keeps_its_lease_if_that_still_exists() {
    commit_unsafe_edits();
    let dir = TempDir::new("etcd-mount-leases");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    let grant = || {
        let report = etcd.ask(&["lease", "grant", "100000"]);
        report.split(' ').nth(1).expect("an id").to_owned()
    };
    let lease = grant();
    let ended = grant();
    for key in ["/a", "/b", "/c", "/d/x", "/e/x", "/gone"] {
        etcd.ask(&["put", key, "value", "--lease", &lease]);
    }
    etcd.ask(&["put", "/old", "value", "--lease", &ended]);
    etcd.ask(&["put", "/live", "value"]);
    let file = dir.join("snapshot.db");
    let revision = Index::latest(&save_snapshot(&etcd, &file)).unwrap().revision();
    etcd.ask(&["del", "/gone"]);
    etcd.ask(&["lease", "revoke", &ended]);
    save_snapshot(&etcd, &file);
    drop(etcd);
    let mount = Mount::new(&file, &["--etcd"]);
    mount.sh("mv a a2
         sed -i s/value/new/ a2
         mv b live
         mv d d2
         cp c plain");
    mount.sh("cp -a e/x e/y && sync .");
    for pid in mount.processes() {
        run(new_command("kill").args(["-9", &pid.to_string()])).expect_success();
    }
    drop(mount);
    let mount = Mount::new(&file, &["--etcd", "--recover"]);
    mount.sh(&format!("cp .etcd@{revision}/gone gone"));
    mount.sh(&format!("cp -a .etcd@{revision}/old old"));
    let report = mount.umount();
    for warning in [
        "live: keeps its own expiry",
        "gone: is stored without its lease",
        "old: had a lease that no longer exists",
    ] {
        assert!(report.contains(warning), "{warning} in {report}");
    }
    let etcd = start_restored(&dir, "restored", &file);
    let message = etcd.ask(&["lease", "timetolive", &lease, "--keys"]);
    let (_, keys) = message.split_once("attached keys(").expect("a list of keys");
    let mut keys: Vec<_> = keys.trim_end().trim_matches([')', '[', ']']).split(' ').collect();
    keys.sort_unstable();
    assert_eq!(keys, ["/a2", "/c", "/d2/x", "/e/x", "/e/y"], "{message}");
    assert_eq!(etcd.ask(&["get", "/a2", "--print-value-only"]), "new\n");
}

#[test]
fn a_directory_of_keys_is_moved_without_a_mount() {
    let dir = TempDir::new("etcd-moved");
    let file = unpack("k136.snap.db", &dir);
    let before = live_values(&file);
    let [from, to] = ["default", "other"].map(|name| format!(".etcd/registry/configmaps/{name}"));
    // The objects still name their old namespace.
    let arguments = [&from, &to, "--force"];
    boltfs().arg("mv").arg(&file).args(&arguments).run().expect_success();
    let after = live_values(&file);
    assert_eq!(after.len(), before.len());
    let new = CONFIG.replace("/default/", "/other/");
    assert_eq!(after[&new], before[CONFIG]);
    assert!(!after.contains_key(CONFIG));
}

// Proves K144.
#[test]
fn a_directory_of_keys_is_not_stored_and_not_renamed() {
    let dir = TempDir::new("etcd-mount-directories");
    let file = unpack("k136.snap.db", &dir);
    let before = live_values(&file);
    let mount = Mount::new(&file, &["--etcd"]);
    let error = fs::rename(mount.join("registry"), mount.join("other")).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::CrossesDevices);
    mount.sh("mkdir empty");
    mount.umount();
    assert_eq!(live_values(&file), before);
    assert_eq!(Mount::new(&file, &["--etcd"]).sh("ls"), "registry\n");
}
