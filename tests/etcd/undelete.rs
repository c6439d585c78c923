//! `boltfs etcd undelete`, and the history that leads to it, judged by a real etcd.

mod history;
mod incidents;
mod keys;
mod neighbours;
mod objects;

use std::collections::BTreeMap;

use crate::common::Etcd;
use crate::common::case::Case;
use crate::common::process::Output;
use crate::support::keys::served_keys;

/// Shell functions for the scripts. `object KEY API KIND METADATA [MEMBERS]` stores an object below
/// `/registry/`, and encrypts a Secret with the key in `enc.yaml`.
const FUNCTIONS: &str = r#"
export ETCDCTL_API=3
put() { etcdctl put -- "$@" >/dev/null; }
del() { for key in "$@"; do etcdctl del "/registry/$key" >/dev/null; done; }
object() {
    local metadata="creationTimestamp: '2025-12-31T23:59:59Z', $4"
    printf 'apiVersion: %s\nkind: %s\nmetadata: {%s}\n%b\n' "$2" "$3" "$metadata" "${5-}" |
        boltfs etcd encode - --encryption-config enc.yaml --key "/registry/$1" | put "/registry/$1"
}
ns() { object namespaces/$1 v1 Namespace "name: $1, uid: ns-$1${2-}" "${3-}"; }
cm() {
    object configmaps/$1/$2 v1 ConfigMap "name: $2, namespace: $1, uid: $1-$2${4-}" "data: {v: $3}"
}
secret() { object secrets/$1/$2 v1 Secret "name: $2, namespace: $1, uid: $1-$2" "data: {p: $3}"; }
marked=', deletionTimestamp: "2026-01-01T00:00:00Z"'
terminate() { ns $1 "$marked" 'status: {phase: Terminating}'; }
compact() {
    put /tick 1; put /tick 2
    etcdctl compact --physical $(etcdctl get /tick -w json | jq .header.revision) >/dev/null
}
"#;

const KEY_FILE: &str = include_str!("../../examples/encryption.yaml");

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
        self.case.sh(&script).expect_success();
        self
    }

    /// Returns the values that etcd serves, except for the key that `compact` writes.
    fn values(&mut self) -> Values {
        let keys = served_keys(self.etcd())
            .into_iter()
            .map(|(key, kv)| (String::from_utf8(key).unwrap(), kv.value));
        keys.filter(|(key, _)| key != "/tick").collect()
    }

    /// Stops etcd, and runs a script that must exit with `status`.
    #[track_caller]
    fn run_offline(&mut self, status: i32, lines: &str) -> Output {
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
        self.run_offline(status, &line).stderr
    }

    /// Starts a new WAL, so that all current values are older than the history of the WAL.
    fn start_new_wal(&mut self) -> &mut Cluster {
        self.run_online("put /scratch 1");
        self.run_offline(0, "boltfs rm d .etcd/scratch");
        self
    }
}

#[track_caller]
fn assert_contains_all(text: &str, words: &[&str]) {
    for words in words {
        assert!(text.contains(words), "{words:?} is not in:\n{text}");
    }
}
