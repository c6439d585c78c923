//! The guesses that work: `set`, `import`, and a mount with only `--snapshot`. Also the guess that
//! `mv` works between databases, which is refused.

use crate::common::case::{Case, while_in_use};

// Proves U1100.
#[test]
fn set_stores_its_third_operand_as_text() {
    let case = Case::new();
    case.sh_ok("echo secret >note");
    for (args, stored) in [
        (&["set", "db", "b/k", "note"][..], "note"),
        (&["--strict", "set", "--names", "text", "db", "b/k", "a=b c", "-p"], "a=b c"),
        (&["set", "db", "b/k", "--", "-1"], "-1"),
        (&["set", "db", "b/k", "db"], "db"),
    ] {
        case.boltfs(args).expect_success();
        assert_eq!(case.value("b", "k").as_deref(), Some(stored), "{args:?}");
    }
    case.sh_ok(
        "cp db before
         for operands in b/k 'b k v' 'b/k -' 'b/k -- -' 'b/k v -- w'; do
             not 2 boltfs set db $operands <note
         done
         not 2 boltfs set db b/k ''
         not boltfs put db b/k missing.txt
         cmp db before",
    );
}

// Proves U1100.
#[test]
fn import_is_load() {
    let case = Case::new();
    case.sh_ok(
        r#"echo '{"path":"b/k","text":"new"}' >lines
           boltfs import db <lines; boltfs import one lines; boltfs import two <lines
           boltfs diff db one; boltfs diff db two"#,
    );
    assert_eq!(case.value("b", "k").as_deref(), Some("new"));
}

// Proves U1100.
#[test]
fn a_database_may_have_the_name_of_an_alias() {
    Case::new().sh_ok(
        "for name in set import; do
             boltfs --create $name mnt -- mkdir mnt/new
             boltfs -r $name mnt -- test -d mnt/new
         done",
    );
}

// Proves U1101.
#[test]
fn a_snapshot_is_mounted_read_only() {
    Case::new().sh_ok(
        "cp db before
         boltfs --snapshot db mnt
         grep -x value mnt/b/k; not touch mnt/b/new; boltfs umount mnt
         for option in --create --dry-run --recover --backup=copy --output=copy; do
             not 2 boltfs --snapshot $option db mnt
         done
         EDITOR=true not 2 boltfs edit --snapshot db b/k
         cmp db before; test ! -e copy",
    );
}

#[test]
fn only_a_reader_is_told_to_repeat_its_command_on_a_snapshot() {
    let case = Case::new();
    let [mount, reader, editor, viewer] = while_in_use(&case.db(), || {
        ["db mnt", "-r db mnt", "edit db b/k", "edit -r db b/k"]
            .map(|args| case.sh(&format!("EDITOR=true boltfs --wait 0 {args}")).expect_failure())
    });
    assert_eq!(mount.advice("to read a copy meanwhile"), "boltfs -r --snapshot db mnt");
    assert!(reader.advice("to read a copy meanwhile").ends_with("mnt --snapshot"), "{reader}");
    for output in [&mount, &editor, &viewer] {
        assert_eq!(output.advice("to work on a copy meanwhile"), "boltfs snapshot db COPY");
    }
    for output in [editor, viewer] {
        assert!(!output.stderr.contains("--snapshot"), "{output}");
    }
}

// Proves U1102.
#[test]
fn mv_refuses_a_database_as_the_new_name() {
    let case = Case::rich();
    case.sh_ok("mkdir c; for name in b.db at-10:30.db c/b.db; do cp db $name; done; echo >note");
    for to in ["b.db", "b.db/", "./b.db", "b.db:b", "b.db:b/k", "at-10:30.db:", "c/b.db", "db"] {
        let refused = case.refuses(&["mv", "db", "b", to]);
        assert!(refused.stderr.contains("names a database"), "{refused}");
    }
    case.sh_ok(
        "boltfs mv db b/line b/b.db; boltfs mv db b note; boltfs mv db note missing.db:b
         boltfs mv --force db missing.db:b b.db:b; boltfs mv db b.db:b/text b.db:b/renamed
         boltfs mv --exact db b.db:b b.db; boltfs mv db c b.db",
    );
    assert_eq!(case.value("b.db", "renamed").as_deref(), Some("some text"));
}
