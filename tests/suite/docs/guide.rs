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
    // Quick tier: needs bbolt, fuse, jq.
    #[test]
    numbers: "Numbers",
    #[test]
    add_a_record: "Add a record",
    // Quick tier: needs bbolt, fuse, jq.
    #[test]
    binary_values: "Binary values",
    #[test]
    catch_broken_edits: "Catch broken edits",
    #[test]
    without_a_mount: "Without a mount",
    #[test]
    export_and_apply: "Export and apply",
    #[test]
    count_and_select: "Count and select",
    // Quick tier: needs bbolt, jq.
    #[test]
    a_running_application: "A running application",
}
