//! Undo records on failing and full disks, and after an interrupted commit.

use crate::common::case::Case;

const NO_RECORD: &str = "no undo record was saved";

// Proves U84.
#[test]
fn a_record_never_makes_a_commit_fail() {
    // The commit itself makes none of these calls, besides its two syncs.
    for fault in [
        "/^mkdir:error=EROFS",
        "statfs:error=EIO",
        "write:error=ENOSPC:when=1",
        "fdatasync:error=EIO:when=3",
        "/^rename:error=EIO",
    ] {
        let case = Case::new().with_undo_records();
        let output = case.sh_ok(&format!(
            "strace -f -o trace -e inject={fault} boltfs rm db b/k; find . -path '*/boltfs/*'"
        ));
        assert!(output.stderr.contains(NO_RECORD) && output.stdout.is_empty(), "{fault}: {output}");
        assert_eq!(case.value("b", "k"), None);
    }
}

// Proves U84.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_record_in_memory_has_at_most_64_mib_and_a_larger_one_is_not_begun_as_root() {
    let case = Case::new().with_undo_records();
    let output = case.sh_ok(
        r#"mkdir memory; $as_root mount -t tmpfs -o size=1g,mode=777 tmpfs memory
           trap '$as_root umount memory' EXIT
           export XDG_STATE_HOME=$PWD/memory BOLTFS_UNDO=anywhere
           head -c 65M /dev/zero | boltfs put db b/large; boltfs mv db b c
           strace -f -o trace -e trace=openat boltfs rm db c/large; not grep -F .new trace
           ls memory/boltfs | cut -d- -f1"#,
    );
    assert!(output.stderr.contains(NO_RECORD), "{output}");
    assert_eq!(output.text(), "3\n4\n");
}

// Proves U75, U84.
#[test]
fn a_nearly_full_disk_gets_neither_a_record_nor_a_copy_as_root() {
    let case = Case::new().with_undo_records();
    let output = case.sh_ok(
        r#"mkdir full; $as_root mount -t tmpfs -o size=1m,mode=777 tmpfs full
           trap '$as_root umount full' EXIT
           export XDG_STATE_HOME=$PWD/full
           cp db full; printf %0307200d 0 | BOLTFS_UNDO=0 boltfs put full/db b/k
           fallocate -l 450K full/other; printf 1 | boltfs put --no-strict full/db b/k
           not boltfs undo full/db 4; boltfs undo full/db 4 --force; cp full/db db"#,
    );
    assert!(output.stderr.contains(NO_RECORD), "{output}");
    assert_eq!(case.value("b", "k").map(|value| value.len()), Some(300 << 10));
}

// Proves U80.
#[test]
fn an_interrupted_commit_does_not_alter_an_undo() {
    let case = Case::rich().with_undo_records();
    let before = case.content();
    case.sh_ok(
        "boltfs rm db b/text
         not strace -f -o trace -e inject=fdatasync:error=ENOSPC boltfs rm db b/line
         boltfs undo db; boltfs undo db 3",
    );
    before.assert_same(&case.content(), "after the undo");
}

// Proves U84.
#[test]
fn the_draft_of_a_large_commit_becomes_a_record_only_with_the_commit() {
    let case = Case::new().with_undo_records();
    let before = case.content();
    // The last write is that of the meta page.
    case.sh_ok(
        r#"printf '{"path":"b/%s","text":"v"}\n' $(seq 1100) >lines; cp db trial
           BOLTFS_UNDO=0 strace -o trace -e trace=pwrite64 boltfs load trial lines
           last=$(grep -c 'pwrite64(' trace)
           not strace -o trace -e inject=pwrite64:error=EIO:when=$last boltfs load db lines
           rmdir .local/state/boltfs
           boltfs load db lines; boltfs compact --in-place db; boltfs undo db 3"#,
    );
    before.assert_same(&case.content(), "after the undo");
}

#[test]
fn a_signal_cancels_a_commit_or_waits_for_its_record_and_report() {
    // The first sync precedes the meta page, the second follows it, and the third is the record's.
    for sync in 1..=3 {
        let case = Case::new().with_undo_records();
        let output = case.sh_ok(&format!(
            r#"strace -o trace -e trace=fdatasync -e inject=fdatasync:delay_exit=600s:when={sync} \
                   -D -I1 boltfs rm db b/k 2>report &
               until [ "$(grep -sc fdatasync trace)" = {sync} ]; do sleep 0.01; done
               tracer=$(sed -n 's/TracerPid:\s*//p' /proc/$!/status)
               kill $!
               while [ ! -s report ] && grep -qs deferral /proc/$!/task/*/comm; do sleep 0.01; done
               kill -KILL $tracer || true
               not 143 wait $!; cat report"#
        ));
        assert_eq!(output.text().contains("committed transaction 3"), sync > 1, "{output}");
        if sync > 1 {
            case.sh_ok("printf v | boltfs put db b/later; boltfs undo db 3");
        }
        assert_eq!(case.value("b", "k").as_deref(), Some("value"));
    }
}
