//! Going back to a revision: all deletions since a moment, and live values that differ.

use super::objects::STORAGE;
use super::{Cluster, assert_contains_all, keys_after, rest_of_line};

// Proves K50.
#[test]
fn one_listed_command_undoes_a_prune_across_namespaces() {
    let mut cluster = Cluster::new();
    cluster.run_online(
        "for name in a b; do
             ns $name
             cm $name app v
             cm $name kept v
             secret $name app YQ==
         done
         put plain v",
    );
    let before = cluster.values();
    cluster.run_online("del {configmaps,secrets}/{a,b}/app; etcdctl del plain; compact");
    let list = cluster.incidents("");
    assert!(list.len() > 3, "{list:#?}");

    // Each part of the prune names all the others, also the earlier ones.
    for entry in &list[1..] {
        let line = format!("{} --dry-run", rest_of_line(entry, "undo:"));
        let report = cluster.run_offline(&line);
        let rest = rest_of_line(&report.stderr, "undo those incidents too: ");
        let rest = cluster.run_offline(&format!("{rest} --dry-run")).text();
        assert_eq!(report.text().lines().count() + rest.lines().count(), 5, "{report}");
    }
    let in_b = cluster.incidents("-n b").pop().unwrap();
    let line = format!("{} --dry-run", rest_of_line(&in_b, "from here on: "));
    let added = cluster.run_offline(&line).text();
    assert!(added.lines().all(|line| line.ends_with("/b/app")), "{added}");
    assert_eq!(added.lines().count(), 2);

    let report = cluster.run_offline(rest_of_line(list.last().unwrap(), "from here on: "));
    assert!(!report.stderr.contains("not come back"), "{report}");
    assert_eq!(cluster.values(), before);
}

// Proves K50.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_key_that_was_created_and_deleted_since_the_revision_is_counted() {
    let mut cluster = Cluster::new();
    cluster.run_online("put /a 1; etcdctl del /a; put /b 2; etcdctl del /b");
    let report = cluster.undelete(0, "--revision 2");
    assert_contains_all(&report, &["1 key to bring back", "deleted 1 more key"]);
    cluster.run_offline(rest_of_line(&report, "undo those incidents too: "));
    assert!(cluster.values().keys().eq(["/a", "/b"]));
}

// Proves K285.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_bad_apply_is_named_and_overwritten_on_request() {
    let mut cluster = Cluster::new();
    cluster.run_online(&format!(
        "{STORAGE}
         ns shop
         cm shop app good
         cm shop same v
         secret shop s YQ==
         volume data data Bound Retain
         put /registry/leases/shop/l 1
         put /plain good"
    ));
    let mut expected = cluster.values();
    cluster.run_online(&format!(
        "{STORAGE}
         cm shop app bad
         cm shop same v
         cm shop new v
         secret shop s Yg==
         volume data data Released Retain
         put /registry/leases/shop/l 2
         etcdctl lease grant 100000 | cut -d' ' -f2 >lease
         etcdctl put /plain bad --lease $(cat lease)
         compact"
    ));
    let applied = cluster.values();
    assert_contains_all(&cluster.undelete(2, "cm/app"), &["--revision N --overwrite"]);
    assert_contains_all(&cluster.undelete(2, "--overwrite"), &["need a NAME"]);
    // A key that is named goes back whole, with its status.
    for name in ["cm/app", "pv/pv-data", "/plain"] {
        let report = cluster.undelete(1, &format!("{name} --revision 8"));
        assert_eq!(keys_after(&report, "not overwritten").len(), 1);
    }
    cluster.undelete(0, "cm/same --revision 8");

    let report = cluster.undelete(1, "--revision 8");
    let differing = ["/plain", "configmaps/shop/app", "secrets/shop/s"];
    let maintained = ["leases/shop/l", "persistentvolumes/pv-data"];
    assert_eq!(keys_after(&report, "not overwritten"), differing);
    assert_eq!(keys_after(&report, "Kubernetes maintains"), maintained);
    assert_eq!(keys_after(&report, "created after"), ["configmaps/shop/new", "/tick"]);
    assert_eq!(cluster.values(), applied);

    let line = rest_of_line(&report, "to replace the live values: ");
    let report = cluster.run_offline_with_status(1, line).stderr;
    assert_eq!(keys_after(&report, "are replaced"), differing);
    assert_eq!(keys_after(&report, "will expire"), ["/plain"]);
    let detach = rest_of_line(&report, "detach each: ").replace("KEY", "/plain");
    for key in maintained.into_iter().chain(["configmaps/shop/new"]) {
        let key = format!("/registry/{key}");
        expected.insert(key.clone(), applied[&key].clone());
    }
    cluster.run_online(&format!("{detach}; etcdctl lease revoke $(cat lease)"));
    assert_eq!(cluster.values(), expected);
}

