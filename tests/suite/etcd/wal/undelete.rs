//! Keys that were deleted before a compaction are copied back from `.etcd@REVISION/`.

use std::fs::{self, File};
use std::path::PathBuf;

use serde_json::Value;

use crate::common::mount::boltfs;
use crate::common::{Etcd, Mount, TempDir};
use crate::etcd::support::keys::served_keys;

/// A copy must restore these stored bytes, not the indented text that the mount shows.
const VALUES: [(&str, &str); 3] = [("a", "{\"a\":1,\"b\":[2]}"), ("b", "text"), ("c", "")];

const SHOP: &str = "/registry/configmaps/shop/";
/// The only Service, so its directories disappear with it.
const SERVICE_KEY: &str = "/registry/services/specs/shop/web";
const SERVICE_VALUE: &str = "{\"c\":3}";

/// Runs etcdctl, and returns the revision after its request.
fn revision_after(etcd: &Etcd, arguments: &[&str]) -> i64 {
    let answer = etcd.ask(&[arguments, &["-w", "json"]].concat());
    let answer: Value = serde_json::from_str(&answer).expect("etcdctl prints JSON");
    answer["header"]["revision"].as_i64().expect("a revision")
}

/// Kills an etcd whose keys of [`SHOP`] were deleted before its last compaction. Returns its data
/// directory, its peer URL, and the last revision that had the keys.
fn killed_etcd(dir: &TempDir) -> (PathBuf, String, i64) {
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    for (name, value) in VALUES {
        etcd.ask(&["put", &format!("{SHOP}{name}"), value]);
    }
    etcd.ask(&["put", SERVICE_KEY, SERVICE_VALUE]);
    let before = revision_after(&etcd, &["put", "/registry/configmaps/other/a", "1"]);
    etcd.ask(&["del", SHOP, "--prefix"]);
    etcd.ask(&["del", SERVICE_KEY]);
    let compacted = revision_after(&etcd, &["put", "/registry/configmaps/other/a", "2"]);
    etcd.ask(&["compact", &compacted.to_string()]);
    etcd.ask(&["put", "/registry/configmaps/other/b", "1"]);
    let data = etcd.data.clone();
    let peer = etcd.peer().to_owned();
    etcd.kill();
    (data, peer, before)
}

// Proves K114.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_deleted_namespace_is_copied_back_from_a_compacted_revision() {
    let dir = TempDir::new("etcd-wal-back");
    let (data, peer, before) = killed_etcd(&dir);
    let mount = Mount::new(&data, &[]);
    // The first change of etcd makes revision 2.
    let status = boltfs().arg("status").arg(mount.path()).run().expect_success().text();
    assert!(status.contains("the oldest is .etcd@2/"), "{status}");
    assert_eq!(mount.sh("ls .etcd@2/registry/configmaps/shop"), "a\n");
    let e = fs::read_dir(mount.join(".etcd@1")).unwrap_err();
    assert_eq!(e.raw_os_error(), Some(rustix::io::Errno::RANGE.raw_os_error()));

    // A commit starts a new WAL, which has no history.
    mount.sh("printf 3 > .etcd/registry/configmaps/other/a");
    boltfs().arg("commit").arg(mount.path()).run().expect_success();

    let old = format!(".etcd@{before}/registry");
    let copies = [
        format!("cp -r {old}/configmaps/shop .etcd/registry/configmaps/"),
        // Also into directories that no longer exist.
        format!("cd .etcd@{before} && cp -r --parents registry/*/shop registry/*/*/shop ../.etcd/"),
    ];
    for copy in copies {
        boltfs().arg("discard").arg(mount.path()).run().expect_success();
        mount.sh(&copy);
        mount.sh(&format!("diff -r {old}/configmaps/shop .etcd/registry/configmaps/shop"));
    }
    mount.umount();
    let etcd = Etcd::start_existing(&data, "one", &peer);
    let found = served_keys(&etcd);
    for (name, value) in VALUES {
        let key = format!("{SHOP}{name}").into_bytes();
        assert_eq!(found[&key].value, value.as_bytes(), "{name}");
    }
    assert_eq!(found[SERVICE_KEY.as_bytes()].value, SERVICE_VALUE.as_bytes());
    // The others are the Service, `other/a` and `other/b`.
    assert_eq!(found.len(), VALUES.len() + 3);
}

// Proves D1.
#[test]
fn an_old_revision_of_a_truncated_database_gives_eio() {
    let dir = TempDir::new("etcd-wal-back-cut");
    let (data, _, before) = killed_etcd(&dir);
    let mount = Mount::new(&data, &["-r", "-o", "noprefetch"]);
    let shop = mount.join(&format!(".etcd@{before}/registry/configmaps/shop"));
    assert_eq!(fs::read(shop.join("b")).unwrap(), b"text");
    File::options().write(true).open(data.join("member/snap/db")).unwrap().set_len(8192).unwrap();
    let e = fs::read(shop.join("a")).unwrap_err();
    assert_eq!(e.raw_os_error(), Some(rustix::io::Errno::IO.raw_os_error()));
    assert_eq!(mount.processes().len(), 1);
}
