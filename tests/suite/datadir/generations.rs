//! Each commit and each restore starts a new generation: IDs and revisions are never used twice.

use std::collections::HashSet;

use serde_json::Value;

use super::{advised_command, killed_etcd, put_keys};
use crate::common::Etcd;
use crate::common::environment::hours_later;
use crate::common::process::free_url;
use crate::etcd::support::assert_contains;
use crate::etcd::support::keys::served_revision;

/// The IDs in the header of etcd's responses.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Ids {
    pub cluster: u64,
    pub member: u64,
}

pub fn ids(etcd: &Etcd) -> Ids {
    let answer = etcd.ask(&["get", "x", "--consistency=s", "-w", "json"]);
    let answer: Value = serde_json::from_str(&answer).expect("JSON");
    let id = |name: &str| answer["header"][name].as_u64().expect("an ID");
    Ids { cluster: id("cluster_id"), member: id("member_id") }
}

// Proves K19, K20.
#[test]
#[ignore = "slow: scripts/test --all"]
fn ids_are_new_and_revisions_rise_in_every_generation() {
    let dirs = killed_etcd(&[]);
    let mut used_ids = HashSet::new();
    let mut last_revision = 0;
    let restore = "boltfs etcd restore before.db d";
    let edit = "echo x | boltfs put d .etcd/x";
    for line in ["true", edit, restore, restore, edit, restore] {
        dirs.sh(line);
        let etcd = dirs.start("d");
        let Ids { cluster, member } = ids(&etcd);
        assert!(used_ids.insert(cluster), "{line}: the cluster ID is reused");
        assert!(used_ids.insert(member), "{line}: the member ID is reused");
        let revision = served_revision(&etcd);
        assert!(revision > last_revision, "{line}: {revision} after {last_revision}");
        put_keys(&etcd, "/more", 3);
        last_revision = served_revision(&etcd);
        etcd.stop();
    }
    let report = dirs.sh("boltfs etcd restore before.db d --keep-revisions");
    assert_contains(&report, "the revision goes back");
}

// Proves K20, K1730.
#[test]
#[ignore = "slow: scripts/test --all"]
fn members_restored_one_by_one_agree_and_differ_from_the_last_restore() {
    let dirs = killed_etcd(&[]);
    let urls = [(); 2].map(|()| free_url());
    let cluster = format!("a={},b={}", urls[0], urls[1]);
    let restore = |name: &str| {
        format!("boltfs etcd restore before.db {name} --name {name} --initial-cluster {cluster}")
    };
    let mut used_ids = HashSet::new();
    let mut last_revision = 0;
    for generation in 0..3 {
        if generation == 2 {
            // The machine that prints the number is new, and has no file with a revision.
            dirs.sh("rm -r a");
        }
        let refusal = dirs.refused(&format!("{} {}", hours_later(2 * generation), restore("a")));
        let printed = advised_command(&refusal, "with this number: ");
        // A repeated restore changes nothing.
        dirs.sh(&format!("{printed}; {printed}"));
        let (_, number) = printed.rsplit_once(' ').expect(&refusal);
        let later = hours_later(2 * generation + 1);
        dirs.sh(&format!("{later} {} --bump-revision {number}", restore("b")));
        let members = [("a", &urls[0]), ("b", &urls[1])]
            .map(|(name, url)| Etcd::launch(&dirs.case.join(name), name, url, &[]));
        members.iter().for_each(Etcd::wait_until_healthy);
        let [a, b] = members.each_ref().map(ids);
        assert_eq!(a.cluster, b.cluster);
        for id in [a.cluster, a.member, b.member] {
            assert!(used_ids.insert(id), "{id:x} is reused");
        }
        put_keys(&members[0], "/more", 2);
        let revision = served_revision(&members[1]);
        assert!(revision > last_revision + 2, "{revision} after {last_revision}");
        last_revision = revision;
    }
}

// Proves K20.
#[test]
fn a_token_that_brings_back_an_old_id_needs_force() {
    let dirs = killed_etcd(&[]);
    let old = ids(&dirs.start("d"));
    let line = "boltfs etcd restore before.db new --token etcd-cluster";
    assert_contains(&dirs.refused(line), "again");
    dirs.sh(&format!("test ! -e new; {line} --force"));
    assert_eq!(ids(&dirs.start("new")), old);
}

// Proves K1731.
#[test]
fn one_token_gives_the_same_ids_at_any_time_until_etcd_has_run_with_them() {
    let dirs = killed_etcd(&[]);
    let restore = |hours, directory| {
        let time = hours_later(hours);
        let report =
            dirs.sh(&format!("{time} boltfs etcd restore before.db {directory} --token t"));
        advised_command(&report, "member ID ").to_owned()
    };
    let first = restore(0, "new");
    assert_eq!(restore(1, "d"), first);
    assert_eq!(restore(2, "d"), first);
    dirs.start("d").stop();
    assert_ne!(restore(3, "d"), first);
}
