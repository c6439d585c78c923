//! The replayed WAL is a copy-on-write layer over the database, which is not copied.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use serde_json::json;

use crate::common::mount::boltfs;
use crate::common::{Etcd, Mount, TempDir};
use crate::etcd::support::data_dirs::RARE_COMMITS;
use crate::etcd::support::gateway::{Gateway, text};

/// The length of a large value, in bytes.
const LARGE_LEN: usize = 100_000;
const LARGE_COUNT: usize = 240;

/// Kills an etcd with large values in its database, and a few small ones that only its WAL has.
/// Returns its data directory and its peer URL.
fn killed_etcd(dir: &TempDir) -> (PathBuf, String) {
    let etcd = Etcd::start_new_with(&dir.join("data"), "one", RARE_COMMITS);
    let gateway = Gateway::new(&etcd);
    for number in 0..LARGE_COUNT {
        let value = vec![number as u8; LARGE_LEN];
        let put = json!({"key": text(format!("/large/{number}")), "value": text(value)});
        let done = gateway.call("kv/put", &put).expect("etcd answers");
        assert!(done.is_some(), "etcd refuses the value");
    }
    etcd.ask(&["defrag"]); // commits before it copies
    for name in ["a", "b"] {
        etcd.ask(&["put", &format!("/small/{name}"), name]);
    }
    let data = etcd.data.clone();
    let peer = etcd.peer().to_owned();
    etcd.kill();
    (data, peer)
}

/// Returns the allocated size of the unlinked files that the mount's processes have open.
fn unlinked_bytes(mount: &Mount) -> u64 {
    let directories = mount.processes().into_iter().map(|pid| format!("/proc/{pid}/fd"));
    let files = directories
        .flat_map(|directory| fs::read_dir(directory).expect("the mount daemon runs"))
        .filter_map(|entry| fs::metadata(entry.ok()?.path()).ok())
        .filter(|file| file.is_file() && file.nlink() == 0);
    files.map(|file| file.blocks() * 512).sum()
}

fn truncate(path: &Path, len: u64) {
    let file = File::options().write(true).open(path).unwrap();
    file.set_len(len).unwrap();
}

// Proves K18.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_mount_replays_the_wal_without_copying_the_database() {
    let dir = TempDir::new("etcd-wal-layered");
    let (data, peer) = killed_etcd(&dir);
    let database = data.join("member/snap/db");
    let before = fs::read(&database).unwrap();
    assert!(before.len() > LARGE_LEN * LARGE_COUNT);

    let mount = Mount::new(&data, &[]);
    assert_eq!(mount.sh("cat .etcd/small/*"), "ab");
    let large = fs::read(mount.join(".etcd/large/7")).unwrap();
    assert!(large == vec![7; LARGE_LEN]);
    let added = unlinked_bytes(&mount);
    assert!(added < before.len() as u64 / 8, "{added} bytes");
    mount.sh("printf c > .etcd/small/c; rm .etcd/large/1");
    assert!(fs::read(&database).unwrap() == before);
    mount.umount();
    let etcd = Etcd::start_existing(&data, "one", &peer);
    let keys = etcd.ask(&["get", "", "--from-key", "--keys-only"]);
    let keys = keys.lines().filter(|line| !line.is_empty());
    // One large key is removed, and there are three small ones.
    assert_eq!(keys.count(), LARGE_COUNT - 1 + 3);
}

// Proves K18.
#[test]
fn backups_and_outputs_include_the_replayed_writes() {
    let dir = TempDir::new("etcd-wal-copied");
    let (data, _) = killed_etcd(&dir);
    let backup = dir.join("backup");
    let output = dir.join("output");
    let options = ["--backup", backup.to_str().unwrap()];
    let mount = Mount::new(&data, &options);
    mount.sh("printf c > .etcd/small/c");
    mount.umount();
    let edit = boltfs().arg("rm").arg(&backup).arg(".etcd/small/b");
    edit.arg("--output").arg(&output).run().expect_success();
    for (file, expected) in [(&data, "abc"), (&backup, "ab"), (&output, "a")] {
        boltfs().arg("check").arg(file).run().expect_success();
        let mount = Mount::new(file, &["-r"]);
        assert_eq!(mount.sh("cat .etcd/small/*"), expected);
        assert_eq!(
            mount.sh("cat .etcd/large/* | wc -c").trim(),
            (LARGE_LEN * LARGE_COUNT).to_string()
        );
    }
}

// Proves D1.
#[test]
#[ignore = "slow: scripts/test --all"]
fn truncating_the_database_under_a_replayed_wal_gives_eio() {
    let dir = TempDir::new("etcd-wal-shortened");
    let (data, _) = killed_etcd(&dir);
    let mount = Mount::new(&data, &["-r"]);
    assert_eq!(mount.sh("cat .etcd/small/*"), "ab");
    truncate(&data.join("member/snap/db"), 1 << 20);
    for _ in 0..2 {
        let e = fs::read(mount.join(".etcd/large/20")).unwrap_err();
        assert_eq!(e.raw_os_error(), Some(rustix::io::Errno::IO.raw_os_error()));
    }
    assert_eq!(mount.processes().len(), 1);
}
