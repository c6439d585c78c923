//! Runs the transcripts of docs/programs.md.

use super::transcript::transcripts;

transcripts! {
    page: "docs/programs.md",
    // release/test-programs runs these on the databases of the real programs.
    not_run: [
        "boltfs bolt_state.db",
        "boltfs metadata.db -- sh",
        "boltfs rm -r meta.db",
        "boltfs --values all meta.db",
        "boltfs rm --glob vault.db",
        "boltfs rm -r state.db",
        "boltfs cat --decoded raft.db",
        "nomad operator raft state",
        "cp -rT DATA_DIR",
        "boltfs cat --decoded vault.db",
    ],
    #[test]
    docker: "Docker",
    #[test]
    vault: "Vault",
    #[test]
    raft_logs: "Raft logs",
}
