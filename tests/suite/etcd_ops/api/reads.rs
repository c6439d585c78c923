//! Discovery, objects, lists, tables and watches.

use std::fs::File;

use serde_json::{Value, json};

use super::client::{Shell, TABLE, names};
use super::{config_map, copy_sample, data_dir_with, example_path, put};
use crate::common::{Etcd, TempDir};
use crate::etcd::support::keys::{live_values, served_revision, unpack};

const MAPS: &str = "/api/v1/namespaces/shop/configmaps";

// Proves K46.
#[test]
fn every_object_is_reached_through_discovery_in_a_list_and_by_name() {
    let dir = TempDir::new("shell-all");
    let file = unpack("k136.snap.db", &dir);
    let shell = Shell::start(&file, &[]);
    let groups = shell.get("/apis")["groups"].as_array().unwrap().clone();
    let versions = groups
        .iter()
        .flat_map(|group| group["versions"].as_array().unwrap())
        .map(|it| format!("/apis/{}", it["groupVersion"].as_str().unwrap()));
    let mut found = std::collections::BTreeSet::new();
    for base in versions.chain(["/api/v1".to_owned()]) {
        for resource in shell.get(&base)["resources"].as_array().unwrap() {
            let plural = resource["name"].as_str().unwrap();
            let list = shell.get(&format!("{base}/{plural}"));
            let table = shell.request(&format!("{base}/{plural}"), &[TABLE]).expect(200);
            let items = list["items"].as_array().unwrap();
            assert_eq!(table["rows"].as_array().unwrap().len(), items.len());
            for item in items.iter().filter(|item| item["apiVersion"] == list["apiVersion"]) {
                let text = |name: &str| item["metadata"][name].as_str().unwrap_or_default();
                let scope = if resource["namespaced"] == true {
                    format!("namespaces/{}/", text("namespace"))
                } else {
                    String::new()
                };
                assert_eq!(&shell.get(&format!("{base}/{scope}{plural}/{}", text("name"))), item);
                found.insert(text("uid").to_owned());
            }
        }
    }
    assert!(found.len() > 100, "{} objects", found.len());
    for (key, value) in live_values(&file) {
        if let Some(object) = boltfs::k8s::object::read(&value) {
            let uid = object.text_at(&["metadata", "uid"]);
            assert!(uid.is_empty() || found.contains(uid), "{key} is not served");
        }
    }
}

// Proves K46.
#[test]
fn pages_add_up_to_the_list() {
    let dir = TempDir::new("shell-pages");
    let shell = Shell::start(&copy_sample(&dir), &[]);
    let services = "/apis/apiregistration.k8s.io/v1/apiservices";
    // The sample has 22 APIServices, one of them with this label.
    let by_label = "kube-aggregator.kubernetes.io%2Fautomanaged+in+(true)";
    for (selector, count) in [("", 22), (by_label, 1)] {
        let list = format!("{services}?labelSelector={selector}");
        let all = shell.names(&list);
        assert_eq!(all.len(), count);
        for limit in [1, 5, 22, 23] {
            let mut paged = Vec::new();
            let mut token = Some(String::new());
            while let Some(next) = token {
                let page = shell.get(&format!("{list}&limit={limit}&continue={next}"));
                assert!(names(&page).len() <= limit);
                paged.extend(names(&page));
                token = page["metadata"]["continue"].as_str().map(str::to_owned);
            }
            assert_eq!(paged, all);
        }
    }
    let others = shell.names("/api/v1/configmaps?fieldSelector=metadata.namespace!%3Dkube-system");
    assert_eq!(others, ["app"]);
    assert!(shell.names("/api/v1/namespaces/sho/configmaps").is_empty());
}

// Proves K46.
#[test]
fn bad_parameters_and_paths_are_refused_with_the_cause() {
    let dir = TempDir::new("shell-parameters");
    let shell = Shell::start(&copy_sample(&dir), &[]);
    for (query, code, words) in [
        ("limit=-1", 400, "invalid limit"),
        ("continue=0", 400, "continue token"),
        ("continue=x", 400, "invalid continue"),
        ("labelSelector=a+in+b", 400, "invalid label selector"),
        ("fieldSelector=status.phse%3DRunning", 400, "not supported: status.phse"),
        ("resourceVersion=2&resourceVersionMatch=Exact", 410, "--revision"),
        ("watch=1&sendInitialEvents=true", 422, "sendInitialEvents"),
    ] {
        let message = shell.error(&format!("/api/v1/pods?{query}"), code);
        assert!(message.contains(words), "{message}");
    }
    assert_eq!(shell.error(&format!("{MAPS}/ap"), 404), "configmaps \"ap\" not found");
    for path in ["/api/v2", "/api/v1/configmaps/shop%2Fapp", "/api/v1/namespaces/shop/nodes"] {
        shell.error(path, 404);
    }
    shell.request(MAPS, &["Accept: application/vnd.kubernetes.protobuf"]).message(406);
}

