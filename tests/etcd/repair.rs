//! `boltfs check` predicts etcd's start, and `boltfs repair` creates a data directory that etcd
//! starts from. A real etcd writes every directory and judges every result; the damage is
//! simulated, or was recorded on a model of a disk.

mod advice;
mod audit;
mod clusters;
pub mod damage;
mod false_alarms;
mod faults;
mod holes;
mod identity;
mod load;
mod options;
mod pages;
mod power_cuts;
mod silent_corruption;
mod trials;
mod wal_truncation;

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::common::Etcd;
use crate::common::case::Case;
use crate::common::process::{Output, free_port, wait_until};
use crate::support::gateway::{Gateway, number, text};
use crate::support::keys::{Keys, Seen, from_base64};

const PATIENCE: Duration = Duration::from_secs(120);

/// Flags with which a single member elects itself at once.
const QUICK: [&str; 3] = [
    "--heartbeat-interval=10",
    "--election-timeout=100",
    "--bcrypt-cost=4",
];

/// A directory for the data directories of one etcd member, and for their copies.
struct Site {
    case: Case,
    peer: String,
}

impl Site {
    fn new() -> Site {
        Site {
            case: Case::with(|_| {}),
            peer: format!("http://127.0.0.1:{}", free_port()),
        }
    }

    /// Starts etcd without waiting. A directory that does not exist becomes a new cluster.
    fn launch(&self, directory: &str, flags: &[&str]) -> Etcd {
        let cluster = format!("--initial-cluster=one={}", self.peer);
        let flags = [&QUICK, &[&*cluster][..], flags].concat();
        Etcd::launch(&self.case.join(directory), "one", &self.peer, &flags)
    }

    /// Starts etcd, which must answer.
    #[track_caller]
    fn start(&self, directory: &str, flags: &[&str]) -> Etcd {
        let mut etcd = self.launch(directory, flags);
        assert!(comes_up(&mut etcd), "etcd does not start from {directory}");
        etcd
    }

    /// Starts etcd on a copy of the directory, without waiting.
    fn launch_copy(&self, directory: &str) -> Etcd {
        self.copy(directory, "judged");
        self.launch("judged", &[])
    }

    /// Returns the keys that etcd serves from a copy of the directory; `None` if it does not start.
    fn keys_if_started(&self, directory: &str) -> Option<Keys> {
        let mut etcd = self.launch_copy(directory);
        let is_up = comes_up(&mut etcd);
        is_up.then(|| try_read(&Gateway::new(&etcd)))?.map(|s| s.0)
    }

    /// Returns the keys and the revision of a copy of the directory, on which etcd must start and
    /// take a write.
    #[track_caller]
    fn serve(&self, directory: &str) -> (Keys, i64) {
        self.copy(directory, "judged");
        let gateway = |etcd| Gateway::new(etcd);
        let etcd = self.start("judged", &[]);
        let state = read(&gateway(&etcd));
        put(&gateway(&etcd), "/written", "x");
        state
    }

    #[track_caller]
    fn copy(&self, from: &str, to: &str) {
        self.sh(&format!("rm -rf {to}; cp -a --sparse=always {from} {to}"));
    }

    /// Creates a data directory from a snapshot with etcd's own tool. Its WAL lacks the writes
    /// before the snapshot, as in every cluster that has purged a segment.
    #[track_caller]
    fn restore(&self, snapshot: &str, directory: &str) {
        let path = |name| self.case.join(name);
        crate::common::etcd::restore(&path(snapshot), &path(directory), "one", &self.peer);
    }

    /// Runs lines of bash that must succeed. Returns all that they print.
    #[track_caller]
    fn sh(&self, lines: &str) -> String {
        let lines = format!("exec 2>&1; {lines}");
        self.case.sh(&lines).expect_success().text()
    }

    /// Runs boltfs, which must exit with `status`. Returns all that it prints.
    #[track_caller]
    fn exits(&self, status: i32, arguments: &str) -> String {
        exits(&self.case, status, arguments)
    }

    /// Checks that `boltfs check` rejects the directory, and that etcd prints the message that
    /// `check` quotes, if any. Returns the report.
    #[track_caller]
    fn rejected(&self, directory: &str) -> String {
        let report = self.exits(1, &format!("check {directory}"));
        self.verify_quote(directory, &report);
        report
    }

    /// Checks that etcd prints one of the messages that a report of `check` quotes, if any.
    #[track_caller]
    fn verify_quote(&self, directory: &str, report: &str) {
        let messages = quoted(report);
        if messages.is_empty() {
            return;
        }
        let mut etcd = self.launch_copy(directory);
        comes_up(&mut etcd);
        let log = etcd.log();
        assert!(
            messages.iter().any(|message| log.contains(message)),
            "etcd does not print {messages:?}:\n{report}"
        );
    }
}

/// Returns the messages of etcd that a report of `check` quotes.
fn quoted(report: &str) -> Vec<&str> {
    let lines = report
        .lines()
        .filter(|line| line.contains("will not start"));
    let quotes = lines.flat_map(|line| line.split('"').skip(1).step_by(2));
    quotes.collect()
}

/// Runs boltfs with arguments that spaces separate. `check` and `repair` must be brief, whatever
/// the damage.
#[track_caller]
fn boltfs(case: &Case, arguments: &str) -> Output {
    let words = Vec::from_iter(arguments.split_whitespace());
    let output = case.boltfs(&words);
    if matches!(words[0], "check" | "repair") && !words.contains(&"--json") {
        let lines = output.text().lines().count() + output.stderr.lines().count();
        assert!(lines <= 12, "{lines} lines: {output}");
    }
    output
}

