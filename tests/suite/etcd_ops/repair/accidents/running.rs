//! The real members with which a recovery ends.

use std::path::Path;

use serde_json::{Value, json};

use super::history::State;
use crate::common::Etcd;
use crate::common::process::free_url;
use crate::etcd::support::keys::served_keys;

pub struct RunningCluster {
    members: Vec<Etcd>,
    /// The name and the peer URL of each member of the old cluster.
    peers: Vec<(String, String)>,
    /// The `--initial-cluster` that `etcdctl member add` has printed last.
    printed_cluster: String,
}

impl RunningCluster {
    /// Starts the only member of a new cluster, and moves it from its recorded port to a free one.
    pub fn start(directory: &Path, name: &str, others: &[&str]) -> RunningCluster {
        let peer = free_url();
        let first = Etcd::launch(directory, name, &peer, &["--strict-reconfig-check=false"]);
        first.wait_until_healthy();
        let members = first.ask(&["member", "list"]);
        assert_eq!(members.lines().count(), 1, "{members}");
        let id = members.split(',').next().unwrap();
        first.ask(&["member", "update", id, &format!("--peer-urls={peer}")]);
        let others = others.iter().map(|&other| (other.to_owned(), free_url()));
        let peers = others.chain([(name.to_owned(), peer)]).collect();
        RunningCluster { members: vec![first], peers, printed_cluster: String::new() }
    }

    fn peer_of(&self, name: &str) -> &str {
        &self.peers.iter().find(|(other, _)| other == name).expect(name).1
    }

    /// Runs `etcdctl member add`.
    pub fn add(&mut self, name: &str) {
        let output = self.members[0].add_member(name, self.peer_of(name), &[]);
        let cluster = output.lines().find_map(|line| line.strip_prefix("ETCD_INITIAL_CLUSTER="));
        self.printed_cluster = cluster.expect(&output).trim_matches('"').to_owned();
    }

    /// Starts a member on whatever `directory` has, with its usual flags and those that `step` names.
    pub fn launch(&mut self, directory: &Path, name: &str, step: &str) {
        let usual: Vec<_> = self.peers.iter().map(|(name, url)| format!("{name}={url}")).collect();
        let usual = usual.join(",");
        let mut flags = vec!["--initial-cluster", &usual, "--initial-cluster-state=new"];
        if step.contains("--initial-cluster-state existing") {
            flags.push("--initial-cluster-state=existing");
        }
        if step.contains("the --initial-cluster that etcdctl has printed") {
            flags.extend(["--initial-cluster", &self.printed_cluster]);
        }
        let member = Etcd::launch(directory, name, self.peer_of(name), &flags);
        member.wait_until_healthy();
        self.members.push(member);
    }

    /// Checks that the members are one cluster, and that each serves `state`. Returns their number.
    pub fn verify(self, state: &State) -> usize {
        let cluster_id = |member: &Etcd| {
            let answer: Value =
                serde_json::from_str(&member.ask(&["get", "x", "-w=json"])).unwrap();
            answer["header"]["cluster_id"].clone()
        };
        let id = cluster_id(&self.members[0]);
        assert_ne!(id, json!(null));
        for member in &self.members {
            assert_eq!(cluster_id(member), id);
            let keys = served_keys(member).into_iter();
            let served: State = keys
                .map(|(key, it)| (String::from_utf8(key).unwrap(), crc32fast::hash(&it.value)))
                .collect();
            assert!(served == *state, "{} serves other keys", member.name());
        }
        self.members.len()
    }
}
