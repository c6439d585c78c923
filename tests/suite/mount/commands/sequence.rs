//! `boltfs sequence` on a directory of a mount.

use crate::common::case::Case;

// Proves X4.
#[test]
fn the_hint_raises_the_sequence_under_the_names_of_the_mount() {
    let case = Case::new();
    case.sh_ok("printf x | boltfs put --no-strict -p --int db b/7/12; cp db before");
    case.sh_ok("boltfs --int --output out db mnt; boltfs sequence --force mnt/b/7 10");
    let refusal = case.sh("boltfs umount --strict mnt").expect_failure();
    let hint = refusal.advice("raise the sequence");
    assert!(hint.starts_with("boltfs sequence "), "{refusal}");
    case.sh_ok(&format!(
        "not boltfs sequence mnt/b/7 9; {hint}
         test $(cd mnt/b/7; boltfs sequence .) = 12
         boltfs umount --strict mnt; cmp db before; mv out db"
    ));
    let path = [b"b".to_vec(), 7u64.to_be_bytes().to_vec()];
    assert_eq!(case.content().bucket(&path).unwrap().seq, 12);
}

// Proves X4.
#[test]
fn a_wrong_command_changes_nothing_and_gets_a_next_step() {
    let case = Case::new();
    case.sh_ok("boltfs sequence db b 5; boltfs db mnt");
    for (arguments, status) in [
        ("mnt/b 4", 1),
        ("mnt 7", 1),
        ("mnt/b/k 7", 1),
        ("mnt/missing 7", 1),
        ("mnt/.boltfs/decoded/b 7", 1),
        ("mnt/b seven", 2),
        ("mnt b 7", 2),
        ("mnt/b 7 --dry-run", 2),
        ("mnt/b 7 --output out", 2),
        ("mnt/b 7 --backup out", 2),
        ("db", 2),
    ] {
        let output = case.sh(&format!("boltfs sequence {arguments}"));
        assert!(output.code() == Some(status) && output.stderr.contains("\nhint: "), "{output}");
    }
    let lines = "boltfs sequence mnt/b; boltfs sequence --force mnt/b 4; boltfs sequence mnt/b";
    assert_eq!(case.sh_ok(lines).text(), "5\n4\n");
}
