//! Counts the correct edits that a script is refused, and the mistakes that it commits, over every
//! route. tests/fixtures/edits/ has the edits.

use std::collections::BTreeSet;
use std::fs;

use crate::common::case::Case;

const DATABASE: &str = include_str!("../../../fixtures/edits/database.jsonl");
const CORRECT: &str = include_str!("../../../fixtures/edits/correct.txt");
const MISTAKES: &str = include_str!("../../../fixtures/edits/mistakes.txt");

/// The route of an edit that calls boltfs itself.
const DIRECT: &str = "bash -e edit";

/// The ways to commit the edit of a tree. Each exits with 0 only if it has committed.
const TREE_ROUTES: [&str; 5] = [
    "boltfs $OPTIONS db mnt -- sh -c 'cd mnt && bash -e ../edit'",
    "boltfs $OPTIONS db mnt; (cd mnt; bash -e ../edit)
     boltfs umount mnt || { boltfs umount --discard mnt; false; }",
    "boltfs $OPTIONS db mnt; (cd mnt; bash -e ../edit); trap 'boltfs umount --discard mnt' EXIT
     boltfs commit mnt",
    "boltfs $OPTIONS db mnt; (cd mnt; bash -e ../edit); fusermount3 -u mnt; flock db true
     test ! -e db.boltfs-journal",
    "boltfs export $OPTIONS db files; (cd files; bash -e ../edit); boltfs apply files",
];

/// Runs each edit on each of its routes. Returns the descriptions of the edits that some route has
/// committed, and of those that some route has not.
fn run(edits: &str) -> (BTreeSet<&str>, BTreeSet<&str>) {
    let case = Case::with(|_| {});
    fs::write(case.join("lines"), DATABASE).unwrap();
    case.sh_ok("boltfs load start lines");
    let start = fs::read(case.join("start")).unwrap();
    let (mut committed, mut refused) = (BTreeSet::new(), BTreeSet::new());
    for line in edits.lines() {
        let [kind, options, description, script] = line.splitn(4, " | ").collect::<Vec<_>>()[..]
        else {
            panic!("malformed line: {line}");
        };
        let options = if options == "-" { "" } else { options };
        fs::write(case.join("edit"), script).unwrap();
        for route in if kind == "tree" { &TREE_ROUTES[..] } else { &[DIRECT] } {
            let output = case.sh(&format!(
                "rm -rf db db.* files tmp; cp start db; mkdir tmp
                 export TMP=$PWD/tmp TMPDIR=$PWD/tmp; OPTIONS='{options}'
                 {route}"
            ));
            let is_changed = fs::read(case.db()).unwrap() != start;
            if output.is_success() {
                assert!(is_changed, "{description}: success without a commit: {route}: {output}");
                committed.insert(description);
            } else {
                refused.insert(description);
                // A script with several commands can be refused after its first commit.
                assert!(!is_changed || *route == DIRECT, "{description}: {route}: {output}");
            }
        }
    }
    (committed, refused)
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn two_of_100_correct_edits_need_an_option() {
    assert_eq!(CORRECT.lines().count(), 100);
    let (_, false_alarms) = run(CORRECT);
    // An emptied value looks like the output of a failed command.
    let expected = ["Clear the banner text", "Empty the list of blocked domains"];
    assert_eq!(Vec::from_iter(false_alarms), expected);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn at_most_16_of_40_mistakes_are_committed() {
    assert_eq!(MISTAKES.lines().count(), 40);
    let (misses, _) = run(MISTAKES);
    // Most of the misses are well-formed edits that only the application can judge.
    assert!(misses.len() <= 16, "{} mistakes are committed: {misses:#?}", misses.len());
}
