//! Objects that are put back with references to UIDs which the cluster no longer has. A real etcd
//! stores them here; apiserver/references.rs lets the controllers judge the same rules.

use super::{Cluster, assert_contains_all, keys_after};

/// `owner NAME UID`, `owned KIND NAME UID OWNER OWNER_UID`, `claim NAME UID VOLUME [PHASE]`,
/// `volume NAME POLICY CLAIM CLAIM_UID [PHASE]`, and `save FILE`, which also writes the revision to
/// FILE.revision.
const OBJECTS: &str = r#"
owner() {
    object serviceaccounts/shop/$1 v1 ServiceAccount "name: $1, namespace: shop, uid: $2"
}
owned() {
    object ${1,,}s/shop/$2 v1 $1 "name: $2, namespace: shop, uid: $3,
        ownerReferences: [{apiVersion: v1, kind: ServiceAccount, name: $4, uid: $5}]"
}
claim() {
    object persistentvolumeclaims/shop/$1 v1 PersistentVolumeClaim \
        "name: $1, namespace: shop, uid: $2" \
        "spec: {volumeName: $3, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1}}}
${4+status: {phase: $4\}}"
}
volume() {
    object persistentvolumes/$1 v1 PersistentVolume "name: $1, uid: pv-$1" "
spec:
  claimRef: {namespace: shop, name: $3, uid: $4}
  persistentVolumeReclaimPolicy: $2
  accessModes: [ReadWriteOnce]
  capacity: {storage: 1}
  hostPath: {path: /data}
${5+status: {phase: $5\}}"
}
save() {
    etcdctl snapshot save $1
    etcdctl get x -w json | jq .header.revision >$1.revision
}
ns kube-system
ns shop
"#;

/// Runs `lines`, which must save `new.db`, after [`OBJECTS`].
pub(super) fn cluster_after(lines: &str) -> Cluster {
    let mut cluster = Cluster::new();
    cluster.run_online(&format!("{OBJECTS}{lines}"));
    cluster
}

/// Runs `command` on `db`, a copy of `new.db`. Returns its exit status, its report, and true if it
/// has changed the database.
fn attempt(cluster: &mut Cluster, command: &str) -> (i32, String, bool) {
    cluster.run_offline("rm -rf db db.* files; cp new.db db");
    let output = cluster.case.sh(command);
    let read = |name| std::fs::read(cluster.case.join(name)).unwrap();
    (output.code().unwrap(), output.stderr, read("db") != read("new.db"))
}

#[track_caller]
pub(super) fn assert_refused(cluster: &mut Cluster, command: &str, words: &[&str]) {
    let (status, report, is_changed) = attempt(cluster, command);
    assert!(status != 0 && !is_changed, "{command}: {report}");
    assert_contains_all(&report, words);
}

#[track_caller]
pub(super) fn assert_stored(cluster: &mut Cluster, command: &str) {
    let (status, report, is_changed) = attempt(cluster, command);
    assert!(status == 0 && is_changed, "{command}: {report}");
}

const OLD_REVISION: &str = "--revision $(cat old.db.revision)";

// Proves K1610.
#[test]
#[ignore = "slow: scripts/test --all"]
fn no_route_replaces_an_object_by_one_whose_owner_was_recreated() {
    let mut cluster = cluster_after(
        "owner app old-owner; owned ConfigMap c c1 app old-owner; owned Secret s s1 app old-owner
         save old.db
         del {configmaps,secrets,serviceaccounts}/shop/{app,c,s}
         owner app live-owner; owned ConfigMap c c2 app live-owner; owned Secret s s2 app live-owner
         save new.db",
    );
    for path in ["configmaps/shop/c", "secrets/shop/s"] {
        let start = format!(
            "export BOLTFS_ENCRYPTION_CONFIG=$PWD/enc.yaml key=.etcd/registry/{path}
             boltfs cat old.db $key >old.yaml"
        );
        for route in [
            "boltfs etcd put --no-strict db old.yaml",
            "boltfs put db $key old.yaml",
            "EDITOR='cp old.yaml' boltfs edit db $key",
            "boltfs db -- sh -c 'cp old.yaml $BOLTFS_MOUNT/$key'",
            "boltfs ls -R --json old.db $key | boltfs load db",
            &format!("boltfs etcd undelete db /registry/{path} {OLD_REVISION} --overwrite"),
        ] {
            assert_refused(&mut cluster, &format!("{start}; {route}"), &["live-owner"]);
        }
        for route in [
            "sed s/old-owner/live-owner/ old.yaml | sed '/^metadata:/a\\  labels: {a: b}' | boltfs etcd put db -",
            "boltfs etcd put --force db old.yaml",
        ] {
            assert_stored(&mut cluster, &format!("{start}; {route}"));
        }
    }
    let undelete = format!("boltfs etcd undelete db cm/c -n shop {OLD_REVISION} --overwrite");
    assert_eq!(attempt(&mut cluster, &undelete).0, 2);
    // A new object loses no other, so it is only an unsafe edit.
    let copy = "boltfs etcd get old.db cm/c -n shop | sed 's/name: c$/name: d/' | boltfs etcd put";
    assert_refused(&mut cluster, &format!("{copy} db -"), &["live-owner", "--allow"]);
    assert_stored(&mut cluster, &format!("{copy} --no-strict db -"));
}

