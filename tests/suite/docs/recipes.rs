//! Runs the transcripts of docs/recipes.md. The real bbolt, SQLite and etcd judge the results.

use super::transcript::transcripts;

transcripts! {
    page: "docs/recipes.md",
    not_run: [],
    #[test]
    #[ignore = "slow: scripts/test --all"]
    back_up_every_night: "Back up every night",
    #[test]
    shrink_a_file: "Shrink a file",
    #[test]
    keys_that_are_times: "Keys that are times",
    #[test]
    copy_a_bucket: "Copy a bucket",
    #[test]
    compare_databases: "Compare databases",
    #[test]
    review_a_migration: "Review a migration",
    #[test]
    dumps_and_fixtures: "Dumps and fixtures",
    #[test]
    delete_records_by_a_condition: "Delete records by a condition",
    #[test]
    rewrite_urls: "Rewrite URLs",
    #[test]
    migrate_from_gob_to_json: "Migrate from gob to JSON",
    #[test]
    other_binary_formats: "Other binary formats",
    #[test]
    edit_a_compressed_value: "Edit a compressed value",
    #[test]
    move_the_data_to_sqlite: "Move the data to SQLite",
    #[test]
    share_a_database: "Share a database without its private data",
    #[test]
    reset_a_login: "Reset a login",
}
