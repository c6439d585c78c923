//! `boltfs check` predicts etcd's start, and `boltfs repair` creates a data directory that etcd
//! starts from. A real etcd writes every directory and judges every result; the damage is
//! simulated, or was recorded on a model of a disk.

mod accidents;
mod advice;
mod audit;
mod bad_sectors;
mod cleared_alarm;
mod clusters;
mod copied_backup;
pub mod damage;
mod false_alarms;
mod faults;
mod gaps;
mod grown;
mod holes;
mod identity;
mod load;
mod options;
mod ownership;
mod pages;
mod power_cuts;
mod repeated_values;
mod salvage_from;
mod sequences;
mod sides;
mod silent_corruption;
mod trials;
mod wal_disarm;
mod wal_truncation;

use std::time::Duration;

use serde_json::{Value, json};

use crate::common::Etcd;
use crate::common::case::Case;
use crate::common::process::Output;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::{DataDirs, wait_until_serving};
use crate::etcd::support::gateway::{Gateway, number, text};
use crate::etcd::support::keys::{KeyState, Keys, from_base64};
use crate::etcd::support::sparse;

const WAIT_LIMIT: Duration = Duration::from_secs(120);

/// The checks of a directory by `boltfs check` and by etcd itself.
impl DataDirs {
    /// Starts etcd on a copy of the directory, without waiting.
    fn launch_copy(&self, directory: &str) -> Etcd {
        self.copy(directory, "trial-copy");
        self.launch("trial-copy")
    }

    /// Returns the keys that etcd serves from a copy of the directory; `None` if it does not start.
    fn keys_if_started(&self, directory: &str) -> Option<Keys> {
        let mut etcd = self.launch_copy(directory);
        if !wait_until_serving(&mut etcd) {
            return None;
        }
        let (keys, _) = try_read_state(&Gateway::new(&etcd))?;
        Some(keys)
    }

    /// Returns the keys and the revision of a copy of the directory, on which etcd must start and
    /// take a write.
    #[track_caller]
    fn serve(&self, directory: &str) -> (Keys, i64) {
        self.copy(directory, "trial-copy");
        let etcd = self.start("trial-copy");
        let gateway = Gateway::new(&etcd);
        let state = read(&gateway);
        put(&gateway, "/written", "x");
        state
    }

    /// Returns the keys of [`serve`](Self::serve).
    #[track_caller]
    fn keys_served(&self, directory: &str) -> Keys {
        let (keys, _) = self.serve(directory);
        keys
    }

    /// Returns the revision of [`serve`](Self::serve).
    #[track_caller]
    fn revision_served(&self, directory: &str) -> i64 {
        let (_, revision) = self.serve(directory);
        revision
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
        wait_until_serving(&mut etcd);
        let log = etcd.log();
        assert!(
            messages.iter().any(|message| log.contains(message)),
            "etcd does not print {messages:?}:\n{report}"
        );
    }
}

/// Returns the messages of etcd that a report of `check` quotes.
fn quoted(report: &str) -> Vec<&str> {
    let prediction = report.lines().find(|line| line.contains("will not start from"));
    prediction.iter().flat_map(|line| line.split('"').skip(1).step_by(2)).collect()
}

/// Returns the last printed command that starts with `program`, up to the end of its line.
#[track_caller]
fn printed_command<'a>(report: &'a str, program: &str) -> &'a str {
    let start = report.rfind(program).unwrap_or_else(|| panic!("no {program:?} in:\n{report}"));
    report[start..].lines().next().unwrap_or_default()
}

/// Returns the command or path that ends the first line with `words` and a colon.
#[track_caller]
fn printed_after<'a>(report: &'a str, words: &str) -> &'a str {
    let lead = format!("{words}: ");
    let rest = report.lines().find_map(|line| Some(line.split_once(&lead)?.1));
    rest.unwrap_or_else(|| panic!("no {lead:?} in:\n{report}"))
}

