//! The advice for members whose WAL lies in a `--wal-dir`, or has been lost from there.

use crate::common::Etcd;
use crate::common::process::free_url;
use crate::etcd::support::assert_contains;
use crate::etcd::support::grown::grown_cluster;

#[test]
fn the_first_hint_for_members_without_their_wals_leads_to_no_repair() {
    let case = grown_cluster("3-whole");
    let members = "m0 m1 m2";
    let before = case.sh_ok(&format!("boltfs check {members}")).text();
    assert!(!before.contains("--wal-dir"), "{before}");

    case.sh_ok(&format!("for m in {members}; do mv $m/member/wal $m.wal; done"));
    let report = case.sh_ok(&format!("not boltfs check {members}")).text();
    let first_hint = report.lines().find(|line| line.starts_with("hint:")).expect(&report);
    assert_contains(
        first_hint,
        "if etcd runs with --wal-dir, make member/wal in each directory a link",
    );

    case.sh_ok(&format!(r#"for m in {members}; do ln -s "$PWD/$m.wal" $m/member/wal; done"#));
    let after = case.sh_ok(&format!("boltfs check {members}")).text();
    assert_eq!(after.lines().next(), before.lines().next());
}

#[test]
fn the_error_for_a_lost_wal_dir_leads_to_a_repair() {
    let case = grown_cluster("3-whole");
    case.sh_ok("rm -r m0/member/wal; mkdir empty");
    for (command, status) in [("check", 2), ("repair", 1)] {
        for wal in ["missing", "empty"] {
            let line = format!("not {status} boltfs {command} m0 --wal-dir {wal} 2>&1");
            assert_contains(&case.sh_ok(&line).text(), " are lost, omit the option");
        }
    }
    assert_contains(&case.sh_ok("not boltfs check m0 2>&1").text(), "boltfs repair m0");
}

#[test]
fn only_a_restore_that_replaces_a_lost_wal_says_to_drop_wal_dir() {
    let case = grown_cluster("3-whole");
    case.sh_ok("rm -r m0/member/wal");
    for (member, is_lost) in [("m0", true), ("m1", false)] {
        let report = case.sh_ok(&format!("boltfs etcd restore m2 {member} --force 2>&1")).text();
        assert_eq!(report.contains("without any --wal-dir"), is_lost, "{report}");
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_survivor_serves_after_the_loss_of_its_wal_dir() {
    let case = grown_cluster("3-whole");
    let url = free_url();
    let repair = format!("repair m0 --force --force-new-cluster --name m0 --peer-url {url}");
    let report = case.sh_ok(&format!("rm -r m0/member/wal; not boltfs {repair} 2>&1")).text();

    let wal_dir = format!("--wal-dir={}", case.join("wal").display());
    let flags = if report.contains("without any --wal-dir") { vec![] } else { vec![&*wal_dir] };
    let etcd = Etcd::start_existing_with(&case.join("m0"), "m0", &url, &flags);
    assert_eq!(etcd.ask(&["member", "list"]).lines().count(), 1);
    etcd.ask(&["put", "/after", "1"]);
}
