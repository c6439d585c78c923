//! `boltfs etcd status` and `boltfs etcd get` on databases of a real etcd and a real
//! kube-apiserver.

use std::path::Path;

use boltfs::etcd::mvcc::record::KeyValue;
use boltfs::etcd::revision::Revision;
use serde_json::{Value, json};

use crate::common::case::Case;
use crate::common::environment::new_command;
use crate::common::mount::BOLTFS;
use crate::common::process::{Output, run};
use crate::common::{Etcd, Fixture, Rng, TempDir};
use crate::etcd::check::put_edit;
use crate::etcd::support::keys::{
    commit_to, open, open_writable, save_snapshot, send_random_changes, served_revision,
    served_state, unpack,
};

/// Runs `boltfs etcd COMMAND DATABASE`, with the other arguments after them.
pub fn run_etcd_command(arguments: &[&str], database: &Path) -> Output {
    let mut command = new_command(BOLTFS);
    command.args(["etcd", arguments[0]]).arg(database);
    run(command.args(&arguments[1..]))
}

/// Parses a stream of YAML documents with PyYAML.
fn parse_documents(stream: &str) -> Vec<Value> {
    let dir = TempDir::new("documents");
    std::fs::write(dir.join("stream.yaml"), stream).unwrap();
    let script = r"
import json, sys, yaml
documents = yaml.safe_load_all(open(sys.argv[1], encoding='utf-8'))
print(json.dumps(list(documents)))
";
    let output =
        run(new_command("/usr/bin/python3").args(["-c", script]).arg(dir.join("stream.yaml")))
            .expect_success();
    serde_json::from_str(&output.text()).expect("json.dumps prints JSON")
}

#[test]
fn status_matches_the_running_etcd() {
    let dir = TempDir::new("etcd-status");
    let mut rng = Rng::new(29);
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    send_random_changes(&etcd, &mut rng, 20);
    // The random deletions may all miss.
    etcd.ask(&["put", "/deleted", "1"]);
    etcd.ask(&["del", "/deleted"]);
    let (keys, revision) = served_state(&etcd);
    etcd.ask(&["compact", &(revision - 5).to_string()]);
    let file = dir.join("snapshot.db");
    save_snapshot(&etcd, &file);
    let members: Value =
        serde_json::from_str(&etcd.ask(&["member", "list", "-w", "json", "--hex"]))
            .expect("etcdctl prints JSON");
    let report: Value = serde_json::from_str(
        &run_etcd_command(&["status", "--json"], &file).expect_success().text(),
    )
    .expect("valid JSON");
    assert_eq!(report["revision"], revision);
    assert_eq!(report["keys"], keys.len());
    assert_eq!(report["scheduledCompactRevision"], revision - 5);
    assert_eq!(report["members"][0]["name"], "one");
    assert_eq!(report["members"][0]["peerURLs"], json!([etcd.peer()]));
    assert_eq!(members["members"].as_array().map(Vec::len), Some(1));
    assert_eq!(report["alarms"], json!([]));
    assert_eq!(report["auth"], false);
    let text = run_etcd_command(&["status"], &file).expect_success().text();
    assert!(text.contains(&format!("revision          {revision}\n")), "{text}");
    assert!(text.contains(&format!("live keys         {}\n", keys.len())), "{text}");
}

// Proves K2.
#[test]
#[ignore = "slow: scripts/test --all"]
fn get_prints_one_value_as_it_is_shown_and_several_with_their_keys() {
    let dir = TempDir::new("etcd-get");
    let file = unpack("k136.snap.db", &dir);
    let get = |arguments: &[&str]| run_etcd_command(&[&["get"], arguments].concat(), &file);
    let key = "/registry/configmaps/default/cm-1";
    let one = get(&[key]).expect_success().text();
    assert!(one.starts_with("apiVersion: v1\n"), "{one}");
    assert_eq!(parse_documents(&one)[0]["data"]["no"], "yes");
    // A prefix selects all keys below it, with or without a trailing slash.
    let many = get(&["/registry/configmaps/default/"]).expect_success().text();
    assert!(many.contains(&format!("---\n# {key}\n{one}")), "{many}");
    assert_eq!(get(&["/registry/configmaps/default"]).expect_success().text(), many);
    assert!(parse_documents(&many).len() > 1);
    let keys = get(&["-o", "keys", "--prefix", "/registry/configmaps/default/cm"]);
    assert_eq!(keys.expect_success().text(), format!("{key}\n"));
    let json = get(&["-o", "json", key]).expect_success().text();
    assert_eq!(serde_json::from_str::<Value>(&json).unwrap(), parse_documents(&one)[0]);
    let raw = get(&["-o", "raw", key]).expect_success().stdout;
    assert!(raw.starts_with(b"k8s\0"));
    let refused = get(&["-o", "raw"]).expect_failure();
    assert!(refused.stderr.contains("-o raw prints one value"), "{refused}");
}

