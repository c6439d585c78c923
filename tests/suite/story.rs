//! End to end: an etcd that has lost quorum is recovered by deleting one key from a copy of its
//! database.

mod promoted_member;

use std::fs;
use std::path::Path;

use crate::common::case::Case;
use crate::common::etcd::{Etcd, release, restore};
use crate::common::mount::BARRIER;
use crate::common::process::{free_url, needs_root};
use crate::common::{Edit, Mount, Options, Oracle, TempDir};

/// A cluster of one with keys, revisions, a lease and a user, to which a second member was added
/// that never came up.
struct BrokenCluster {
    dir: TempDir,
    /// The copied database.
    copy: std::path::PathBuf,
    /// Everything that etcd held.
    content: serde_json::Value,
    /// The dead member's address.
    dead_peer: String,
    /// The lease's id.
    lease: String,
}

const NAME: &str = "control-plane-1";

impl BrokenCluster {
    fn new() -> BrokenCluster {
        let dir = TempDir::new("story");
        let etcd = Etcd::start_new(&dir.join("data"), NAME);
        for number in 0..100 {
            let key = format!("/registry/pods/shop/pod-{number}");
            let pod = format!(r#"{{"kind":"Pod","metadata":{{"name":"pod-{number}"}}}}"#);
            etcd.ask(&["put", &key, &pod]);
        }
        etcd.ask(&["put", "/registry/pods/shop/pod-7", "changed once"]);
        etcd.ask(&["del", "/registry/pods/shop/pod-8"]);
        let lease = etcd.ask(&["lease", "grant", "86400"]);
        let lease = lease.split(' ').nth(1).expect("lease ID granted").to_string();
        etcd.ask(&["put", &format!("--lease={lease}"), "/registry/leases/worker-1", "alive"]);
        etcd.ask(&["role", "add", "backup operators"]);
        etcd.ask(&["user", "add", "backup:secret"]);
        let content = etcd.everything();
        assert_eq!(content.as_array().map(Vec::len), Some(100));

        // The mistake: the new member never starts, and one of two members is no quorum.
        let dead_peer = free_url();
        etcd.ask(&["member", "add", "control-plane-2", &format!("--peer-urls={dead_peer}")]);
        let put =
            etcd.ctl(&["--command-timeout=2s", "put", "/registry/lost", "quorum"]).expect_failure();
        assert!(put.stderr.contains("timed out") || put.stderr.contains("deadline"), "{put}");

        let database = etcd.database();
        etcd.kill();
        let copy = dir.join("db");
        fs::copy(&database, &copy).unwrap();
        BrokenCluster { dir, copy, content, dead_peer, lease }
    }

    /// Restores `database`, starts etcd from it, and checks that it has one member and every key.
    fn assert_recovers(&self, database: &Path) {
        let peer = free_url();
        let data = self.dir.join("restored");
        restore(database, &data, NAME, &peer);
        let etcd = Etcd::start_existing(&data, NAME, &peer);
        let members = etcd.ask(&["member", "list"]);
        assert_eq!(members.lines().count(), 1, "{members}");
        assert!(members.contains(NAME) && members.contains(&peer), "{members}");
        // Every key with its value, its revisions and its lease.
        assert_eq!(etcd.everything(), self.content);
        assert!(etcd.ask(&["lease", "list"]).contains(&self.lease));
        assert!(etcd.ask(&["user", "list"]).contains("backup"));
        assert!(etcd.ask(&["role", "list"]).contains("backup operators"));
        etcd.ask(&["put", "/registry/again", "writable"]);
        let database = etcd.database();
        etcd.kill();
        assert_eq!(self.dead_member_in(&database), None, "the dead member was restored");
    }

    /// Returns the ID of the dead member, if `database` lists that member.
    fn dead_member_in(&self, database: &Path) -> Option<String> {
        let mut members = members_of(database).into_iter();
        members.find(|(_, value)| value.contains(&self.dead_peer)).map(|(id, _)| id)
    }
}

/// Returns the IDs and values of the bucket `members`.
fn members_of(database: &Path) -> Vec<(String, String)> {
    let tree =
        Oracle::shared().dump(database).unwrap_or_else(|e| panic!("{}: {e}", database.display()));
    let members = tree.bucket(&[b"members".to_vec()]).expect("etcd has a bucket members");
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).expect("members are text");
    members
        .nodes
        .iter()
        .map(|(id, node)| match node {
            crate::common::Node::Value(value) => (text(id), text(value)),
            crate::common::Node::Bucket(_) => panic!("a bucket in members"),
        })
        .collect()
}

// Quick tier: needs bbolt, etcd, fuse.
#[test]
fn removing_a_dead_member_restores_quorum() {
    let broken = BrokenCluster::new();
    let bytes_before = fs::read(&broken.copy).unwrap();
    let before = Oracle::shared().dump(&broken.copy).unwrap();

    let mount = Mount::new(&broken.copy, &[]);
    // A copy of the database gets no warning.
    assert_eq!(mount.stderr, "");
    let found = mount.sh(&format!("grep -l {} members/*", broken.dead_peer));
    let dead = found.trim_end();
    assert_eq!(dead.lines().count(), 1, "{found}");
    // The file reads as indented text.
    let peer = mount.sh(&format!("grep -A1 peerURLs {dead}"));
    assert_eq!(peer, format!("  \"peerURLs\": [\n    \"{}\"\n", broken.dead_peer));
    mount.sh(&format!("rm {dead}"));
    assert!(!mount.join(dead).exists());
    assert_eq!(mount.sh("ls members").lines().count(), 1);
    // Nothing is written before the unmount.
    assert!(fs::read(&broken.copy).unwrap() == bytes_before);
    let report = mount.umount();
    assert!(report.contains("committed transaction"), "{report}");
    assert!(report.contains(": 1 key deleted"), "{report}");

    Oracle::shared().assert_sound(&broken.copy);
    let mut expected = before;
    let id = dead.strip_prefix("members/").unwrap().as_bytes().to_vec();
    expected.apply(&Edit::Delete { path: vec![b"members".to_vec()], key: id }).unwrap();
    expected.assert_same(&Oracle::shared().dump(&broken.copy).unwrap(), "the edited copy");
    broken.assert_recovers(&broken.copy);
}

