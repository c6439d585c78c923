//! Values that were encrypted before the cluster's encryption key was rotated.

use super::{Cluster, assert_contains_all};
use crate::etcd::support::keys::live_values;

const LOST: &str = "/registry/secrets/shop/lost";
const BOTH: &str = "--encryption-config old.yaml --encryption-config enc.yaml";
const UNPROVED: &str = "unless its key file still has the aescbc key \"key1\"";

/// Runs an undelete of [`LOST`] on a copy of `database`. Returns the report and the stored value.
#[track_caller]
fn undelete(
    cluster: &mut Cluster,
    status: i32,
    database: &str,
    options: &str,
) -> (String, Vec<u8>) {
    let line = format!("cp {database} copy.db; boltfs etcd undelete copy.db {LOST} {options}");
    let report = cluster.run_offline_with_status(status, &line).stderr;
    let value = live_values(&cluster.case.join("copy.db")).remove(LOST);
    (report, value.unwrap_or_default())
}

// Proves K1737.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_value_under_a_retired_key_is_encrypted_again_or_refused() {
    let mut cluster = Cluster::new();
    // aesgcm binds a value to its etcd key.
    cluster.run_online(
        "ns shop; secret shop kept YQ==; secret shop lost Yg==
         etcdctl snapshot save backup.db
         del secrets/shop/lost
         cp enc.yaml old.yaml; sed -i 's/key1/key2/; s/aescbc/aesgcm/' enc.yaml
         secret shop new Yw==
         etcdctl snapshot save mixed.db
         secret shop kept YQ==
         etcdctl snapshot save rotated.db
         compact
         etcdctl snapshot save compacted.db
         del secrets/shop/{kept,new}; compact
         etcdctl snapshot save empty.db
         cp enc.yaml new.yaml; cp old.yaml enc.yaml; secret shop recreated ZA==; cp new.yaml enc.yaml
         etcdctl snapshot save same-name.db",
    );
    let old = live_values(&cluster.case.join("backup.db")).remove(LOST).unwrap();

    for (database, from) in [("rotated.db", ""), ("compacted.db", "--from backup.db")] {
        let (report, value) = undelete(&mut cluster, 2, database, from);
        assert_contains_all(&report, &["\"key1\"", "--encryption-config", "--force"]);
        assert!(value.is_empty());

        let (report, value) = undelete(&mut cluster, 0, database, &format!("{from} --force"));
        assert_contains_all(&report, &[UNPROVED]);
        assert_eq!(value, old);

        let (report, value) = undelete(&mut cluster, 0, database, &format!("{from} {BOTH}"));
        assert!(!report.contains(UNPROVED), "{report}");
        assert!(value.starts_with(b"k8s:enc:aesgcm:v1:key2:"));
        let get = format!("boltfs etcd get copy.db {LOST} --encryption-config enc.yaml");
        assert_contains_all(&cluster.run_offline(&get).text(), &["p: Yg=="]);
    }

    // A live value proves that the key is still in the key file.
    let (report, value) = undelete(&mut cluster, 0, "mixed.db", "");
    assert!(value == old && !report.contains(UNPROVED), "{report}");

    // A newer value may be under another secret of the same name.
    let (report, value) = undelete(&mut cluster, 0, "same-name.db", "--from backup.db");
    assert!(value == old && report.contains(UNPROVED), "{report}");

    let (report, value) = undelete(&mut cluster, 0, "empty.db", "--from backup.db");
    assert!(value == old && report.contains(UNPROVED), "{report}");
}