// Proves K1612.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_old_uid_does_not_abandon_live_dependents() {
    let mut cluster = cluster_after(
        "owner app old; claim data old-claim first; volume first Retain data old-claim
         save old.db
         del serviceaccounts/shop/app persistentvolumeclaims/shop/data
         owner app live; owned ConfigMap c c app live
         claim data live-claim second; volume second Delete data live-claim
         save new.db",
    );
    let undelete = format!("boltfs etcd undelete db -n shop {OLD_REVISION} --overwrite");
    assert_refused(&mut cluster, &format!("{undelete} sa/app"), &["configmaps/shop/c"]);
    assert_refused(&mut cluster, &format!("{undelete} pvc/data"), &["persistentvolumes/second"]);
    // An edit of the volume in the same commit does not hide the harm.
    let both = "boltfs etcd get old.db pvc/data -n shop >claim.yaml
                boltfs etcd get db pv/second | sed 's,/data,/other,' >volume.yaml";
    let put = "boltfs etcd put db claim.yaml volume.yaml";
    assert_refused(&mut cluster, &format!("{both}; {put}"), &["erase the storage"]);
    let retain = "sed -i 's/Policy: Delete/Policy: Retain/' volume.yaml";
    let steps = format!("{both}; {retain}; boltfs etcd put db volume.yaml; {undelete} pvc/data");
    assert_stored(&mut cluster, &steps);
    assert_stored(&mut cluster, &format!("{undelete} sa/app --force"));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_manifest_without_uids_does_not_take_a_volume_from_its_live_claim() {
    let mut cluster = cluster_after(
        "claim former old-claim reused; volume reused Retain former old-claim
         save old.db
         del persistentvolumeclaims/shop/former
         claim later live-claim reused; volume reused Retain later live-claim
         save new.db",
    );
    for objects in ["pv/reused", "pv/reused pvc/former"] {
        let put =
            format!("boltfs etcd get old.db -n shop --apply {objects} | boltfs etcd put db -");
        assert_refused(&mut cluster, &put, &["shop/later"]);
        let delete = "boltfs rm db .etcd/registry/persistentvolumeclaims/shop/later";
        assert_stored(&mut cluster, &format!("{delete}; {put}"));
    }
    let edit = "boltfs etcd get db pv/reused --apply | sed s,/data,/other, | boltfs etcd put db -";
    assert_stored(&mut cluster, edit);
}

// Proves K1611, K1614.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_undelete_leaves_out_only_the_volumes_that_would_be_erased() {
    let mut cluster = cluster_after(
        "owner app old; owned ConfigMap c c app old; cm shop precious a
         claim data old-claim erased; volume erased Delete data old-claim
         volume kept Retain data old-claim
         save old.db
         del {configmaps,serviceaccounts,persistentvolumeclaims}/shop/{app,c,precious,data}
         del persistentvolumes/{erased,kept}
         owner app live; claim data live-claim other
         save new.db",
    );
    let put = |name| format!("boltfs etcd get old.db pv/{name} | boltfs etcd put db -");
    assert_refused(&mut cluster, &put("erased"), &["erase the storage", "Retain"]);
    assert_stored(&mut cluster, &put("kept"));

    let report = cluster.undelete(1, OLD_REVISION);
    assert_eq!(keys_after(&report, "would erase"), ["persistentvolumes/erased"]);
    assert_eq!(keys_after(&report, "was recreated"), ["configmaps/shop/c"]);
    assert_contains_all(&report, &["to live"]);
    let values = cluster.values();
    let has = |key| values.contains_key(&format!("/registry/{key}"));
    assert!(has("configmaps/shop/precious") && has("configmaps/shop/c"));
    assert!(has("persistentvolumes/kept") && !has("persistentvolumes/erased"));
}

