//! A WAL that does not reach back to the backup or the database: its requests are not replayed,
//! and their revisions are unknown.

use serde_json::{Value, json};

use super::damage::{MemberFiles, overwrite, remove};
use super::options::enable_authentication;
use super::{
    assert_exact, call, exits_unchanged, fill, keys_in_response, printed_after, printed_command,
    put, read, read_keys, save, wrong_values,
};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::gateway::{Gateway, text};

/// The value of the last write that [`lose_wal_start`] removes.
const END_OF_GAP: &str = "end-of-the-gap";

/// Zeroes the entries of the WAL up to the put of [`END_OF_GAP`].
fn lose_wal_start(d: &MemberFiles) {
    // A segment begins with its checksum, the metadata and a snapshot record.
    let start = d.records()[3].offset;
    let end = d.record_with(END_OF_GAP).end();
    overwrite(&d.wal(), start, &vec![0; end - start]);
}

fn lose_database_and_wal_start(dirs: &DataDirs) {
    let d = MemberFiles(dirs.case.join("d"));
    lose_wal_start(&d);
    remove(&d.db());
}

fn mod_revision(gateway: &Gateway, key: &str) -> i64 {
    let keys = keys_in_response(&call(gateway, "kv/range", json!({"key": text(key)})));
    keys.get(key.as_bytes()).map_or(0, |kv| kv.mod_revision)
}

/// Writes as kube-apiserver does; `None` deletes the key. Returns false after a conflict.
fn write_if(gateway: &Gateway, key: &str, revision: i64, value: Option<&str>) -> bool {
    let key = text(key);
    let operation = match value {
        Some(value) => json!({"request_put": {"key": key, "value": text(value)}}),
        None => json!({"request_delete_range": {"key": key}}),
    };
    let compare = json!({"key": key, "target": "MOD", "mod_revision": revision});
    let txn = json!({"compare": [compare], "success": [operation]});
    call(gateway, "kv/txn", txn)["succeeded"] == true
}

fn write(gateway: &Gateway, key: &str, value: Option<&str>) {
    assert!(write_if(gateway, key, mod_revision(gateway, key), value));
}

#[test]
fn after_a_gap_each_key_has_its_last_write_that_did_not_conflict() {
    let dirs = DataDirs::new();
    let etcd = dirs.start("d");
    let gateway = Gateway::new(&etcd);
    for key in ["/recreated", "/deleted", "/contended", "/returned", "/kept"] {
        write(&gateway, key, Some("old"));
    }
    save(&etcd, "nightly.db");
    write(&gateway, "/returned", None);
    call(&gateway, "lease/grant", json!({"ID": 7, "TTL": 9000}));
    put(&gateway, "/marker", END_OF_GAP);

    put(&gateway, "/marker", "after");
    for key in ["/recreated", "/deleted"] {
        for value in [None, Some("created"), Some("updated")] {
            write(&gateway, key, value);
        }
    }
    write(&gateway, "/deleted", None);
    write(&gateway, "/returned", Some("new"));
    assert!(!write_if(&gateway, "/returned", 0, Some("exists")));
    write(&gateway, "/returned", Some("builds on the create"));
    assert!(!write_if(&gateway, "/kept", 0, Some("refused")));
    let stale = mod_revision(&gateway, "/contended");
    write(&gateway, "/contended", Some("winner"));
    assert!(!write_if(&gateway, "/contended", stale, Some("loser")));
    let event = json!({"key": text("/event"), "value": text("v"), "lease": 7});
    let is_absent = json!({"key": text("/event"), "target": "MOD", "mod_revision": 0});
    let txn = json!({"compare": [is_absent], "success": [{"request_put": event}]});
    call(&gateway, "kv/txn", txn);
    let truth = read_keys(&gateway);
    etcd.stop();
    lose_database_and_wal_start(&dirs);

    let report = dirs.exits(1, "repair d --from nightly.db");
    assert_contains(&report, "doubtful: /contended");
    assert_contains(&report, "boltfs etcd restore nightly.db d");
    assert_eq!(wrong_values(&truth, &dirs.keys_served("d")), [""; 0]);
}

// Proves K311, K1720.
#[test]
fn a_mixture_retains_the_volumes_without_their_claim() {
    let dirs = DataDirs::new();
    let etcd = dirs.start("d");
    let gateway = Gateway::new(&etcd);
    let claim = |name: &str, uid: &str| {
        let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": {"namespace": "n", "name": name, "uid": uid}});
        put(&gateway, &format!("/registry/persistentvolumeclaims/n/{name}"), claim.to_string());
    };
    claim("kept", "current");
    claim("replaced", "former");
    put(&gateway, "/marker", "before");
    save(&etcd, "nightly.db");
    claim("replaced", "current");
    claim("lost", "current");
    put(&gateway, "/marker", END_OF_GAP);
    put(&gateway, "/marker", "after");
    for name in ["kept", "replaced", "lost"] {
        let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume",
            "metadata": {"name": name},
            "spec": {"persistentVolumeReclaimPolicy": "Delete",
                "claimRef": {"namespace": "n", "name": name, "uid": "current"}}});
        put(&gateway, &format!("/registry/persistentvolumes/{name}"), volume.to_string());
    }
    etcd.stop();
    lose_database_and_wal_start(&dirs);

    for command in ["repair d --from nightly.db --dry-run", "repair d --from nightly.db"] {
        let report = dirs.exits(1, command);
        let named = ["kept", "lost", "replaced"]
            .map(|name| report.matches(&format!("volume {name},")).count());
        assert_eq!(named, [0, 1, 1], "{report}");
    }
    let policies = "boltfs etcd get d pv -o json | jq -r '.spec.persistentVolumeReclaimPolicy'";
    assert_eq!(dirs.case.sh_ok(policies).text(), "Delete\nRetain\nRetain\n");
}

