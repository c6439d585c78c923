//! Edits and restores after which Kubernetes would erase a volume or delete an object. A real etcd
//! stores the objects here; apiserver/fates.rs lets the controllers judge the same rules.

use super::references::{assert_refused, assert_stored, cluster_after};
use super::{Cluster, assert_contains_all};
use crate::common::Etcd;
use crate::common::process::free_url;
use crate::etcd::support::keys::{served_keys, served_revision};

const CLAIMS: &str = ".etcd/registry/persistentvolumeclaims/shop";

/// Returns a command that runs `script` in the directory `registry` of a mount of `db`.
fn in_mount(script: &str) -> String {
    format!("boltfs db -- bash -ec 'cd $BOLTFS_MOUNT/.etcd/registry; {script}'")
}

// Proves K1611.
#[test]
#[ignore = "slow: scripts/test --all"]
fn no_route_deletes_the_claim_of_a_volume_that_would_be_erased() {
    let mut cluster = cluster_after(
        "claim data c disk; volume disk Recycle data c
         claim safe s kept; volume kept Retain safe s
         save new.db",
    );
    for route in [
        format!("boltfs rm db {CLAIMS}/data"),
        format!("boltfs rm -r --no-strict db {CLAIMS}"),
        in_mount("rm -r persistentvolumeclaims"),
        in_mount("cd persistentvolumeclaims/shop; mv data b; sed -i \"s/ name: data/ name: b/\" b"),
        in_mount(
            "sed -i \"/^metadata:/a\\  deletionTimestamp: 2026-01-01T00:00:00Z\" namespaces/shop",
        ),
    ] {
        assert_refused(&mut cluster, &route, &["persistentvolumes/disk", "Retain"]);
    }
    for route in [
        format!("boltfs rm db {CLAIMS}/safe"),
        format!("boltfs rm --force db {CLAIMS}/data"),
        in_mount("rm persistentvolumeclaims/shop/data persistentvolumes/disk"),
        in_mount(
            "rm persistentvolumeclaims/shop/data; sed -i s/Recycle/Retain/ persistentvolumes/disk",
        ),
    ] {
        assert_stored(&mut cluster, &route);
    }
}

// Proves K1611.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_harmless_commit_of_a_mount_does_not_hide_the_harm_of_the_next() {
    let mut cluster = cluster_after("claim data c disk; volume disk Retain data c; save new.db");
    let delete = "rm persistentvolumeclaims/shop/data";
    let set_policy = "sed -i s/Retain/Delete/ persistentvolumes/disk";
    for (first, second) in [(delete, set_policy), (set_policy, delete)] {
        let commit = "boltfs commit $BOLTFS_MOUNT";
        let script = in_mount(&format!("{first}; {commit}; {second}"));
        let report =
            cluster.run_offline_with_status(125, &format!("cp new.db db; {script}")).stderr;
        assert_contains_all(&report, &["committed transaction", "erase the storage"]);
    }
}

// Proves K1610.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_object_is_not_put_back_where_kubernetes_deletes_it_again() {
    let mut cluster = cluster_after(
        r#"token() {
            object secrets/shop/token v1 Secret "name: token, namespace: shop, uid: t-$1, annotations:
                {kubernetes.io/service-account.name: ci, kubernetes.io/service-account.uid: $1}" \
                'type: kubernetes.io/service-account-token'
        }
        account() { object serviceaccounts/shop/$1 v1 ServiceAccount "name: $1, namespace: shop, uid: $1$2"; }
        owner ci old; token old; ns ending; cm ending a v
        for name in leaving orphaning; do owned ConfigMap $name c-$name $name $name; done
        save old.db
        del configmaps/{ending/a,shop/leaving,shop/orphaning}
        owner ci live; token live; terminate ending
        account leaving "$marked, finalizers: [foregroundDeletion]"
        account orphaning "$marked, finalizers: [orphan]"
        save new.db"#,
    );
    let put = |path| {
        format!(
            "export BOLTFS_ENCRYPTION_CONFIG=enc.yaml
             boltfs etcd get old.db /registry/{path} | boltfs etcd put db -"
        )
    };
    assert_refused(&mut cluster, &put("secrets/shop/token"), &["shop/ci", "live", "--force"]);
    assert_refused(&mut cluster, &put("configmaps/ending/a"), &["Namespace ending", "--allow"]);
    assert_refused(&mut cluster, &put("configmaps/shop/leaving"), &["ServiceAccount shop/leaving"]);
    assert_stored(&mut cluster, &put("configmaps/shop/orphaning"));
}

// Proves K1612, K1721.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_moved_object_keeps_its_uid_and_must_not_abandon_its_dependents() {
    let mut cluster = cluster_after(
        "claim small s pv-small; volume pv-small Retain small s
         claim big b pv-big; volume pv-big Delete big b
         owner app a; owned ConfigMap c c app a
         save new.db",
    );
    let swap = in_mount(
        "cd persistentvolumeclaims/shop; rm small; mv big small
         sed -i \"s/ name: big/ name: small/\" small ../../persistentvolumes/pv-big",
    );
    let check = format!("boltfs cat db {CLAIMS}/small | grep 'uid: b$'");
    assert_stored(&mut cluster, &format!("{swap}; {check}"));
    let rename = in_mount("cd serviceaccounts/shop; mv app b; sed -i \"s/ name: app/ name: b/\" b");
    assert_refused(&mut cluster, &rename, &["configmaps/shop/c"]);
}

