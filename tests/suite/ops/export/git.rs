//! Deleted buckets in an export that Git manages.

use crate::common::case::{Case, assert_failed};

/// Exports `db` to `directory`, which is `repo` or lies below it, and commits all files to Git.
fn export_to_git(case: &Case, options: &str, directory: &str) {
    case.sh_ok(&format!(
        "mkdir -p $(dirname {directory}); boltfs export {options} db {directory}; cd repo
         git init -q; git add -A; git -c user.name=a -c user.email=a@b commit -qm all"
    ));
}

/// Asserts that `apply` of `directory` is refused, and runs the commands that keep the buckets.
/// Returns their number.
fn follow_refusal(case: &Case, directory: &str) -> usize {
    let refused = case.refuses(&["apply", directory]);
    let advice: Vec<_> =
        refused.stderr.lines().filter_map(|line| line.split_once("to keep it: ")).collect();
    for (_, command) in &advice {
        case.sh_ok(command);
    }
    advice.len()
}

// Proves U1741.
#[test]
fn a_bucket_that_git_removes_with_its_last_key_is_kept_by_the_advice() {
    for directory in ["repo", "repo/my_files"] {
        let case = Case::new();
        case.sh_ok("boltfs mkdir db other; boltfs set db other/k v; boltfs sequence db b 7");
        let mut expected = case.content();
        export_to_git(&case, "", directory);
        case.sh_ok(&format!("git -C {directory} rm -q b/k; [ ! -e {directory}/b ]"));
        assert_eq!(follow_refusal(&case, directory), 1);
        case.boltfs(&["apply", directory]).expect_success();
        expected.bucket_mut(&[b"b".to_vec()]).unwrap().nodes.clear();
        expected.assert_same(&case.content(), directory);
    }
}

// Proves U1741.
#[test]
fn empty_buckets_that_git_drops_are_kept_by_the_advice() {
    for (command, directory) in
        [("git clone -q repo clone", "clone"), ("git -C repo clean -qfd", "repo")]
    {
        let case = Case::new();
        case.sh_ok("boltfs mkdir -p db empty hollow/inside/deep 'hollow/a b'; cp db start");
        export_to_git(&case, "", "repo");
        case.sh_ok(command);
        assert_eq!(follow_refusal(&case, directory), 2);
        case.sh_ok(&format!("boltfs apply {directory}; cmp db start"));
    }
}

// Proves U1741.
#[test]
fn deleting_a_bucket_in_git_needs_consent() {
    for deletion in ["rm -r repo/c/deep", "rm -r repo/c/deep; printf v >repo/c/deep"] {
        let case = Case::rich();
        export_to_git(&case, "", "repo");
        case.sh_ok(deletion);
        assert_failed(&case.refuses(&["apply", "repo"]), 1, "c/deep/: this bucket is deleted");
        case.boltfs(&["apply", "--no-strict", "repo"]).expect_success();
        assert!(case.content().bucket(&[b"c".to_vec(), b"deep".to_vec()]).is_none());
    }
}

#[test]
fn other_edits_in_git_need_no_consent() {
    let case = Case::rich();
    export_to_git(&case, "", "repo/old_files");
    case.sh_ok(
        "cd repo
         git rm -q old_files/b/text; mkdir old_files/new; printf v >old_files/new/k
         boltfs apply old_files
         # Git tracks no file of this export, although tracked paths contain its name.
         boltfs export ../db files; rm -r files/c; boltfs apply files",
    );
    assert_eq!(case.value("b", "text"), None);
    assert_eq!(case.value("new", "k").as_deref(), Some("v"));
    assert!(case.content().bucket(&[b"c".to_vec()]).is_none());
}

#[test]
fn a_prefix_of_etcd_keys_is_no_bucket() {
    let case = Case::cluster();
    case.sh_ok("boltfs set db /app/only/key v");
    export_to_git(&case, "--etcd", "repo");
    case.sh_ok(
        "git -C repo rm -q app/only/key; boltfs apply repo; not boltfs cat db /app/only/key",
    );
}