/// Creates `d` and `nightly.db`, in which user guest may write only `/app/`. `in_gap` runs as root.
/// Returns after guest has tried more, and the database and the start of the WAL are lost.
fn deny_requests_after_a_gap(in_gap: fn(&Gateway)) -> DataDirs {
    let dirs = DataDirs::new();
    let etcd = dirs.start("d");
    let anonymous = Gateway::new(&etcd);
    put(&anonymous, "/secret/1", "v");
    put(&anonymous, "/marker", "before");
    enable_authentication(&anonymous);
    let root = anonymous.log_in("root", "pw").expect("root");
    call(&root, "auth/role/add", json!({"name": "app"}));
    let app = json!({"permType": "READWRITE", "key": text("/app/"), "range_end": text("/app0")});
    call(&root, "auth/role/grant", json!({"name": "app", "perm": app}));
    call(&root, "auth/user/grant", json!({"user": "guest", "role": "app"}));
    // After a change of its users, the read buffer of etcd 3.5 can return an outdated root user.
    etcd.stop();
    let etcd = dirs.start("d");
    let anonymous = Gateway::new(&etcd);
    let root = anonymous.log_in("root", "pw").expect("root");
    let backup = dirs.case.join("nightly.db");
    let backup = backup.to_str().unwrap();
    etcd.ask(&["--user=root:pw", "snapshot", "save", backup]);
    in_gap(&root);
    put(&root, "/marker", END_OF_GAP);

    put(&root, "/marker", "after");
    let guest = anonymous.log_in("guest", "pw").expect("guest");
    put(&guest, "/app/own", "v");
    let secrets = json!({"key": text("/secret/"), "range_end": text("/secret0")});
    let forged = json!({"key": text("/forged"), "value": text("v")});
    for client in [&guest, &anonymous] {
        assert_eq!(client.call("kv/deleterange", &secrets).unwrap(), None);
        assert_eq!(client.call("kv/put", &forged).unwrap(), None);
    }
    etcd.stop();
    lose_database_and_wal_start(&dirs);
    dirs
}

#[track_caller]
fn assert_only_permitted_keys(dirs: &DataDirs) {
    let etcd = dirs.start("d");
    let root = Gateway::new(&etcd).log_in("root", "pw").expect("root");
    let keys: Vec<_> = read_keys(&root).into_keys().collect();
    assert_eq!(keys, [&b"/app/own"[..], b"/marker", b"/secret/1"]);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn requests_that_etcd_has_denied_stay_denied_after_a_gap() {
    let dirs = deny_requests_after_a_gap(|_| {});
    dirs.exits(1, "repair d --from nightly.db");
    assert_only_permitted_keys(&dirs);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn permissions_that_have_changed_in_a_gap_are_unknown() {
    let dirs = deny_requests_after_a_gap(|root| {
        call(root, "auth/role/add", json!({"name": "other"}));
    });
    let refusal = exits_unchanged(&dirs.case, "d", 1, "repair d --from nightly.db");
    assert_contains(&refusal, "may have denied");
    let report = dirs.exits(1, "repair d --from nightly.db --force");
    assert_contains(&report, "may have denied");
    assert_only_permitted_keys(&dirs);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn an_old_database_is_offered_and_no_estimated_revision_is_named() {
    for keeps_wal_start in [true, false] {
        let dirs = DataDirs::new();
        let etcd = dirs.start("d");
        fill(&Gateway::new(&etcd), 0..10);
        let (old_keys, _) = read(&Gateway::new(&etcd));
        etcd.stop();
        dirs.sh("cp d/member/snap/db earlier");
        let etcd = dirs.start("d");
        let gateway = Gateway::new(&etcd);
        put(&gateway, "/marker", "start-of-the-gap");
        // These entries create no revision.
        for id in 1..30 {
            call(&gateway, "lease/grant", json!({"ID": id, "TTL": 9000}));
        }
        put(&gateway, "/marker", END_OF_GAP);
        fill(&gateway, 10..40);
        let (_, last) = read(&gateway);
        etcd.stop();
        let d = MemberFiles(dirs.case.join("d"));
        d.roll_back(&dirs.case.join("earlier"));
        if keeps_wal_start {
            let start = d.record_with("start-of-the-gap").offset;
            let end = d.record_with(END_OF_GAP).end();
            overwrite(&d.wal(), start, &vec![0; end - start]);
        } else {
            lose_wal_start(&d);
        }

        let output = super::boltfs(&dirs.case, "repair d --dry-run --json");
        let result: Value = serde_json::from_str(&output.text()).unwrap();
        let plan = &result["plan"];
        assert!(plan["revision"].as_i64().unwrap() <= last, "{plan}");
        assert_eq!(plan["is_revision_lower_bound"], true, "{plan}");
        assert_eq!(plan["is_mixture"], true, "{plan}");

        // The offer is followed once before a repair, and once after it.
        let command = if keeps_wal_start { "check d" } else { "repair d" };
        let report = dirs.exits(1, command);
        assert_contains(printed_command(&report, "up to revision "), " or later");
        dirs.sh(printed_after(&report, "without any later write"));
        assert_exact(&old_keys, &dirs.keys_served("d"));
    }
}
