//! `boltfs etcd undelete`, and the history that leads to it, judged by a real etcd.

mod history;
mod incidents;
mod key_rotation;
// Quick tier: needs etcd.
mod keys;
mod neighbours;
mod objects;
mod references;
mod revisions;
mod volumes;

use std::collections::BTreeMap;

use crate::common::Etcd;
use crate::common::case::Case;
use crate::common::process::Output;
use crate::etcd::support::keys::served_keys;

/// The shell functions that the scripts of these tests use.
const FUNCTIONS: &str = include_str!("undelete/functions.sh");

const KEY_FILE: &str = include_str!("../../../examples/encryption.yaml");

/// The values of all keys.
type Values = BTreeMap<String, Vec<u8>>;

/// A one-member etcd in the directory `d` of a [`Case`].
struct Cluster {
    case: Case,
    peer: String,
    etcd: Option<Etcd>,
}

impl Cluster {
    fn new() -> Cluster {
        let case = Case::with(|_| {});
        std::fs::write(case.join("enc.yaml"), KEY_FILE).unwrap();
        let etcd = Etcd::start_new(&case.join("d"), "one");
        let peer = etcd.peer().to_owned();
        let etcd = Some(etcd);
        Cluster { case, peer, etcd }
    }

    /// Returns the running etcd, which is started if necessary.
    fn etcd(&mut self) -> &Etcd {
        let start = || Etcd::start_existing(&self.case.join("d"), "one", &self.peer);
        self.etcd.get_or_insert_with(start)
    }

    /// Runs a script with [`FUNCTIONS`] against the running etcd.
    #[track_caller]
    fn run_online(&mut self, lines: &str) -> &mut Cluster {
        let endpoint = self.etcd().client().to_owned();
        let script = format!("export ETCDCTL_ENDPOINTS={endpoint}\n{FUNCTIONS}{lines}");
        self.case.sh_ok(&script);
        self
    }

    /// Returns the values that etcd serves, except for the key that `compact` writes.
    fn values(&mut self) -> Values {
        let keys = served_keys(self.etcd())
            .into_iter()
            .map(|(key, kv)| (String::from_utf8(key).unwrap(), kv.value));
        keys.filter(|(key, _)| key != "/tick").collect()
    }

    /// Stops etcd, and runs a script that must succeed.
    #[track_caller]
    fn run_offline(&mut self, lines: &str) -> Output {
        self.run_offline_with_status(0, lines)
    }

    /// Stops etcd, and runs a script that must exit with `status`.
    #[track_caller]
    fn run_offline_with_status(&mut self, status: i32, lines: &str) -> Output {
        if let Some(etcd) = self.etcd.take() {
            etcd.stop();
        }
        let output = self.case.sh(lines);
        assert_eq!(output.code(), Some(status), "{output}");
        output
    }

    /// Runs `boltfs etcd undelete d ARGUMENTS`, which must exit with `status`. Returns its report.
    #[track_caller]
    fn undelete(&mut self, status: i32, arguments: &str) -> String {
        let line = format!("boltfs etcd undelete d {arguments}");
        self.run_offline_with_status(status, &line).stderr
    }

    /// Starts a new WAL, so that all current values are older than the history of the WAL.
    fn start_new_wal(&mut self) -> &mut Cluster {
        self.run_online("put /scratch 1");
        self.run_offline("boltfs rm d .etcd/scratch");
        self
    }
}

#[track_caller]
fn assert_contains_all(text: &str, words: &[&str]) {
    for words in words {
        assert!(text.contains(words), "{words:?} is not in:\n{text}");
    }
}

/// Returns the keys that `report` lists below the line with `words`.
#[track_caller]
fn keys_after<'r>(report: &'r str, words: &str) -> Vec<&'r str> {
    assert_contains_all(report, &[words]);
    let lines = report.lines().skip_while(|line| !line.contains(words));
    let keys = lines.skip(1).map_while(|line| line.strip_prefix("  "));
    keys.map(|key| key.trim_start_matches("/registry/")).collect()
}

/// Returns the rest of the line that follows `words`.
#[track_caller]
fn rest_of_line<'r>(report: &'r str, words: &str) -> &'r str {
    let found = report.lines().find_map(|line| line.split_once(words));
    let (_, rest) = found.unwrap_or_else(|| panic!("{words:?} is not in:\n{report}"));
    rest
}
