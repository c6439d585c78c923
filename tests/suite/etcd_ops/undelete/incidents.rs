//! The list of incidents, dependents, Helm releases, and the order of the sources.

use super::{Cluster, assert_contains_all, keys_after, rest_of_line};

/// More shell functions, for custom resources, Pods and Helm releases.
const OBJECTS: &str = include_str!("incidents.sh");

impl Cluster {
    /// Like [`Cluster::run_online`], with [`OBJECTS`].
    #[track_caller]
    fn run_online_with_objects(&mut self, lines: &str) -> &mut Cluster {
        self.run_online(&format!("{OBJECTS}{lines}"))
    }

    /// Returns the entries of the list, newest first.
    #[track_caller]
    pub(super) fn incidents(&mut self, options: &str) -> Vec<String> {
        let list = self.run_offline(&format!("boltfs etcd undelete d {options}"));
        let list = list.text();
        list.split_terminator("\n\n").map(str::to_owned).collect()
    }

    /// Runs the command in an entry of the list, which must exit with `status`.
    #[track_caller]
    fn run_undo_command(&mut self, status: i32, entry: &str) -> String {
        self.run_offline_with_status(status, undo_command(entry)).stderr
    }
}

/// Returns the command in an entry of the list that undoes this incident alone.
#[track_caller]
fn undo_command(entry: &str) -> &str {
    rest_of_line(entry, "undo:")
}

/// Four bursts of deletions, with unrelated writes in between.
const FOUR_INCIDENTS: &str = r#"
    # Routine deletions, which are no incident.
    del pods/shop/replaced leases/shop/l

    # An owner, and then its dependents.
    del $things/db
    put /busy 1
    del configmaps/shop/child
    put /busy 2
    del configmaps/shop/grandchild

    # An object of another namespace.
    del configmaps/ci/revoked
    cm shop between x

    # A sweep over three objects, the last of which is only marked.
    cm shop a 1x "$(marked_at 10)"
    put /busy 3
    cm shop b 1x "$(marked_at 11)"
    del configmaps/shop/a
    cm ci elsewhere x
    cm shop c 1x "$(marked_at 12)"
    del configmaps/shop/b

    # A deletion half a minute later.
    cm shop late 1x "$(marked_at 40)"
    del configmaps/shop/late
    compact
"#;

// Proves K50.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_list_has_each_burst_with_a_command_that_works_after_the_others() {
    let mut cluster = Cluster::new();
    cluster.run_online_with_objects(
        r#"ns shop
        ns ci
        for name in a b c late; do
            cm shop $name 1x
        done
        cm ci revoked x
        thing db
        cm shop child x "$(owner example.com/v1 Thing db db)"
        cm shop grandchild x "$(owner v1 ConfigMap child shop-child)"
        pod replaced "$(owner v1 ConfigMap a shop-a)"
        put /registry/leases/shop/l x"#,
    );
    let mut expected = cluster.values();
    expected.retain(|key, _| !key.ends_with("/replaced") && !key.contains("/leases/"));
    cluster.run_online_with_objects(FOUR_INCIDENTS);
    for (key, value) in cluster.values() {
        expected.entry(key).or_insert(value);
    }
    let list = cluster.incidents("");
    cluster.run_offline("test $(ls d) = member");
    let [late, sweep, revoked, owner] = &list[..] else {
        panic!("{list:#?}");
    };
    assert_contains_all(late, &["at 2026-01-01T00:00:40Z", "configmap/late in shop\n"]);
    assert_contains_all(sweep, &["configmap/a in shop, configmap/b in shop, configmap/c"]);
    assert_contains_all(owner, &["things/db in shop\n", "configmaps (2)\n"]);
    let in_ci = revoked.replace("--revision", "-n ci --revision");
    assert_eq!(cluster.incidents("-n ci"), [format!("{in_ci}\n")]);

    // Each commit starts a new WAL, and only the first WAL has the compacted values.
    for entry in [late, owner, sweep] {
        cluster.run_undo_command(0, entry);
    }
    assert_eq!(cluster.incidents("").len(), 1);
    assert_contains_all(&cluster.undelete(2, "--incident 2"), &["no incident"]);
    assert_contains_all(&cluster.undelete(2, "--output x"), &["need a NAME"]);
    cluster.run_offline("boltfs etcd get d cm/c >c; not grep deletion c");
    let mut after = cluster.values();
    for values in [&mut expected, &mut after] {
        values.remove("/registry/configmaps/ci/revoked");
    }
    assert_eq!(after, expected);
}

