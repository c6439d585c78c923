//! Runs the transcripts of docs/guide.md.

use super::transcript::transcripts;

transcripts! {
    page: "docs/guide.md",
    not_run: [],
    // Quick tier: needs bbolt, fuse, jq.
    #[test]
    look_around: "Look around",
    // Quick tier: needs bbolt, fuse, jq.
    #[test]
    edit_and_commit: "Edit and commit",
    // Quick tier: needs bbolt, fuse, jq.
    #[test]
    undo: "Undo",
    // Quick tier: needs bbolt, fuse, jq.
    #[test]
    names_and_values: "Names and values",
    #[test]
    add_a_record: "Add a record",
    // Quick tier: needs bbolt, fuse, jq.
    #[test]
    binary_values: "Binary values",
    #[test]
    bulk_edits_and_copies: "Bulk edits and copies",
    #[test]
    without_a_mount: "Without a mount",
    #[test]
    count_select_and_compare: "Count, select and compare",
    // Quick tier: needs bbolt, jq.
    #[test]
    a_running_application: "A running application",
    #[test]
    dumps_and_fixtures: "Dumps and fixtures",
    // Quick tier: needs bbolt, fuse, jq.
    #[test]
    in_scripts: "In scripts",
    // Quick tier: needs bbolt, fuse, jq.
    #[test]
    the_journal: "The journal",
}
