//! Generated sequences of a crash, a recovery and two restores, with a real etcd after each step.
//! The model is etcd's promise to its clients: no acknowledged write is lost, and no revision is
//! served twice. A request that has timed out may take effect or not.

use std::collections::BTreeSet;

use crate::common::Etcd;
use crate::common::environment::hours_later;
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::datadir::cluster::Cluster;
use crate::datadir::cluster::compare::write_without_quorum;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::RARE_COMMITS;
use crate::etcd::support::gateway::Gateway;
use crate::etcd_ops::repair::{printed_command, put, read_keys, save};

/// The hours between two steps. Within four hours, three restores can still reuse revisions.
const HOURS_PER_STEP: u32 = 5;

/// The answers that clients have had.
#[derive(Clone, Default)]
struct Clients {
    acknowledged: BTreeSet<String>,
    highest_revision: i64,
}

impl Clients {
    /// Writes a new key, which must get a new revision.
    fn put(&mut self, etcd: &Etcd, key: &str) {
        let revision = put(&Gateway::new(etcd), key, "v");
        let seen = self.highest_revision;
        assert!(revision > seen, "{key} gets revision {revision}, but clients have seen {seen}");
        self.highest_revision = revision;
        self.acknowledged.insert(key.to_owned());
    }
}

/// The way in which a cluster of three has ended. Its first leader is `m1`.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Crash {
    /// All members are killed just after a write was acknowledged.
    AfterAnswer,
    /// The leader outlives its followers, and logs requests that time out.
    CutOffLeader,
    /// The followers then elect a new leader, and acknowledge more writes.
    DeposedLeader,
}

/// Runs a cluster, and copies its data directories to a folder for each crash. `early.db` is a
/// snapshot from before all crashes.
fn record(cluster: &Cluster) -> Vec<(Crash, Clients)> {
    let mut clients = Clients::default();
    let mut recordings = Vec::new();
    let mut keep = |crash, clients: &Clients| {
        cluster.sh(&format!("mkdir {crash:?}; cp -a --sparse=always m0 m1 m2 {crash:?}"));
        recordings.push((crash, clients.clone()));
    };
    let members = cluster.start_with_stable_leader();
    clients.put(&members[1], "/early");
    save(&members[1], "early.db");
    for key in ["/a", "/b", "/c"] {
        clients.put(&members[1], key);
    }
    drop(members);
    keep(Crash::AfterAnswer, &clients);

    let [first, leader, third] = cluster.start_with_stable_leader();
    clients.put(&leader, "/d");
    for follower in [&first, &third] {
        assert_eq!(read_keys(&Gateway::new(follower)).len(), clients.acknowledged.len());
    }
    drop((first, third));
    write_without_quorum(cluster, leader);
    keep(Crash::CutOffLeader, &clients);

    let majority = [0, 2].map(|n| cluster.launch(n));
    majority.iter().for_each(Etcd::wait_until_healthy);
    for key in ["/e", "/f"] {
        clients.put(&majority[0], key);
    }
    drop(majority);
    keep(Crash::DeposedLeader, &clients);
    recordings
}

/// One machine that is recovered again and again. Its data directory is `d`.
struct Machine<'a> {
    cluster: &'a Cluster,
    crash: Crash,
    number: usize,
    /// etcd runs with `--wal-dir wal`.
    has_wal_dir: bool,
    clients: Clients,
    step: u32,
    transcript: String,
}

