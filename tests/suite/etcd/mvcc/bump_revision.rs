//! `--bump-revision N --mark-compacted`: a real etcd goes on at the raised revision, and no client
//! sees an older one.

use std::fs;

use crate::common::environment::new_command;
use crate::common::fixture::Fixture;
use crate::common::mount::{BOLTFS, boltfs};
use crate::common::process::{run, sh};
use crate::common::{Etcd, Mount, TempDir};
use crate::etcd::support::keys::{save_snapshot, served_state, start_restored, unpack};

const BY: i64 = 1_000_000_000;
const BUMP: [&str; 3] = ["--bump-revision", "1000000000", "--mark-compacted"];

// Proves K14.
#[test]
fn a_mount_raises_the_revision_once() {
    let dir = TempDir::new("etcd-mount-bump");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    etcd.ask(&["put", "/a", "1"]);
    etcd.ask(&["put", "/a", "2"]);
    let (before, revision) = served_state(&etcd);
    let saved = dir.join("snapshot.db");
    save_snapshot(&etcd, &saved);
    drop(etcd);
    // Nothing is edited, or one key before each of two commits.
    for (name, edits) in [("alone", 0), ("edited", 2)] {
        let file = dir.join(&format!("{name}.db"));
        fs::copy(&saved, &file).unwrap();
        let mount = Mount::new(&file, &BUMP);
        for edit in 0..edits {
            fs::write(mount.join(".etcd/b"), edit.to_string()).unwrap();
            let commit = boltfs().arg("commit").arg(mount.path()).run();
            let expected = format!("revision {}", revision + BY + edit + 1);
            assert!(commit.expect_success().stderr.contains(&expected));
        }
        let report = mount.umount();
        let last = revision + BY + edits;
        if edits == 0 {
            let raised = format!("etcd keys: unchanged, revision {last}\n");
            assert!(report.contains(&raised) && report.contains("etcd compacts"), "{report}");
        } else {
            assert!(report.contains("nothing more to commit"), "{report}");
        }

        let etcd = start_restored(&dir, name, &file);
        let (mut keys, now) = served_state(&etcd);
        keys.remove(&b""[..]);
        let edited = keys.remove(&b"/b"[..]);
        assert_eq!(edited.map(|key_state| key_state.version), (edits > 0).then_some(edits));
        assert_eq!((keys, now), (before.clone(), last), "{name}");
        let old = etcd.ctl(&["get", "/a", &format!("--rev={revision}")]);
        assert!(old.to_string().contains("compacted"), "{old}");
    }
}

// Proves K14.
#[test]
fn a_bump_needs_both_options_an_etcd_database_and_unedited_records() {
    let dir = TempDir::new("etcd-mount-bump-refused");
    let file = unpack("k136.snap.db", &dir);
    let before = fs::read(&file).unwrap();
    let mount = Mount::new(&file, &BUMP);
    // Edited records would conflict with the record that the bump appends.
    let refused = sh(mount.path(), "rm key/$(ls key | head -1)").expect_failure();
    assert!(refused.stderr.contains("Read-only file system"), "{refused}");
    mount.umount_with(&["--discard"]).expect_success();
    assert!(fs::read(&file).unwrap() == before, "the database was modified");

    let other = Fixture::named("json.db").copy_to(dir.path());
    let refused = Mount::try_new(&other, &BUMP).err().expect("the mount is refused");
    assert!(refused.stderr.contains("is not an etcd database"), "{refused}");
    for alone in [&BUMP[..2], &BUMP[2..]] {
        let refused = Mount::try_new(&file, alone).err().expect("one option alone is refused");
        assert_eq!(refused.code(), Some(2), "{refused}");
    }
}

// Proves K14.
#[test]
fn the_bump_of_a_killed_mount_is_recovered_once() {
    let dir = TempDir::new("etcd-mount-bump-killed");
    let file = unpack("k136.snap.db", &dir);
    let mount = Mount::new(&file, &BUMP);
    let raised = format!("changed\t.etcd/\t-\t-\trevision raised by {BY}, older ones compacted\n");
    assert_eq!(mount.sh("cat .boltfs/pending"), raised);
    mount.sh("rm .etcd/registry/configmaps/default/cm-1 && sync .");
    for pid in mount.processes() {
        run(new_command("kill").args(["-9", &pid.to_string()])).expect_success();
    }
    drop(mount);
    let mount = Mount::new(&file, &["--recover"]);
    let status = boltfs().arg("status").arg(mount.path()).run().expect_success().text();
    let raises = format!("the commit raises its revision by {BY} ");
    assert!(status.contains(&raises), "{status}");
    let commit = boltfs().arg("commit").arg(mount.path()).run().expect_success();
    assert!(commit.stderr.contains("revision 10000"), "{commit}");
    assert_eq!(mount.sh("cat .boltfs/pending"), "");
    // The bump is committed, so a later journal does not repeat it.
    mount.sh("rm .etcd/registry/configmaps/default/immutable && sync .");
    let journal =
        run(new_command(BOLTFS).arg("journal").arg(dir.join("k136.snap.db.boltfs-journal")));
    assert!(!journal.expect_success().text().contains("--bump-revision"));
    mount.umount();
}
