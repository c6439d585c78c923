//! The times and managers that `boltfs etcd log` shows, `--since`, and damaged pages.

use std::fs;
use std::path::{Path, PathBuf};

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::common::mount::boltfs;
use crate::common::{Etcd, TempDir};

const PREFIX: &str = "/registry/example.com/widgets/shop/";
const OLD: &str = "2020-01-01T00:00:00Z";

fn minutes_ago(minutes: i64) -> String {
    let time = Timestamp::now() - SignedDuration::from_mins(minutes);
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

/// Returns an object that `kubectl-create` created at `time`.
fn object(name: &str, time: &str) -> Value {
    let manager = json!({"manager": "kubectl-create", "operation": "Update", "time": time});
    let metadata = json!({
        "name": name, "namespace": "shop", "creationTimestamp": time, "managedFields": [manager],
    });
    json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": metadata})
}

fn put(etcd: &Etcd, object: &Value) {
    let name = object["metadata"]["name"].as_str().expect("a name");
    etcd.ask(&["put", &format!("{PREFIX}{name}"), &object.to_string()]);
}

fn save_snapshot(etcd: &Etcd, dir: &TempDir) -> PathBuf {
    let file = dir.join("snapshot");
    etcd.ask(&["snapshot", "save", file.to_str().expect("a UTF-8 path")]);
    file
}

/// Returns the lines of `boltfs etcd log`, oldest first, from the object's name on.
fn log_lines(database: &Path, arguments: &[&str]) -> Vec<String> {
    let log = boltfs().args(&["etcd", "log"]).arg(database);
    let text = log.args(arguments).run().expect_success().text();
    let lines = text.lines().rev();
    lines
        .map(|line| {
            let (_, tail) = line.split_once(PREFIX).expect("a key");
            tail.replace("  ", " ")
        })
        .collect()
}

// Proves K29.
#[test]
fn only_a_change_that_sets_a_timestamp_has_a_manager_and_a_time() {
    let dir = TempDir::new("etcd-wal-authors");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    let [earlier, recent, latest] = [180, 10, 5].map(minutes_ago);
    let mut old = object("old", OLD);
    put(&etcd, &old);
    put(&etcd, &object("earlier", &earlier));
    put(&etcd, &object("new", &recent));
    // An edit that leaves the metadata alone, and an object from a backup, as boltfs writes them.
    old["spec"] = json!({"size": 2});
    put(&etcd, &old);
    put(&etcd, &object("restored", OLD));
    old["metadata"]["deletionTimestamp"] = latest.clone().into();
    put(&etcd, &old);
    etcd.ask(&["del", &format!("{PREFIX}old")]);
    put(&etcd, &old);
    let mut new = object("new", &recent);
    let edit = json!({"manager": "kubectl-edit", "operation": "Update", "time": latest});
    let managers = new["metadata"]["managedFields"].as_array_mut().unwrap();
    managers.push(edit);
    put(&etcd, &new);
    let file = save_snapshot(&etcd, &dir);

    let expected = [
        format!("old {OLD} kubectl-create"),
        format!("earlier {earlier} kubectl-create"),
        format!("new {recent} kubectl-create"),
        format!("old after {recent}"),
        format!("restored after {recent}"),
        format!("old {latest}"),
        format!("old after {latest}"),
        format!("old after {latest}"),
        format!("new {latest} kubectl-edit"),
    ];
    assert_eq!(log_lines(&file, &[]), expected);
    assert_eq!(log_lines(&file, &["--since", "1h"]), expected[2..]);
    assert_eq!(log_lines(&file, &["--since", "1h", "-n", "2"]), expected[7..]);
    let key = format!("{PREFIX}restored");
    assert_eq!(log_lines(&file, &["--since", "1h", &key]), expected[4..5]);
    assert_eq!(log_lines(&file, &["--since", "2m", &key]), [""; 0]);

    // Without the previous value, nothing shows whether the last change has set the timestamp.
    etcd.ask(&["compact", "--physical", "10"]);
    let compacted = log_lines(&save_snapshot(&etcd, &dir), &["-n", "1"]);
    assert_eq!(compacted, [format!("new after {latest} kubectl-edit?")]);
}

// Proves K29.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_damaged_page_is_reported() {
    let dir = TempDir::new("etcd-wal-damage");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    for number in 0..20 {
        let value = format!("value-{number}-{:0900}", 0);
        etcd.ask(&["put", &format!("{PREFIX}{number}"), &value]);
    }
    let file = dir.join("db");
    let compact = boltfs().arg("compact").arg(save_snapshot(&etcd, &dir));
    compact.arg(&file).run().expect_success();
    assert_eq!(log_lines(&file, &[]).len(), 20);
    let mut bytes = fs::read(&file).unwrap();
    let at = bytes.windows(9).position(|some| some == b"value-10-");
    let page = at.expect("the value is stored") / 4096 * 4096;
    bytes[page..page + 4096].fill(0);
    fs::write(&file, bytes).unwrap();
    let listed = boltfs().args(&["etcd", "log"]).arg(&file).run().expect_failure();
    assert!(listed.stderr.contains("changes are missing"), "{listed}");
    assert!((10..20).contains(&listed.text().lines().count()), "{listed}");
}
