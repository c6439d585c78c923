//! `etcd get` with kubectl's selections, `etcd du`, `decode` and `encode`, and the key names in
//! `stats`.

use std::fs;
use std::path::{Path, PathBuf};

use boltfs::k8s::display::{ObjectForm, ShownValue};
use serde_json::Value;

use crate::common::TempDir;
use crate::common::mount::boltfs;
use crate::common::process::{Output, run_with_input};
use crate::etcd::support::keys::{live_values, unpack};

fn unpack_database(dir: &TempDir) -> PathBuf {
    unpack("k136.snap.db", dir)
}

#[track_caller]
fn run(words: &[&str], file: &Path, more: &[&str]) -> Output {
    boltfs().args(words).arg(file).args(more).run()
}

/// Runs boltfs with `input` on standard input.
#[track_caller]
fn run_piped(words: &[&str], input: &[u8]) -> Output {
    run_with_input(&mut boltfs().args(words).command(), input)
}

#[test]
fn objects_are_selected_as_with_kubectl() {
    let dir = TempDir::new("asked");
    let file = unpack_database(&dir);
    let keys = |selection: &[&str]| {
        let output = run(&["etcd", "get", "-o", "keys"], &file, selection).expect_success();
        output.text().lines().map(str::to_owned).collect::<Vec<_>>()
    };
    let pod = ["/registry/pods/default/pod-1"];
    for selection in [
        &["pod/pod-1"][..],
        &["po", "pod-1"],
        &["Pod/pod-1", "-n", "default"],
        &["pods/pod-1"],
        &["/registry/pods/default/pod-1"],
    ] {
        assert_eq!(keys(selection), pod, "{selection:?}");
    }
    assert!(keys(&["nodes"]).iter().all(|key| key.starts_with("/registry/minions/")));
    assert!(keys(&["svc"]).iter().all(|key| key.starts_with("/registry/services/specs/")));
    assert_eq!(keys(&["widgets.example.com"]), ["/registry/example.com/widgets/default/w1"]);
    assert_eq!(keys(&["widget/w1"]), ["/registry/example.com/widgets/default/w1"]);
    let both = keys(&["cm,secrets", "-n", "kube-system"]);
    assert!(both.iter().any(|key| key.starts_with("/registry/configmaps/kube-system/")));
    assert!(both.iter().all(|key| key.contains("/kube-system/")), "{both:?}");
    // A word that names no kind is a key.
    let missing = run(&["etcd", "get"], &file, &["nothing"]).expect_failure();
    assert!(missing.stderr.contains("there is no key nothing"), "{missing}");
    let yaml = run(&["etcd", "get"], &file, &["pod/pod-1"]).expect_success().text();
    assert!(yaml.starts_with("apiVersion: v1\nkind: Pod\n"), "{yaml}");
}

/// Deleted objects are the most common reason to search a database.
#[test]
fn a_deleted_object_is_selected_by_kind_and_name() {
    let dir = TempDir::new("asked-deleted");
    let file = unpack_database(&dir);
    let key = "/registry/pods/default/pod-1";
    let before = run(&["etcd", "get"], &file, &[key]).expect_success().text();
    run(&["rm"], &file, &[key]).expect_success();
    let missing =
        |selection: &[&str]| run(&["etcd", "get"], &file, selection).expect_failure().stderr;
    let report = missing(&["pod/pod-1", "-n", "default"]);
    let (what, rest) = report.split_once(" was deleted").expect("the deletion is reported");
    assert_eq!(what, "boltfs: error: pod/pod-1 in namespace default");
    let (_, revision) = rest.split_once("--revision ").expect("a hint");
    let revision = revision.lines().next().expect("a number");
    let selection = ["pod/pod-1", "--revision", revision];
    let found = run(&["etcd", "get"], &file, &selection).expect_success();
    assert_eq!(found.text(), before);
    let never = missing(&["pod/pod-none"]);
    assert!(never.contains("there is no pod/pod-none at"), "{never}");
}

#[test]
fn a_table_has_a_row_for_each_object() {
    let dir = TempDir::new("asked-table");
    let file = unpack_database(&dir);
    let table = |selection: &[&str]| {
        let output = run(&["etcd", "get", "-o", "table"], &file, selection).expect_success();
        output.text()
    };
    let pods = table(&["pods", "-n", "default"]);
    let heads: Vec<&str> = pods.lines().next().expect("a line").split_whitespace().collect();
    assert_eq!(heads, ["NAME", "READY", "STATUS", "RESTARTS", "NODE", "AGE"]);
    assert!(pods.lines().any(|line| line.starts_with("pod-1 ")), "{pods}");
    let all = table(&["cm,secrets"]);
    assert_eq!(all.matches("NAMESPACE").count(), 2, "{all}");
}

