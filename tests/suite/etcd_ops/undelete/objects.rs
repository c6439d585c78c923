//! Undeleting Kubernetes objects, which are written here as kube-apiserver writes them.

use super::{Cluster, assert_contains_all, keys_after};

const SHOP: &str = r"
    ns shop
    ns ci
    cm shop app a
    cm shop gone x
    cm ci shop old
    secret shop s YQ==
    object clusterrolebindings/shop rbac.authorization.k8s.io/v1 ClusterRoleBinding \
        'name: shop, uid: b' 'roleRef: {kind: ClusterRole, name: a}'
    del configmaps/shop/gone";

/// `claim NAME` and `volume NAME CLAIM PHASE POLICY`.
pub(super) const STORAGE: &str = r#"
claim() {
    object persistentvolumeclaims/shop/$1 v1 PersistentVolumeClaim \
        "name: $1, namespace: shop, uid: c-$1" "
spec:
  volumeName: pv-$1
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1}}"
}
volume() {
    object persistentvolumes/pv-$1 v1 PersistentVolume "name: pv-$1, uid: v-$1" "
spec:
  claimRef: {namespace: shop, name: $2}
  persistentVolumeReclaimPolicy: $4
  accessModes: [ReadWriteOnce]
  capacity: {storage: 1}
  hostPath: {path: /data}
status: {phase: $3}"
}
"#;

// Proves K186, K187.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_namespace_comes_back_exactly_and_nothing_else_changes() {
    // With the mark that kube-apiserver sets, and as etcdctl deletes; before and after a
    // compaction.
    for (begin, end, options) in [
        ("terminate shop; cm shop late x", "", ""),
        ("terminate shop; cm shop late x", "compact", ""),
        ("cm ci other x", "compact", "--encryption-config enc.yaml"),
    ] {
        let mut cluster = Cluster::new();
        let mut expected = cluster.run_online(SHOP).values();
        expected.retain(|key, _| key.contains("/shop/") || key == "/registry/namespaces/shop");
        cluster.run_online(&format!(
            "{begin}
             del configmaps/shop/{{app,late}} clusterrolebindings/shop secrets/shop/s
             del namespaces/shop
             cm ci shop new
             {end}"
        ));
        let deleted = cluster.values();
        expected.extend(deleted.clone());

        let dry = format!("boltfs etcd undelete d namespace/shop --dry-run {options}");
        let listed = cluster.run_offline(&dry).text();
        assert_eq!(listed.lines().count(), 3, "{listed}");
        cluster.run_offline("test $(ls d) = member");
        let report = cluster.undelete(0, &format!("namespace/shop {options}"));
        assert_contains_all(&report, &["3 keys to bring back", "1 key of it had been deleted"]);
        assert_eq!(cluster.values(), expected, "{begin} {end}");
    }
}

// Proves K186, K187.
#[test]
#[ignore = "slow: scripts/test --all"]
fn live_objects_stay_and_a_terminating_one_loses_its_mark() {
    let mut cluster = Cluster::new();
    cluster.run_online(
        r#"ns shop
        cm shop app a
        cm shop held a ', finalizers: [a.io/one, a.io/two]'
        cm shop reborn old
        terminate shop
        del configmaps/shop/{app,reborn}
        cm shop held newer "$marked, finalizers: [a.io/two, foregroundDeletion]"
        object configmaps/shop/reborn v1 ConfigMap 'name: reborn, namespace: shop, uid: second' \
            'data: {v: new}'"#,
    );
    let before = cluster.values();
    let report = cluster.undelete(2, "cm/app");
    assert_contains_all(&report, &["undelete namespace/shop"]);
    let report = cluster.undelete(1, "ns shop");
    assert!(keys_after(&report, "exist again").contains(&"configmaps/shop/reborn"), "{report}");
    let shown = cluster.run_offline("boltfs etcd get d ns/shop cm/held").text();
    assert!(!shown.contains("deletion") && !shown.contains("foreground"), "{shown}");
    assert_contains_all(&shown, &["phase: Active", "- kubernetes", "- a.io/one", "v: newer"]);
    let after = cluster.values();
    let reborn = "/registry/configmaps/shop/reborn";
    assert_eq!(after[reborn], before[reborn]);
    assert!(after.contains_key("/registry/configmaps/shop/app"));
}