/// Runs boltfs with arguments that spaces separate. `check` and `repair` must print a verdict,
/// whatever the damage.
#[track_caller]
fn boltfs(case: &Case, arguments: &str) -> Output {
    let words: Vec<_> = arguments.split_whitespace().collect();
    let output = case.boltfs(&words);
    if matches!(words[0], "check" | "repair") && !words.contains(&"--json") {
        assert!(!output.text().is_empty() || !output.stderr.is_empty(), "{output}");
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
fn exits_unchanged(case: &Case, directory: &str, status: i32, arguments: &str) -> String {
    let before = fingerprint(case, directory);
    let report = exits(case, status, arguments);
    assert_eq!(fingerprint(case, directory), before, "{report}");
    report
}

/// Returns the names, modes and checksums of all files in a directory.
#[track_caller]
fn fingerprint(case: &Case, directory: &str) -> String {
    sparse::fingerprint(&case.join(directory))
}

/// Checks that `check` gives no alarm for a directory, and that `repair` would replace nothing.
#[track_caller]
fn assert_healthy(case: &Case, arguments: &str) {
    let report = exits(case, 0, &format!("check {arguments}"));
    let is_alarm = |line: &str| {
        // An alarm of etcd itself is no damage.
        let is_warning = line.starts_with("warning") && !line.contains("an alarm is active");
        // Each member of several has a note for the case that its peers are gone.
        let is_repair = line.contains("boltfs repair") && !line.contains("gone for good");
        line.starts_with("error") || is_warning || is_repair
    };
    assert!(!report.lines().any(is_alarm), "{arguments}:\n{report}");
    let report = exits(case, 0, &format!("repair --dry-run {arguments}"));
    assert_contains(&report, "nothing to repair");
}

/// Sends a request that etcd must accept.
#[track_caller]
pub fn call(gateway: &Gateway, path: &str, request: Value) -> Value {
    gateway
        .call(path, &request)
        .expect("etcd answers")
        .unwrap_or_else(|| panic!("etcd refuses {path}"))
}

/// Writes a key, and returns the new revision.
#[track_caller]
pub fn put(gateway: &Gateway, key: &str, value: impl AsRef<[u8]>) -> i64 {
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

pub fn set_alarm(gateway: &Gateway, action: &str, kind: &str) {
    let status = call(gateway, "maintenance/status", json!({}));
    let member = &status["header"]["member_id"];
    let request = json!({"action": action, "memberID": member, "alarm": kind});
    call(gateway, "maintenance/alarm", request);
}

/// Saves a snapshot next to the data directory. etcd first commits all writes to its database.
#[track_caller]
fn save(etcd: &Etcd, name: &str) {
    let path = etcd.data.with_file_name(name);
    etcd.ask(&["snapshot", "save", path.to_str().expect("a UTF-8 path")]);
}

/// Returns all keys and the revision.
#[track_caller]
fn read(gateway: &Gateway) -> (Keys, i64) {
    try_read_state(gateway).expect("etcd serves its keys")
}

#[track_caller]
fn read_keys(gateway: &Gateway) -> Keys {
    let (keys, _) = read(gateway);
    keys
}

#[track_caller]
fn read_revision(gateway: &Gateway) -> i64 {
    let (_, revision) = read(gateway);
    revision
}

fn try_read_state(gateway: &Gateway) -> Option<(Keys, i64)> {
    // The range from `\0` to `\0` means all keys.
    let all_keys = json!({"key": text([0]), "range_end": text([0])});
    let Ok(Some(answer)) = gateway.call("kv/range", &all_keys) else {
        return None;
    };
    Some((keys_in_response(&answer), number(&answer["header"]["revision"])))
}

/// Returns the keys of a range response.
fn keys_in_response(answer: &Value) -> Keys {
    let bytes = |value: &Value| from_base64(value.as_str().unwrap_or(""));
    answer["kvs"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|kv| {
            let key_state = KeyState {
                value: bytes(&kv["value"]),
                create_revision: number(&kv["create_revision"]),
                mod_revision: number(&kv["mod_revision"]),
                version: number(&kv["version"]),
                lease: number(&kv["lease"]),
            };
            (bytes(&kv["key"]), key_state)
        })
        .collect()
}

/// Returns the keys that only one side has, or that `is_same` finds different.
fn differences(
    truth: &Keys,
    served: &Keys,
    is_same: fn(&KeyState, &KeyState) -> bool,
) -> Vec<String> {
    let extra = served.keys().filter(|key| !truth.contains_key(*key));
    let wrong = truth.iter().filter_map(|(key, key_state)| {
        let is_right = served.get(key).is_some_and(|other| is_same(key_state, other));
        (!is_right).then_some(key)
    });
    let keys = wrong.chain(extra);
    keys.map(|key| String::from_utf8_lossy(key).into_owned()).collect()
}

/// Returns the keys that are missing, should not exist, or have a wrong value.
fn wrong_values(truth: &Keys, served: &Keys) -> Vec<String> {
    differences(truth, served, |a, b| a.value == b.value)
}

/// Checks that keys, values, revisions, versions and leases are all equal.
#[track_caller]
fn assert_exact(truth: &Keys, served: &Keys) {
    let wrong = differences(truth, served, KeyState::eq);
    assert!(wrong.is_empty(), "{} wrong keys: {wrong:?}", wrong.len());
}