// Proves K50.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_name_selects_from_its_incident_with_its_dependents() {
    let mut cluster = Cluster::new();
    cluster.run_online_with_objects(
        r#"ns shop
        thing db
        thing other
        cm shop child x "$(owner example.com/v1 Thing db db)"
        for name in a b earlier; do
            cm shop $name x
        done
        secret shop s YQ==
        etcdctl snapshot save backup.db
        del configmaps/shop/earlier
        cm shop between x
        cm shop a x "$marked"
        put /busy 1
        del configmaps/shop/a
        put /busy 2
        del configmaps/shop/b $things/{db,other}
        put /busy 3
        del configmaps/shop/child secrets/shop/s
        etcdctl snapshot save late.db"#,
    );
    let mut added = |status, arguments: &str| {
        let line = format!("boltfs etcd undelete {arguments} --dry-run");
        let output = cluster.run_offline_with_status(status, &line);
        let lines = output.text();
        let names = lines.lines().filter_map(|line| line.rsplit('/').next());
        (names.collect::<Vec<_>>().join(" "), output.stderr)
    };
    for (arguments, expected) in [
        ("d /registry/configmaps/shop", "a b child"),
        ("d thing/db --encryption-config enc.yaml", "child db"),
        ("d thing/db --revision 10", "child db"),
    ] {
        let (names, _) = added(0, arguments);
        assert_eq!(names, expected, "{arguments}");
    }
    let (names, report) = added(1, "d thing/db");
    assert_eq!(names, "child db");
    assert_contains_all(
        &report,
        &["may be dependents", "/secrets/shop/s\n", "deleted 4 more keys"],
    );

    // A second run does not go on to the previous incident.
    let line = "cp late.db twice.db
        for run in 1 2; do
            boltfs etcd undelete twice.db /registry/configmaps/shop
        done
        not boltfs etcd get twice.db cm/earlier";
    cluster.run_offline(line);

    // Without any trace of the deletion, the backup shows the dependents.
    cluster.run_offline("boltfs etcd compact late.db");
    let line = "boltfs etcd undelete late.db thing/db --from backup.db --encryption-config enc.yaml
        boltfs etcd get late.db thing/db cm/child
        not boltfs etcd get late.db cm/earlier";
    cluster.run_offline(line);
}

// Proves K50, K187.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_helm_release_comes_back_as_deployed() {
    for end in [
        "del secrets/shop/sh.helm.release.v1.web.v{1,2}",
        // --keep-history
        "record 2 uninstalled",
    ] {
        let mut cluster = Cluster::new();
        cluster.run_online_with_objects(
            r#"ns shop
            record 0 superseded
            del secrets/shop/sh.helm.release.v1.web.v0
            record 1 superseded
            record 2 pending-upgrade
            cm shop app a "$released"
            record 2 deployed"#,
        );
        let before = cluster.values();
        cluster.run_online_with_objects(&format!(
            "record 2 uninstalling
             del configmaps/shop/app
             {end}"
        ));
        if end.starts_with("del") {
            let list = cluster.incidents("");
            let report = cluster
                .run_offline_with_status(1, &format!("{} --dry-run", undo_command(&list[0])))
                .stderr;
            assert_contains_all(&list[0], &["add --encryption-config"]);
            assert_contains_all(&report, &["may have the status uninstalling"]);
            let all = rest_of_line(&list[0], "from here on: ");
            let report = cluster.run_offline_with_status(1, &format!("{all} --dry-run"));
            assert_contains_all(&report.stderr, &["may have the status uninstalling"]);
        }
        let list = cluster.incidents("--encryption-config enc.yaml");
        assert_eq!(list.len(), 1, "{list:#?}");
        assert_contains_all(&list[0], &["Helm release web in shop\n"]);
        cluster.run_undo_command(0, &list[0]);
        assert_eq!(cluster.values(), before);
    }
}