/// Runs boltfs, which must exit with `status`. Returns all that it prints.
#[track_caller]
fn exits(case: &Case, status: i32, arguments: &str) -> String {
    let output = boltfs(case, arguments);
    assert_eq!(output.code(), Some(status), "{output}");
    output.text() + &output.stderr
}

/// Runs boltfs, which must exit with `status` and change no name, mode or byte in `directory`.
#[track_caller]
fn leaves_alone(case: &Case, directory: &str, status: i32, arguments: &str) -> String {
    let before = fingerprint(case, directory);
    let report = exits(case, status, arguments);
    assert_eq!(fingerprint(case, directory), before, "{report}");
    report
}

/// Returns the names, modes and checksums of all files in a directory.
#[track_caller]
fn fingerprint(case: &Case, directory: &str) -> String {
    let lines = format!(
        "find {directory} -printf '%p %m\\n' | sort
         find {directory} -type f -exec cksum {{}} + | sort"
    );
    case.sh(&lines).expect_success().text()
}

/// Checks that `check` gives no alarm for a directory, and that `repair` would replace nothing.
#[track_caller]
fn assert_healthy(case: &Case, arguments: &str) {
    let report = exits(case, 0, &format!("check {arguments}"));
    let is_alarm = |line: &str| {
        line.starts_with("error") || line.starts_with("warning") || line.contains("boltfs repair")
    };
    assert!(!report.lines().any(is_alarm), "{arguments}:\n{report}");
    let report = exits(case, 0, &format!("repair --dry-run {arguments}"));
    assert_contains(&report, "nothing to repair");
}

#[track_caller]
fn assert_contains(report: &str, words: &str) {
    assert!(report.contains(words), "{words:?} is not in:\n{report}");
}

/// Waits until etcd answers a linearizable read. Returns false if it exits or hangs instead.
fn comes_up(etcd: &mut Etcd) -> bool {
    let (gateway, started) = (Gateway::new(etcd), Instant::now());
    let mut is_up = false;
    wait_until("etcd answers or exits", PATIENCE * 2, || {
        // etcd accepts connections before it serves them, so a request could block for ever.
        is_up = etcd.log().contains("ready to serve client requests")
            && gateway.call("kv/range", &json!({"key": text("x")})).is_ok();
        is_up || etcd.has_exited() || started.elapsed() > PATIENCE
    });
    is_up
}

/// Sends a request that etcd must accept.
#[track_caller]
fn call(gateway: &Gateway, path: &str, request: Value) -> Value {
    let answer = gateway.call(path, &request).expect("etcd answers");
    answer.unwrap_or_else(|| panic!("etcd refuses {path}"))
}

/// Writes a key, and returns the new revision.
#[track_caller]
fn put(gateway: &Gateway, key: &str, value: impl AsRef<[u8]>) -> i64 {
    let request = json!({"key": text(key), "value": text(value)});
    number(&call(gateway, "kv/put", request)["header"]["revision"])
}

/// Writes the keys `/app/kNNN`, with values of 300 bytes that start with `valueNNN-`.
#[track_caller]
fn fill(gateway: &Gateway, numbers: std::ops::Range<usize>) {
    for n in numbers {
        let value = format!("value{n:03}-{}", "x".repeat(291));
        put(gateway, &format!("/app/k{n:03}"), value);
    }
}

/// Saves a snapshot next to the data directory. etcd first commits all writes to its database.
#[track_caller]
fn save(etcd: &Etcd, name: &str) {
    let path = etcd.data.with_file_name(name);
    etcd.ask(&["snapshot", "save", path.to_str().expect("a plain path")]);
}

/// Returns all keys and the revision.
#[track_caller]
fn read(gateway: &Gateway) -> (Keys, i64) {
    try_read(gateway).expect("etcd serves its keys")
}

fn try_read(gateway: &Gateway) -> Option<(Keys, i64)> {
    let all = json!({"key": text([0]), "range_end": text([0])});
    let answer = gateway.call("kv/range", &all).ok()??;
    Some((keys_of(&answer), number(&answer["header"]["revision"])))
}

/// Returns the keys of a range response.
fn keys_of(answer: &Value) -> Keys {
    let bytes = |value: &Value| from_base64(value.as_str().unwrap_or(""));
    let keys = answer["kvs"].as_array().into_iter().flatten().map(|kv| {
        let seen = Seen {
            value: bytes(&kv["value"]),
            create_revision: number(&kv["create_revision"]),
            mod_revision: number(&kv["mod_revision"]),
            version: number(&kv["version"]),
            lease: number(&kv["lease"]),
        };
        (bytes(&kv["key"]), seen)
    });
    keys.collect()
}

/// Returns the keys that only one side has, or that `is_same` finds different.
fn differences(truth: &Keys, served: &Keys, is_same: fn(&Seen, &Seen) -> bool) -> Vec<String> {
    let extra = served.keys().filter(|key| !truth.contains_key(*key));
    let wrong = truth.iter().filter_map(|(key, seen)| {
        let is_right = served.get(key).is_some_and(|other| is_same(seen, other));
        (!is_right).then_some(key)
    });
    let keys = wrong.chain(extra);
    keys.map(|key| String::from_utf8_lossy(key).into_owned())
        .collect()
}

/// Returns the keys that are missing, should not exist, or have a wrong value.
fn wrong_values(truth: &Keys, served: &Keys) -> Vec<String> {
    differences(truth, served, |a, b| a.value == b.value)
}

/// Checks keys, values, revisions, versions and leases.
#[track_caller]
fn assert_exact(truth: &Keys, served: &Keys) {
    let wrong = differences(truth, served, Seen::eq);
    assert!(wrong.is_empty(), "{} wrong keys: {wrong:?}", wrong.len());
}
