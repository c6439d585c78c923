//! An apply that commits nothing leaves the export as it was.

use crate::common::case::Case;

/// Takes the edit of `b/json` back, lets another program change that key, and merges the rest.
const MERGE: &str = r#"boltfs status out 2>&1 | not grep interrupted
    cp good out/b/json
    echo '{"theirs":1}' | boltfs put db b/json
    boltfs apply --merge out"#;

fn export_with_broken_json(options: &str) -> Case {
    let case = Case::rich();
    case.sh_ok(&format!(
        r#"printf '\b\1\22\3one' | boltfs put db b/message
           boltfs export {options} db out
           cp out/b/json good
           echo {{ >out/b/json
           printf ours >out/b/text
           cp -a out/.boltfs before"#
    ));
    case
}

// Proves U4.
#[test]
fn a_refused_apply_changes_no_file_of_the_export() {
    for (options, refused_apply) in [
        ("", "not boltfs apply --strict out"),
        (
            "--values json",
            "cp out/b/message kept; echo 1 >out/b/message
             not boltfs apply out
             cp kept out/b/message",
        ),
        ("", "echo n | not script -qec 'boltfs apply out' /dev/null"),
    ] {
        let case = export_with_broken_json(options);
        case.sh_ok(&format!("{refused_apply}\ndiff -r before out/.boltfs\n{MERGE}"));
        assert_eq!(case.value("b", "text").as_deref(), Some("ours"));
    }
}

// Proves U4.
#[test]
fn an_apply_that_cannot_write_the_database_does_not_count_as_interrupted() {
    let case = export_with_broken_json("");
    case.sh_ok(&format!(
        "not strace -f -o trace -P $PWD/db -e inject=pwrite64,pwritev:error=ENOSPC \\
             boltfs apply out 2>msgs
         grep 'nothing was changed' msgs
         {MERGE}"
    ));
    assert_eq!(case.value("b", "text").as_deref(), Some("ours"));
}