// Proves K1610, K1611, K1612, K1722.
#[test]
#[ignore = "slow: scripts/test --all"]
fn harmless_references_and_old_harm_pass() {
    let mut cluster = cluster_after(
        r#"owner app a
        owners() { cm shop $1 old ", ownerReferences: [$2]"; }
        owners one-of-two '{apiVersion: v1, kind: ServiceAccount, name: app, uid: a},
            {apiVersion: v1, kind: Pod, name: gone, uid: gone}'
        put /registry/secrets/shop/sealed k8s:enc:kms:v2:vault:opaque
        owners of-ciphertext '{apiVersion: v1, kind: Secret, name: sealed, uid: unknown}'
        owners of-aggregated-api '{apiVersion: wardle.example/v1, kind: Flunder, name: f, uid: f}'
        deploy() {
            object replicasets/shop/web apps/v1 ReplicaSet "name: web, namespace: shop, uid: $1" \
                'spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}},
                    spec: {containers: [{name: c, image: i}]}}}'
            put /registry/pods/shop/$1 "$(jq -nc --arg id $1 '{apiVersion: "v1", kind: "Pod",
                metadata: {name: $id, namespace: "shop", uid: "pod-\($id)", ownerReferences:
                    [{apiVersion: "apps/v1", kind: "ReplicaSet", name: "web", uid: $id}]}}')"
        }
        deploy old
        save old.db
        del configmaps/shop/{one-of-two,of-ciphertext,of-aggregated-api} replicasets/shop/web
        del pods/shop/old
        deploy new
        owners orphan '{apiVersion: v1, kind: Pod, name: gone, uid: gone}'
        owned ConfigMap c c app a
        volume doomed Delete gone gone
        claim data d bound; volume bound Retain data d
        save new.db"#,
    );
    let edit = |name: &str, script: &str| {
        format!("boltfs etcd get new.db {name} -n shop | sed '{script}' | boltfs etcd put db -")
    };
    for command in [
        "boltfs etcd get old.db configmaps -n shop | boltfs etcd put db -".to_owned(),
        format!("boltfs etcd undelete db rs/web -n shop {OLD_REVISION} --overwrite"),
        edit("cm/orphan", "s/v: old/v: edited/"),
        edit("pv/doomed", "s/Policy: Delete/Policy: Retain/"),
        edit("pv/bound", "s/Policy: Retain/Policy: Delete/"),
        "boltfs rm db .etcd/registry/serviceaccounts/shop/app".to_owned(),
    ] {
        assert_stored(&mut cluster, &command);
    }
    assert_refused(
        &mut cluster,
        &edit("pv/bound", "s/uid: d$/uid: e/"),
        &["would lose this volume"],
    );
}

// Proves K1613.
#[test]
#[ignore = "slow: scripts/test --all"]
fn what_etcd_or_a_manifest_names_is_no_slip_of_a_tool() {
    let mut cluster = cluster_after(
        r#"cm shop nginx.bak a; put /cfg/port '{"port":"80"}'; put /cfg/banner ''; put /cfg/mode plain
        save old.db"#,
    );
    let expected = cluster.values();
    cluster.run_online(
        r#"del configmaps/shop/nginx.bak
        put /cfg/port '{"port":80}'; put /cfg/banner hello; put /cfg/mode '{"a":1}'
        etcdctl snapshot save new.db"#,
    );
    assert_stored(
        &mut cluster,
        "boltfs etcd get old.db cm/nginx.bak -n shop | boltfs etcd put db -",
    );
    let sed = "boltfs db -- sh -c 'sed -i.bak s/80/81/ $BOLTFS_MOUNT/.etcd/cfg/port'";
    assert_refused(&mut cluster, sed, &["port.bak"]);
    cluster.undelete(0, &format!("{OLD_REVISION} --overwrite"));
    assert_eq!(cluster.values(), expected);
}

#[test]
fn a_refused_edit_of_a_secret_leaves_no_plaintext() {
    let mut cluster = cluster_after("secret shop s YQ==; save new.db");
    let edit = r#"export BOLTFS_ENCRYPTION_CONFIG=$PWD/enc.yaml key=.etcd/registry/secrets/shop/s
        echo 'echo "$1" >draft; echo "colour: red" >>"$1"' >editor
        not 125 env EDITOR='sh editor' boltfs edit db $key
        test ! -e "$(dirname "$(cat draft)")"
        mv db.boltfs-journal.refused db.boltfs-journal
        not boltfs --recover db -- sh -c 'cp $BOLTFS_MOUNT/$key recovered; exit 1'
        grep 'colour: red' recovered"#;
    let (status, report, _) = attempt(&mut cluster, edit);
    assert_eq!(status, 0, "{report}");
}

#[test]
fn an_unsafe_commit_to_a_data_directory_prints_the_way_back_once() {
    let mut cluster = cluster_after(r#"put /cfg/a '{"a":1}'"#);
    let report = cluster.run_offline("echo '{' | boltfs put --force d .etcd/cfg/a").stderr;
    assert_eq!(report.matches("to go back").count(), 1, "{report}");
}
