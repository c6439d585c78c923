//! Members of multi-member clusters: healthy ones, damaged ones, and lost quorum.

use std::thread;

use super::damage::{MemberFiles, remove};
use super::sides::side_rows;
use super::{
    WAIT_LIMIT, assert_exact, assert_healthy, boltfs, exits, exits_unchanged, fill, put, read,
    read_keys, save,
};
use crate::common::Etcd;
use crate::common::process::{free_port, free_url, wait_until};
use crate::datadir::cluster::{Cluster, run_under_load};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::gateway::Gateway;

const MEMBERS: [&str; 3] = ["m0", "m1", "m2"];

fn assert_all_healthy(cluster: &Cluster) {
    for member in MEMBERS {
        assert_healthy(&cluster.case, member);
    }
}

// Proves K41.
#[test]
#[ignore = "slow: scripts/test --all"]
fn killed_members_and_members_with_a_leader_snapshot_are_healthy() {
    let cluster = Cluster::new(&["--snapshot-count=500"]);
    let members = cluster.grow(cluster.start(0));
    fill(&Gateway::new(&members[2]), 0..10);
    run_under_load(&Gateway::new(&members[0]), 200, || drop(members));
    assert_all_healthy(&cluster);
    cluster.sh("cp --sparse=always m2/member/snap/db old.db");

    let [first, second] = [0, 1].map(|n| cluster.launch(n));
    first.wait_until_healthy();
    // A leader keeps 5,000 entries for followers; after that it sends its database.
    run_under_load(&Gateway::new(&first), 5700, || {});
    let third = cluster.start(2);
    assert_contains(&third.log(), "restored snapshot");
    third.kill();
    assert_healthy(&cluster.case, "m2");
    let third = cluster.start(2);
    fill(&Gateway::new(&third), 0..10);
    third.kill();
    cluster.sh("cp -a --sparse=always m2 damaged; cp old.db damaged/member/snap/db");
    let third = cluster.start(2);
    put(&Gateway::new(&first), "/last", "x");
    thread::scope(|scope| {
        for member in [first, second, third] {
            scope.spawn(|| member.stop());
        }
    });
    assert_all_healthy(&cluster);

    // Of an older database, only a guess can be recovered. It does not refute the sound members.
    let flags = "--force-new-cluster --dry-run";
    exits(&cluster.case, 0, &format!("repair m0 --from m1 --from damaged {flags}"));

    // This WAL starts at the cluster's first entry, but lacks the entries of the snapshot.
    remove(&MemberFiles(cluster.case.join("m2")).db());
    exits_unchanged(&cluster.case, "m2", 1, "repair m2 --force-new-cluster");
}

/// Kills three members after `last_write`, and starts `m0` with `--force-new-cluster`. etcd syncs
/// the commit of a write only with the next entry, so it cuts `last_write` from the WAL, unless an
/// election came in between. The database keeps the write.
fn force_new_cluster_after(cluster: &Cluster, last_write: &[&str]) -> Etcd {
    let members = cluster.grow(cluster.start(0));
    fill(&Gateway::new(&members[0]), 0..20);
    save(&members[0], "older.db");
    members[0].ask(&["put", "/key", "old"]);
    members[0].ask(last_write);
    // A snapshot commits the database.
    save(&members[0], "last.db");
    drop(members);
    let flags = ["--force-new-cluster", "--strict-reconfig-check=false"];
    Etcd::start_existing_with(&cluster.case.join("m0"), "m0", &cluster.peers[0], &flags)
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn later_members_do_not_outvote_the_member_of_etcds_forced_new_cluster() {
    let mut cluster = Cluster::new(&[]);
    let first = force_new_cluster_after(&cluster, &["put", "/only", "here"]);
    cluster.sh("rm -r m1 m2");
    // A member ID is a hash of the peer URL and the time in seconds, and a removed ID is refused.
    cluster.peers[1..].fill_with(free_url);
    let members = cluster.grow(first);
    for member in &members {
        fill(&Gateway::new(member), 20..23);
        save(member, "committed.db");
    }
    let have_diverged = !members[1].ctl(&["get", "/only"]).expect_success().text().contains("here");
    drop(members);
    let report = exits(&cluster.case, i32::from(have_diverged), "check m0 m1 m2");
    if have_diverged {
        let side = side_rows(&report).into_iter().find(|side| side.names == "m0").expect(&report);
        cluster.sh(&format!("not {}", side.command));
        assert_contains(&cluster.start(0).ctl(&["get", "/only"]).text(), "here");
    }
}

// Proves K43.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_zeroed_page_after_etcds_forced_new_cluster_loses_nothing_unreported() {
    for (last_write, query, warning) in [
        (["put", "/only", "bob"], ["get", "/only"], "--from"),
        (["user", "add", "bob:secret"], ["user", "list"], "--force-new-cluster has cut"),
    ] {
        let cluster = Cluster::new(&[]);
        let etcd = force_new_cluster_after(&cluster, &last_write);
        fill(&Gateway::new(&etcd), 20..60);
        let revision = put(&Gateway::new(&etcd), "/last", "x");
        etcd.ask(&["compact", "--physical", &revision.to_string()]);
        etcd.stop();
        let on_lost_page = if last_write[0] == "put" { "/only" } else { "value040" };
        MemberFiles(cluster.case.join("m0")).zero_pages_with(on_lost_page);
        let repair = boltfs(&cluster.case, "repair m0");
        let is_kept = cluster.start(0).ctl(&query).text().contains("bob");
        let is_reported = !repair.is_success() && repair.to_string().contains(warning);
        assert!(is_kept || is_reported, "{repair}");
    }
}

