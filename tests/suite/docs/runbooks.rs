//! Runs the runbooks of docs/etcd/runbooks.md. A real etcd starts from each result.
//!
//! tests/suite/datadir runs the same commands on live clusters, and adds the other members.

use super::transcript::transcripts;

transcripts! {
    page: "docs/etcd/runbooks.md",
    // These blocks need a cluster of Talos or kubeadm.
    not_run: ["# This erases all of /var", "talosctl -n IP bootstrap", "etcdctl --endpoints"],
    #[test]
    #[ignore = "slow: scripts/test --all"]
    etcd_does_not_start: "1. etcd does not start",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    lost_quorum: "2. Lost quorum",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    etcd_restores_the_repaired_copy_for_talos: "3. On Talos",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    a_snapshot_is_restored: "4. Restore a snapshot",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    deleted_files_are_saved: "5. Files were deleted while etcd runs",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    etcd_is_full: "6. etcd is full",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    the_root_password_is_lost: "7. The root password is lost",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    all_addresses_have_changed: "8. All addresses have changed",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    temporary_files_are_deleted: "9. Temporary files have filled the disk",
    // Quick tier: needs bbolt, etcd, fuse, jq, xz.
    #[test]
    a_member_is_deleted_in_a_mount: "10. A member was added by mistake",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    a_restore_is_undone: "Go back",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    revisions_fit_into_32_bits: "On 32-bit ARM",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    a_repaired_copy_replaces_a_separate_wal: "Work on a copy",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    members_with_a_separate_wal_join_again: "Add the other members",
}

#[test]
fn the_repair_that_check_prints_is_the_next_command() {
    let page = super::read_page("docs/etcd/runbooks.md");
    let advice: Vec<_> = page.match_indices(": boltfs repair ").collect();
    assert_eq!(advice.len(), 5);
    for (start, _) in advice {
        let rest = &page[start + ": ".len()..];
        let next_command = rest.lines().find_map(|line| line.strip_prefix("$ "));
        assert_eq!(next_command, rest.lines().next());
    }
}
