//! Real clusters that an operator's attempts have split, or cut short.

use super::{exits, printed_after, save};
use crate::common::Etcd;
use crate::common::process::free_url;
use crate::datadir::cluster::Cluster;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::RARE_COMMITS;

/// A row of the table of sides.
pub struct SideRow<'a> {
    pub names: &'a str,
    /// The data that only this side has.
    pub own: &'a str,
    pub command: &'a str,
}

/// Reads the first table of sides in `report`.
pub fn side_rows(report: &str) -> Vec<SideRow<'_>> {
    let rows = report.lines().skip_while(|line| !line.starts_with("  SIDE  ")).skip(1);
    let rows = rows.take_while(|line| line.starts_with("  ")).map(|line| {
        let cells: Vec<_> = line.split("  ").map(str::trim).filter(|it| !it.is_empty()).collect();
        SideRow { names: cells[0], own: cells[3], command: cells[4] }
    });
    rows.collect()
}

fn force_new_cluster(cluster: &Cluster, n: usize) -> Etcd {
    let name = format!("m{n}");
    let flags = ["--force-new-cluster"];
    Etcd::start_existing_with(&cluster.case.join(&name), &name, &cluster.peers[n], &flags)
}

/// Returns a cluster whose member `m0` has dropped `/acknowledged` in a forced start. Returns `None`
/// if etcd has kept the write, because another entry, such as that of an election, followed it.
fn cluster_with_dropped_write() -> Option<Cluster> {
    let cluster = Cluster::new(RARE_COMMITS);
    let members = cluster.grow(cluster.start(0));
    members[0].ask(&["put", "/acknowledged", "v"]);
    drop(members);
    let etcd = force_new_cluster(&cluster, 0);
    let is_dropped = etcd.ask(&["get", "/acknowledged"]).is_empty();
    etcd.ask(&["put", "/later", "v"]);
    etcd.stop();
    is_dropped.then_some(cluster)
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_repair_names_the_write_that_a_forced_start_has_dropped() {
    let cluster = (0..20).find_map(|_| cluster_with_dropped_write()).expect("etcd drops no write");
    exits(&cluster.case, 0, "check m0");
    let report = exits(&cluster.case, 1, "repair m0 --force-new-cluster");
    assert_contains(&report, "put /acknowledged");
    assert!(!report.contains("nothing is lost"), "{report}");
}

// Proves K310, K405.
#[test]
#[ignore = "slow: scripts/test --all"]
fn members_with_equal_ids_are_sides_unless_one_is_a_copy() {
    let cluster = Cluster::new(&[]);
    save(&cluster.start(0), "backup.db");
    let peer = &cluster.peers[0];
    cluster.sh(&format!("boltfs etcd restore backup.db one --name m0 --peer-url {peer}"));
    cluster.sh("cp -a one two; cp -a one older");
    let write = |directory: &str, key: &str| {
        let etcd = Etcd::start_existing(&cluster.case.join(directory), "m0", peer);
        etcd.ask(&["put", key, "v"]);
        etcd.stop();
    };
    write("one", "/one");
    write("two", "/two");
    let refusal = cluster.sh("not 2 boltfs check one older");
    assert_contains(&refusal, "are both member");
    let report = exits(&cluster.case, 1, "check one two");
    assert_contains(&report, "differ in at least 1 key");
    let mut rows = Vec::from_iter(side_rows(&report).iter().map(|side| (side.names, side.own)));
    rows.sort_unstable();
    assert_eq!(rows, [("one", "1 key, first /one"), ("two", "1 key, first /two")], "{report}");
}

// Proves K310.
#[test]
#[ignore = "slow: scripts/test --all"]
fn any_of_equal_sides_is_kept_and_its_peer_url_can_be_corrected() {
    let cluster = Cluster::new(&[]);
    let members = cluster.grow(cluster.start(0));
    members[0].ask(&["put", "/key", "v"]);
    // Each member syncs the commit of the key with a later entry.
    for member in &members {
        member.ask(&["lease", "grant", "9000"]);
    }
    drop(members);
    (0..3).for_each(|n| force_new_cluster(&cluster, n).stop());
    let report = exits(&cluster.case, 1, "check m0 m1 m2");
    assert_eq!(report.lines().count(), 3, "{report}");

    let repair = printed_after(&report, "keep any side");
    let n = (0..3).find(|n| repair.starts_with(&format!("boltfs repair m{n} "))).expect(repair);
    let report = cluster.case.sh(repair).text();
    assert_contains(&report, &format!("the peer URL is {}", cluster.peers[n]));
    let etcd = cluster.start(n);
    let moved = free_url();
    let update = printed_after(&report, "before you add a member").replace("URL", &moved);
    etcd.ask(&update.split(' ').skip(1).collect::<Vec<_>>());
    assert_contains(&etcd.ask(&["member", "list"]), &moved);
    assert_contains(&etcd.ask(&["get", "/key"]), "v");
}
