//! The state of a mount and its edits after `--strict` has refused a commit.

use std::fs;

use crate::common::case::Case;

/// Creates a strict mount with an editor's leftover and a harmless edit.
fn case_with_warning() -> Case {
    let case = Case::new();
    case.sh_ok(
        "
        boltfs --strict db mnt
        : > mnt/b/4913
        printf fine > mnt/b/k
    ",
    );
    case
}

// Proves T34.
#[test]
fn umount_is_refused_and_the_mount_stays() {
    let case = case_with_warning();
    let before = fs::read(case.db()).unwrap();
    case.refuses(&["umount", "mnt"]);
    assert!(case.mount_entry().is_some());
    // The control file refuses too.
    let output = case.sh_ok(
        "not sh -c 'echo commit > mnt/.boltfs/control' 2> /dev/null; cat mnt/.boltfs/control",
    );
    assert!(output.text().contains("--strict refuses 1 unsafe edit"), "{output}");
    assert!(fs::read(case.db()).unwrap() == before);
    // Follow the advice of the message.
    case.sh_ok("rm mnt/b/4913; boltfs umount mnt");
    assert_eq!(case.value("b", "k").as_deref(), Some("fine"));
    assert_eq!(case.value("b", "4913"), None);
}

// Proves T34.
#[test]
fn a_discard_is_not_refused() {
    let case = case_with_warning();
    let before = fs::read(case.db()).unwrap();
    case.boltfs(&["umount", "--discard", "mnt"]).expect_success();
    assert!(fs::read(case.db()).unwrap() == before);
}

/// A plain unmount cannot be refused: the edits are kept for a mount without the option.
// Proves T34.
#[test]
fn a_plain_unmount_keeps_the_edits_in_the_journal() {
    let case = case_with_warning();
    let before = fs::read(case.db()).unwrap();
    case.sh_ok("fusermount3 -u mnt");
    case.await_end();
    assert!(fs::read(case.db()).unwrap() == before);
    case.sh_ok(
        "
        boltfs --recover --strict db mnt
        not boltfs umount mnt
        fusermount3 -u mnt
    ",
    );
    case.await_end();
    case.sh_ok("boltfs --recover db mnt; boltfs umount --no-strict mnt");
    assert_eq!(case.value("b", "k").as_deref(), Some("fine"));
    assert_eq!(case.value("b", "4913").as_deref(), Some(""));
}

// Proves T34.
#[test]
fn a_command_fails_if_its_edits_are_unsafe() {
    let case = Case::new();
    let before = fs::read(case.db()).unwrap();
    let run = |option: &str, key: &str| {
        let line = format!("boltfs {option} db -- sh -c 'printf v3 > \"$BOLTFS_MOUNT\"/b/{key}'");
        case.sh(&format!("{line}; echo done"))
    };
    let output = run("--strict", "new~");
    assert_eq!(output.code(), Some(125), "{output}");
    assert!(fs::read(case.db()).unwrap() == before);
    run("-o strict", "new").expect_success();
    assert_eq!(case.value("b", "new").as_deref(), Some("v3"));
}

// Proves C8.
#[test]
fn record_4913_is_not_taken_for_the_test_file_of_vim() {
    Case::cluster().sh_ok(
        "for bucket in records buckets set other; do boltfs mkdir --no-strict db $bucket; done
         edit() { boltfs --strict db mnt -- sh -ec \"cd mnt; $1\"; }
         edit 'printf x >records/4913; mkdir buckets/4913; printf x >buckets/4913/name
               printf x >.etcd/4913; touch set/4912 set/4913'
         not 125 edit 'touch other/4913'
         not 125 edit 'mkdir .etcd/other; touch .etcd/other/4913'
         boltfs put --strict db other/4913 /dev/null",
    );
}

/// The unmount reuses the inspection for its question only if nothing was edited meanwhile.
#[test]
fn an_edit_between_the_question_and_the_unmount_is_inspected() {
    for (edit, expected, obsolete) in [
        ("rm mnt/b/4913; : >mnt/b/late~", "b/late~: looks like", "4913"),
        ("printf x | dd of=mnt/b/doc conv=notrunc", "b/doc: ", "late~"),
        ("boltfs discard mnt >&2; printf new >mnt/b/k", "1 key changed", "4913"),
    ] {
        let output = Case::new().sh_ok(&format!(
            r#"echo '{{"a":1}}' | boltfs put db b/doc
               boltfs db mnt
               : >mnt/b/4913
               sed -i s/1/2/ mnt/b/doc
               {{ until grep -qs y/N out; do sleep 0.02; done; {edit}; echo y; }} |
                   script -qec 'boltfs umount mnt' /dev/null >out
               cat out"#
        ));
        let text = output.text();
        let (_, report) = text.split_once("[y/N]").unwrap();
        assert!(report.contains(expected) && !report.contains(obsolete), "{edit}: {output}");
    }
}