impl Machine<'_> {
    /// Runs boltfs on `d`. The exit status may be 1, because other members may have later writes.
    fn boltfs(&mut self, arguments: &str) -> String {
        let time = hours_later(self.step * HOURS_PER_STEP);
        let option = if self.has_wal_dir { "--wal-dir wal" } else { "" };
        let line = format!("{time} boltfs {arguments} {option}");
        let report = self.cluster.sh(&format!("{line} || test $? = 1"));
        print!("$ {line}\n{report}");
        self.transcript += &report;
        report
    }

    /// Makes a new cluster of the member, in one of the documented ways.
    fn recover(&mut self, rng: &mut Rng) {
        let (crash, own) = (self.crash, self.number);
        self.cluster.sh(&format!(
            "rm -rf d m? wal wal.old-* away*; cp -a --sparse=always {crash:?}/* .; mv m{own} d"
        ));
        if self.has_wal_dir {
            self.cluster.sh("mv d/member/wal wal");
        }
        // The member through which the clients have written last has all acknowledged writes.
        let complete = if crash == Crash::DeposedLeader { 0 } else { 1 };
        if own == complete && rng.one_in(2) {
            let commands =
                ["rm d members/$ID", "etcd restore d d", "etcd restore early.db d --wal d"];
            let id = self.cluster.sh("boltfs etcd status m2 | awk '/^member .* m2 / { print $2 }'");
            self.boltfs(&rng.pick(&commands).replace("$ID", id.trim()));
            return;
        }
        if rng.one_in(2) {
            self.cluster.sh(": >d/member/snap/db");
        }
        let mut repair = "repair d --force-new-cluster".to_owned();
        for other in (0..3).filter(|&other| other != own) {
            if other == complete || !rng.one_in(3) {
                repair += &format!(" --from m{other}");
            }
        }
        self.boltfs(&repair);
    }

    /// Starts etcd, and compares it with the model. Then saves `latest.db` between two writes.
    fn serve(&mut self) {
        let (name, peer) = (format!("m{}", self.number), &self.cluster.peers[self.number]);
        let wal_dir = format!("--wal-dir={}", self.cluster.case.join("wal").display());
        let flags = if self.has_wal_dir { vec![&*wal_dir] } else { Vec::new() };
        let etcd = Etcd::start_existing_with(&self.cluster.case.join("d"), &name, peer, &flags);
        assert_contains(&etcd.ask(&["member", "list"]), &format!(", {name}, {peer}, "));

        let keys = read_keys(&Gateway::new(&etcd)).into_keys();
        let mut keys: BTreeSet<_> = keys.map(|key| String::from_utf8(key).unwrap()).collect();
        // After a new leader has overwritten them, these requests can no longer take effect.
        if self.crash == Crash::CutOffLeader {
            keys.retain(|key| !key.starts_with("/unanswered/"));
        }
        assert_eq!(keys, self.clients.acknowledged);

        self.clients.put(&etcd, &format!("/saved/{}", self.step));
        save(&etcd, "latest.db");
        self.clients.put(&etcd, &format!("/later/{}", self.step));
        etcd.kill();
        self.step += 1;
    }

    /// Restores `latest.db` after a mishap, with or without the write that followed it.
    fn restore(&mut self, rng: &mut Rng) {
        let away = format!("away{}", self.step);
        let (mishap, mut old_wal) = match rng.below(4) {
            0 => ("true".to_owned(), "d".to_owned()),
            1 => (": >d/member/snap/db".to_owned(), "d".to_owned()),
            2 => (format!("mv d {away}"), away),
            _ => (format!("mkdir {away}; mv d/member {away}"), away),
        };
        println!("$ {mishap}");
        self.cluster.sh(&mishap);
        if self.has_wal_dir && old_wal != "d" {
            let refusal = self.boltfs("etcd restore latest.db d");
            self.cluster.sh(printed_command(&refusal, "mv -T "));
            old_wal = printed_command(&refusal, "--wal ").replacen("--wal ", "", 1);
        }
        if rng.one_in(2) {
            self.boltfs(&format!("etcd restore latest.db d --wal {old_wal}"));
        } else {
            self.boltfs("etcd restore latest.db d");
            self.clients.acknowledged.remove(&format!("/later/{}", self.step - 1));
        }
    }
}

// Proves K20, K326, K1600, K1601.
#[test]
#[ignore = "slow: scripts/test --all"]
fn generated_recoveries_lose_no_acknowledged_write_and_serve_no_revision_twice() {
    let cluster = Cluster::new(RARE_COMMITS);
    let recordings = record(&cluster);
    let (mut unproved_ends, mut lone_wals) = (0, 0);
    seeded(1, 72, |seed, rng| {
        let (crash, clients) = recordings[seed as usize % recordings.len()].clone();
        let mut machine = Machine {
            cluster: &cluster,
            crash,
            number: rng.below(3),
            has_wal_dir: rng.one_in(2),
            clients,
            step: 0,
            transcript: String::new(),
        };
        println!("# seed {seed}: {crash:?}, on m{}", machine.number);
        machine.recover(rng);
        machine.serve();
        for _ in 0..2 {
            machine.restore(rng);
            machine.serve();
        }
        unproved_ends += usize::from(machine.transcript.contains("applied without proof"));
        lone_wals += usize::from(machine.transcript.contains("whose member is not in"));
    });
    assert_floor("recoveries with an unproved end", unproved_ends, Floor { quick: 0, full: 8 });
    assert_floor("restores beside a lone WAL", lone_wals, Floor { quick: 0, full: 8 });
}
