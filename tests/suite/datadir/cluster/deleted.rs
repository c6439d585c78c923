//! The steps after a commit that deletes members: a deleted member stays out, and a kept one joins.

use crate::common::case::Case;
use crate::etcd::support::assert_contains;
use crate::etcd::support::grown::{grown_cluster, member_id, peer_url, recorded_urls};

/// Deletes the members with these `numbers` from `m0`. Returns the report of the commit.
fn report_after_deleting(case: &Case, numbers: &[usize]) -> String {
    let paths: Vec<_> =
        numbers.iter().map(|&n| format!("members/{}", member_id(case, n))).collect();
    let report = case.sh_ok(&format!("boltfs rm m0 {} 2>&1", paths.join(" "))).text();
    assert_eq!(report.matches("the revision is raised").count(), 1, "{report}");
    let (_, after_commit) = report.split_once("committed transaction").expect(&report);
    after_commit.to_owned()
}

fn hints_of(report: &str) -> Vec<String> {
    report.lines().filter(|line| line.starts_with("hint: ")).map(str::to_owned).collect()
}

/// Returns true if the report of one more edit of `m0` says to stop other members.
fn later_edit_warns_of_others(case: &Case) -> bool {
    case.sh_ok("echo x | boltfs put m0 cluster/x 2>&1").text().contains("stop etcd and move")
}

fn retirement(number: usize) -> String {
    format!("if m{number} ({}) still exists, stop etcd there for good", peer_url(number))
}

// Proves K721.
#[test]
fn the_only_other_member_is_retired_first_and_never_added() {
    for history in ["2-voter", "2-learner"] {
        let case = grown_cluster(history);
        let hints = hints_of(&report_after_deleting(&case, &[1]));
        assert_contains(&hints[0], &retirement(1));
        assert_contains(&hints[1], "start etcd");
        assert_eq!(hints.len(), 2, "{hints:?}");
        assert!(!later_edit_warns_of_others(&case));
    }
}

// Proves K721.
#[test]
fn a_kept_member_keeps_its_steps() {
    for (deleted, kept) in [(1, 2), (2, 1)] {
        let case = grown_cluster("3-purged");
        let report = report_after_deleting(&case, &[deleted]);
        let hints = hints_of(&report);
        assert_contains(&hints[0], &retirement(deleted));
        assert_contains(&hints[1..].join("\n"), "member add NAME --peer-urls=URL");
        assert_eq!(recorded_urls(&report), [0, kept].map(peer_url), "{report}");
        assert!(later_edit_warns_of_others(&case));
    }
}

// Proves K721.
#[test]
fn two_deleted_members_may_have_quorum_so_a_later_edit_still_warns_of_them() {
    let case = grown_cluster("3-whole");
    let hints = hints_of(&report_after_deleting(&case, &[1, 2]));
    for number in [1, 2] {
        assert_contains(&hints[..2].join("\n"), &retirement(number));
    }
    assert!(!hints.concat().contains("member add"), "{hints:?}");
    assert!(later_edit_warns_of_others(&case));
}

// Proves K721.
#[cfg(feature = "mount")]
#[test]
fn a_later_commit_of_the_same_mount_does_not_add_the_member_either() {
    let case = grown_cluster("2-learner");
    let script = format!(
        "boltfs m0 mnt; rm mnt/members/{}; boltfs commit mnt
         echo x >mnt/cluster/x; boltfs umount mnt 2>&1",
        member_id(&case, 1)
    );
    let report = case.sh_ok(&script).text();
    assert!(report.contains(&retirement(1)) && !report.contains("member add"), "{report}");
}
