//! Runs the transcripts of docs/etcd/repair.md.

use super::transcript::transcripts;

transcripts! {
    page: "docs/etcd/repair.md",
    not_run: [],
    #[test]
    #[ignore = "slow: scripts/test --all"]
    a_repair_after_a_power_failure: "How a repair chooses its data",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    members_are_compared: "Choose a member",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    a_stopped_cluster_is_edited: "Edit a stopped cluster",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    keys_that_are_not_file_paths: "Keys that are not file paths",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    a_restore_stops_at_a_revision: "Restore options",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    merge_or_split_etcd_snapshots: "Merge or split etcd snapshots",
    #[test]
    an_obstacle_to_an_upgrade: "Releases and upgrades",
}
