//! `boltfs --etcd DB MNT`: the mount point is the tree of keys.

use std::fs;

use super::read::mounted_keys;
use crate::common::environment::new_command;
use crate::common::fixture::Fixture;
use crate::common::mount::boltfs;
use crate::common::process::{run, sh};
use crate::common::{Etcd, Mount, Rng, TempDir};
use crate::etcd::support::keys::{
    save_snapshot, send_random_changes, served_keys, served_state, start_restored, unpack,
};

// Proves K7.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_mount_point_has_the_keys_that_etcd_serves() {
    let dir = TempDir::new("etcd-alone");
    let mut rng = Rng::new(19);
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    send_random_changes(&etcd, &mut rng, 30);
    let (old, middle) = served_state(&etcd);
    send_random_changes(&etcd, &mut rng, 30);
    etcd.ask(&["put", "/.boltfs", "a key of this name"]);
    let (keys, latest) = served_state(&etcd);
    let file = dir.join("snapshot.db");
    save_snapshot(&etcd, &file);

    let mount = Mount::new(&file, &["--etcd"]);
    assert_eq!(mounted_keys(mount.path()), keys);
    assert_eq!(mounted_keys(&mount.join(".boltfs/base")), keys);
    assert_eq!(mounted_keys(&mount.join(&format!(".etcd@{middle}"))), old);
    for none in [".etcd".to_owned(), format!(".etcd@{}", latest + 1)] {
        assert!(!mount.join(&none).exists(), "{none}");
    }

    // Delete all keys, and add one in the root and one in a directory.
    let replace_keys = "rm -r ./*
         printf 1 > top
         mkdir -p a/b
         printf 2 > a/b/c";
    mount.sh(replace_keys);
    let edited = mounted_keys(mount.path());
    assert_eq!(edited.len(), 2, "{edited:?}");
    assert!(mount.sh("cat .boltfs/pending").contains("added\ttop\t"));
    assert_eq!(mounted_keys(&mount.join(".boltfs/base")), keys);
    boltfs().arg("discard").arg(mount.path()).run().expect_success();
    assert_eq!(mounted_keys(mount.path()), keys);

    mount.sh(replace_keys);
    mount.umount();
    drop(etcd);
    let keys = served_keys(&start_restored(&dir, "restored", &file));
    let found = keys.iter().map(|(key, key_state)| (&key[..], &key_state.value[..]));
    let expected: [(&[u8], &[u8]); 2] = [(b"/a/b/c", b"2"), (b"/top", b"1")];
    assert!(found.eq(expected), "{keys:?}");
}

// Proves K7.
#[test]
fn tools_status_and_recovery_work_as_in_any_mount() {
    let dir = TempDir::new("etcd-alone-tools");
    let file = unpack("k136.snap.db", &dir);
    let mount = Mount::new(&file, &["--etcd"]);
    assert_eq!(mount.sh("ls"), "registry\n");
    mount.sh("chmod 700 . && test $(stat -c %a .) = 700");
    for line in [
        "rmdir .boltfs",
        "mkdir .boltfs",
        "mv .boltfs x",
        "test -e .etcd",
        "touch .boltfs/base/new",
    ] {
        assert!(!sh(mount.path(), line).is_success(), "{line}");
    }
    mount.sh("sed -i s/10.0.0.99/10.0.0.11/ registry/configmaps/default/cm-1");
    mount.sh("not diff -r .boltfs/base/registry/configmaps registry/configmaps");
    let status = boltfs().arg("status").arg(mount.path()).run().expect_success().text();
    let place = format!("etcd's keys are in {}: ", mount.path().display());
    assert!(status.contains(&place), "{status}");
    assert!(status.contains("changed  registry/configmaps/default/cm-1 "), "{status}");
    mount.sh("sed -i 's/^data:/dota:/' registry/configmaps/default/cm-1");
    let refused = mount.umount_with(&[]).expect_failure();
    assert!(refused.stderr.contains("\n  registry/configmaps/default/cm-1: "), "{refused}");
    // A mount without `--etcd` recovers the same journal.
    mount.sh("sed -i 's/^dota:/data:/' registry/configmaps/default/cm-1 && sync .");
    for pid in mount.processes() {
        run(new_command("kill").args(["-9", &pid.to_string()])).expect_success();
    }
    drop(mount);
    let mount = Mount::new(&file, &["--recover"]);
    mount.sh("grep -q 10.0.0.11 .etcd/registry/configmaps/default/cm-1");
    mount.umount();
}

// Proves K7.
#[test]
fn the_option_is_refused_for_other_databases() {
    let dir = TempDir::new("etcd-alone-refused");
    let other = Fixture::named("json.db").copy_to(dir.path());
    let before = fs::read(&other).unwrap();
    for options in [&["--etcd"][..], &["-o", "etcd"]] {
        let refused = Mount::try_new(&other, options).err().expect("the mount is refused");
        assert!(refused.stderr.contains("is not an etcd database"), "{refused}");
    }
    assert!(fs::read(&other).unwrap() == before);
}