#[test]
fn get_explains_why_a_key_is_missing() {
    let dir = TempDir::new("etcd-get-missing");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    etcd.ask(&["put", "/shop/app", "1"]); // revision 2
    etcd.ask(&["put", "/shop/gone", "secret"]);
    etcd.ask(&["del", "/shop/gone"]); // revision 4
    etcd.ask(&["put", "/shop/app", "2"]);
    let file = dir.join("snapshot.db");
    save_snapshot(&etcd, &file);
    let get = |arguments: &[&str]| run_etcd_command(&[&["get"], arguments].concat(), &file);
    let deleted = get(&["/shop/gone", "/shop/app"]);
    assert_eq!((deleted.code(), &*deleted.text()), (Some(1), "---\n# /shop/app\n2\n"));
    assert!(deleted.stderr.contains("/shop/gone was deleted at revision 4"), "{deleted}");
    assert!(deleted.advice("it held").ends_with(" /shop/gone --revision 3"));
    assert_eq!(get(&["/shop/gone", "--revision", "3"]).expect_success().text(), "secret");
    let without_slash = get(&["shop/app"]);
    assert!(without_slash.stderr.contains("did you mean /shop/app?"), "{without_slash}");
    // All keys below it are gone, as after `etcdctl del --prefix`.
    etcd.ask(&["put", "/s/a", "1"]); // revision 6
    etcd.ask(&["put", "/s/b", "2"]);
    etcd.ask(&["del", "/s/a"]); // revision 8
    etcd.ask(&["del", "--prefix", "/s/"]); // revision 9
    std::fs::remove_file(&file).unwrap();
    save_snapshot(&etcd, &file);
    for key in [&["/s"][..], &["/s/"], &["--prefix", "/s/"]] {
        let report = "start with /s/ were deleted, the last at revision 9";
        let deleted = get(key);
        assert!(deleted.stderr.contains(report), "{deleted}");
        assert!(deleted.advice("they held").ends_with(" --revision 7"));
        let before = get(&[key, &["--revision", "7", "-o", "keys"]].concat());
        assert_eq!(before.expect_success().text(), "/s/a\n/s/b\n");
    }
    let never = get(&["/nothing"]);
    assert!(never.stderr.contains("no key /nothing at revision 9"), "{never}");
    assert!(never.advice("list the keys").ends_with("snapshot.db -o keys"));

    etcd.ask(&["compact", "9"]);
    std::fs::remove_file(&file).unwrap();
    save_snapshot(&etcd, &file);
    let compacted = get(&["/shop/gone"]);
    assert_eq!(compacted.code(), Some(1));
}

// Proves K3.
#[test]
fn get_describes_binary_values_instead_of_printing_them() {
    let dir = TempDir::new("etcd-get-binary");
    let file = unpack("k136-encrypted.db", &dir);
    let many = run_etcd_command(&["get", "/registry/secrets"], &file).expect_success().text();
    assert!(many.contains("encrypted by kube-apiserver (aesgcm, key "), "{many}");
    assert!(!many.contains('\0') && !many.contains('\u{fffd}'), "{many}");
}

// Proves K6.
#[test]
fn check_reports_invalid_mvcc_records() {
    let dir = TempDir::new("etcd-check-command");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    etcd.ask(&["put", "/known", "1"]);
    let revision = served_revision(&etcd);
    let file = dir.join("snapshot.db");
    save_snapshot(&etcd, &file);
    let check = || run(new_command(BOLTFS).arg("check").arg(&file));
    check().expect_success();
    let wrong = KeyValue {
        key: b"/known",
        create_revision: revision,
        mod_revision: revision + 1,
        version: 7,
        value: b"2",
        lease: 0,
    };
    let element = Revision::first_of(revision + 1).to_bytes();
    let store = |key: &[u8], value: &[u8]| {
        commit_to(&open_writable(&file), &open(&file), put_edit(b"key", key, value));
    };
    store(&element, &wrong.to_bytes());
    let warned = check().expect_success().text();
    let report = format!("(/known at revision {}): version is 7", revision + 1);
    assert!(warned.contains(&report), "{warned}");
    assert!(warned.contains("etcd starts from"), "{warned}");
    store(&element, b"\xff");
    let refused = check();
    assert_eq!(refused.code(), Some(1), "{refused}");
    assert!(refused.text().contains("etcd does not start from"), "{refused}");
}

// Proves K2.
#[test]
fn get_shows_old_revisions_and_refuses_compacted_ones() {
    let dir = TempDir::new("etcd-get-old");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    for value in ["1", "2", "3"] {
        etcd.ask(&["put", "a", value]);
    }
    etcd.ask(&["compact", "3"]);
    let file = dir.join("snapshot.db");
    save_snapshot(&etcd, &file);
    let at = |revision| run_etcd_command(&["get", "a", "--revision", revision], &file);
    assert_eq!(at("3").expect_success().text(), "2");
    assert_eq!(at("4").expect_success().text(), "3");
    let refused = at("2").expect_failure();
    assert!(refused.to_string().contains("oldest that is left is 3"), "{refused}");
    let refused = at("99").expect_failure();
    assert!(refused.to_string().contains("the latest is 4"), "{refused}");
}