// Proves K186.
#[test]
#[ignore = "slow: scripts/test --all"]
fn claims_bring_their_volumes_and_no_others() {
    let mut cluster = Cluster::new();
    cluster.run_online(&format!(
        "{STORAGE}
         ns shop
         volume other unrelated Bound Delete
         for name in kept erased taken; do
             claim $name
             volume $name $name Bound Retain
         done
         volume erased erased Bound Delete
         claim lost"
    ));
    let before = cluster.values();
    cluster.run_online(&format!(
        "{STORAGE}
         terminate shop
         del persistentvolumeclaims/shop/{{kept,erased,taken,lost}}
         volume kept kept Released Retain
         volume erased erased Released Delete
         volume taken another Bound Retain
         del persistentvolumes/pv-{{erased,other}} namespaces/shop
         compact"
    ));
    let mut expected = before;
    expected.remove("/registry/persistentvolumes/pv-other");
    expected.extend(cluster.values());
    let report = cluster.undelete(1, "namespace/shop");
    let line_after = |words| report.split(words).nth(1).unwrap().lines().nth(1).unwrap();
    assert_contains_all(line_after("reclaim policy"), &["/pv-erased"]);
    assert_contains_all(line_after("belong to other claims"), &["/pv-taken"]);
    assert_contains_all(line_after("not found"), &["/pv-lost"]);
    assert_eq!(cluster.values(), expected);
}