// Proves K1722.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_volume_that_is_put_back_must_name_its_live_claim() {
    let mut cluster = cluster_after(
        "claim former f disk; volume disk Retain former f; save older.db
         del persistentvolumeclaims/shop/former
         volume disk Retain data c; claim data c disk Bound; save old.db
         del persistentvolumes/disk; claim data c disk Lost; save new.db",
    );
    let put = |source| format!("boltfs etcd get {source} pv/disk | boltfs etcd put db -");
    for source in ["old.db --apply", "older.db"] {
        assert_refused(&mut cluster, &put(source), &["shop/data", "uid c"]);
    }
    assert_stored(&mut cluster, &put("old.db"));
}

// Proves K27.
#[test]
fn an_older_copy_revives_a_terminating_object() {
    let mut cluster = cluster_after(
        r#"cm shop a good; save old.db
        cm shop a good "$marked, finalizers: [example.com/hold]""#,
    );
    cluster.run_offline(
        "boltfs etcd get old.db cm/a -n shop | tee old.yaml | boltfs etcd put d -
         boltfs etcd get d cm/a -n shop | cmp - old.yaml",
    );
}

/// Returns a cluster whose snapshot `new.db` endangers the volumes `orphan` and `unclaimed`.
fn cluster_with_endangered_volumes() -> Cluster {
    cluster_after(
        r#"spec='spec: {storageClassName: a, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1}}}'
        claim data c healthy; volume healthy Delete data c
        save healthy.db
        volume unclaimed Recycle gone g
        object persistentvolumeclaims/shop/owned v1 PersistentVolumeClaim "name: owned, namespace: shop,
            uid: o, ownerReferences: [{apiVersion: v1, kind: Secret, name: gone, uid: g}]" "$spec"
        volume orphan Delete owned o
        volume released Delete gone g Released
        object persistentvolumeclaims/shop/ending v1 PersistentVolumeClaim \
            "name: ending, namespace: shop, uid: e$marked" "$spec"
        volume terminating Delete ending e
        save new.db"#,
    )
}

// Proves K1720.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_restore_retains_only_the_volumes_of_missing_claims_and_owners() {
    let mut cluster = cluster_with_endangered_volumes();
    let before = cluster.values();
    let source_revision = served_revision(cluster.etcd());
    for command in ["check new.db", "salvage new.db out.db", "etcd restore --dry-run new.db d"] {
        let output = cluster.run_offline(&format!("boltfs {command} 2>&1")).text();
        assert_contains_all(
            &output,
            &["volume orphan,", "volume unclaimed,", "volume terminating,"],
        );
        assert_eq!(output.matches("would erase").count(), 3, "{output}");
    }
    for (options, added) in [("--keep-revisions", 1), ("--bump-revision 500", 500)] {
        let report = cluster.run_offline(&format!("boltfs etcd restore new.db d {options}")).stderr;
        assert_eq!(report.matches("is now Retain").count(), 2, "{report}");
        assert_contains_all(&report, &["pv orphan -p", "pv unclaimed -p", "\"Recycle\""]);
        let mut changed = cluster.values();
        changed.retain(|key, value| before[key] != *value);
        let names =
            changed.keys().map(|key| key.trim_start_matches("/registry/persistentvolumes/"));
        assert_eq!(Vec::from_iter(names), ["orphan", "unclaimed"]);
        assert!(changed.values().all(|value| String::from_utf8_lossy(value).contains("Retain")));
        assert_eq!(served_revision(cluster.etcd()), source_revision + added);
    }
    let again = cluster.run_offline("boltfs check d; boltfs etcd restore new.db d").stderr;
    assert!(!again.contains("later write"), "{again}");

    let healthy = cluster.run_offline(
        "boltfs etcd restore healthy.db h --keep-revisions
         cmp <(boltfs etcd get healthy.db) <(boltfs etcd get h)
         test $(boltfs etcd status h --json | jq .revision) = $(cat healthy.db.revision)",
    );
    assert!(!healthy.stderr.contains("erase"), "{healthy}");
}

// Proves K1720.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_undo_that_takes_the_protection_back_warns() {
    let mut cluster = cluster_with_endangered_volumes();
    let retain = in_mount("sed -i s/Recycle/Retain/\\;s/Delete$/Retain/ persistentvolumes/*");
    for script in [
        format!(
            "cp new.db db; {retain} 2>out; boltfs undo db $(grep -oP 'committed transaction \\K\\d+' out)"
        ),
        "boltfs etcd restore healthy.db e 2>out; cp new.db e/member/snap/db
         boltfs etcd restore new.db e 2>out; boltfs undo e e/member.old-*"
            .to_owned(),
    ] {
        let report = cluster.run_offline(&script).stderr;
        assert_eq!(report.matches("would erase").count(), 3, "{report}");
    }
}

// Proves K1720.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_members_of_a_restore_retain_the_same_volumes_at_the_same_revision() {
    let mut cluster = cluster_with_endangered_volumes();
    let members = ["a", "b", "c"].map(|name| (name, free_url()));
    let list = members.each_ref().map(|(name, url)| format!("{name}={url}")).join(",");
    for (name, _) in &members {
        cluster.run_offline(&format!(
            "boltfs etcd restore new.db {name} --name {name} --initial-cluster {list} --bump-revision 500"
        ));
    }
    let servers =
        members.map(|(name, url)| Etcd::launch(&cluster.case.join(name), name, &url, &[]));
    servers.iter().for_each(Etcd::wait_until_healthy);
    let [first, second, third] =
        servers.each_ref().map(|etcd| (served_keys(etcd), served_revision(etcd)));
    assert!(first == second && first == third);
    let (keys, revision) = first;
    assert_eq!(keys[&b"/registry/persistentvolumes/orphan"[..]].mod_revision, revision);
}
