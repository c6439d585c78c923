//! Runs the transcripts of README.md.

use super::transcript::transcripts;

transcripts! {
    page: "README.md",
    not_run: [
        // This block builds boltfs and runs these tests. scripts/test-bare runs its two scripts.
        "cargo install --locked --path .",
        // scripts/test-release runs the static binary in an empty root.
        "scripts/release",
    ],
    #[test]
    the_first_screen: "",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    etcd_and_kubernetes: "etcd and Kubernetes",
}
