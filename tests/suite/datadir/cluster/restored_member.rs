//! The member that a restored directory becomes, and the members that the report lists.

use super::Cluster;
use crate::common::Etcd;
use crate::common::process::free_url;
use crate::datadir::generations::ids;
use crate::datadir::{advised_command, key_names};
use crate::etcd::support::assert_contains;
use crate::etcd::support::grown::{
    grown_cluster, identity, member_id, only_member, peer_url, recorded_urls,
};

const ADD_STEP: &str = "member add NAME --peer-urls=URL";
const STOP_STEP: &str = "on each other member, stop etcd";

/// Returns true if `report` says in one way how to add members. If the restored state lists one
/// member, it names the runbook.
fn says_how_to_add_members(report: &str) -> bool {
    report.contains(ADD_STEP) != report.contains("Add the other members")
}

// Proves K722.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_first_rule_that_applies_chooses_the_member() {
    for (arguments, directory, expected) in [
        // The writer of the source's WAL, or of `--wal`.
        ("m2 new", "new", 2),
        ("fresh.db new --wal m2", "new", 2),
        // The writer of the replaced WAL, whatever the source.
        ("m2 m1", "m1", 1),
        ("fresh.db m1 --wal m2", "m1", 1),
        ("m1 m1; boltfs etcd restore m2 m1", "m1", 1),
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
fn the_only_member_of_another_cluster_keeps_its_address_unless_that_is_the_default() {
    let case = grown_cluster("3-whole");
    let url = free_url();
    for (advertised, loss, expected) in [
        (&*url, "true", ("own".to_owned(), url.clone())),
        (&*url, "rm -r d/member/wal", ("own".to_owned(), url.clone())),
        ("http://localhost:2380", "true", identity(0)),
    ] {
        case.sh_ok("rm -rf d");
        let flags = [
            &*format!("--initial-advertise-peer-urls={advertised}"),
            &*format!("--initial-cluster=own={advertised}"),
        ];
        Etcd::start_existing_with(&case.join("d"), "own", &url, &flags).stop();
        case.sh_ok(&format!("{loss}; boltfs etcd restore fresh.db d --force"));
        assert_eq!(only_member(&case, "d"), expected, "{advertised}, {loss}");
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
        assert_contains(&report, STOP_STEP);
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
    let mut peers = cluster.peers.clone();
    peers.sort_unstable();
    assert_eq!(recorded_urls(&report), peers, "{report}");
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
        assert_contains(&report, STOP_STEP);
        let etcd = cluster.start(1);
        assert_contains(&etcd.ask(&["member", "list"]), &format!(", m1, {}, ", cluster.peers[1]));
        assert_contains(&etcd.ask(&["get", "/k"]), "saved");
    }

    let other = grown_cluster("2-voter");
    let report = other.sh_ok(&format!("boltfs etcd restore '{}' m1", backup.display())).stderr;
    assert_contains(&report, "another cluster");
    assert_eq!(only_member(&other, "m1"), identity(1));
}

// Proves K722.
#[test]
#[ignore = "slow: scripts/test --all"]
fn after_any_two_backups_a_member_keeps_its_identity_and_lists_only_its_cluster() {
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
        for (first, second) in BACKUPS.into_iter().flat_map(|it| BACKUPS.map(|next| (it, next))) {
            case.sh_ok(&format!("rm -rf d; cp -a --sparse=always m{number} d"));
            for (round, backup) in [first, second].into_iter().enumerate() {
                let report = case.sh_ok(&format!("boltfs etcd restore {backup}.db d")).stderr;
                let context = format!("m{number}, {first}, {second}: {report}");
                assert_eq!(only_member(&case, "d"), identity(number), "{context}");
                assert!(report.contains(STOP_STEP), "{context}");
                assert!(says_how_to_add_members(&report), "{context}");
                // After the first restore, only the backup lists other members.
                let mut expected = Vec::from([0, 1, 2].map(peer_url));
                if round > 0 && backup == "replaced" {
                    expected.push("http://gone:1".to_owned());
                } else if round > 0 && backup != "fresh" {
                    expected.clear();
                }
                assert_eq!(recorded_urls(&report), expected, "{context}");
            }
        }
    }
}

