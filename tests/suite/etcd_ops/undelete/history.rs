//! Finding a deleted or changed value: `boltfs etcd log`, and the hints of `boltfs etcd get`.

use std::fs;

use serde_json::Value;

use super::{Cluster, assert_contains_all, rest_of_line};
use crate::etcd::support::keys::from_base64;
use crate::etcd::wal::history::purge_wal_before;

// Proves K21.
#[test]
fn a_diff_shows_plaintext_with_the_key_file_and_never_ciphertext() {
    let mut cluster = Cluster::new();
    cluster.run_online(
        "secret shop s YQ==
         secret shop s Yg==
         del secrets/shop/s",
    );
    for line in [
        "boltfs etcd log d -p --encryption-config enc.yaml",
        "BOLTFS_ENCRYPTION_CONFIG=enc.yaml boltfs etcd log d -p",
    ] {
        let diff = cluster.run_offline(line).text();
        assert_contains_all(&diff, &["\n-  p: YQ==\n+  p: Yg==\n", "\n-  p: Yg==\n"]);
    }
    let diff = cluster.run_offline("boltfs etcd log d -p").text();
    let notes = diff.lines().filter(|line| line.contains("add --encryption-config"));
    assert_eq!(notes.count(), 3, "{diff}");
    assert!(!diff.contains("k8s:enc") && !diff.contains("@@"), "{diff}");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn changes_are_selected_by_kind_name_and_namespace() {
    let mut cluster = Cluster::new();
    // These writes have the revisions 2 to 7.
    cluster.run_online(
        "ns shop
         cm shop app a
         cm ci app b
         cm shop apple c
         del configmaps/shop/app
         put cms 4",
    );
    for (arguments, revisions) in [
        ("cm/app", "6 4 3"),
        ("configmap app --namespace shop", "6 3"),
        ("--namespace shop", "6 5 3 2"),
        ("ns,configmaps -n 2", "6 5"),
        // A word is also a prefix.
        ("cm", "7 6 5 4 3"),
        ("deploy/web", ""),
    ] {
        let line = format!("boltfs etcd log d {arguments} --json | jq .revision | xargs");
        let listed = cluster.run_offline(&line);
        assert_eq!(listed.text().trim(), revisions, "{arguments}");
        assert_eq!(listed.stderr.contains("no change"), revisions.is_empty());
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_hint_names_a_revision_that_has_the_value_or_the_old_member() {
    let mut cluster = Cluster::new();
    cluster.run_online("put /app/a value; ns shop");
    cluster.start_new_wal().run_online(
        "put /app/c c
         etcdctl del /app/a
         terminate shop
         del namespaces/shop
         compact",
    );
    let hint = cluster.run_offline_with_status(1, "boltfs etcd get d /app/a").stderr;
    assert!(!hint.contains("--revision"), "{hint}");
    assert_eq!(cluster.run_offline(rest_of_line(&hint, "last edit: ")).text(), "value");

    // Only the update that marks the namespace is in the WAL.
    let hint = cluster.run_offline_with_status(1, "boltfs etcd get d ns/shop").stderr;
    let shown = cluster.run_offline(rest_of_line(&hint, "what it held: "));
    assert_contains_all(&shown.text(), &["name: shop"]);
}

#[test]
fn the_hints_for_a_deleted_key_print_it_and_bring_it_back() {
    let mut cluster = Cluster::new();
    cluster.run_online(
        "put '/a b' plain
         ns shop
         cm shop app shop-value
         ns ci
         cm ci app ci-value",
    );
    cluster.run_online(
        "etcdctl del '/a b'
         del configmaps/shop/app
         terminate ci
         del configmaps/ci/app namespaces/ci
         etcdctl snapshot save backup.db
         gzip backup.db",
    );
    for (database, selection, result, value) in [
        ("backup.db.gz", "'/a b'", "OUT", "plain"),
        ("copy", "--prefix '/a b'", "copy", "plain"),
        ("copy", "cm app -n shop", "copy", "shop-value"),
        ("copy", "-n ci", "copy", "ci-value"),
    ] {
        let line = format!("zcat backup.db.gz >copy; boltfs etcd get {database} {selection}");
        let hints = cluster.run_offline_with_status(1, &line).stderr;
        let shown = cluster.run_offline(rest_of_line(&hints, "what it held: "));
        assert_contains_all(&shown.text(), &[value]);
        cluster.run_offline(rest_of_line(&hints, "bring it back: "));
        let restored = cluster.run_offline(&format!("boltfs etcd get {result} {selection}"));
        assert_eq!(restored.text(), shown.text());
    }
}

/// Returns the keys and values of the writes that `boltfs etcd log` lists as not applied.
fn unapplied_writes(cluster: &mut Cluster) -> Vec<String> {
    let listed = cluster.run_offline_with_status(1, "boltfs etcd log d --json -p").text();
    let changes = listed
        .lines()
        .map(|line| line.parse::<Value>().unwrap())
        .filter(|change| change["unappliedEntry"].is_u64());
    let describe = |change: Value| {
        assert_eq!(change["revisionIsCertain"], false);
        let value = change["value"].as_str().map(from_base64);
        let value = value.map_or("deleted".to_owned(), |value| String::from_utf8(value).unwrap());
        format!("{} {value}", change["key"].as_str().unwrap())
    };
    changes.map(describe).collect()
}

// Proves K29.
#[test]
#[ignore = "slow: scripts/test --all"]
fn writes_behind_a_gap_in_the_wal_are_listed_as_uncertain() {
    let mut cluster = Cluster::new();
    cluster.run_online("put /old/a 1");
    cluster.run_offline("cp d/member/snap/db old.db");
    cluster.run_online(
        r#"put /before 2
        put /spoiled spoiled-value
        etcdctl endpoint status -w json | jq '.[0].Status.raftIndex' >index
        put /after 3
        printf 'mod("/t") = "0"\n\nput /t 4\n\n\n' | etcdctl txn
        etcdctl del --prefix /old/"#,
    );
    cluster.run_offline("cp old.db d/member/snap/db; cp -a --sparse=always d intact");
    let expected = ["/old/ deleted", "/t 4", "/after 3"];

    let segment = "d/member/wal/0000000000000000-0000000000000000.wal";
    let mut bytes = fs::read(cluster.case.join(segment)).unwrap();
    let at = bytes.windows(13).position(|window| window == b"spoiled-value");
    bytes[at.unwrap()] = b'#';
    fs::write(cluster.case.join(segment), bytes).unwrap();
    assert_eq!(unapplied_writes(&mut cluster), expected);
    let diff = cluster.run_offline_with_status(1, "boltfs etcd log d -p /after /old/a").text();
    assert_contains_all(&diff, &["~", "not applied", "\n+3\n", "/old/ up to /old0"]);
    assert!(!diff.contains("/t"), "{diff}");

    // The segment with the entries after the database's last one was purged.
    cluster.run_offline("rm -r d; mv intact d");
    let index = fs::read_to_string(cluster.case.join("index")).unwrap();
    purge_wal_before(&cluster.case.join("d"), index.trim().parse::<u64>().unwrap() + 1);
    assert_eq!(unapplied_writes(&mut cluster), expected);
}

// Proves K187.
#[test]
fn an_undelete_reaches_across_the_raise_of_this_and_of_earlier_releases() {
    // A commit of boltfs 2.0 has skipped 10^9 revisions, and has written no record without a key.
    let remove_record = "cp d/member/snap/db db
        boltfs rm --force db $(boltfs ls db key | tail -n 2 | head -n 1)
        cp db d/member/snap/db";
    for (skipped, afterwards) in [(1_304_640_777_777_i64, "true"), (1_000_000_000, remove_record)] {
        let mut cluster = Cluster::new();
        cluster.run_online("put /app/a value; put /other 1; etcdctl del /app/a; put /late 1");
        cluster.run_offline(&format!(
            "boltfs --bump-revision {skipped} --mark-compacted d mnt -- sh -c 'echo 2 >mnt/.etcd/other'
             {afterwards}"
        ));
        cluster.run_online("put /next 1");
        let report = cluster.undelete(0, "/app/");
        assert!(!report.contains("warning"), "{report}");
        assert_eq!(cluster.values()["/app/a"], b"value");
    }
}
