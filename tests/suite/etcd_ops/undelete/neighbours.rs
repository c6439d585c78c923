//! Deletions that follow each other closely, and the commands that a report prints.

use super::{Cluster, assert_contains_all, rest_of_line};

/// `tick SECOND` is a write that has a time; `service NAME` always takes the same address.
const WRITES: &str = r#"
tick() {
    put /registry/leases/kube-system/t$1 '{"apiVersion":"coordination.k8s.io/v1","kind":"Lease",
        "metadata":{"name":"t'$1'","creationTimestamp":"2026-01-01T00:00:'$1'Z"}}'
}
service() {
    object services/specs/shop/$1 v1 Service "name: $1, namespace: shop, uid: $1" \
        'spec: {clusterIP: 10.0.0.5, type: ClusterIP, ports: [{port: 80}]}'
}
"#;

/// Returns what each incident has deleted, oldest first.
#[track_caller]
fn deleted_per_incident(cluster: &mut Cluster) -> Vec<String> {
    let list = cluster.incidents("");
    let lines = list.iter().rev().flat_map(|entry| entry.lines());
    let names = lines.filter_map(|line| line.strip_prefix("  deleted: "));
    names.map(|names| names.replace("configmap/", "")).collect()
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_time_of_one_other_write_or_another_namespace_separates_deletions() {
    let mut cluster = Cluster::new();
    cluster.run_online(&format!(
        "{WRITES}
         ns blog
         ns shop
         for name in a b c old old2 x z; do
             cm blog $name v
         done
         cm shop a v
         cm shop old v

         tick 10
         del configmaps/shop/old configmaps/blog/old

         tick 13
         del configmaps/blog/c

         tick 20
         del configmaps/blog/x
         tick 24
         del configmaps/blog/z configmaps/shop/a

         tick 31
         del configmaps/blog/b
         tick 32
         del configmaps/blog/a"
    ));
    let expected = [
        "old in shop",
        "old in blog",
        "c in blog",
        "x in blog, z in blog, a in shop",
        "b in blog, a in blog",
    ];
    assert_eq!(deleted_per_incident(&mut cluster), expected);
    let report = cluster.undelete(1, "/registry/configmaps/blog");
    assert_contains_all(&report, &["2 keys to bring back", "/blog/old\n"]);
    cluster.run_offline("boltfs etcd get d cm/b; not boltfs etcd get d cm/old -n blog");
    let revision = rest_of_line(&report, "add --revision ");
    cluster.undelete(0, &format!("/registry/configmaps/blog --revision {revision}"));
    cluster.run_offline("boltfs etcd get d cm/{old,c,x,z} -n blog");
}

#[test]
fn an_unreadable_dependent_in_the_next_incident_is_named() {
    let mut cluster = Cluster::new();
    cluster.run_online(&format!(
        r"{WRITES}
         ns shop
         secret shop s YQ==
         object controllerrevisions/shop/r apps/v1 ControllerRevision \
             'name: r, namespace: shop, uid: r' 'revision: 1'
         tick 10
         del controllerrevisions/shop/r
         tick 19
         del secrets/shop/s"
    ));
    assert_eq!(deleted_per_incident(&mut cluster).len(), 2);
    let report = cluster.undelete(1, "controllerrevision/r --dry-run");
    assert_contains_all(&report, &["may be dependents", "/secrets/shop/s\n"]);
}

// Proves K50.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_request_that_deletes_a_range_is_an_incident_of_its_own() {
    let mut cluster = Cluster::new();
    let before = cluster
        .run_online(
            "for key in /app/{0,a,b} flat{1,2} /loop/{a,b/c} /two/{a,b}/{1,2}; do
                 put $key v
             done",
        )
        .values();
    cluster.run_online(
        "etcdctl del /app/0
         etcdctl del --prefix /app/
         etcdctl del --prefix flat
         etcdctl del /loop/a
         etcdctl del /loop/b/c
         etcdctl del --prefix /two/a/
         etcdctl del --prefix /two/b/",
    );
    assert_eq!(deleted_per_incident(&mut cluster).len(), 6);
    assert_contains_all(&cluster.undelete(1, "/two --dry-run"), &["/two/a/1\n"]);
    assert_contains_all(&cluster.undelete(0, "/loop --dry-run"), &["2 keys to"]);
    let report = cluster.undelete(0, "/app");
    assert!(cluster.values().keys().eq(["/app/a", "/app/b"]));
    cluster.run_offline(rest_of_line(&report, "undo those incidents too: "));
    assert_eq!(cluster.values(), before);
    let report = cluster.undelete(0, "-n nope");
    assert_contains_all(&report, &["no deletion to undo in namespace nope"]);
}

// Proves K187.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_command_for_a_refused_value_runs_whichever_source_has_the_value() {
    let mut cluster = Cluster::new();
    cluster.run_online(&format!(
        "{WRITES}
         ns kube-system
         ns shop
         service web
         put '/app/a b' old
         put /app/c 1
         put /app/d 1
         cm shop child v ', ownerReferences: [{{apiVersion: v1,
             kind: Service, name: web, uid: web}}]'
         etcdctl snapshot save backup.db
         etcdctl del --prefix /app/
         put '/app/a b' new
         del services/specs/shop/web configmaps/shop/child
         service thief
         etcdctl snapshot save early.db
         compact
         etcdctl snapshot save late.db"
    ));
    // The second commit to `d` finds the values in the old member that the first has left.
    for (arguments, value) in [
        ("early.db /app", "old"),
        ("late.db '/app/a b' --from backup.db", "old"),
        ("d /app --dry-run", "old"),
        ("d /app", "old"),
        ("d svc/web", "name: web"),
    ] {
        let line = format!("boltfs etcd undelete {arguments}");
        let report = cluster.run_offline_with_status(1, &line).stderr;
        let shown = cluster.run_offline(rest_of_line(&report, "to see an old value: "));
        assert_contains_all(&shown.text(), &[value]);
        let has_orphan = report.contains("their owners are gone");
        assert_eq!(has_orphan, arguments == "d svc/web", "{report}");
    }
}