// Proves K722.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_renamed_member_still_lists_its_former_cluster() {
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
            let members: Vec<_> = (0..size).map(peer_url).collect();
            assert_eq!(recorded_urls(&output.stderr), members, "{context}");
            assert!(says_how_to_add_members(&output.stderr), "{context}");
        }
    }
}

// Proves K1001.
#[test]
fn no_way_to_a_new_cluster_names_a_member_to_add() {
    let case = grown_cluster("3-whole");
    for command in [
        "etcd restore fresh.db d",
        "etcd restore fresh.db new --name new --peer-url http://new:1",
        "etcd restore d new",
        "etcd restore fresh.db new --wal d",
        "repair d --force-new-cluster",
        "put d cluster/x /dev/null",
    ] {
        let script = format!("rm -rf d new; cp -a --sparse=always m1 d; boltfs {command} 2>&1");
        let report = case.sh(&script).text();
        let steps: Vec<_> = report.lines().filter(|line| line.contains("member add")).collect();
        let [step] = steps[..] else { panic!("{command}: {report}") };
        assert!(step.contains(". only if ") && step.ends_with(ADD_STEP), "{command}: {report}");
        assert_eq!(recorded_urls(&report), [0, 1, 2].map(peer_url), "{command}: {report}");
    }
}

#[test]
fn the_backup_of_another_cluster_causes_no_step_but_the_replaced_peers_do() {
    let case = grown_cluster("3-whole");
    let foreign = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/cluster.db");
    case.sh_ok(&format!("cp '{foreign}' foreign.db; boltfs etcd restore foreign.db foreign"));
    for source in ["foreign.db", "foreign", "foreign.db --initial-cluster a=http://a:1"] {
        let script =
            format!("rm -rf d; cp -a --sparse=always m1 d; boltfs etcd restore {source} d");
        let report = case.sh_ok(&script).stderr;
        assert_contains(&report, STOP_STEP);
        assert_eq!(recorded_urls(&report), [0, 1, 2].map(peer_url), "{source}: {report}");
    }

    // The directory has had peers, and has since run as a cluster of one.
    let url = free_url();
    case.sh_ok(&format!("boltfs etcd restore m1 m1 --peer-url {url}"));
    Etcd::start_existing(&case.join("m1"), "m1", &url).stop();
    let report = case.sh_ok("boltfs etcd restore foreign.db m1").stderr;
    assert!(!report.contains(STOP_STEP) && !report.contains("member add"), "{report}");
    assert!(recorded_urls(&report).is_empty() && !report.contains("other member"), "{report}");
}

// Proves K1732.
#[test]
fn an_undo_asks_for_the_data_of_the_other_members_only_if_there_are_some() {
    let case = grown_cluster("3-whole");
    let restore_and_undo = |directory: &str| {
        let lines = format!(
            "boltfs etcd restore fresh.db {directory} 2>/dev/null
             boltfs undo {directory} {directory}/member.old-*"
        );
        case.sh_ok(&lines).stderr
    };
    assert_contains(&restore_and_undo("m1"), "each other member");
    case.sh_ok("boltfs etcd restore fresh.db alone");
    let report = restore_and_undo("alone");
    assert!(!report.contains("other member"), "{report}");
}

// Proves K1732.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_old_cluster_runs_again_after_an_undo_and_its_steps() {
    let cluster = Cluster::new(&[]);
    let members = cluster.grow(cluster.start(0));
    let backup = cluster.case.join("backup.db");
    members[0].ask(&["snapshot", "save", backup.to_str().unwrap()]);
    members[0].ask(&["put", "/after-backup", "1"]);
    let old_cluster = ids(&members[0]).cluster;
    members.into_iter().for_each(Etcd::stop);

    let report = cluster.sh("boltfs etcd restore backup.db m0");
    assert_contains(&report, STOP_STEP);
    cluster.sh("mv m1 m1.away; mv m2 m2.away");
    let way_back = advised_command(&report, "to go back, stop etcd and run: ");
    assert_contains(&cluster.sh(way_back), "put back the old data of each other member");
    cluster.sh("mv m1.away m1; mv m2.away m2");

    for member in &[0, 1, 2].map(|n| cluster.launch(n)) {
        member.wait_until_healthy();
        assert_eq!(ids(member).cluster, old_cluster, "{}", member.name());
        assert_eq!(key_names(member), ["/after-backup"], "{}", member.name());
    }
}