// Proves K285.
#[test]
#[ignore = "slow: scripts/test --all"]
fn objects_that_were_recreated_wrongly_go_back_with_their_volumes() {
    const BIND: &str = r#"
    bind() {
        object persistentvolumeclaims/shop/$1 v1 PersistentVolumeClaim \
            "name: $1, namespace: shop, uid: $1-$2" "spec: {volumeName: $3,
            accessModes: [ReadWriteOnce], resources: {requests: {storage: 1}}}"
        object persistentvolumes/$3 v1 PersistentVolume "name: $3, uid: $3" "spec: {
            claimRef: {namespace: shop, name: $1, uid: $1-$2}, persistentVolumeReclaimPolicy: $4,
            accessModes: [ReadWriteOnce], capacity: {storage: 1}, hostPath: {path: /data}}
status: {phase: Bound}"
    }
    service() {
        object services/specs/shop/$1 v1 Service "name: $1, namespace: shop, uid: $1-$2" \
            "spec: {clusterIP: 10.0.0.$2, type: ClusterIP, ports: [{port: 80}]}"
    }"#;
    let mut cluster = Cluster::new();
    cluster.run_online(&format!(
        "{BIND}
         ns kube-system
         ns shop
         secret shop s YQ==
         service db 5
         service web 6
         bind moved 1 full Retain
         bind rebound 1 same Retain"
    ));
    let mut expected = cluster.values();
    cluster.run_online(&format!(
        "{BIND}
         del secrets/shop/s services/specs/shop/{{db,web}}
         del persistentvolumeclaims/shop/{{moved,rebound}}
         secret shop s Yg==
         service db 7
         service web 8
         service thief 6
         bind moved 2 empty Delete
         bind rebound 2 same Retain
         compact"
    ));
    let entry = cluster.incidents("").remove(0);
    let report = cluster.run_offline_with_status(1, rest_of_line(&entry, "undo:"));
    assert_eq!(keys_after(&report.stderr, "not overwritten").len(), 5);

    let line = rest_of_line(&report.stderr, "to replace the live values: ");
    let refusal = cluster.run_offline_with_status(2, line).stderr;
    assert_contains_all(&refusal, &["erase the storage of /registry/persistentvolumes/empty"]);
    cluster.run_offline("boltfs etcd get d pv/empty | sed s/Delete/Retain/ | boltfs etcd put d -");
    let mut recreated = cluster.values();
    let report = cluster.run_offline_with_status(1, line).stderr;
    let web = "services/specs/shop/web";
    assert_eq!(keys_after(&report, "now has the cluster IP"), [web]);
    assert!(!keys_after(&report, "are replaced").contains(&web));
    expected.remove(&format!("/registry/{web}"));
    recreated.extend(expected);
    assert_eq!(cluster.values(), recreated);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn an_overwritten_value_that_is_older_than_the_history_is_named() {
    let mut cluster = Cluster::new();
    cluster.run_online("put /app/a good; etcdctl snapshot save backup.db; compact");
    cluster.start_new_wal().run_online(
        "put /first 1
         etcdctl get /first -w json | jq .header.revision >revision
         put /app/a bad
         compact",
    );
    cluster.run_offline("rm -r d/member.old-*");
    let arguments = "/app --revision $(cat revision) --overwrite";
    let report = cluster.undelete(1, arguments);
    assert_eq!(keys_after(&report, "older than the history"), ["/app/a"]);
    cluster.undelete(0, &format!("{arguments} --from backup.db"));
    assert_eq!(cluster.values()["/app/a"], b"good");
}

