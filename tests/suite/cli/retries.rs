//! The retry of a refused command keeps the user's precautions. Each hint is run as printed.

use crate::common::case::Case;

const FUNCTIONS: &str = include_str!("hints.sh");
const DRY_RUN: &str = "--dry-run";
const STRICT: &str = "--strict";
const BACKUP: &str = "--backup saved";
const ALL: &[&str] = &[DRY_RUN, STRICT, BACKUP];

/// A command that boltfs refuses, with a hint that retries it.
struct Retry {
    case: fn() -> Case,
    /// The lines that prepare the refusal. `file` is the database that the retry writes.
    setup: &'static str,
    refused: &'static str,
    /// The words of the hint, and the sed script that fills in its placeholders.
    hint: (&'static str, &'static str),
    /// The precautions that the command takes.
    options: &'static [&'static str],
}

const RETRIES: &[Retry] = &[
    Retry {
        case: Case::new,
        setup: "boltfs export db out; printf new >out/b/k; boltfs put db b/other /dev/null",
        refused: "apply out",
        hint: ("to merge", ""),
        options: ALL,
    },
    Retry {
        case: Case::new,
        setup: "mv db old; boltfs export old out; printf new >out/b/k; mv old db",
        refused: "apply out",
        hint: ("give its path", "s/DB/db/"),
        options: ALL,
    },
    Retry {
        case: Case::new,
        setup: r#"put_new; printf 1 | boltfs put db b/other
            printf '{"path":"b/%s","text":"2"}\n' k other | boltfs load db
            printf 3 | boltfs put db b/other"#,
        refused: "undo db 5",
        hint: ("to undo the rest", ""),
        options: ALL,
    },
    Retry {
        case: Case::new,
        setup: "boltfs rm db b/k; put_new; BOLTFS_UNDO=0 boltfs rm db b/k",
        refused: "undo db 3..4",
        hint: ("these later writes", ""),
        options: ALL,
    },
    Retry {
        case: Case::cluster,
        setup: "cp db other; boltfs put -p other .etcd/new/key <<<x; boltfs dump other key >dump",
        refused: "load db dump",
        hint: ("source of the dump", "s/OTHER.db/other/"),
        options: ALL,
    },
    Retry {
        case: Case::cluster,
        setup: "",
        refused: "etcd put db /a b",
        hint: ("to store one key", ""),
        options: ALL,
    },
    Retry {
        case: Case::cluster,
        setup: "boltfs put db .etcd/a <<<old; boltfs put db .etcd/a <<<new",
        refused: "etcd undelete db /a --revision 84",
        hint: ("to replace the live values", ""),
        options: ALL,
    },
    Retry {
        case: Case::cluster,
        setup: "boltfs etcd restore db d; rm -r d/member/wal; file=d/member/snap/db",
        refused: "repair d",
        hint: ("if the WAL is lost", ""),
        options: &[DRY_RUN, BACKUP],
    },
    #[cfg(feature = "mount")]
    Retry {
        case: Case::new,
        setup: "leave_journal db",
        refused: "db mnt",
        hint: ("pending again", "s/$/; boltfs umount mnt/"),
        options: &[STRICT, BACKUP],
    },
];

#[test]
#[ignore = "slow: scripts/test --all"]
fn each_retry_keeps_each_precaution() {
    for Retry { case, setup, refused, hint: (words, fill_in), options } in RETRIES {
        for &option in *options {
            let effect = match option {
                DRY_RUN => "cmp $file before",
                BACKUP => "not cmp -s $file before; cmp saved before",
                _ => "not cmp -s $file before",
            };
            // An incomplete undo, and a repair that may have lost writes, exit with 1.
            let script = format!(
                "{FUNCTIONS}file=db\n{setup}\ncp $file before
                 ask boltfs {refused} {option}; cat said; cmp $file before
                 grep -F '{words}' said | grep -F -- ' {option}'
                 follow '{words}' '{fill_in}' || test $? = 1
                 {effect}"
            );
            let output = case().with_undo_records().sh(&script);
            assert!(output.is_success(), "{refused} {option}\n{output}");
        }
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_step_after_a_success_is_no_retry() {
    for script in [
        // The hint of a successful dry run writes.
        "boltfs etcd restore db d; rm -r d/member/wal
         ask boltfs repair d --force --dry-run; follow 'to repair it' || test $? = 1
         test -d d/member/wal",
        "cp db before; boltfs etcd undelete db --dry-run >said; follow undo; not cmp -s db before",
        // A backup that exists is not requested again.
        "boltfs put db .etcd/a <<<old; boltfs put db .etcd/b <<<old; boltfs rm db /b
         boltfs put db .etcd/a <<<new
         ask boltfs etcd undelete db /a /b --revision 85 --backup saved; test -e saved
         follow 'to replace the live values'; test $(boltfs cat db /a) = old",
        "ask boltfs etcd undelete db --backup saved; follow 'list the deletions'",
    ] {
        let output = Case::cluster().sh(&format!("{FUNCTIONS}{script}"));
        assert!(output.is_success(), "{script}\n{output}");
    }
}
