//! Undeleting the keys of other applications than Kubernetes.

use super::{Cluster, assert_contains_all};

// Proves K187.
#[test]
#[ignore = "slow: scripts/test --all"]
fn keys_and_directories_come_back_byte_for_byte() {
    let mut cluster = Cluster::new();
    cluster.run_online(
        r#"put /app/earlier x
        etcdctl del /app/earlier
        put /app/json '{ "a":  1 }'
        put /app/yaml $'apiVersion: v1\nkind: ConfigMap\n'
        put /app/empty ''
        put /app/a 1
        put /app/a/b 2
        put '/app//50%' 3
        put plain 4
        put /live 5
        put /live/below 6
        put /above 7
        put /above/live 8"#,
    );
    let before = cluster.values();
    cluster.run_online(
        "etcdctl del --prefix /app/
         for key in plain /live/below /above; do
             etcdctl del $key
         done
         compact",
    );
    cluster.undelete(0, "/app plain /live/below /above");
    assert_eq!(cluster.values(), before);
}

// Proves K186.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_key_keeps_a_lease_that_exists_and_an_expired_key_stays_away() {
    let mut cluster = Cluster::new();
    cluster.run_online(
        "grant() { etcdctl lease grant 100000 | cut -d' ' -f2; }
         grant >lease
         ended=$(grant)
         etcdctl put /app/leased 1 --lease $(cat lease)
         etcdctl put /app/ended 2 --lease $ended
         put /app/plain 3
         etcdctl del --prefix /app/
         etcdctl lease revoke $ended",
    );
    cluster.undelete(0, "/app/");
    assert!(cluster.values().keys().eq(["/app/leased", "/app/plain"]));
    cluster.run_online("etcdctl lease revoke $(cat lease)");
    assert!(cluster.values().keys().eq(["/app/plain"]));
}

// Proves K50.
#[test]
fn the_last_of_several_deletions_is_undone_and_the_previous_one_is_named() {
    let mut cluster = Cluster::new();
    cluster.run_online(
        "put /a 1
         etcdctl del /a
         put /a 2
         etcdctl del /a",
    );
    let report = cluster.undelete(0, "/a");
    assert_contains_all(&report, &["values of revision 4", "--revision 2 is before"]);
    let report = cluster.undelete(1, "/a --revision 2");
    assert_contains_all(&report, &["not overwritten"]);
    assert_eq!(cluster.values()["/a"], b"2");
}
