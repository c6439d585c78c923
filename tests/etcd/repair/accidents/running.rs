//! The real members with which a recovery ends.

use std::path::Path;

use serde_json::{Value, json};

use super::history::State;
use crate::common::Etcd;
use crate::common::process::free_url;
use crate::etcd::support::keys::served_keys;

pub struct RunningCluster {
    members: Vec<Etcd>,
}

impl RunningCluster {
    /// Starts the only member of a new cluster, and moves it from its recorded port to a free one.
    pub fn start(directory: &Path, name: &str) -> RunningCluster {
        let peer = free_url();
        let first = Etcd::launch(directory, name, &peer, &["--strict-reconfig-check=false"]);
        first.wait_until_healthy();
        let members = first.ask(&["member", "list"]);
        assert_eq!(members.lines().count(), 1, "{members}");
        let id = members.split(',').next().unwrap();
        first.ask(&["member", "update", id, &format!("--peer-urls={peer}")]);
        RunningCluster { members: vec![first] }
    }

    /// Adds a member, which starts with whatever `directory` has.
    pub fn add(&mut self, directory: &Path, name: &str) {
        let peer = free_url();
        self.members[0].add_member(name, &peer, &[]);
        let old = self.members.iter().map(|member| format!("{}={}", member.name(), member.peer()));
        let all: Vec<_> = old.chain([format!("{name}={peer}")]).collect();
        let cluster = format!("--initial-cluster={}", all.join(","));
        let member =
            Etcd::launch(directory, name, &peer, &[&cluster, "--initial-cluster-state=existing"]);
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
