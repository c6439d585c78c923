//! Clusters of three members, from the crash to the cluster that runs again.

mod compaction;
pub mod compare;
mod deleted;
mod follower;
mod installation;
#[cfg(feature = "mount")]
mod never_started;
mod obstacles;
mod restored_member;
mod uncommitted;

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use serde_json::json;

use super::generations::ids;
use super::nospace::{QUOTA, fill_to_quota, large_value};
use super::{key_names, put_keys, recipe};
use crate::common::Etcd;
use crate::common::case::Case;
use crate::common::process::{free_url, wait_until};
use crate::etcd::support::assert_contains;
use crate::etcd::support::gateway::{Gateway, text};
use crate::etcd::support::keys::{served_keys, served_revision, served_state};

const WAIT_LIMIT: Duration = Duration::from_secs(120);

/// The members `m0` to `m2`. Each data directory has the name of its member.
pub struct Cluster {
    pub case: Case,
    pub peers: [String; 3],
    flags: Vec<&'static str>,
}

impl Cluster {
    pub fn new(flags: &[&'static str]) -> Cluster {
        Cluster {
            case: Case::with(|_| {}),
            peers: [(); 3].map(|()| free_url()),
            flags: [flags, &["--strict-reconfig-check=false"]].concat(),
        }
    }

    /// Starts member `n` without waiting, with the flags that kubeadm gives it.
    pub fn launch(&self, n: usize) -> Etcd {
        let members = (0..=n).map(|n| format!("m{n}={}", self.peers[n]));
        let members = format!("--initial-cluster={}", members.collect::<Vec<_>>().join(","));
        let state = if n == 0 { "new" } else { "existing" };
        let state = format!("--initial-cluster-state={state}");
        let flags = [&self.flags[..], &[&members, &state]].concat();
        let name = format!("m{n}");
        Etcd::launch(&self.case.join(&name), &name, &self.peers[n], &flags)
    }

    pub fn start(&self, n: usize) -> Etcd {
        let etcd = self.launch(n);
        etcd.wait_until_healthy();
        etcd
    }

    /// Lets `m1` and `m2` join, one after the other.
    pub fn grow(&self, first: Etcd) -> [Etcd; 3] {
        let [second, third] = [1, 2].map(|n| {
            first.add_member(&format!("m{n}"), &self.peers[n], &[]);
            self.start(n)
        });
        [first, second, third]
    }

    /// Runs lines of bash that must succeed. Returns their standard output and error.
    #[track_caller]
    pub fn sh(&self, lines: &str) -> String {
        let lines = format!("exec 2>&1; {lines}");
        self.case.sh_ok(&lines).text()
    }
}

/// Writes new keys on several connections. When `count` are acknowledged, runs `then` while the
/// writes go on. Returns the acknowledged keys.
pub fn run_under_load(gateway: &Gateway, count: usize, then: impl FnOnce()) -> Vec<String> {
    let done = AtomicUsize::new(0);
    let stop = AtomicBool::default();
    let write = |client: usize| {
        let mut acknowledged = Vec::new();
        for number in 0.. {
            if stop.load(Ordering::Relaxed) {
                break;
            }
            let key = format!("/load/{client}/{number}");
            if let Ok(Some(_)) = gateway.call("kv/put", &json!({"key": text(&key)})) {
                acknowledged.push(key);
                done.fetch_add(1, Ordering::Relaxed);
            }
        }
        acknowledged
    };
    /// Stops the clients, also if the test fails.
    struct Stop<'a>(&'a AtomicBool);
    impl Drop for Stop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
    thread::scope(|scope| {
        let stop = Stop(&stop);
        let clients: Vec<_> = (0..16).map(|n| scope.spawn(move || write(n))).collect();
        wait_until("writes are acknowledged", WAIT_LIMIT * 3, || {
            done.load(Ordering::Relaxed) >= count
        });
        then();
        drop(stop);
        clients.into_iter().flat_map(|client| client.join().unwrap()).collect()
    })
}

