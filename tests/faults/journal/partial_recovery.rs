//! Edits that no longer all fit their database, and a journal under another name of the database.

use std::fs;

use crate::common::case::{Case, assert_failed};
use crate::common::fs::{bucket, tree, value};
use crate::common::{Options, Oracle};

/// Returns a case whose mount was killed after these edits.
fn killed_after(edits: &str) -> Case {
    let case = Case::with(crate::create_database);
    case.sh_ok(&format!("boltfs db mnt; {edits}"));
    case.kill();
    case
}

/// Changes `b/k` like an application that is unaware of the journal.
const APPLICATION: &str = "mv db.boltfs-journal away
    for n in 1 2 3; do
        printf theirs$n | boltfs put db b/k
    done
    mv away db.boltfs-journal";

// Proves T40, T103.
#[test]
fn the_edits_that_fit_are_recovered_and_the_journal_is_kept() {
    let case = killed_after(
        "sed -i s/value/mine/ mnt/b/k
         printf new > mnt/b/n
         rm mnt/b/key001",
    );
    let journal = fs::read(case.join("db.boltfs-journal")).unwrap();
    let refused = case.sh(&format!("{APPLICATION}; boltfs --recover db mnt"));
    assert_failed(&refused, 1, "--recover-partial");

    let output = case.sh_ok("boltfs --recover-partial db mnt; cut -f 1,2 mnt/.boltfs/pending");
    assert_eq!(output.text(), "deleted\tb/key001\nadded\tb/n\n");
    assert_eq!(output.stderr.matches("not recovered").count(), 1);
    assert!(output.stderr.contains(" to b/k "), "{output}");
    assert!(fs::read(case.join("db.boltfs-journal.kept")).unwrap() == journal);

    // The recovered edits have a journal of their own, which later edits continue.
    case.sh_ok("printf er >> mnt/b/n");
    case.kill();
    let output = case.sh("boltfs --recover db -- true
         boltfs journal db.boltfs-journal.kept --save saved
         cd saved
         grep -r '' . | sort");
    assert_eq!(output.expect_success().text(), "./b/k:mine\n./b/n:new\n");
    assert_eq!(case.value("b", "k").as_deref(), Some("theirs3"));
    assert_eq!(case.value("b", "n").as_deref(), Some("newer"));
    assert_eq!(case.value("b", "key001"), None);
}

// Proves T40, T106.
#[test]
fn a_partial_recovery_into_a_copy_changes_neither_database_nor_journal() {
    let case = killed_after("printf mine > mnt/b/k; printf new > mnt/b/n");
    let output = case.sh(&format!(
        "{APPLICATION}
         sha256sum db db.boltfs-journal > sums
         boltfs --recover-partial --output out db -- true
         sha256sum --quiet -c sums
         boltfs cat out b/k b/n
         ls db* out*"
    ));
    let text = output.expect_success().text().replace('\n', " ");
    assert_eq!(text, "theirs3newdb db.boltfs-journal out ");
}

// Proves T40.
#[test]
fn a_journal_that_fits_is_recovered_whole_and_not_kept() {
    let case = killed_after("printf mine > mnt/b/k");
    let output = case.sh("boltfs --recover-partial db -- true; ls db*");
    assert_eq!(output.expect_success().text(), "db\n");
    assert_eq!(case.value("b", "k").as_deref(), Some("mine"));
}

#[test]
fn a_recovery_after_a_change_explains_its_choices() {
    let case = Case::with(crate::create_database);
    case.sh_ok(
        "printf 1 | boltfs put -p db config/old
         boltfs db mnt
         rm -r mnt/config",
    );
    case.kill();
    let refused = case.sh("mv db.boltfs-journal away
         cp db before
         printf 2 | boltfs put db config/new
         cp away db.boltfs-journal
         boltfs --recover db -- true");
    let find = |option| refused.stderr.find(option).expect(option);
    assert!(find("--recover-partial") < find("to recover all of them"), "{refused}");

    let output = case.sh_ok("boltfs --recover-partial db -- true; boltfs ls db config");
    assert_eq!(output.text(), "config/new\n");
    assert!(output.stderr.contains("unlisted removals are recovered"), "{output}");

    let output = case.sh_ok(
        "printf 3 | boltfs put before b/other
             cp away before.boltfs-journal
             boltfs --recover-partial before -- true",
    );
    assert!(output.stderr.contains("the edits still fit"), "{output}");
}

// Proves T103.
#[test]
fn a_long_list_of_skipped_edits_is_complete_in_a_file() {
    let case = killed_after(
        "mv mnt/b mnt/c
         for n in $(seq 60); do
             echo $n > mnt/c/new$n
         done",
    );
    let output = case.sh_ok(
        "mv db.boltfs-journal away
             printf x | boltfs put -p db c/k
             mv away db.boltfs-journal
             boltfs --recover-partial db -- true
             cat db.boltfs-journal.kept.txt",
    );
    let list = output.text();
    assert_eq!(list.lines().count(), 61);
    assert!(list.starts_with("the move of b to c ("), "{list}");
    assert!(output.stderr.contains("11 more"), "{output}");
    assert!(!output.stderr.contains(".boltfs/pending"), "{output}");
}

// Proves T37.
#[test]
fn a_journal_of_format_1_adds_keys_to_a_changed_database_and_changes_none() {
    let released = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/0.1.0/killed-1.db");
    let case = Case::with(|db| {
        fs::copy(released, db).unwrap();
    });
    let output = case.sh_ok(&format!(
        "printf theirs | boltfs put db b/kept
             cp '{released}.boltfs-journal' db.boltfs-journal
             boltfs --recover-partial db -- true
             boltfs ls -R db | sort | xargs"
    ));
    let expected = "b/ b/appended b/from b/json b/kept b/removed b/sub/ b/sub/new\n";
    assert_eq!(output.text(), expected);
    assert_eq!(case.value("b", "kept").as_deref(), Some("theirs"));
    for path in ["b/appended", "b/from", "b/json", "b/kept", "b/removed"] {
        assert!(output.stderr.contains(path), "{path}: {output}");
    }
}

#[test]
fn recovering_edits_for_a_copy_into_the_original_warns() {
    let case = Case::with(crate::create_database);
    case.sh_ok("boltfs --output out db mnt; printf mine > mnt/b/k");
    case.kill();
    for line in ["boltfs check db", "boltfs --recover db mnt"] {
        let output = case.sh_ok(line);
        let for_copy = output.advice("meant for a copy");
        assert!(for_copy.contains(" --recover ") && for_copy.contains(" --output "), "{output}");
        assert!(output.stderr.contains("out was renamed to"), "{output}");
    }
    case.sh_ok(
        "cp out.boltfs-journal saved
         boltfs umount --discard mnt
         mv saved out.boltfs-journal",
    );
    let output = case.sh("boltfs --output out --recover db -- true; boltfs cat out b/k");
    assert_eq!(output.expect_success().text(), "mine");
    assert_ne!(case.value("b", "k").as_deref(), Some("mine"));
}

#[test]
fn saved_files_have_their_last_path_and_content() {
    let case = killed_after(
        "cd mnt
         mkdir d
         printf 12345 > d/a
         truncate -s 3 d/a
         mv d e
         printf x > e/gone
         rm e/gone
         printf up > e/%2E%2E
         printf '!' >> b/k",
    );
    let output = case.sh_ok(
        r"boltfs journal db.boltfs-journal --save saved
             stat -c %a saved
             cd saved
             grep -ra '' . | tr '\0' 0 | sort",
    );
    let expected = "700\n./.boltfs/partial/b/k:00000!\n./e/%2E%2E:up\n./e/a:123\n";
    assert_eq!(output.text(), expected);
    let again = case.sh("boltfs journal db.boltfs-journal --save saved");
    assert_failed(&again, 1, "new directory");
}

/// A write under any name of the database would make the edits unrecoverable.
// Proves T106.
#[test]
#[ignore = "slow: scripts/test --all"]
fn commands_find_the_journal_of_another_name() {
    let commands = [
        "put other b/new /dev/null",
        "rm other b/l",
        "mv other b/l b/m",
        "wipe other",
        "compact --in-place other",
        "repair other --meta 0",
    ];
    for naming in ["ln", "mv"] {
        let case = Case::with(|db| {
            let keys = ["k", "l", "x"].map(|key| (key, value("old")));
            let tree = tree([("b", bucket(keys))]);
            Oracle::shared().create(db, &tree, Options::default()).unwrap();
        });
        case.sh_ok("boltfs rm db b/x; boltfs db mnt; printf precious > mnt/b/k");
        case.kill();
        case.sh_ok(&format!("{naming} db other; cp other before"));
        for command in commands {
            let output = case.sh(&format!("boltfs {command}"));
            assert_failed(&output, 1, "db.boltfs-journal");
            case.sh_ok("cmp other before");
        }
        let output = case.sh_ok("boltfs check other");
        assert!(output.stderr.contains("--recover"), "{output}");
        let output = case.sh("boltfs --recover other -- true; boltfs cat other b/k");
        assert_eq!(output.expect_success().text(), "precious");
    }
}

// Proves T623.
#[test]
fn a_change_in_the_middle_of_a_large_value_is_noticed() {
    let value = r#"value() { head -c 1M /dev/zero; printf $1; head -c 1M /dev/zero; }"#;
    for edit in ["printf mine >mnt/b/large", "printf mine >>mnt/b/large", "rm mnt/b/large"] {
        let case = Case::new();
        case.sh_ok(&format!(
            "{value}; value old | boltfs put --raw db b/large; cp db backup
             boltfs --raw db mnt; {edit}; printf mine >mnt/b/k"
        ));
        case.kill();
        // The second database has the meta page of the journal, and another value.
        case.sh_ok(&format!(
            "{value}; sed s/old/app/ backup >twin; cp db.boltfs-journal twin.boltfs-journal
             not boltfs --raw --recover twin mnt
             mv db.boltfs-journal away; value app | boltfs put --raw db b/large; mv away db.boltfs-journal
             boltfs --raw --recover-partial db mnt; boltfs umount mnt
             boltfs cat --raw db b/large | cmp - <(value app)"
        ));
        assert_eq!(case.value("b", "k").as_deref(), Some("mine"), "{edit}");
    }
}