// Proves K187.
#[test]
#[ignore = "slow: scripts/test --all"]
fn values_that_are_older_than_the_wal_are_named_and_come_from_the_old_member() {
    let mut cluster = Cluster::new();
    cluster.run_online(
        "ns shop
         cm shop old a
         secret shop s YQ==",
    );
    cluster.start_new_wal().run_online("cm shop new b");
    let before = cluster.values();
    cluster.run_online(
        "terminate shop
         del configmaps/shop/{old,new} secrets/shop/s namespaces/shop
         compact",
    );
    assert_contains_all(
        &cluster.undelete(1, "namespace/shop --dry-run"),
        &["4 keys to bring back"],
    );
    cluster.run_offline("mv d/member.old-* old");
    let report = cluster.undelete(1, "namespace/shop");
    assert_eq!(keys_after(&report, "not found"), ["configmaps/shop/old", "secrets/shop/s"]);
    assert_contains_all(&report, &["--from"]);
    // The namespace itself is only in the WAL with its mark.
    let shown = cluster.run_offline("boltfs etcd get d ns/shop cm/new").text();
    assert!(shown.contains("phase: Active") && !shown.contains("deletion"), "{shown}");

    cluster.undelete(0, "namespace/shop --from old");
    let mut after = cluster.values();
    let namespace = "/registry/namespaces/shop";
    after.insert(namespace.to_owned(), before[namespace].clone());
    assert_eq!(after, before);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_snapshot_that_was_compacted_during_the_deletion_is_not_called_complete() {
    let mut cluster = Cluster::new();
    cluster.run_online(
        "ns kube-system
         ns shop
         cm shop first a
         cm shop second b
         etcdctl snapshot save backup.db
         terminate shop
         del configmaps/shop/first
         compact
         del configmaps/shop/second namespaces/shop
         etcdctl snapshot save late.db",
    );
    let report = cluster.run_offline_with_status(1, "boltfs etcd undelete late.db ns/shop").stderr;
    assert_contains_all(&report, &["2 keys to bring back", "began before the oldest revision"]);
    cluster.run_offline(
        "boltfs etcd undelete late.db ns/shop --from backup.db
         boltfs etcd get late.db cm/first cm/second
         boltfs check late.db",
    );

    // Another cluster has objects of the same names at the same revisions.
    let mut other = Cluster::new();
    other.run_online(
        "object namespaces/kube-system v1 Namespace 'name: kube-system, uid: other'
         object namespaces/shop v1 Namespace 'name: shop, uid: another'
         etcdctl snapshot save other.db",
    );
    let other_db = other.case.join("other.db");
    let arguments = format!("ns/shop --from {}", other_db.display());
    assert_contains_all(&cluster.undelete(2, &arguments), &["two clusters"]);
}

// Proves K50.
#[test]
#[ignore = "slow: scripts/test --all"]
fn objects_are_named_as_in_kubectl_and_checked_against_the_cluster() {
    let mut cluster = Cluster::new();
    cluster.run_online(
        r#"ns shop
        ns ci
        ns kube-system
        cm shop app a
        cm ci app b
        cm shop live c
        cm shop owned d ', ownerReferences: [{apiVersion: v1, kind: Pod, name: w, uid: w}]'
        service() {
            object services/specs/shop/$1 v1 Service "name: $1, namespace: shop, uid: $1" \
                "spec: {clusterIP: $2, type: ClusterIP, ports: [{port: 80}]}"
        }
        service web 10.0.0.5
        service db 10.0.0.6
        del configmaps/{shop,ci}/app configmaps/shop/owned services/specs/shop/{web,db}
        service other 10.0.0.5"#,
    );
    for (arguments, words) in [
        ("cm/app", "add -n NAMESPACE"),
        ("cm/live", "no deletion"),
        ("cm/nothing", "there is no cm/nothing"),
        ("configmaps", "is a kind"),
        ("cm/app -n shop --revision 2", "did not exist at revision 2"),
        ("cm/app -n shop --revision 999", "no revision 999"),
        ("cm/app -n shop --from d", "omit --from"),
        ("/registry/configmaps -n shop", "not in namespace shop"),
        ("/registry/configmaps/ci/app -n shop", "not in namespace shop"),
        ("cm/app cm/nothing -n shop", "there is no cm/nothing"),
    ] {
        assert_contains_all(&cluster.undelete(2, arguments), &[words]);
    }
    cluster.run_offline("test $(ls d) = member");
    let report = cluster.undelete(1, "cm/app cm/owned svc/web svc/db -n shop");
    assert_contains_all(&report, &["garbage collector", "/shop/other now has the cluster IP"]);
    let after = cluster.values();
    let has = |key| after.contains_key(&format!("/registry/{key}"));
    assert!(has("configmaps/shop/app") && has("services/specs/shop/db"));
    assert!(!has("configmaps/ci/app") && !has("services/specs/shop/web"));
}

// Proves K50.
#[test]
fn a_definition_comes_back_with_its_custom_resources() {
    const DEFINITION: &str = "apiextensions.k8s.io/customresourcedefinitions/widgets.example.com";
    let definition = |metadata: &str| {
        format!(
            r#"put /registry/{DEFINITION} '{{"apiVersion":"apiextensions.k8s.io/v1",
            "kind":"CustomResourceDefinition","metadata":{{"name":"widgets.example.com",
            "uid":"d"{metadata}}},"spec":{{"group":"example.com","scope":"Namespaced","names":
            {{"kind":"Widget","plural":"widgets"}},"versions":[{{"name":"v1","served":true,
            "storage":true,"schema":{{"openAPIV3Schema":{{"type":"object"}}}}}}]}}}}'"#
        )
    };
    let mut cluster = Cluster::new();
    cluster.run_online(&definition("")).run_online(
        r"ns shop
         object example.com/widgets/shop/a example.com/v1 Widget \
             'name: a, namespace: shop, uid: a' 'spec: {size: 1.50}'",
    );
    let before = cluster.values();
    cluster.run_online(&definition(r#","deletionTimestamp":"2026-01-01T00:00:00Z""#));
    cluster.run_online(&format!("del example.com/widgets/shop/a {DEFINITION}"));
    let report = cluster.undelete(1, "/registry/example.com/widgets/shop/a --dry-run");
    assert_contains_all(&report, &["undelete crd/widgets.example.com"]);
    cluster.undelete(0, "crd/widgets.example.com");
    assert_eq!(cluster.values(), before);
}

// Proves K187.
#[test]
#[ignore = "slow: scripts/test --all"]
fn encrypted_objects_need_the_key_only_to_show_a_deletion_mark() {
    let mut cluster = Cluster::new();
    cluster.run_online(
        r"sed -i 's/\[secrets\]/[secrets, namespaces]/' enc.yaml
         sed 's/key1/key2/' enc.yaml >other.yaml
         ns shop
         secret shop s YQ==",
    );
    let before = cluster.values();
    cluster.run_online(
        "terminate shop
         del secrets/shop/s namespaces/shop
         compact",
    );
    let report = cluster.undelete(2, "ns/shop");
    assert_contains_all(&report, &["--encryption-config FILE, or a --revision"]);
    let report = cluster.undelete(2, "ns/shop --revision 3 --encryption-config other.yaml");
    assert_contains_all(&report, &["the key file has only"]);
    cluster.undelete(0, "ns/shop --revision 3 --output keyless.db");
    cluster.undelete(0, "ns/shop --encryption-config enc.yaml");
    cluster.run_offline(
        "boltfs etcd get keyless.db -o raw secret/s >without-key
         boltfs etcd get d -o raw secret/s >with-key
         cmp without-key with-key",
    );
    assert_eq!(cluster.values(), before);
}

// Proves K114.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_ciphertext_is_copied_back_from_a_compacted_revision_to_its_own_key_only() {
    let mut cluster = Cluster::new();
    let before = cluster.run_online("ns shop; secret shop s YQ==").values();
    cluster.run_online("del secrets/shop/s; compact");
    let copy = |directory, name| {
        format!(
            "boltfs {directory} -- sh -c 'cd $BOLTFS_MOUNT; mkdir -p .etcd/registry/secrets/shop
             cp .etcd@3/registry/secrets/shop/s .etcd/registry/secrets/shop/{name}'"
        )
    };
    let refused = cluster.run_offline_with_status(
        125,
        &format!("cp -a --sparse=always d e; {}", copy("e", "other")),
    );
    assert_contains_all(&refused.stderr, &["never at this key"]);
    cluster.run_offline(&copy("d", "s"));
    assert_eq!(cluster.values(), before);
}
