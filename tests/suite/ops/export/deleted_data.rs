//! The data that an apply deletes or replaces does not stay in the export.

use crate::common::case::Case;
use crate::common::oracle::Oracle;

/// Returns a case with an export `files`, in which `b/small` and `b/large` have a secret.
fn export_with_secrets() -> Case {
    let case = Case::rich();
    case.sh_ok(
        "printf hunter2 | boltfs put db b/small; seq -f hunter2-%g 9000 | boltfs put db b/large
         boltfs export db files",
    );
    case
}

// Proves U926.
#[test]
fn no_file_of_an_export_has_a_secret_after_the_apply() {
    for edit in ["rm files/b/{small,large}", "echo x | tee files/b/{small,large}", "rm -r files/b"]
    {
        let case = export_with_secrets();
        case.sh_ok(&format!("{edit}; boltfs apply files; not grep -rqa hunter2 files"));
        Oracle::shared().assert_sound(&case.join("files/.boltfs/base"));
        case.sh_ok("cp -r files clone; printf next >clone/c/deep/k; boltfs apply clone");
        assert_eq!(case.sh_ok("boltfs cat db c/deep/k").text().trim_end(), "next", "{edit}");
    }
}

// Proves U926.
#[test]
fn an_apply_without_changes_erases_what_an_earlier_one_has_left() {
    let case = export_with_secrets();
    // As after an apply that was killed in its last step, a page past the tree has old data.
    case.sh_ok(
        "rm files/b/{small,large}; boltfs apply files
         cp files/.boltfs/base clean; boltfs apply files; cmp clean files/.boltfs/base
         printf %4096s hunter2 >>files/.boltfs/base
         boltfs apply files; not grep -rqa hunter2 files",
    );
}
