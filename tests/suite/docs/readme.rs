//! Runs the transcripts of README.md.

use super::transcript::transcripts;

transcripts! {
    page: "README.md",
    not_run: [
        // The tests in cli::installed run scripts/install.
        "cargo build --release",
        // release/test-bare runs the demo and the tests.
        "scripts/demo",
        // release/test-packages runs the static binary in an empty root.
        "release/build",
    ],
    #[test]
    the_first_screen: "",
    #[test]
    your_own_file: "Your own file",
    #[test]
    #[ignore = "slow: scripts/test --all"]
    etcd_and_kubernetes: "etcd and Kubernetes",
}