// Proves K187, K186.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_backup_supplies_only_the_values_that_the_history_lacks() {
    // Also after a first attempt without the backup, whose commit has started a new WAL.
    for first_attempt in [false, true] {
        let mut cluster = Cluster::new();
        cluster.run_online(
            "ns shop
             for name in old changed revoked gone; do
                 cm shop $name a
             done
             etcdctl snapshot save backup.db
             del configmaps/shop/gone
             compact",
        );
        cluster.start_new_wal().run_online(
            "put /first 1
             cm shop changed b
             cm shop later b
             del configmaps/shop/revoked",
        );
        // The WAL is all that is left.
        cluster.run_offline("rm -r d/member.old-*");
        let mut before = cluster.values();
        cluster.run_online(
            "terminate shop
             del configmaps/shop/{old,changed,later} namespaces/shop
             compact",
        );
        assert_contains_all(&cluster.incidents("")[0], &["1 value is older"]);
        if first_attempt {
            assert_contains_all(&cluster.undelete(1, "ns/shop"), &["--from SNAPSHOT"]);
        }
        let report = cluster.undelete(0, "ns/shop --from backup.db");
        assert_eq!(keys_after(&report, "only the backup"), ["configmaps/shop/old"]);
        let mut after = cluster.values();
        // The newest value of the namespace is the marked one, without its mark.
        for values in [&mut before, &mut after] {
            values.remove("/registry/namespaces/shop").unwrap();
        }
        assert_eq!(after, before);
    }
}

// Proves K186.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_earlier_deletion_that_the_wal_cannot_prove_is_no_loss() {
    let mut cluster = Cluster::new();
    cluster.run_online(
        "ns shop
         cm shop revoked a
         cm shop kept a
         etcdctl snapshot save backup.db",
    );
    cluster.start_new_wal().run_online(
        r#"delete() { printf 'value("%s") != "x"\n\ndel %s\n\n\n' $1 $1 | etcdctl txn; }
        delete /never
        delete /registry/configmaps/shop/revoked
        delete /neither
        terminate shop
        del configmaps/shop/kept namespaces/shop
        compact"#,
    );
    let line = "rm -r d/member.old-*
        boltfs etcd log d cm/revoked | grep '~.*delete'
        boltfs etcd undelete d ns/shop --from backup.db || test $? = 1
        boltfs etcd get d cm/kept
        not boltfs etcd get d cm/revoked 2>error";
    let report = cluster.run_offline(line).stderr;
    assert!(!report.contains("shop/revoked"), "{report}");
}

// Proves K187.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_backup_names_the_keys_of_a_deleted_range() {
    let mut cluster = Cluster::new();
    cluster.run_online(
        "put /app/old 1
         put /app/new 1
         etcdctl snapshot save backup.db
         compact",
    );
    cluster.start_new_wal().run_online("put /app/new 2");
    cluster.run_offline("rm -r d/member.old-*");
    let before = cluster.values();
    // Until the compaction, the database has a tombstone for each key.
    cluster.run_online("etcdctl del --prefix /app/");
    let notes = cluster.undelete(0, "");
    assert!(!notes.contains("not listed"), "{notes}");
    cluster.run_online("compact");
    let notes = cluster.undelete(0, "");
    assert_contains_all(&notes, &["not listed"]);
    assert_eq!(keys_after(&notes, "range deletion may"), ["/app/"]);
    let entry = cluster.incidents("").remove(0);
    let report =
        cluster.run_offline_with_status(1, &format!("{} --dry-run", undo_command(&entry))).stderr;
    assert_contains_all(&report, &["cannot name"]);
    // The compaction has left no record that ties the backup to the database.
    assert_contains_all(&cluster.undelete(2, "--from backup.db"), &["add --force"]);
    let entry = cluster.incidents("--from backup.db --force").remove(0);
    cluster.run_undo_command(0, &entry);
    assert_eq!(cluster.values(), before);
}