// Proves K46.
#[test]
fn a_watch_sends_the_existing_objects_unless_it_continues_a_list() {
    let dir = TempDir::new("shell-watch");
    let shell = Shell::start(&copy_sample(&dir), &[]);
    let event = |mut watch: super::client::Response| -> Value {
        serde_json::from_slice(&watch.read_chunk().unwrap()).unwrap()
    };
    let added = event(shell.request(&format!("{MAPS}?watch=true"), &[]));
    assert_eq!(added, json!({"type": "ADDED", "object": shell.get(&format!("{MAPS}/app"))}));
    let added = event(shell.request(&format!("{MAPS}?watch=true&resourceVersion=0"), &[TABLE]));
    assert_eq!(added["object"]["rows"][0]["cells"][0], "app");

    let version = shell.get(MAPS)["metadata"]["resourceVersion"].clone();
    let watch = format!("{MAPS}?watch=true&resourceVersion={}", version.as_str().unwrap());
    let started = std::time::Instant::now();
    let mut idle = shell.request(&format!("{watch}&timeoutSeconds=1"), &[]);
    assert_eq!((idle.code, idle.read_body()), (200, Some(Vec::new())));
    assert!(started.elapsed().as_secs() >= 1);
    let longest = format!("{watch}&timeoutSeconds={}", u64::MAX);
    assert_eq!(shell.request(&longest, &[]).code, 200);
}

// Proves K48.
#[test]
fn an_encrypted_secret_needs_the_key_file_and_fails_its_list_without() {
    let dir = TempDir::new("shell-encrypted");
    let file = copy_sample(&dir);
    let secret = "/api/v1/namespaces/shop/secrets/db-password";
    let shell = Shell::start(&file, &[]);
    for path in [secret, "/api/v1/secrets"] {
        let message = shell.error(path, 500);
        assert!(message.contains("db-password is encrypted"), "{message}");
        assert!(message.contains("--encryption-config"), "{message}");
    }
    assert!(shell.names("/api/v1/secrets?fieldSelector=metadata.name!%3Ddb-password").is_empty());
    let keys = example_path("encryption.yaml");
    let shell = Shell::start(&file, &["--encryption-config", keys.to_str().unwrap()]);
    assert!(shell.get(secret)["data"]["password"].is_string());
}

// Proves K48.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_long_list_is_streamed_and_never_ends_as_if_it_were_complete() {
    let dir = TempDir::new("shell-stream");
    let large = "x".repeat(1 << 20);
    let keys: Vec<_> = (0..5).map(|n| (format!("configmaps/shop/m{n}"), format!("m{n}"))).collect();
    let values = keys.iter().map(|(key, name)| (&**key, config_map(name, &large)));
    let broken = ("configmaps/shop/z", b"k8s\0broken".to_vec());
    let shell =
        Shell::start(&data_dir_with(&dir, &values.chain([broken]).collect::<Vec<_>>()), &[]);

    let readable = format!("{MAPS}?fieldSelector=metadata.name!%3Dz");
    let response = shell.request(&readable, &[]);
    assert!(response.headers.contains("transfer-encoding: chunked"));
    assert_eq!(names(&response.expect(200)), ["m0", "m1", "m2", "m3", "m4"]);
    // The status is sent before the last object is read.
    let mut response = shell.request(MAPS, &[]);
    assert_eq!((response.code, response.read_body()), (200, None));
    // A page is complete before its status is sent, so kubectl prints the cause.
    let mut page = format!("{MAPS}?limit=500");
    for expected in [["m0", "m1"], ["m2", "m3"]] {
        let list = shell.get(&page);
        assert_eq!(names(&list), expected);
        page =
            format!("{MAPS}?limit=500&continue={}", list["metadata"]["continue"].as_str().unwrap());
    }
    assert!(shell.error(&page, 500).contains("/registry/configmaps/shop/z cannot be decoded"));
    assert!(shell.end().stderr.contains("a list was cut off: /registry/configmaps/shop/z"));
}

// Proves K48.
#[test]
fn a_file_that_is_truncated_while_served_gives_errors_and_no_empty_lists() {
    let dir = TempDir::new("shell-truncated");
    let file = copy_sample(&dir);
    let shell = Shell::start(&file, &[]);
    shell.get(MAPS);
    File::options().write(true).open(&file).unwrap().set_len(8192).unwrap();
    for path in [MAPS, &format!("{MAPS}/app"), "/apis"] {
        assert!(shell.error(path, 500).contains("truncated"));
    }
}

// Proves K46.
#[test]
fn a_compacted_revision_is_served_from_the_wal_with_etcds_resource_versions() {
    let dir = TempDir::new("shell-revision");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    put(&etcd, "/registry/configmaps/shop/gone", &config_map("gone", "1"));
    put(&etcd, "/registry/configmaps/shop/kept", &config_map("kept", "1"));
    let before = served_revision(&etcd);
    etcd.ask(&["del", "/registry/configmaps/shop/gone"]);
    put(&etcd, "/registry/configmaps/shop/kept", &config_map("kept", "2"));
    etcd.ask(&["compact", "--physical", &(before + 2).to_string()]);
    put(&etcd, "/registry/configmaps/shop/new", &config_map("new", "1"));
    etcd.kill();

    assert_eq!(Shell::start(&dir.join("data"), &[]).names(MAPS), ["kept", "new"]);
    let shell = Shell::start(&dir.join("data"), &["--revision", &before.to_string()]);
    let list = shell.get(MAPS);
    assert_eq!(names(&list), ["gone", "kept"]);
    assert_eq!(list["metadata"]["resourceVersion"], before.to_string());
    assert_eq!(list["items"][0]["metadata"]["resourceVersion"], (before - 1).to_string());
    assert_eq!(list["items"][1]["data"]["a"], "1");
    assert!(shell.end().stderr.contains("rebuilt from the WAL"));
}
