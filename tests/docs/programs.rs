//! Runs the transcript of docs/programs.md.

use super::transcript::transcripts;

transcripts! {
    page: "docs/programs.md",
    // scripts/test-programs runs these on the databases of the real programs.
    not_run: [
        "boltfs metadata.db -- sh",
        "boltfs rm -r meta.db",
        "boltfs --values all meta.db",
        "boltfs rm vault.db",
        "boltfs rm -r state.db",
        "boltfs cat --decoded raft.db",
    ],
    #[test]
    vault: "Vault",
}
