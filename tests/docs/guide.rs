//! Runs the transcripts of docs/guide.md.

use super::transcript::transcripts;

transcripts! {
    page: "docs/guide.md",
    not_run: [],
    #[test]
    look_around: "Look around",
    #[test]
    edit_and_commit: "Edit and commit",
    #[test]
    undo: "Undo",
    #[test]
    names_and_values: "Names and values",
    #[test]
    add_a_record: "Add a record",
    #[test]
    binary_values: "Binary values",
    #[test]
    bulk_edits_and_copies: "Bulk edits and copies",
    #[test]
    without_a_mount: "Without a mount",
    #[test]
    count_select_and_compare: "Count, select and compare",
    #[test]
    a_running_application: "A running application",
    #[test]
    dumps_and_fixtures: "Dumps and fixtures",
    #[test]
    in_scripts: "In scripts",
    #[test]
    the_journal: "The journal",
}
