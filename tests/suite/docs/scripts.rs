//! Runs the transcripts of docs/scripts.md.

use super::transcript::transcripts;

transcripts! {
    page: "docs/scripts.md",
    not_run: [],
    #[test]
    refusals: "Refusals",
    // Quick tier: needs bbolt, fuse, jq.
    #[test]
    keys_from_variables: "Keys from variables",
    #[test]
    let_the_application_check_the_edits: "Let the application check the edits",
    #[test]
    binary_keys: "Binary keys",
    // Quick tier: needs bbolt, fuse, jq.
    #[test]
    a_mount_for_one_command: "A mount for one command",
}