// Proves K1002.
#[test]
fn a_restore_warns_only_if_it_has_assumed_the_member() {
    let case = grown_cluster("3-whole");
    let [second, third] = [1, 2].map(|number| member_id(&case, number));
    case.sh_ok(&format!(
        "cp fresh.db single.db; boltfs rm --force single.db members/{second} members/{third}"
    ));
    for (arguments, is_assumed) in [
        ("fresh.db new", true),
        ("fresh.db new --dry-run", true),
        ("single.db new", false),
        ("fresh.db m1", false),
        ("m2 new", false),
        ("fresh.db new --name m0", false),
        ("fresh.db new --peer-url http://a:1", false),
        ("fresh.db new --initial-cluster a=http://a:1", false),
    ] {
        let report = case.sh_ok(&format!("rm -rf new; boltfs etcd restore {arguments}")).stderr;
        let warning = report.lines().find(|line| line.contains("is assumed to be m0 "));
        assert_eq!(warning.is_some(), is_assumed, "{arguments}: {report}");
        assert!(warning.is_none_or(|it| it.contains("--name NAME --peer-url URL")), "{report}");
    }
    let options = format!("--name m1 --peer-url {}", peer_url(1));
    case.sh_ok(&format!(
        "boltfs etcd restore fresh.db d; boltfs etcd restore fresh.db d {options}"
    ));
    assert_eq!(only_member(&case, "d"), identity(1));
}

#[test]
fn a_clone_is_warned_against_stopping_the_cluster_of_its_source() {
    let case = grown_cluster("3-whole");
    for (arguments, may_be_clone) in [
        ("fresh.db new --name staging --peer-url http://staging:1", true),
        ("fresh.db new", false),
        (&format!("fresh.db new --name m1 --peer-url {}", peer_url(1)), false),
        ("fresh.db m1 --name renamed --peer-url http://renamed:1", false),
    ] {
        let report = case.sh_ok(&format!("rm -rf new; boltfs etcd restore {arguments}")).stderr;
        let (before_stop, _) = report.split_once(STOP_STEP).expect(&report);
        assert_eq!(before_stop.contains("cloning"), may_be_clone, "{arguments}: {report}");
    }
}

// Proves K1001.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_printed_way_back_ends_the_outage_after_a_wrong_member_add() {
    for has_wal_dir in [false, true] {
        let case = grown_cluster("2-voter");
        let url = free_url();
        let wal_dir = format!("--wal-dir={}", case.join("wal").display());
        let mut restore = format!("boltfs etcd restore m0 m0 --peer-url {url}");
        let mut flags = Vec::new();
        if has_wal_dir {
            case.sh_ok("mv m0/member/wal wal");
            restore += " --wal-dir wal";
            flags.push(&*wal_dir);
        }
        let report = case.sh_ok(&restore).stderr;
        let start = || Etcd::start_existing_with(&case.join("m0"), "m0", &url, &flags);
        let etcd = start();
        let keys = etcd.everything();
        etcd.add_member("deleted", &free_url(), &[]);
        etcd.stop();

        if has_wal_dir {
            // The refusal is about the other member, but its later hints would give up the WAL.
            let refusal = case.sh_ok("not boltfs repair m0").stderr;
            let first_hint = refusal.lines().find(|line| line.starts_with("hint:"));
            assert_contains(first_hint.expect(&refusal), "if etcd runs with --wal-dir");
        }
        let detail = report.lines().find(|line| line.contains("if that member cannot start"));
        let way_back = detail.and_then(|detail| detail.split('`').nth(1)).expect(&report);
        case.sh_ok(&way_back.replace(" DIR", " m0"));
        let etcd = start();
        assert!(etcd.everything() == keys);
        etcd.ask(&["put", "/after", "1"]);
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
        assert_contains(&cluster.sh(&restore), ADD_STEP);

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
fn a_renamed_member_with_new_peers_lists_those_and_not_the_members_of_the_backup() {
    let case = grown_cluster("3-whole");
    let members = "new=http://new:1,peer=http://peer:1";
    let options = format!("--name new --initial-cluster {members} --bump-revision 1000");
    case.sh_ok(&format!("boltfs etcd restore fresh.db m0 {options}"));
    let report = case.sh_ok("boltfs etcd restore fresh.db m0").stderr;
    assert_eq!(recorded_urls(&report), ["http://new:1", "http://peer:1"], "{report}");
}
