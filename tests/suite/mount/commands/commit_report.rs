//! The report of a commit, especially in a mount that commits more than once.

use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;
use crate::common::masks::deterministic;

/// Edits that each leave something to commit.
const STEPS: &[&str] = &[
    "rm b/text",
    "touch b/.k.swp",
    "mkdir one",
    "mkdir two",
    "rmdir one; echo x > two/a; echo y > two/b",
    "echo z > two/a",
    "mv two/a two/c",
    "mkdir -p n/m/o; for k in 1 2 3; do echo $k > n/$k; echo $k > n/m/$k; done",
    "rm n/2; echo new > n/m/1",
    "mv n/m d/",
    "echo edited > d/m/2; mv d/m/3 b/three",
    // Delete buckets with original keys and with new keys, while one sub-bucket survives.
    "mv d/m/o c/; rm -r n d two",
    "rm -r c; mkdir c; echo again > c/k",
    "rm -r b; mkdir b; echo 1 > b/json; echo 1 > b/line",
    "mv b e; echo 2 > e/json",
    "setfattr -n user.bbolt.sequence -v 7 e; mv e b; rm -r c",
];

/// Removes the parts of a report that may differ: the database's path, progress messages, and
/// advice that depends on whether the database is mounted.
fn normalized(case: &Case, message: &str) -> String {
    let message: String = deterministic(message)
        .split_inclusive('\n')
        .filter(|line| !line.contains("to undo this") && !line.contains("raise the sequence"))
        .collect();
    let report = message.strip_prefix("boltfs: ").unwrap_or(&message);
    report.replace(&case.db().display().to_string(), "DB")
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn each_commit_reports_only_its_own_changes() {
    commit_unsafe_edits();
    let single_mount = Case::rich();
    let fresh_mounts = Case::rich();
    single_mount.sh("boltfs db mnt").expect_success();
    for step in STEPS {
        let commit = "cd ..; echo commit > mnt/.boltfs/control; cat mnt/.boltfs/control";
        let report = single_mount.sh(&format!("cd mnt; {step}; {commit}")).expect_success().text();
        let reference = fresh_mounts
            .sh(&format!("boltfs db mnt; (cd mnt; {step}); boltfs umount mnt 2>&1"))
            .expect_success()
            .text();
        assert!(report.contains("committed transaction "), "{step}: {report}");
        // The first commit of a mount is the reference, because the writer counts its changes.
        assert_eq!(
            normalized(&single_mount, &report),
            normalized(&fresh_mounts, &reference),
            "{step}"
        );
    }
    let last = single_mount.sh("mkdir mnt/last; boltfs umount mnt 2>&1").text();
    let words = ": 1 bucket added\n";
    assert!(last.contains(words), "{last}");
}

/// Simulates `rm -rf` of a forgotten mount point.
#[test]
fn emptying_a_database_can_be_undone() {
    let case = Case::rich();
    let output = case.sh("boltfs db mnt; not rm -rf mnt; boltfs umount --no-strict mnt");
    let command = output.advice("before anything else is committed");
    case.sh_ok(&format!("{command}; boltfs cat db b/text | grep -q text"));
}

#[test]
fn a_broken_value_is_shown_before_editor_leftovers() {
    commit_unsafe_edits();
    let case = Case::rich();
    let output = case.sh("
        boltfs db mnt
        for n in $(seq 10); do touch mnt/b/.$n.swp; done
        printf '{broken' > mnt/b/json
        boltfs umount mnt
    ");
    let message = output.expect_success().stderr;
    let find = |word| message.find(word).expect(word);
    assert!(find("b/json") < find(".swp"), "{message}");
    assert_eq!(message.matches(".swp: likewise").count(), 9, "{message}");
}
