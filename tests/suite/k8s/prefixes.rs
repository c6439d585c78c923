//! Clusters with another `--etcd-prefix` than `/registry`: every command treats them alike.

use std::fs;

use crate::common::case::{Case, assert_failed};

const PREFIXES: [&str; 3] = ["/kubernetes.io/cluster1", "/one", "/a/b.example/pods"];

/// Returns a case with the sample cluster in `usual`, and the same objects below `prefix` in `db`.
/// The Secrets are left out, because they are encrypted for their keys.
fn case_with_prefix(prefix: &str) -> Case {
    let case = Case::cluster();
    let keys = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/encryption.yaml");
    fs::copy(keys, case.join("keys")).unwrap();
    case.sh_ok(&format!(
        "boltfs rm -r db /registry/secrets
         cp db usual
         boltfs mv db /registry .etcd{prefix}
         boltfs etcd compact db"
    ));
    case
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn objects_are_selected_below_any_prefix() {
    for prefix in PREFIXES {
        let case = case_with_prefix(prefix);
        for arguments in [
            "-n shop",
            "-n shop -o keys",
            "-n shop /registry/configmaps",
            "--apply",
            "cm,databases,svc,ns -o keys",
            "deploy web -n shop",
        ] {
            let get = |line: &str| case.sh_ok(&format!("boltfs etcd get {line}"));
            let usual = get(&format!("usual {arguments}")).text();
            let other = get(&format!("db {}", arguments.replace("/registry", prefix))).text();
            let other = other.replace(&format!("{prefix}/"), "/registry/");
            assert_eq!(other, usual, "{prefix} {arguments}");
        }
        case.sh_ok(&format!(
            "boltfs etcd get db cm -o table | grep '^shop  *app '
             boltfs etcd log db --namespace shop | grep {prefix}/configmaps/shop/app
             boltfs etcd du db --json | grep '\"{prefix}/configmaps\"'"
        ));
        let referral = case.sh("boltfs etcd describe db cm/app");
        assert_failed(&referral, 2, "kubectl describe cm/app -n shop");
    }
}

// Proves K50.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_namespace_comes_back_with_its_content_below_any_prefix() {
    for prefix in PREFIXES {
        let case = case_with_prefix(prefix);
        case.sh_ok(&format!(
            "boltfs etcd get db >before
             boltfs rm -r db {prefix}/{{namespaces,configmaps,deployments}}/shop
             boltfs etcd get db >after
             not cmp -s before after
             cp db by-key
             boltfs etcd undelete db namespace/shop
             boltfs etcd get db | diff before -
             boltfs etcd undelete by-key {prefix}/namespaces/shop
             boltfs etcd get by-key | diff before -"
        ));
    }
}

// Proves K21.
#[test]
fn a_new_secret_is_encrypted_below_any_prefix() {
    for prefix in PREFIXES {
        let case = case_with_prefix(prefix);
        case.sh_ok(&format!(
            "echo '{{apiVersion: v1, kind: Secret, metadata: {{name: s}}, data: {{a: YQ==}}}}' >f
             boltfs etcd put db f --namespace shop --encryption-config keys
             boltfs etcd get db -o raw {prefix}/secrets/shop/s >stored
             grep -qa ^k8s:enc: stored"
        ));
    }
}

#[test]
fn a_second_cluster_is_neither_mixed_in_silently_nor_created_by_a_typo() {
    let case = case_with_prefix("/t/a");
    let both = case.sh("boltfs etcd get usual ns/kube-system >ns
         boltfs etcd get usual cm/app >cm
         boltfs etcd get usual ns/shop >shop
         boltfs etcd put db ns shop cm --etcd-prefix /t/b");
    both.expect_success();
    let mixed = case.sh("boltfs etcd get db -n shop").stderr;
    assert!(mixed.contains("several clusters: /t/a/, /t/b/"), "{mixed}");
    let one = case.sh_ok("boltfs etcd get db -n shop /t/b");
    assert!(!one.stderr.contains("several clusters"), "{one}");
    let typo = case.sh("boltfs etcd put db cm --etcd-prefix /t/c");
    assert_failed(&typo, 1, "no cluster below /t/c/");
}
