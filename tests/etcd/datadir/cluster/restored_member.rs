//! The member that a restored directory becomes.

use super::Cluster;
use crate::common::Etcd;
use crate::common::process::free_url;
use crate::etcd::support::assert_contains;
use crate::etcd::support::grown::{grown_cluster, identity, member_id, only_member, peer_url};

// Proves K722.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_first_rule_that_applies_chooses_the_member() {
    for (arguments, directory, expected) in [
        // The writer of the source's WAL, or of `--wal`.
        ("m2 m1", "m1", 2),
        ("m2 new", "new", 2),
        ("fresh.db new --wal m2", "new", 2),
        // The writer of the replaced WAL.
        ("fresh.db m1", "m1", 1),
        ("fresh.db m2 --name m2", "m2", 2),
        // A restore has given the directory new IDs, and has kept the peer URL.
        ("m1 m1; boltfs etcd restore fresh.db m1", "m1", 1),
        // The member that the user names, or the only one with a name.
        ("fresh.db m1 --name m0", "m1", 0),
        ("m2 m2 --name m1", "m2", 1),
        ("fresh.db new", "new", 0),
        ("m1 new --name a --peer-url http://a:1; boltfs etcd restore fresh.db new", "new", 0),
    ] {
        let case = grown_cluster("3-whole");
        // With --wal, the status is 1, because the other members may have later writes.
        let output = case.sh(&format!("boltfs etcd restore {arguments}"));
        assert_eq!(output.code(), Some(i32::from(arguments.contains("--wal"))), "{output}");
        assert_eq!(only_member(&case, directory), identity(expected), "{arguments}: {output}");
    }
}

// Proves K722.
#[test]
fn a_member_whose_name_is_lost_needs_both_options_and_force_does_not_help() {
    let case = grown_cluster("3-purged");
    // The WAL has been purged, so only the `.snap` files and the restart have the name.
    case.sh_ok("rm m1/member/snap/*.snap; LC_ALL=C sed -i 's/\"name\":\"m1\"/\"name\":\"xx\"/' m1/member/wal/*");
    let url = format!("--peer-url {}", peer_url(1));
    for (options, missing) in
        [("", "--name NAME"), ("--name m1", "--peer-url URL"), (&url, "--name NAME")]
    {
        let refusal = case.sh(&format!("boltfs etcd restore fresh.db m1 --force {options}"));
        assert_contains(&refusal.expect_failure().stderr, missing);
    }
    case.sh_ok(&format!("boltfs etcd restore fresh.db m1 --name m1 {url}"));
    assert_eq!(only_member(&case, "m1"), identity(1));
}

// Proves K722.
#[test]
fn a_backup_from_before_the_growth_gets_the_steps_for_the_later_members() {
    let case = grown_cluster("3-whole");
    let [second, third] = [1, 2].map(|number| member_id(&case, number));
    case.sh_ok(&format!("boltfs rm --force fresh.db members/{second} members/{third}"));
    for number in [0, 1] {
        let report = case.sh_ok(&format!("boltfs etcd restore fresh.db m{number}")).stderr;
        assert_contains(&report, "on each other member, stop etcd");
        assert_contains(&report, "m2");
        assert_eq!(only_member(&case, &format!("m{number}")), identity(number));
    }
    let refusal = case.sh("rm -r m2/member/wal; boltfs etcd restore fresh.db m2 --force");
    assert_contains(&refusal.expect_failure().stderr, "--name NAME");
}

// Proves K722.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_joined_member_starts_as_itself_with_the_peer_url_that_it_got_after_the_backup() {
    let mut cluster = Cluster::new(&[]);
    let members = cluster.grow(cluster.start(0));
    let backup = cluster.case.join("backup.db");
    members[0].ask(&["put", "/k", "saved"]);
    members[0].ask(&["snapshot", "save", backup.to_str().unwrap()]);
    let list = members[1].ask(&["member", "list"]);
    let own = list.lines().find(|line| line.contains(&cluster.peers[1])).unwrap();
    cluster.peers[1] = free_url();
    let id = own.split(',').next().unwrap();
    members[1].ask(&["member", "update", id, "--peer-urls", &cluster.peers[1]]);
    // Until the next write, the files of etcd 3.4 may not show that the update is committed.
    members[1].ask(&["put", "/k", "later"]);
    // A snapshot commits the database.
    members[1].ask(&["snapshot", "save", cluster.case.join("later.db").to_str().unwrap()]);
    drop(members);

    let report = cluster.sh("boltfs etcd restore backup.db m1");
    assert!(!report.contains("member add m1"), "{report}");
    let etcd = cluster.start(1);
    assert_contains(&etcd.ask(&["member", "list"]), &format!(", m1, {}, ", cluster.peers[1]));
    assert_contains(&etcd.ask(&["get", "/k"]), "saved");
}