/// The system's unmount returns before the commit. The barrier makes `cp` start during it.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_copy_after_a_plain_unmount_restores_quorum_as_root() {
    needs_root!();
    let broken = BrokenCluster::new();
    let case = Case::copy_of(&broken.copy);
    case.sh_ok(&format!(
        r#"{BARRIER}
           boltfs db mnt
           rm "$(grep -l {} mnt/members/*)"
           daemon=$(jq .pid mnt/.boltfs/info)
           hold_commit
           umount -i mnt && await_commit && cp db edited &
           until has_waiting_open; do sleep 0.01; done
           kill -KILL $tracer; wait $!"#,
        broken.dead_peer
    ));
    broken.assert_recovers(&case.join("edited"));
}

// Quick tier: needs bbolt, etcd, fuse.
#[test]
fn a_database_is_refused_while_etcd_runs_and_left_unchanged_afterwards() {
    let dir = TempDir::new("in-use");
    let etcd = Etcd::start_new(&dir.join("data"), NAME);
    etcd.ask(&["put", "key", "value"]);
    let database = etcd.database();

    for options in [&[][..], &["-r"]] {
        let refused = Mount::try_new(&database, options).err().expect("etcd holds the lock");
        assert_eq!(refused.code(), Some(1), "{refused}");
        let holder = format!("etcd (pid {})", etcd.pid());
        assert!(refused.stderr.contains(&holder), "{refused}");
        assert!(refused.advice("to read a copy meanwhile").contains(" --snapshot"), "{refused}");
    }
    etcd.ask(&["put", "key", "still writable"]);
    // etcd batches its writes, and commits them to the database before it takes a snapshot.
    let snapshot = dir.join("unused.snapshot");
    etcd.ask(&["snapshot", "save", snapshot.to_str().unwrap()]);
    let data = etcd.data.clone();
    let peer = etcd.peer().to_string();
    etcd.kill();

    let before = fs::read(&database).unwrap();
    let mount = Mount::new(&database, &[]);
    assert!(mount.sh("cat members/*").contains(NAME));
    let report = mount.umount();
    assert!(report.contains("nothing to commit"), "{report}");
    assert!(fs::read(&database).unwrap() == before, "the file was written to");

    // A read-only mount gets no warning.
    let mount = Mount::new(&database, &["-r"]);
    assert_eq!(mount.stderr, "");
    mount.umount();

    let etcd = Etcd::start_existing(&data, NAME, &peer);
    assert!(etcd.ask(&["get", "key"]).contains("still writable"));
}

/// Users, roles and leases are binary values. Opening one in an editor and leaving with `:wq` must
/// not corrupt it.
// Proves V4.
#[test]
fn etcd_starts_after_vim_has_saved_each_of_its_values() {
    let broken = BrokenCluster::new();
    let mount = Mount::new(&broken.copy, &[]);
    mount.sh("for file in auth*/* cluster/* lease/* members/* meta/*; do
          HOME=/nowhere vim -es -c 'source $VIMRUNTIME/defaults.vim' -c wq \"$file\"
          echo \"$file\"
        done >../saved");
    let saved = mount.sh("cat ../saved");
    for path in ["authUsers/backup", "lease/0x", "meta/consistent_index"] {
        assert!(saved.contains(path), "{path} was not tried: {saved}");
    }
    // vim has written them: it has added a newline to these 8 bytes.
    let len = mount.sh("stat -c %s meta/consistent_index");
    assert_eq!(len, "9\n");
    assert_eq!(mount.sh("cat .boltfs/pending"), "");
    mount.sh(&format!("rm \"$(grep -l {} members/*)\"", broken.dead_peer));
    let report = mount.umount();
    assert!(report.contains(": 1 key deleted"), "{report}");
    Oracle::shared().assert_sound(&broken.copy);
    broken.assert_recovers(&broken.copy);
}

/// The control experiment: without the edit the dead member survives the restore of etcd 3.4, and
/// with the same edit made by bbolt it does not. Since 3.5, a restore clears the bucket itself.
#[test]
fn without_the_edit_the_dead_member_comes_back() {
    let broken = BrokenCluster::new();
    let peer = free_url();
    let data = broken.dir.join("unedited");
    restore(&broken.copy, &data, NAME, &peer);
    let survivor = broken.dead_member_in(&data.join("member/snap/db"));
    assert_eq!(survivor.is_some(), release() == "3.4", "{survivor:?}");

    let id = broken.dead_member_in(&broken.copy).expect("the copy has the dead member");
    let edit = Edit::Delete { path: vec![b"members".to_vec()], key: id.into_bytes() };
    Oracle::shared().edit(&broken.copy, &[vec![edit]], Options::default()).unwrap();
    broken.assert_recovers(&broken.copy);
}