// Proves K4, K100.
#[test]
#[ignore = "slow: scripts/test --all"]
fn get_namespace_prints_manifests_for_kubectl_apply() {
    let dir = TempDir::new("etcd-get-namespace");
    let file = unpack("k136.snap.db", &dir);
    let stream = run_etcd_command(&["get", "--namespace", "default"], &file).expect_success();
    let objects = parse_documents(&stream.text());
    assert_eq!(objects[0]["kind"], "Namespace");
    assert!(objects.len() > 15, "{}", objects.len());
    for object in &objects {
        let metadata = &object["metadata"];
        assert!(object["kind"] == "Namespace" || metadata["namespace"] == "default", "{object}");
        for name in ["uid", "resourceVersion", "creationTimestamp", "managedFields"] {
            assert_eq!(metadata[name], Value::Null, "{object}");
        }
        assert_eq!(object["status"], Value::Null, "{object}");
        assert_ne!(object["kind"], "Event", "{object}");
        // This Service points to the API servers of the lost cluster.
        assert_ne!(metadata["name"], "kubernetes", "{object}");
    }
    // The Pod's owner no longer exists, so no controller would recreate it.
    assert!(objects.iter().any(|object| object["kind"] == "Pod"));
    let report = &stream.stderr;
    assert!(
        report.contains("the cluster recreates them:\n  Event (2)\n  Service (1)\n"),
        "{report}"
    );
    let all = run_etcd_command(&["get", "--all", "--namespace", "default"], &file).expect_success();
    assert!(parse_documents(&all.text()).len() > objects.len());
    let secret = objects.iter().find(|object| object["kind"] == "Secret").unwrap();
    assert_eq!(secret["data"]["password"], "aHVudGVyMg==");
    assert_eq!(run_etcd_command(&["get", "--namespace", "nowhere"], &file).code(), Some(1));
    let encrypted = unpack("k136-encrypted.db", &dir);
    let report = run_etcd_command(&["get", "--namespace", "default"], &encrypted);
    assert!(report.to_string().contains("encrypted"), "{report}");
}

// Proves K2.
#[test]
fn other_databases_are_refused_with_a_message() {
    let (_dir, file) = Fixture::named("all-bytes.db").copy();
    for command in ["status", "get"] {
        let refused = run_etcd_command(&[command], &file).expect_failure();
        assert!(refused.to_string().contains("not an etcd database"), "{refused}");
    }
}

/// The check applies to every command that edits.
// Proves K17.
#[test]
fn edits_that_keep_etcd_from_starting_are_refused() {
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/etcd-sample.db");
    let case = Case::copy_of(&sample);
    let member = "members/80020537c70f3495";
    let edits = [
        ("boltfs mv db members alarm", "alarm/members/"),
        ("boltfs mv db meta meta2", "meta2/"),
        ("boltfs rm -r db meta", "meta/"),
        ("boltfs put db cluster/clusterVersion <<< 3.4.x", "cluster/clusterVersion"),
        (&format!("boltfs cat db {member} | boltfs put db {member}.bak"), member),
        (
            "boltfs export db out
             sed -i.bak s/12/13/ out/members/*
             boltfs apply out",
            member,
        ),
        // etcd takes the backup file of `sed` for a member, whose ID it cannot parse.
        (
            "boltfs db mnt
             sed -i.bak s/12/13/ mnt/members/*
             boltfs umount mnt",
            member,
        ),
    ];
    for (edit, place) in edits {
        let output = case.sh(edit).expect_failure();
        let report = &output.stderr;
        assert!(report.contains(place) && report.contains("etcd does not start"), "{output}");
        assert!(report.contains("--force") && report.contains("NOT "), "{output}");
        let unchanged = std::fs::read(case.db()).unwrap() == std::fs::read(&sample).unwrap();
        assert!(unchanged, "{edit}");
    }
    let output = case.sh("boltfs commit mnt").expect_failure();
    assert!(output.stderr.contains("etcd does not start"), "{output}");
    case.sh_ok("rm mnt/members/*.bak; boltfs umount mnt");
    // A bucket can be replaced with an equal one.
    case.sh_ok(
        "boltfs --no-strict db -- sh -ec 'cd $BOLTFS_MOUNT; mv meta m; cp -r m meta; rm -r m'",
    );
    let output = case.sh_ok("boltfs mv --force db members alarm");
    let report = "no longer start from this database\n  alarm/members: its key must be an alarm";
    assert!(output.stderr.contains(report), "{output}");
    // An edit that repairs the database needs no --force.
    case.sh_ok("boltfs mv db alarm/members members");
}