// Proves K722.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_cluster_that_has_replaced_every_member_of_the_backup_is_not_foreign() {
    let cluster = Cluster::new(&[]);
    let backup = cluster.case.join("backup.db");
    let first = cluster.start(0);
    first.ask(&["put", "/k", "saved"]);
    first.ask(&["snapshot", "save", backup.to_str().unwrap()]);
    first.stop();
    // The restore gives `m0` a new ID.
    cluster.sh("boltfs etcd restore backup.db m0");
    let members = cluster.grow(cluster.start(0));
    members[1].ask(&["put", "/k", "later"]);
    // A snapshot commits the database.
    members[1].ask(&["snapshot", "save", cluster.case.join("later.db").to_str().unwrap()]);
    drop(members);
    cluster.sh("mv m1 killed");

    for options in [String::new(), format!("--name m1 --peer-url {}", cluster.peers[1])] {
        cluster.sh("rm -rf m1; cp -a --sparse=always killed m1");
        let report = cluster.sh(&format!("boltfs etcd restore backup.db m1 {options}"));
        assert_contains(&report, "on each other member, stop etcd");
        let etcd = cluster.start(1);
        assert_contains(&etcd.ask(&["member", "list"]), &format!(", m1, {}, ", cluster.peers[1]));
        assert_contains(&etcd.ask(&["get", "/k"]), "saved");
    }

    let other = grown_cluster("2-voter");
    let report = other.sh_ok(&format!("boltfs etcd restore '{}' m1", backup.display())).stderr;
    assert_contains(&report, "another cluster");
    assert_eq!(only_member(&other, "m1"), identity(1));
}

/// Returns the peer URL in the `member add` of `report`, unless that has only a placeholder.
fn added_peer_url(report: &str) -> Option<&str> {
    let step = report.lines().find(|line| line.contains("member add"))?;
    let (_, url) = step.split_once("--peer-urls=")?;
    url.split_whitespace().next().filter(|&url| url != "URL")
}

// Proves K722.
#[test]
#[ignore = "slow: scripts/test --all"]
fn after_any_two_backups_a_member_keeps_its_identity_and_adds_only_its_peers() {
    const BACKUPS: [&str; 5] = ["fresh", "early", "replaced", "foreign-one", "foreign-two"];
    let case = grown_cluster("3-whole");
    let [second, third] = [1, 2].map(|number| member_id(&case, number));
    let source = env!("CARGO_MANIFEST_DIR");
    case.sh_ok(&format!(
        r#"cp '{source}/examples/cluster.db' foreign-one.db
           cp '{source}/tests/fixtures/etcd-sample.db' foreign-two.db
           cp fresh.db early.db; boltfs rm --force early.db members/{second} members/{third}
           cp fresh.db replaced.db
           printf '{{"id":1,"peerURLs":["http://gone:1"],"name":"gone"}}' |
               boltfs put --force replaced.db members/1"#
    ));
    for number in [0, 1] {
        let peers: Vec<_> = (0..3).filter(|&other| other != number).map(peer_url).collect();
        for (first, second) in BACKUPS.into_iter().flat_map(|it| BACKUPS.map(|next| (it, next))) {
            case.sh_ok(&format!("rm -rf d; cp -a --sparse=always m{number} d"));
            for (round, backup) in [first, second].into_iter().enumerate() {
                let report = case.sh_ok(&format!("boltfs etcd restore {backup}.db d")).stderr;
                let context = format!("m{number}, {first}, {second}: {report}");
                assert_eq!(only_member(&case, "d"), identity(number), "{context}");
                assert!(report.contains("on each other member, stop etcd"), "{context}");
                // After the first restore, only the backup lists other members.
                match added_peer_url(&report) {
                    Some("http://gone:1") => assert!(round > 0, "{context}"),
                    Some(url) => assert!(peers.iter().any(|peer| peer == url), "{context}"),
                    None => assert!(round > 0, "{context}"),
                }
            }
        }
    }
}

