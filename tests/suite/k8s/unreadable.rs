//! Objects that are corrupt, or whose encryption key is lost: replacing them, and decoding them.

use std::fs;

use super::manifests::{assert_refused, get_object, manifest};
use crate::common::case::Case;
use crate::etcd::support::keys::live_values;

const APP: &str = "/registry/configmaps/shop/app";
const SECRET: &str = "/registry/secrets/shop/db-password";
const KEY_FILE: &str = include_str!("../../../examples/encryption.yaml");
const COLLECTED: &str = "garbage collector";

/// The commands that write the file `f` to the key `$key`.
const WRITE_COMMANDS: [&str; 5] = [
    "boltfs etcd put db f",
    "boltfs put db $key f",
    "VISUAL='cp f' boltfs edit db $key",
    // The second commit must not change the object again.
    "trap 'boltfs umount --discard mnt || true' EXIT
     boltfs db mnt
     cp f mnt/.etcd$key
     boltfs commit mnt
     echo 1 >mnt/.etcd/other
     boltfs umount mnt",
    "boltfs export --etcd db out; cp f out$key; boltfs apply out",
];

/// Overwrites the value of [`APP`] with the output of `filter`, which reads the stored bytes.
fn corrupt(case: &Case, filter: &str) {
    case.sh_ok(&format!(
        "boltfs etcd get db -o raw {APP} >stored
         {{ {filter}; }} <stored >corrupt
         boltfs put db --raw --force {APP} corrupt"
    ));
}

fn assert_is_replaced(filter: &str, command: &str) {
    let case = Case::cluster();
    let uid = get_object(&case, APP)["metadata"]["uid"].clone();
    corrupt(&case, filter);
    fs::write(case.join("f"), manifest("v1 ConfigMap", "shop/app", "data:\n  a: |\n    b"))
        .unwrap();
    let report = case.sh_ok(&format!("key={APP}; {command}")).stderr;
    assert!(!report.contains(COLLECTED), "{report}");
    assert!(live_values(&case.db())[APP].starts_with(b"k8s\0"), "{filter}: {command}");
    let object = get_object(&case, APP);
    assert_eq!(object["data"]["a"], "b\n", "{filter}: {command}");
    assert_eq!(object["metadata"]["uid"], uid, "{filter}: {command}");
    case.sh_ok("boltfs check db");
}

// Proves K440.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_manifest_replaces_any_corrupt_value_and_keeps_the_uid() {
    for command in WRITE_COMMANDS {
        assert_is_replaced("head -c 100", command);
    }
    for filter in ["tail -c +3", "printf garbage", r#"printf '{"kind":"Conf'"#, "printf '{}'", ":"]
    {
        assert_is_replaced(filter, WRITE_COMMANDS[0]);
    }
}

// Proves K440.
#[test]
fn a_replacement_is_validated_like_a_new_object_and_keeps_its_own_uid() {
    let case = Case::cluster();
    corrupt(&case, "head -c 100");
    let put = format!("boltfs put db {APP} f");
    for (text, words) in [
        (manifest("v1 ConfigMap", "shop/app", "date: {}"), "no such field"),
        (manifest("v1 ConfigMap", "shop/other", ""), "does not match the key"),
        ("text".to_owned(), "expected an object"),
    ] {
        fs::write(case.join("f"), text).unwrap();
        assert_refused(&case, &put, words);
    }
    fs::write(case.join("f"), manifest("v1 ConfigMap", "app, uid: mine", "")).unwrap();
    assert!(!case.sh_ok(&put).stderr.contains(COLLECTED));
    assert_eq!(get_object(&case, APP)["metadata"]["uid"], "mine");
}

// Proves K440.
#[test]
fn a_secret_whose_key_is_lost_is_replaced_with_a_warning() {
    let case = Case::cluster();
    fs::write(case.join("new.yaml"), KEY_FILE.replace("key1", "key2")).unwrap();
    let secret = manifest("v1 Secret", "shop/db-password", "stringData: {a: b}");
    fs::write(case.join("f"), secret).unwrap();
    assert_refused(&case, "boltfs etcd put db f", "not encrypted");
    let forced = case.sh_ok("boltfs etcd put db f --force --output plain.db").stderr;
    assert!(forced.contains(COLLECTED), "{forced}");
    assert!(live_values(&case.join("plain.db"))[SECRET].starts_with(b"k8s\0"));

    let report = case.sh_ok("boltfs etcd put db f --encryption-config new.yaml").stderr;
    assert!(report.contains(COLLECTED), "{report}");
    assert!(live_values(&case.db())[SECRET].starts_with(b"k8s:enc:aescbc:v1:key2:"));
    case.sh_ok(&format!(
        "export BOLTFS_ENCRYPTION_CONFIG=new.yaml
         boltfs check db
         boltfs etcd get db {SECRET} >shown
         grep 'a: Yg==' shown
         grep ' uid: ' shown"
    ));
}

// Proves K440.
#[test]
fn the_advice_of_check_brings_back_a_corrupt_object() {
    let case = Case::cluster();
    let intact = live_values(&case.db());
    corrupt(&case, "head -c 100");
    let advice = case.sh("boltfs check db").expect_failure().text();
    assert!(advice.contains(".etcd@REVISION/"), "{advice}");
    case.sh_ok(&format!(
        "boltfs db -- sh -c 'cd $BOLTFS_MOUNT; cp .etcd@83{APP} .etcd{APP}'
         boltfs check db"
    ));
    assert_eq!(live_values(&case.db()), intact);
}

#[test]
fn the_yaml_of_another_application_stays_text() {
    let case = Case::cluster();
    let text = manifest("v1 ConfigMap", "a", "");
    fs::write(case.join("f"), &text).unwrap();
    case.sh_ok("echo old | boltfs put db /app/files/a; boltfs put db /app/files/a f");
    assert_eq!(live_values(&case.db())["/app/files/a"], text.as_bytes());
}

#[test]
fn decode_fails_on_a_damaged_object_and_prints_other_values() {
    let case = Case::cluster();
    case.sh_ok(&format!("boltfs etcd get db -o raw {APP} >stored"));
    for (input, words) in [
        (r"perl -pe 's/\n/\r\n/' stored", "CR LF"),
        ("head -c 100 stored", "length prefix"),
        (r#"echo '{"apiVersion":"v1","ki'"#, "JSON is truncated"),
        (&format!("echo {APP}; tail -c +3 stored"), "not a Kubernetes object"),
    ] {
        let output = case.sh(&format!("{{ {input}; }} | boltfs etcd decode")).expect_failure();
        assert!(output.stdout.is_empty() && output.stderr.contains(words), "{output}");
    }
    let plain = case.sh_ok(r"printf '/app/a/b\n{text\n' | boltfs etcd decode");
    assert_eq!(plain.text(), "{text\n");
    // The output of `etcdctl get --keys-only -w json`.
    case.sh_ok(&format!(
        r#"printf '{{"header":{{"revision":9}},"kvs":[{{"key":"%s"}}]}}' $(printf {APP} | base64) |
           boltfs etcd decode"#
    ));
}