// Proves K404.
#[test]
#[ignore = "slow: scripts/test --all"]
fn members_join_a_repaired_forced_cluster_without_diverging() {
    for runs in [1, 2] {
        let mut cluster = Cluster::new(&[]);
        let etcd = force_new_cluster_after(&cluster, &["put", "/only", "here"]);
        fill(&Gateway::new(&etcd), 20..23);
        let (truth, seen) = read(&Gateway::new(&etcd));
        etcd.stop();
        for _ in 0..runs {
            assert_contains(
                &exits(&cluster.case, 0, "repair m0 --force-new-cluster"),
                "member add",
            );
        }
        cluster.sh("rm -r m1 m2");
        cluster.peers[1..].fill_with(free_url);
        for member in &cluster.grow(cluster.start(0)) {
            let (keys, revision) = read(&Gateway::new(member));
            assert_exact(&truth, &keys);
            assert_eq!(revision, seen);
        }
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_writes_after_etcds_forced_new_cluster_survive_the_page_of_the_cut_write() {
    let cluster = Cluster::new(&[]);
    let etcd = force_new_cluster_after(&cluster, &["put", "/only", "here"]);
    fill(&Gateway::new(&etcd), 20..60);
    let truth = read_keys(&Gateway::new(&etcd));
    etcd.stop();
    MemberFiles(cluster.case.join("m0")).zero_pages_with("/only");
    let repair = boltfs(&cluster.case, "repair m0");
    println!("{repair}");
    assert_exact(&truth, &read_keys(&Gateway::new(&cluster.start(0))));
}

// Proves K41, K43.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_write_that_etcds_forced_new_cluster_cuts_from_the_wal_is_kept_or_reported() {
    for last_write in [&["put", "/key", "new"][..], &["del", "/key"]] {
        let cluster = Cluster::new(&[]);
        let case = &cluster.case;
        let etcd = force_new_cluster_after(&cluster, last_write);
        fill(&Gateway::new(&etcd), 20..23);
        save(&etcd, "newer.db");
        fill(&Gateway::new(&etcd), 23..26);
        let (truth, seen) = read(&Gateway::new(&etcd));
        etcd.stop();
        // etcd 3.5 also skips a removal in bucket `members`, which is a warning.
        exits(case, 0, "check m0");
        cluster.sh("mv m0 forced");

        let zero_metas =
            "dd if=/dev/zero of=m0/member/snap/db bs=$(getconf PAGESIZE) count=2 conv=notrunc";
        let lose_database = "rm m0/member/snap/db";
        for (damage, inputs, has_the_write) in [
            (zero_metas, "--from older.db", true),
            (lose_database, "--from newer.db", true),
            (lose_database, "--from older.db", false),
            (lose_database, "", false),
        ] {
            cluster.sh(&format!("rm -rf m0; cp -a --sparse=always forced m0; {damage}"));
            let repair = boltfs(case, &format!("repair m0 {inputs}"));
            let (keys, revision) = read(&Gateway::new(&cluster.start(0)));
            if repair.is_success() {
                assert_exact(&truth, &keys);
            } else {
                assert!(!has_the_write && revision > seen, "{repair}");
                assert_contains(&repair.to_string(), "--force-new-cluster has cut");
            }
        }
    }
}

// Proves K243.
#[test]
fn a_learner_does_not_count_for_quorum() {
    let cluster = Cluster::new(&[]);
    let first = cluster.start(0);
    first.add_member("m1", &cluster.peers[1], &["--learner"]);
    fill(&Gateway::new(&first), 0..10);
    first.stop();
    assert_healthy(&cluster.case, "m0");

    let first = cluster.start(0);
    let learner = cluster.launch(1);
    wait_until("the learner has the keys", WAIT_LIMIT, || {
        let get = learner.ctl(&["get", "/app/k009", "--consistency=s"]);
        get.text().contains("value009")
    });
    drop((learner, first));
    assert_healthy(&cluster.case, "m0");
    assert_healthy(&cluster.case, "m1");

    // The only voting member is the other one, and may be ahead.
    MemberFiles(cluster.case.join("m1")).zero_meta_pages();
    let report = exits_unchanged(&cluster.case, "m1", 1, "repair m1");
    assert_contains(&report, "--force-new-cluster");
    exits(&cluster.case, 1, "repair m1 --force-new-cluster");
    put(&Gateway::new(&cluster.start(1)), "/written", "x");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_forced_start_without_later_writes_does_not_hide_the_other_members() {
    let cluster = Cluster::new(&[]);
    let first = cluster.start(0);
    first.add_member("m1", &cluster.peers[1], &[]);
    let second = cluster.start(1);
    fill(&Gateway::new(&first), 0..3);
    drop((first, second));
    let flags = ["--force-new-cluster"];
    Etcd::start_existing_with(&cluster.case.join("m0"), "m0", &cluster.peers[0], &flags).stop();

    for task in ["repair d --force-new-cluster", "etcd restore d d", "rm d /app/k000"] {
        let fresh = "rm -rf d; cp -a --sparse=always m0 d";
        let report = cluster.sh(&format!("{fresh}; boltfs {task} || test $? = 1"));
        assert_contains(&report, "1 other member may have later writes");
        assert_contains(&report, "member add");
        assert_contains(&report, &format!("m1 ({})", cluster.peers[1]));
    }
}

// Proves K239, K243.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_member_of_several_is_repaired_only_as_a_new_cluster() {
    let cluster = Cluster::new(&["--snapshot-count=20"]);
    let members = cluster.grow(cluster.start(0));
    fill(&Gateway::new(&members[0]), 0..50);
    let (truth, seen) = read(&Gateway::new(&members[0]));
    drop(members);
    let case = &cluster.case;
    let m0 = MemberFiles(case.join("m0"));
    m0.zero_meta_pages();
    assert_contains(&exits(case, 1, "check m0"), "member remove");
    for arguments in ["repair m0", "repair m0 --force"] {
        let report = exits_unchanged(case, "m0", 1, arguments);
        assert_contains(&report, "member remove");
        assert_contains(&report, "--force-new-cluster");
    }
    // Without a WAL, the database still has the members.
    remove(&MemberFiles(case.join("m1")).wal());
    let report = exits_unchanged(case, "m1", 1, "repair m1");
    assert_contains(&report, "--force-new-cluster");

    // The other members may be ahead, so the result is never proved.
    let flags = "--force-new-cluster";
    for (n, member) in [(0, "m0"), (2, "m2")] {
        exits(case, 1, &format!("repair {member} {flags}"));
        assert_healthy(case, member);
        let etcd = cluster.start(n);
        let (keys, revision) = read(&Gateway::new(&etcd));
        // Only the member that answered the client is sure to have every write.
        if n == 0 {
            assert_exact(&truth, &keys);
        }
        assert!(revision > seen);
        assert_eq!(etcd.ask(&["member", "list"]).lines().count(), 1);
        put(&Gateway::new(&etcd), "/written", "x");
    }
}

// Proves K40.
#[test]
#[ignore = "slow: scripts/test --all"]
fn quorum_that_was_lost_to_a_member_that_never_started_is_restored() {
    for end in [Etcd::stop, Etcd::kill] {
        let dirs = DataDirs::new();
        let etcd = dirs.start("d");
        fill(&Gateway::new(&etcd), 0..20);
        let truth = read_keys(&Gateway::new(&etcd));
        let url = format!("--peer-urls=http://127.0.0.1:{}", free_port());
        etcd.ask(&["member", "add", "two", &url]);
        end(etcd);
        assert_contains(&dirs.exits(1, "check d"), "quorum");
        dirs.exits(0, "repair d");
        assert_healthy(&dirs.case, "d");
        assert_exact(&truth, &dirs.keys_served("d"));
    }
}