// Proves K722.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_renamed_member_does_not_add_its_former_self() {
    // `rename` restores into `d`, with a new name and a new peer URL.
    const FUNCTIONS: &str = r#"
        restore() { boltfs etcd restore "$1" d "${@:2}" 2>report; }
        rename() { restore "$@" --name new --peer-url http://new:1; }"#;
    const SCRIPTS: [&str; 9] = [
        "rename fresh.db",
        "rename foreign.db",
        "rename d",
        "restore foreign-one.db --name control-plane-1",
        "restore fresh.db && rename fresh.db",
        "rename fresh.db && rename fresh.db",
        "rename fresh.db && restore fresh.db",
        "rename fresh.db && restore fresh.db --name newer --peer-url http://newer:1",
        // With --wal, the status is 1 if the other members may have later writes.
        "rename fresh.db && { rename fresh.db --wal d/member.old-* || test $? = 1; }",
    ];
    let foreign = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/cluster.db");
    for (history, size) in [("2-voter", 2), ("3-whole", 3)] {
        let case = grown_cluster(history);
        case.sh_ok(&format!(
            "cp '{foreign}' foreign.db; cp foreign.db foreign-one.db
             boltfs rm --force foreign-one.db members/dd212e7b59732e04"
        ));
        for (number, script) in (0..size).flat_map(|it| SCRIPTS.map(|script| (it, script))) {
            let output = case.sh(&format!(
                "{FUNCTIONS}
                 rm -rf d; cp -a --sparse=always m{number} d
                 trap 'cat report >&2' EXIT
                 {script}"
            ));
            let context = format!("{history}, m{number}, {script}: {output}");
            assert_eq!(output.code(), Some(0), "{context}");
            let report = output.stderr;
            let peers = || (0..size).filter(|&other| other != number);
            // After the first restore, only the backup lists other members. It may lack names.
            let may_lack_names = script.contains("&&");
            match added_peer_url(&report) {
                Some(url) => assert!(peers().any(|peer| peer_url(peer) == url), "{context}"),
                None => assert!(may_lack_names, "{context}"),
            }
            let lacking = report.lines().find_map(|line| line.split_once("cluster lacks "));
            let lacking: Vec<_> = lacking.expect(&context).1.split(", ").collect();
            assert_eq!(lacking.len(), peers().count(), "{context}");
            for (name, url) in peers().map(identity) {
                let is_peer = |it: &&str| *it == name || (may_lack_names && it.contains(&url));
                assert!(lacking.iter().any(is_peer), "{context}");
            }
        }
    }
}

// Proves K722.
#[test]
fn a_member_in_a_new_directory_does_not_add_the_member_that_it_replaces() {
    const WARNING: &str = "do not add that one";
    let case = grown_cluster("3-whole");
    for (source, number) in [("fresh.db", 0), ("m0", 0), ("m1", 1), ("fresh.db --wal m1", 1)] {
        let restore = |options: &str| {
            let output = case.sh(&format!("rm -rf d; boltfs etcd restore {source} d {options}"));
            // With --wal, the status is 1, because the other members may have later writes.
            assert_eq!(output.code(), Some(i32::from(source.contains("--wal"))), "{output}");
            output.stderr
        };
        let report = restore("--name new --peer-url http://new:1");
        assert_contains(&report, "member add NAME --peer-urls=URL");
        assert_contains(&report, WARNING);

        // The old peer URL shows which member is replaced.
        let report = restore(&format!("--name new --peer-url {}", peer_url(number)));
        let mut peers = (0..3).filter(|&other| other != number).map(peer_url);
        match added_peer_url(&report) {
            Some(url) => assert!(peers.any(|peer| peer == url), "{report}"),
            // Without a WAL, only the first member has a name.
            None => assert_eq!(source, "fresh.db", "{report}"),
        }
        assert!(!report.contains(WARNING), "{report}");
    }
}

// Proves K722.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_steps_of_a_renamed_member_lead_to_a_cluster_of_three() {
    for directory in ["m0", "new"] {
        let mut cluster = Cluster::new(&[]);
        let members = cluster.grow(cluster.start(0));
        members[0].ask(&["put", "/k", "saved"]);
        members[0].ask(&["snapshot", "save", cluster.case.join("backup.db").to_str().unwrap()]);
        drop(members);

        cluster.peers[0] = free_url();
        let url = &cluster.peers[0];
        let restore =
            format!("boltfs etcd restore backup.db {directory} --name new --peer-url {url}");
        let report = cluster.sh(&restore);
        assert_eq!(added_peer_url(&report).is_some(), directory == "m0", "{report}");
        // For the placeholder, the operator chooses a machine that exists.
        let first_url = added_peer_url(&report).unwrap_or(&cluster.peers[1]);
        let first = (1..3).find(|&number| cluster.peers[number] == first_url).expect(&report);
        // `Cluster::launch` expects the members to join in the order of their numbers.
        cluster.peers.swap(1, first);

        cluster.sh("mv m1 m1.old; mv m2 m2.old");
        let flags = ["--strict-reconfig-check=false"];
        let renamed = Etcd::launch(&cluster.case.join(directory), "new", &cluster.peers[0], &flags);
        renamed.wait_until_healthy();
        for member in &cluster.grow(renamed) {
            assert_eq!(member.ask(&["member", "list"]).matches(", started, ").count(), 3);
            assert_contains(&member.ask(&["get", "/k"]), "saved");
        }
    }
}

// Proves K722.
#[test]
fn a_renamed_member_with_new_peers_adds_those_and_not_the_members_of_the_backup() {
    let case = grown_cluster("3-whole");
    let members = "new=http://new:1,peer=http://peer:1";
    case.sh_ok(&format!("boltfs etcd restore fresh.db m0 --name new --initial-cluster {members}"));
    let report = case.sh_ok("boltfs etcd restore fresh.db m0").stderr;
    assert_eq!(added_peer_url(&report), Some("http://peer:1"), "{report}");
    assert_contains(&report, "cluster lacks peer\n");
}
