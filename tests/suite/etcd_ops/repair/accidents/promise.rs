//! Generated sequences of a crash, a recovery, restores, ways back and second attempts, with a real
//! etcd after each step. Some sequences end with the restore of three members.
//!
//! The model is etcd's promise to its clients: no acknowledged write is lost, and no revision is
//! served twice. A request that has timed out may take effect or not.

use std::collections::BTreeSet;

use crate::common::Etcd;
use crate::common::environment::hours_later;
use crate::common::etcd::QUICK_ELECTION;
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::datadir::cluster::Cluster;
use crate::datadir::cluster::compare::write_without_quorum;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::RARE_COMMITS;
use crate::etcd::support::gateway::Gateway;
use crate::etcd_ops::repair::{printed_command, put, read_keys, save};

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
    /// Runs `command`, an hour after the step before. The exit status may be 1, because other members
    /// may have later writes.
    fn run(&mut self, command: &str) -> String {
        let line = format!("{} {command}", hours_later(self.step));
        let report = self.cluster.sh(&format!("{line} || test $? = 1"));
        print!("$ {line}\n{report}");
        self.transcript += &format!("$ {command}\n{report}");
        report
    }

    /// Runs boltfs on `d`.
    fn boltfs(&mut self, arguments: &str) -> String {
        let option = if self.has_wal_dir { "--wal-dir wal" } else { "" };
        self.run(&format!("boltfs {arguments} {option}"))
    }

    /// Makes a new cluster of the member, in one of the documented ways.
    fn recover(&mut self, rng: &mut Rng) {
        let (crash, own) = (self.crash, self.number);
        self.cluster.sh(&format!(
            "rm -rf d m? wal wal.old-* away* peer?; cp -a --sparse=always {crash:?}/* .; mv m{own} d"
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

    /// Starts etcd on `d`, without waiting.
    fn launch(&self) -> Etcd {
        let (name, peer) = (format!("m{}", self.number), &self.cluster.peers[self.number]);
        let wal_dir = format!("--wal-dir={}", self.cluster.case.join("wal").display());
        let mut flags = QUICK_ELECTION.to_vec();
        flags.extend(self.has_wal_dir.then_some(&*wal_dir));
        Etcd::launch(&self.cluster.case.join("d"), &name, peer, &flags)
    }

    /// Starts etcd, and compares it with the model. Then saves `latest.db` between two writes.
    fn serve(&mut self) {
        let etcd = self.launch();
        etcd.wait_until_healthy();
        let (name, peer) = (format!("m{}", self.number), &self.cluster.peers[self.number]);
        assert_contains(&etcd.ask(&["member", "list"]), &format!(", {name}, {peer}, "));
        self.assert_serves_acknowledged_keys(&etcd);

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
            self.restore_without_wal();
        }
    }

    /// Restores `latest.db`, and so gives up the write that followed it. Returns the report.
    fn restore_without_wal(&mut self) -> String {
        self.clients.acknowledged.remove(&format!("/later/{}", self.step - 1));
        self.boltfs("etcd restore latest.db d")
    }

    /// Restores `latest.db`, and takes the printed way back, before or after etcd has run.
    fn restore_and_go_back(&mut self, rng: &mut Rng) {
        let kept = self.clients.acknowledged.clone();
        let report = self.restore_without_wal();
        if rng.one_in(2) {
            self.serve();
        }
        self.run(printed_command(&report, "boltfs undo "));
        self.clients.acknowledged = kept;
    }

    /// Restores `latest.db` and lets etcd run. Then repeats the restore on a copy from before, in which
    /// no file shows the first attempt.
    fn restore_twice_on_copies(&mut self) {
        let files = if self.has_wal_dir { "d wal latest.db" } else { "d latest.db" };
        self.cluster.sh(&format!("mkdir copy; cp -a --sparse=always {files} copy"));
        self.restore_without_wal();
        let restored = self.clients.acknowledged.clone();
        self.serve();
        self.cluster.sh("rm -rf d wal wal.old-*; mv copy/* .; rmdir copy");
        self.boltfs("etcd restore latest.db d");
        self.clients.acknowledged = restored;
    }

    /// Restores `latest.db` here and on two new machines, with the number that the first refusal
    /// prints. Then compares the cluster with the model.
    fn restore_and_serve_three_members(&mut self) {
        let (own, peers) = (self.number, &self.cluster.peers);
        let members = [0, 1, 2].map(|n| format!("m{n}={}", peers[n])).join(",");
        let restore = |directory: &str, n: usize| {
            format!("etcd restore latest.db {directory} --name m{n} --initial-cluster {members}")
        };
        self.clients.acknowledged.remove(&format!("/later/{}", self.step - 1));
        let refusal = self.boltfs(&restore("d", own));
        let printed = printed_command(&refusal, "boltfs etcd restore ");
        self.run(printed);
        let (_, number) = printed.rsplit_once(' ').expect(&refusal);
        let mut running = vec![self.launch()];
        for n in (0..3).filter(|&n| n != own) {
            self.step += 1;
            let directory = format!("peer{n}");
            self.run(&format!("boltfs {} --bump-revision {number}", restore(&directory, n)));
            let data = self.cluster.case.join(&directory);
            running.push(Etcd::launch(&data, &format!("m{n}"), &peers[n], &[]));
        }
        running.iter().for_each(Etcd::wait_until_healthy);
        for (n, etcd) in running.iter().enumerate() {
            self.assert_serves_acknowledged_keys(etcd);
            self.clients.put(etcd, &format!("/member/{n}"));
        }
    }

    fn assert_serves_acknowledged_keys(&self, etcd: &Etcd) {
        let keys = read_keys(&Gateway::new(etcd)).into_keys();
        let mut keys: BTreeSet<_> = keys.map(|key| String::from_utf8(key).unwrap()).collect();
        // After a new leader has overwritten them, these requests can no longer take effect.
        if self.crash == Crash::CutOffLeader {
            keys.retain(|key| !key.starts_with("/unanswered/"));
        }
        assert_eq!(keys, self.clients.acknowledged);
    }
}

// Proves K20, K326, K1600, K1601, K1730, K1732.
#[test]
#[ignore = "slow: scripts/test --all"]
fn generated_recoveries_lose_no_acknowledged_write_and_serve_no_revision_twice() {
    let cluster = Cluster::new(RARE_COMMITS);
    let recordings = record(&cluster);
    let (mut unproved_ends, mut lone_wals, mut exchanges, mut raised_ways_back) = (0, 0, 0, 0);
    seeded(1, 60, |seed, rng| {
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
            match rng.below(6) {
                0 | 1 => machine.restore_and_go_back(rng),
                2 => machine.restore_twice_on_copies(),
                _ => machine.restore(rng),
            }
            machine.serve();
        }
        if seed % 5 == 1 {
            machine.restore_and_serve_three_members();
        }
        let count = |words| usize::from(machine.transcript.contains(words));
        unproved_ends += count("applied without proof");
        lone_wals += count("whose member is not in");
        exchanges += count(" back as ");
        raised_ways_back += count("$ boltfs undo") - count(" back as ");
    });
    assert_floor("recoveries with an unproved end", unproved_ends, Floor { quick: 0, full: 8 });
    assert_floor("restores beside a lone WAL", lone_wals, Floor { quick: 0, full: 4 });
    assert_floor("ways back by an exchange", exchanges, Floor { quick: 0, full: 4 });
    assert_floor("ways back by a restore", raised_ways_back, Floor { quick: 0, full: 4 });
}
