//! `boltfs redact` writes a copy without secrets that etcd can still serve.

use std::fs;
use std::path::Path;

use crate::common::case::{Case, assert_failed};
use crate::common::environment::commit_unsafe_edits;
use crate::common::environment::new_command;
use crate::common::etcd::{Etcd, restore};
use crate::common::process::{free_url, run};

/// Creates a case with the etcd database of a Kubernetes cluster.
fn cluster_case() -> Case {
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/etcd-sample.db");
    Case::copy_of(Path::new(sample))
}

// Proves U9.
#[test]
fn etcd_serves_the_same_keys_without_their_secrets() {
    let case = cluster_case();
    let output = case.sh("boltfs redact db out
         boltfs check out
         boltfs diff --stat db out || [ $? = 1 ]
         boltfs etcd get out /registry/secrets/shop/payments-key");
    let output = output.expect_success();
    let text = output.text();
    // This Secret is stored as JSON, and remains a Secret. "eHh4" is "xxx" in base64.
    let (_, secret) = text.split_once("apiVersion: v1\n").expect("no object in the output");
    assert!(secret.contains("\nkind: Secret\n") && secret.contains(": eHh4"), "{output}");
    // The data is not left elsewhere in the file either, such as on a free page.
    // The pattern is "not a real key" in base64.
    let found = case.sh("grep -la bm90IGEgcmVhbCBrZXk db out");
    assert_eq!(found.expect_success().text(), "db\n");
    let changed = text.lines().filter(|line| line.contains(" | "));
    let secrets = changed.filter(|line| line.starts_with(" .etcd/registry/secrets/"));
    assert!(secrets.count() > 0, "{output}");
    assert!(!text.contains(".etcd/registry/configmaps/"), "{output}");

    let served_records = |file: &str| {
        let data = case.join(&format!("{file}.data"));
        let peer = free_url();
        restore(&case.join(file), &data, "one", &peer);
        let records = Etcd::start_existing(&data, "one", &peer).everything();
        records.as_array().unwrap().clone()
    };
    let original = served_records("db");
    let redacted = served_records("out");
    assert_eq!(original.len(), redacted.len());
    let mut changed_values = 0;
    for (original, redacted) in original.iter().zip(&redacted) {
        for field in ["key", "create_revision", "mod_revision", "version"] {
            assert_eq!(original[field], redacted[field]);
        }
        changed_values += u32::from(original["value"] != redacted["value"]);
    }
    assert!(changed_values > 0);
}

// Proves U9.
#[test]
fn redacted_values_leave_no_trace_in_the_file() {
    let case = Case::rich();
    let refused = case.boltfs(&["redact", "db", "out"]);
    assert_failed(&refused, 1, "has no Kubernetes Secrets");
    assert_failed(&case.boltfs(&["redact", "db", "out", "b/no"]), 1, "has no b/no");
    assert!(!case.join("out").exists());

    let redacted = case.sh("boltfs redact db out b/text c
         not grep 'some text' out
         boltfs cat out b/text c/deep/k b/line");
    let masked = "x".repeat("some text".len() + "v".len());
    assert_eq!(redacted.expect_success().text(), masked + "one\ntwo\nthree\n");
}

// Proves U9.
#[test]
fn redacting_all_values_keeps_their_names_and_lengths() {
    let case = Case::rich();
    let masked = case.sh("boltfs redact --all db all
         boltfs ls -lR --raw db | cmp - <(boltfs ls -lR --raw all)
         boltfs cat --raw all b/json");
    let length = case.value("b", "json").unwrap().len();
    assert_eq!(masked.expect_success().text(), "x".repeat(length));
}

/// The fixtures are objects that a real kube-apiserver encrypted, and its key file.
// Proves U9.
#[test]
fn encrypted_objects_are_redacted_with_and_without_the_key() {
    let fixtures = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/etcd/sealed");
    let case = Case::with(|db| {
        let unpacked =
            run(new_command("gzip").args(["-dc", &format!("{fixtures}/providers.db.gz")]));
        fs::write(db, unpacked.expect_success().stdout).unwrap();
    });
    let output = case.sh(&format!(
        "boltfs redact db without 2>&1
         boltfs check without >/dev/null
         boltfs redact --encryption-config='{fixtures}/providers.keys.yaml' db with 2>&1
         boltfs check with >/dev/null
         for copy in without with; do
             boltfs etcd get $copy -o json secret/db-password -n shop | grep -v Timestamp
             boltfs etcd get $copy -o json /registry/crypt.example.com | grep kind
         done
         grep -c k8s:enc: with without || true"
    ));
    let text = output.expect_success().text();
    for message in [
        "2 values are encrypted with the aescbc key \"cbc32\"",
        "key file: --encryption-config FILE",
        "\"redacted\": \"it was encrypted\"",
        "\"user\": \"eHh4eA==\"",
        "with:0\nwithout:0\n",
    ] {
        assert_eq!(text.matches(message).count(), 1, "{message}: {text}");
    }
    assert_eq!(text.matches("\"kind\": \"Widget\"").count(), 2, "{text}");
}

/// Runs the script `lines` against a real etcd, and saves a snapshot as `db`. In the script,
/// `object KEY VERSION KIND YAML` stores an object, and `e` is etcdctl.
fn etcd_snapshot_after(lines: &str) -> Case {
    let case = Case::with(|_| {});
    let etcd = Etcd::start_new(&case.join("data"), "one");
    case.sh_ok(&format!(
        r#"e() {{ etcdctl --endpoints {} "$@" >/dev/null; }}
        object() {{
            printf 'apiVersion: %s\nkind: %s\nmetadata: {{name: a, namespace: shop}}\n%s\n' \
                "$2" "$3" "$4" | boltfs etcd encode --force - | e put "$1"
        }}
        {lines}
        e snapshot save db"#,
        etcd.client()
    ));
    case
}

// Proves U9.
#[test]
fn a_secret_is_redacted_under_any_key() {
    // "aGlkZGVu" is "hidden".
    let case = etcd_snapshot_after(
        r#"for key in /registry/secrets /tenant/registry/secrets /a/b/c.d/secrets /secrets /x; do
            object $key/shop/a v1 Secret 'data: {p: aGlkZGVu}'
        done
        e put json '{"apiVersion":"v1","kind":"Secret","stringData":{"p":"hidden"},"x":"hidden"}'
        e put /tenant/registry/secrets/shop/cut '{"apiVersion":"v1","kind":"Secret","hidden'
        printf 'k8s\0\n\14\n\2v1\22\6Secret\22\77hidden' | e put /cut
        printf 'k8s:enc:aescbc:v1:key:hidden' | e put /tenant/registry/secrets/shop/encrypted
        object /registry/configmaps/secrets/a v1 ConfigMap 'data: {p: public}'"#,
    );
    let output = case.sh("grep -qa hidden db
         boltfs redact db out
         not grep -a hidden out
         boltfs etcd get out /tenant/registry/secrets/shop/a | grep -x '  p: eHh4eHh4'
         boltfs etcd get out /tenant/registry/secrets/shop/encrypted | grep -x 'kind: Secret'
         boltfs etcd get out /registry/configmaps/secrets/a | grep -x '  p: public'");
    output.expect_success();
}

// Proves U9.
#[test]
#[cfg(feature = "mount")]
fn salvaged_records_and_users_are_redacted() {
    let case = etcd_snapshot_after(
        "object /registry/secrets/shop/a v1 Secret 'data: {p: aGlkZGVu}'; e user add root:pw",
    );
    let output = case.sh("boltfs db mnt
         mkdir mnt/lost+found
         mv mnt/key mnt/authUsers mnt/lost+found
         boltfs umount --force mnt
         # A bcrypt password hash starts with $2a$.
         grep -qa hidden db
         grep -qaF '$2a$' db
         boltfs redact db out
         not grep -aF -e hidden -e '$2a$' out");
    output.expect_success();
}

// Proves U9.
#[test]
fn the_report_names_the_paths_that_redact_the_rest() {
    let case = etcd_snapshot_after(
        "object /registry/secrets/shop/a v1 Secret 'data: {p: YQ==}'
        object /registry/configmaps/shop/a v1 ConfigMap 'data: {p: hidden}'
        e del /registry/configmaps/shop/a
        object /t/registry/pods/shop/a v1 Pod \
            'spec: {containers: [{name: c, args: [hidden], env: [{name: P, value: hidden}]}]}'
        object /registry/example.com/pods/shop/a example.com/v1 Pod 'spec: {p: hidden}'",
    );
    let report = case.boltfs(&["redact", "db", "out"]).expect_success().stderr;
    let listed: Vec<_> = report
        .lines()
        .filter_map(|line| line.strip_prefix("  "))
        .filter_map(|line| line.split_once(": "))
        .collect();
    let expected = [
        ("env values and arguments", "/t/registry/pods"),
        ("ConfigMaps", "/registry/configmaps"),
        ("custom resources", "/registry/example.com"),
    ];
    assert_eq!(listed, expected, "{report}");
    let paths = expected.map(|(_, path)| path).join(" ");
    let output = case.sh(&format!(
        "grep -qa hidden out
         rm out
         boltfs redact db out {paths}
         not grep -a hidden out"
    ));
    let report = output.expect_success().stderr;
    assert!(!report.contains("\n  "), "{report}");
}

// Proves U300.
#[test]
fn a_path_can_spell_a_key() {
    commit_unsafe_edits();
    let case = Case::new();
    case.sh_ok(
        "printf secret | boltfs put -p db users/0x0000000000000007
         boltfs redact db sent users/7
         not grep -q secret sent",
    );
}
