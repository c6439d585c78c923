//! Runs the transcripts of docs/damage.md. The real bbolt and etcd judge the results.

use super::transcript::transcripts;

transcripts! {
    page: "docs/damage.md",
    not_run: [],
    #[test]
    check_and_repair: "Check and repair",
    #[test]
    salvage: "Salvage",
    #[test]
    salvage_with_a_backup: "Salvage with a backup",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    salvage_etcd: "etcd",
    #[test]
    deleted_data: "Deleted data",
}