// Proves K186.
#[test]
fn a_directory_that_does_not_come_back_whole_is_not_called_complete() {
    let mut cluster = Cluster::new();
    cluster.run_online(
        "lease=$(etcdctl lease grant 100000 | cut -d' ' -f2)
         etcdctl put /lock/a 1 --lease $lease
         etcdctl lease revoke $lease
         etcdctl snapshot save locks.db
         for key in a b c; do
             put /app/$key 1
         done
         etcdctl snapshot save backup.db
         etcdctl del /app/a
         etcdctl del /app/b
         etcdctl compact --physical $(etcdctl get /app/c -w json | jq .header.revision)
         etcdctl del /app/c
         etcdctl snapshot save late.db",
    );
    let report = cluster.run_offline_with_status(1, "boltfs etcd undelete locks.db /lock");
    assert_contains_all(&report.stderr, &["have ended", "/lock/a"]);
    let report = cluster.run_offline_with_status(1, "boltfs etcd undelete late.db /app --dry-run");
    assert_contains_all(&report.stderr, &["began before the oldest revision"]);
    let line = "boltfs etcd undelete late.db /app --from backup.db
        boltfs etcd get late.db /app/{a,b,c}";
    cluster.run_offline(line);
}

// Proves K187.
#[test]
fn the_member_that_a_restore_has_replaced_is_no_part_of_the_history() {
    let mut cluster = Cluster::new();
    cluster.run_online(
        "put /a 1
         put /b 1
         compact
         etcdctl snapshot save backup.db
         etcdctl del /a",
    );
    cluster.run_online("put /c 1; etcdctl del /c");
    assert_ne!(cluster.incidents(""), [""; 0]);
    cluster.run_offline("boltfs etcd restore backup.db d");
    assert_eq!(cluster.incidents(""), [""; 0]);
}

// Proves K187.
#[test]
fn the_printed_undo_still_works_after_a_commit_has_raised_the_revision() {
    let mut cluster = Cluster::new();
    cluster.run_online("put /a 1; put /b 2; put /c 3");
    let before = cluster.values();
    cluster.run_online(
        "for key in a b c; do
             etcdctl del /$key
             put /tick $key
         done",
    );
    let listed = cluster.run_offline("boltfs etcd undelete d").text();
    let commands = listed.lines().filter_map(|line| line.strip_prefix("  undo:"));
    let commands: Vec<_> = commands.collect();
    assert_eq!(commands.len(), 3, "{listed}");
    // As on one member of several, this commit raises the revision. etcd then compacts the rest.
    cluster.run_offline(&format!("{} --ignore-wal", commands[0]));
    cluster.run_online("compact");
    let from = cluster.run_offline(&format!("{} --dry-run --from d/member.old-*", commands[1]));
    for report in [from, cluster.run_offline(commands[1]), cluster.run_offline(commands[2])] {
        for words in ["began before", "only the backup"] {
            assert!(!report.stderr.contains(words), "{report}");
        }
    }
    assert_eq!(cluster.values(), before);
}

#[test]
fn a_backup_that_has_the_whole_deletion_leaves_no_doubt_about_its_start() {
    let mut cluster = Cluster::new();
    cluster.run_online(
        "put /a 1
         etcdctl del /a
         etcdctl snapshot save backup.db
         put /b 2
         compact
         etcdctl snapshot save late.db",
    );
    let line = "boltfs etcd undelete late.db --from backup.db --incident 3 --force
        boltfs etcd get late.db /a";
    assert_eq!(cluster.run_offline(line).text(), "1");
}
