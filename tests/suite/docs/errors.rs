//! Runs the transcripts of docs/etcd/errors.md.

use super::transcript::transcripts;

transcripts! {
    page: "docs/etcd/errors.md",
    not_run: [],
    #[test]
    #[ignore = "slow: scripts/test --all"]
    snapshots_that_etcd_refuses: "Errors of etcd snapshots",
}