// Proves K153.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_stored_object_is_not_judged_as_a_manifest() {
    let mut cluster = Cluster::new();
    // kube-apiserver stores a new claim without a phase. The Service has no ports.
    cluster.run_online(
        r#"ns shop
        stored() {
            put /registry/$1/shop/a '{"apiVersion":"v1","kind":"'$2'","metadata":{"name":"a",
                "namespace":"shop","uid":"'$2'","creationTimestamp":"2025-01-01T00:00:00Z"},
                "spec":'$3'}'
        }
        stored persistentvolumeclaims PersistentVolumeClaim \
            '{"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"1"}}}'
        stored services/specs Service '{"clusterIP":"10.0.0.5"}'"#,
    );
    let before = cluster.values();
    cluster.run_online(
        "terminate shop
         del {persistentvolumeclaims,services/specs}/shop/a namespaces/shop
         etcdctl snapshot save records.db
         compact",
    );
    cluster.run_offline(
        "boltfs etcd get d pvc/a --revision 4 >claim.yaml
         boltfs etcd encode claim.yaml >/dev/null
         boltfs cat --raw d .etcd@4/registry/services/specs/shop/a >service
         key=.etcd/registry/services/specs/shop/a
         for db in d records.db; do
             boltfs put --raw -p $db $key --dry-run <service
             sed s/0.0.5/0.0.6/ service | not boltfs put --raw -p $db $key --dry-run 2>error
             grep 'spec.ports is required' error
         done",
    );
    cluster.undelete(0, "namespace/shop");
    assert_eq!(cluster.values(), before);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn routine_deletions_are_undone_only_by_name() {
    let mut cluster = Cluster::new();
    cluster.run_online(
        "ns shop
         cm shop app v
         pod='{restartPolicy: Never, containers: [{name: c, image: i}]}'
         object jobs/shop/bill batch/v1 Job 'name: bill, namespace: shop, uid: job' \
             \"spec: {ttlSecondsAfterFinished: 1, template: {spec: $pod}}\"
         cm shop owned v ', ownerReferences: [{apiVersion: batch/v1, kind: Job, name: bill, uid: job}]'
         put /registry/leases/shop/l 1
         del configmaps/shop/app jobs/shop/bill configmaps/shop/owned leases/shop/l",
    );
    let routine = ["configmaps/shop/owned", "jobs/shop/bill", "leases/shop/l"];
    for selection in ["", "-n shop", "/registry/", "--overwrite"] {
        let report = cluster.undelete(0, &format!("{selection} --revision 6 --dry-run"));
        assert_contains_all(&report, &["1 key to bring back"]);
        assert_eq!(keys_after(&report, "routinely"), routine);
    }
    let [entry] = cluster.incidents("").try_into().unwrap();
    cluster.run_offline(rest_of_line(&entry, "from here on: "));
    assert_contains_all(&cluster.undelete(0, ""), &["--overwrite"]);
    assert_eq!(cluster.values().len(), 2);
    cluster.undelete(0, "job/bill /registry/leases/ --revision 6");
    let all = cluster.values();
    assert_eq!(all.len(), 5);

    // Nothing is routine in a request that deletes everything.
    cluster.run_online("etcdctl del --prefix /registry/");
    let entry = cluster.incidents("").remove(0);
    cluster.run_offline(rest_of_line(&entry, "from here on: "));
    assert_eq!(cluster.values(), all);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_value_that_was_replaced_after_the_backup_is_outdated() {
    let mut cluster = Cluster::new();
    cluster.run_online(
        "for name in same deleted updated kept; do put /app/$name old; done
         etcdctl snapshot save backup.db
         put /app/deleted new
         put /app/updated new
         compact",
    );
    cluster.start_new_wal().run_online(
        r#"put /first 1
        etcdctl get /first -w json | jq .header.revision >revision
        delete() { printf 'mod("%s") = "%s"\n\ndel %s\n\n\n' $1 $2 $1 | etcdctl txn; }
        delete /app/same 2
        delete /app/deleted 6
        put /app/updated bad
        compact"#,
    );
    cluster.run_offline("rm -r d/member.old-*");
    cluster.undelete(0, "/app/same --from backup.db --dry-run");
    cluster.undelete(1, "/app/deleted --from backup.db --dry-run");
    cluster.undelete(0, "/app --revision 5 --overwrite --from backup.db --dry-run");
    let report =
        cluster.undelete(1, "/app --revision $(cat revision) --overwrite --from backup.db");
    assert_eq!(keys_after(&report, "outdated"), ["/app/deleted", "/app/updated"]);
    assert_eq!(cluster.values()["/app/deleted"], b"old");
}
