//! Runs the transcripts of docs/troubleshooting.md.

use super::transcript::transcripts;

transcripts! {
    page: "docs/troubleshooting.md",
    not_run: [],
    #[test]
    silent_surprises: "Silent surprises",
    #[test]
    a_lost_freelist: "Errors of bbolt",
    // Quick tier: needs bbolt, fuse, jq.
    #[test]
    a_killed_mount: "Errors of boltfs and its mounts",
}