#[test]
fn du_reports_usage_by_resource_and_by_key() {
    let dir = TempDir::new("asked-du");
    let file = unpack_database(&dir);
    let report = run(&["etcd", "du"], &file, &[]).expect_success().text();
    assert!(report.contains("/registry/configmaps\n"), "{report}");
    assert!(report.contains("/registry/configmaps/default\n"), "{report}");
    assert!(report.contains("Largest keys\n"), "{report}");
    let json = run(&["etcd", "du", "--json"], &file, &[]).expect_success().text();
    let json: Value = serde_json::from_str(&json).expect("valid JSON");
    let live = live_values(&file).len();
    assert_eq!(json["total"]["live"], live);
    let sum: u64 = json["groups"]
        .as_array()
        .expect("a list")
        .iter()
        .map(|group| group["live"].as_u64().expect("a number"))
        .sum();
    assert_eq!(sum, live as u64);
    let one = run(&["etcd", "du", "--json"], &file, &["/registry/configmaps/default/"]);
    let one: Value = serde_json::from_str(&one.expect_success().text()).expect("valid JSON");
    assert_eq!(one["groups"].as_array().map(Vec::len), Some(1));
    assert_eq!(one["groups"][0]["namespace"], "default");
    run(&["etcd", "du"], &file, &["/nothing"]).expect_failure();

    let stats = run(&["stats"], &file, &[]).expect_success().text();
    let largest = json["largest"][0]["key"].as_str().expect("a key");
    assert!(stats.contains(&format!("  {largest} at revision ")), "{stats}");
}

// Proves K3.
#[test]
fn etcdctl_output_is_decoded_and_encoded_again() {
    let dir = TempDir::new("asked-decode");
    let all = live_values(&unpack_database(&dir));
    let key = "/registry/configmaps/default/cm-1";
    let value = &all[key];
    let ShownValue::Object(expected) = ShownValue::of(value, ObjectForm::Yaml) else {
        panic!("not shown as an object");
    };
    let with_line = [&value[..], b"\n"].concat();
    let with_key = [key.as_bytes(), b"\n", value, b"\n"].concat();
    for input in [value, &with_line, &with_key] {
        let output = run_piped(&["etcd", "decode"], input);
        assert_eq!(String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&expected));
    }
    run_piped(&["etcd", "decode"], b"").expect_failure();

    // Encoding gives the same object, for the key that its metadata implies.
    let output = run_piped(&["etcd", "encode", "-"], &expected);
    assert_eq!(
        ShownValue::of(&output.stdout, ObjectForm::Yaml),
        ShownValue::Object(expected.clone())
    );
    let yaml = String::from_utf8(expected).expect("text");
    for (from, to, message) in
        [("data:", "dota:", "no such field"), ("kind: ConfigMap", "kind:", "could not read")]
    {
        let refused = run_piped(&["etcd", "encode", "-"], yaml.replace(from, to).as_bytes());
        let report = &refused.stderr;
        assert!(refused.stdout.is_empty() && report.contains(message), "{report}");
    }
    let other = ["etcd", "encode", "--key", "/registry/configmaps/default/other", "-"];
    let refused = run_piped(&other, yaml.as_bytes()).expect_failure();
    assert!(refused.stderr.contains("cm-1"), "{refused}");
    assert!(refused.stdout.is_empty(), "{refused}");
}

// Proves K3.
#[test]
fn encrypted_values_are_decoded_and_encoded_with_the_keys() {
    let dir = TempDir::new("asked-sealed");
    fs::create_dir(dir.join("sealed")).expect("the directory can be created");
    let all = live_values(&unpack("sealed/providers.db", &dir));
    let keys = "tests/fixtures/etcd/sealed/providers.keys.yaml";
    let keys = Path::new(env!("CARGO_MANIFEST_DIR")).join(keys);
    let option = format!("--encryption-config={}", keys.display());
    for key in [
        "/registry/secrets/shop/db-password",
        "/registry/configmaps/shop/app",
        "/registry/crypt.example.com/widgets/shop/left",
    ] {
        let value = &all[key];
        // The input does not name its key, and etcdctl ends it with a newline.
        let input = [&value[..], b"\n"].concat();
        let output = run_piped(&["etcd", "decode", &option], &input);
        let text = String::from_utf8(output.stdout).expect("text");
        assert!(text.contains("shop"), "{key}: {text}");
        let encoded = run_piped(&["etcd", "encode", &option, "-"], text.as_bytes()).stdout;
        // The first bytes name the provider: `k8s:enc:PROVIDER`.
        assert!(encoded.starts_with(&value[..16]), "{key}");
        assert_eq!(run_piped(&["etcd", "decode", &option], &encoded).stdout, text.as_bytes());
        let keyless = run_piped(&["etcd", "decode"], &input);
        let report = &keyless.stderr;
        assert!(report.contains("--encryption-config FILE"), "{report}");
        assert_eq!(keyless.code(), Some(1));
    }
}

#[test]
fn json_that_lacks_encrypted_values_has_the_exit_status_1() {
    let dir = TempDir::new("asked-sealed-json");
    fs::create_dir(dir.join("sealed")).expect("the directory can be created");
    let db = unpack("sealed/providers.db", &dir);
    let db = db.to_str().expect("a UTF-8 path");
    let get = ["etcd", "get", db, "/registry/secrets/", "-o", "json"];
    let without = run_piped(&get, b"");
    let report = &without.stderr;
    assert!(report.contains("--encryption-config FILE"), "{report}");
    assert_eq!(without.code(), Some(1));
    let keys = concat!(
        "--encryption-config=",
        env!("CARGO_MANIFEST_DIR"),
        "/tests/fixtures/etcd/sealed/providers.keys.yaml"
    );
    assert!(run_piped(&[&get[..], &[keys]].concat(), b"").is_success());
}