/// Follows the procedure in docs/etcd/repair.md.
// Proves K19, K36.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_killed_cluster_is_edited_on_one_member_and_grows_again_with_every_write() {
    let cluster = Cluster::new(&["--snapshot-count=100"]);
    let members = cluster.grow(cluster.start(0));
    members[0].ask(&["put", "/registry/validatingwebhookconfigurations/broken", "x"]);
    let old_ids = ids(&members[0]);
    // A member has a write in its WAL before it acknowledges it.
    let acknowledged = run_under_load(&Gateway::new(&members[0]), 500, || drop(members));

    let report = cluster.sh(&recipe("Edit a stopped cluster", "m0").join("\n"));
    assert_contains(&report, "the only member of a new cluster");
    let first = cluster.start(0);
    assert_ne!(ids(&first).cluster, old_ids.cluster);
    first.ask(&["put", "/after", "1"]);

    // The other two have quorum among themselves, and their leader sends to m0.
    let old = [1, 2].map(|n| cluster.launch(n));
    old.iter().for_each(Etcd::wait_until_healthy);
    old[0].ask(&["put", "/old-cluster", "1"]);
    wait_until("m0 rejects the old cluster", WAIT_LIMIT, || {
        old.iter().any(|etcd| etcd.log().contains("cluster ID mismatch"))
    });
    drop(old);
    cluster.sh("rm -r m1 m2");
    for member in cluster.grow(first) {
        let answer = member.ask(&["get", "", "--from-key", "--keys-only", "--consistency=s"]);
        let found: std::collections::HashSet<_> = answer.split_whitespace().collect();
        let missing: Vec<_> = acknowledged.iter().filter(|k| !found.contains(&k[..])).collect();
        assert!(missing.is_empty(), "{} lacks {missing:?}", member.name());
        let others: Vec<_> = found.into_iter().filter(|k| !k.starts_with("/load/")).collect();
        assert_eq!(others, ["/after"], "{}", member.name());
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_runbook_for_lost_quorum_keeps_every_write_of_the_last_member() {
    let cluster = Cluster::new(&["--snapshot-count=100"]);
    let members = cluster.grow(cluster.start(0));
    let acknowledged = run_under_load(&Gateway::new(&members[0]), 200, || drop(members));
    cluster.sh("rm -r m1 m2");

    let [copy, check, steps, repair] = recipe("2. Lost quorum", "m0").try_into().unwrap();
    cluster.sh(&format!("{copy}; {check}; {steps}"));
    // The lost members may have had later writes.
    let repaired = cluster.case.sh(&repair);
    assert_eq!(repaired.code(), Some(1), "{repaired}");
    for member in &cluster.grow(cluster.start(0)) {
        let found = key_names(member);
        let missing: Vec<_> = acknowledged.iter().filter(|key| !found.contains(key)).collect();
        assert!(missing.is_empty(), "{} lacks {missing:?}", member.name());
    }
}

// Proves K217.
#[test]
fn an_edit_of_a_lagging_follower_repeats_no_revision() {
    let cluster = Cluster::new(&[]);
    let [first, second, lagging] = cluster.grow(cluster.start(0));
    put_keys(&lagging, "/a", 2);
    lagging.stop();
    first.wait_until_healthy();
    put_keys(&first, "/b", 5);
    let seen = served_revision(&first);
    drop((first, second));
    assert!(!cluster.sh("boltfs etcd status m2").contains("never started"));
    cluster.sh("echo new | boltfs put m2 .etcd/a/1");
    let etcd = cluster.start(2);
    assert!(served_keys(&etcd)[&b"/a/1"[..]].mod_revision > seen);
    let stale = etcd.ctl(&["get", "/a/1", &format!("--rev={seen}")]);
    assert_contains(&stale.expect_failure().stderr, "compacted");
}

// Proves K18.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_database_received_from_the_leader_is_the_database() {
    let cluster = Cluster::new(&["--snapshot-count=1000"]);
    let [first, second, lagging] = cluster.grow(cluster.start(0));
    lagging.stop();
    first.wait_until_healthy();
    // A leader keeps 5,000 entries for followers; after that it sends its database.
    run_under_load(&Gateway::new(&first), 6200, || {});
    let expected = key_names(&first);
    // m2 is killed when it is about to rename the received file.
    let client = free_url();
    cluster.sh(&format!(
        r"timeout 100 strace -f -o /dev/null -P $PWD/m2/member/snap/db \
             -e inject=?rename,?renameat,renameat2:signal=KILL \
             etcd --name m2 --data-dir $PWD/m2 --listen-peer-urls {} \
             --listen-client-urls {client} --advertise-client-urls {client} >log 2>&1 || true
         ls m2/member/snap/*.snap.db",
        cluster.peers[2]
    ));
    drop((first, second));
    let count = |path| cluster.sh(&format!("boltfs etcd get {path} -o keys 2>/dev/null | wc -l"));
    cluster.sh("boltfs snapshot m2 copy
         boltfs salvage m2 salvaged
         boltfs compact m2 compacted");
    for path in ["m2", "copy", "salvaged", "compacted"] {
        assert_eq!(count(path).trim(), expected.len().to_string(), "{path}");
    }
    assert_contains(&cluster.sh("echo x | boltfs put m2 cluster/x"), ".snap.db");
    assert_eq!(key_names(&cluster.start(2)), expected);
}

/// An alarm is replicated state: a member without it would apply writes that the others refuse.
// Proves K5.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_full_cluster_is_compacted_member_by_member_and_stays_one_cluster() {
    let cluster = Cluster::new(&[QUOTA]);
    let members = cluster.grow(cluster.start(0));
    fill_to_quota(&members[0]);
    for member in &members {
        assert_contains(&member.ask(&["alarm", "list"]), "NOSPACE");
    }
    members.into_iter().for_each(Etcd::stop);
    let check = cluster.sh("boltfs check m0 m1 m2");
    assert!(check.contains("NOSPACE") && check.ends_with("etcdctl alarm disarm\n"), "{check}");
    let compactions = check.lines().filter_map(|line| Some(line.split_once("free space: ")?.1));
    let report = cluster.sh(&compactions.collect::<Vec<_>>().join("\n"));
    assert_contains(&report, "etcdctl alarm disarm");
    let members = [0, 1, 2].map(|n| cluster.launch(n));
    wait_until("the cluster has quorum", WAIT_LIMIT, || members[0].ctl(&["get", "x"]).is_success());
    members[0].ask(&["alarm", "disarm"]);
    for member in &members {
        member.wait_until_healthy();
        member.ask(&["put", member.name(), &large_value()]);
    }
    for member in &members {
        assert_eq!(served_state(member), served_state(&members[0]));
    }
}
