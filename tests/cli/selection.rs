//! Commands print and select exactly the keys that were named.

use crate::common::case::{Case, assert_failed};

// Proves U102.
#[test]
fn commands_print_whole_names() {
    Case::new().sh_ok(
        r#"bucket=$(printf 'd%.0s' {1..300})
           key=$(printf '%%2Ffolder%.0s' {1..40}).jpg
           echo "{\"path\":\"$bucket/$key\",\"text\":\"photo\"}" | boltfs load db
           echo "$bucket/$key" >expected
           boltfs ls -R db | grep jpg | cmp - expected
           boltfs ls db 'd*' | cmp - expected
           boltfs ls db 'd*/*' | cmp - expected
           boltfs ls -l db "$bucket" | awk '{print $2}' | cmp - expected
           boltfs ls -R --json db | jq -r 'select(.text == "photo").path' | cmp - expected
           boltfs grep -l db photo | cmp - expected
           boltfs grep -l --decoded db photo 'd*' | cmp - expected
           boltfs rm -n db 'd*/*' | cut -d' ' -f2 | cmp - expected
           test "$(boltfs ls db 'd*' | boltfs key)" = "${key//%2F//}"
           boltfs ls -R --json db | boltfs load copy
           boltfs diff db copy"#,
    );
}

// Proves U102.
#[test]
fn json_values_have_fields_and_still_load() {
    let case = Case::new();
    case.sh_ok(
        r#"printf '{"id": 9007199254740993,\n "status":"valid"}\n' | boltfs put --raw db b/a
           printf '{"status":' | boltfs put --raw db b/broken
           boltfs ls --json --values all db b >lines
           grep -F '"shown":{"id":9007199254740993,"status":"valid"}' lines
           test "$(jq -r 'select(.shown.status == "valid" and .text).path' lines)" = b/a
           boltfs load copy lines
           boltfs diff db copy"#,
    );
    let edited = case.sh(r#"jq -c 'select(.shown).shown.status = "old"' lines | boltfs load db"#);
    assert_failed(&edited, 1, r#""shown" differs from the value"#);
}

// Proves U63.
#[test]
fn a_name_that_hides_matches_gets_one_warning() {
    let case = Case::new();
    case.sh_ok("for key in '*' '?z' '[x]'; do echo deny | boltfs put db \"b/$key\"; done");
    for command in ["ls db", "cat db", "grep db deny", "dump db", "rm -n db"] {
        let warnings = |path: &str| {
            let output = case.sh_ok(&format!("boltfs {command} '{path}'"));
            output.stderr.matches("so it is no pattern").count()
        };
        assert_eq!(["b/*", "b/?z", "b/[x]", "b/[*]"].map(warnings), [1, 0, 0, 0], "{command}");
    }
}

#[test]
fn check_of_a_directory_reads_compressed_files() {
    let case = Case::rich();
    case.sh_ok("mkdir all; echo text | gzip >all/log.gz");
    assert_failed(&case.boltfs(&["check", "all"]), 2, "no bbolt file was found");
    let sound = case.sh_ok("gzip <db >all/backup; boltfs check all").text();
    assert!(sound.contains("all/backup: ") && sound.contains("1 path: 1 sound"), "{sound}");
    let lines = "head -c 200 all/backup >all/cut; touch all/empty.db.gz; not 2 boltfs check all";
    let cut = case.sh_ok(lines).text();
    assert!(cut.contains("all/cut: not checked: ") && cut.contains("3 paths"), "{cut}");
}

// Proves U103.
#[test]
fn a_pipeline_whose_source_gives_up_changes_nothing() {
    let case = Case::new();
    case.sh_ok(
        r#"exec 9<db
           for sink in 'put db b/k' 'rm db --files-from -'; do
               flock 9
               { boltfs cat --wait 2 db b/k || true; } | not boltfs $sink --wait 2 2>said
               grep 'the input may be incomplete' said
               flock -u 9
           done"#,
    );
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
}

// Proves U104.
#[test]
fn the_commands_of_bbolt_print_what_bbolt_prints() {
    let case = Case::rich();
    case.sh_ok(r#"printf '{"a":1}' | boltfs put db 'c/deep/a%2Fb%2541*'"#);
    let output = |line: &str| case.sh_ok(&format!("boltfs {line}")).text();
    assert_eq!(output("buckets db"), "b\nc\nd\n");
    assert_eq!(output("keys db c"), "deep\n");
    assert_eq!(output("keys db c deep"), "a/b%41*\nk\n");
    assert_eq!(output("get db c deep 'a/b%41*'"), "{\"a\":1}\n");
    assert_eq!(output("get --snapshot db c/deep k"), "v\n");
    assert_failed(&case.boltfs(&["get", "db", "b", "t*"]), 1, "has no");
    for (alias, command) in [
        ("get db b/text", "cat db b/text"),
        ("tree db c", "ls -R db c"),
        ("du db", "stats db"),
        ("info db", "stats db"),
    ] {
        assert_eq!(output(alias), output(command));
    }
}

// Proves U104.
#[test]
fn a_database_that_is_named_like_a_new_command_is_still_opened() {
    Case::new().sh_ok(
        r#"for name in tree du info buckets keys get mkdir create; do
               cp db $name
               test "$(boltfs $name -- sh -c 'cat $BOLTFS_MOUNT/b/k')" = value
           done"#,
    );
}

#[test]
fn create_and_mkdir_make_a_database_that_bbolt_accepts() {
    let case = Case::new();
    case.sh_ok("rm db; boltfs create db; boltfs mkdir db a a/b; boltfs mkdir -p db a c/d/e/");
    assert_eq!(case.content().count(), (0, 5));
    for (line, message) in [
        ("create db", "exists already"),
        ("mkdir db new a", "exists already"),
        ("mkdir db x/y", "--parents"),
    ] {
        assert_failed(&case.sh(&format!("boltfs {line}")), 1, message);
    }
    assert_eq!(case.content().count(), (0, 5));
    assert_failed(&Case::cluster().sh("boltfs mkdir db /registry/new"), 1, "boltfs put");
    assert_failed(&case.sh("boltfs compact db"), 2, "boltfs compact db --in-place");
}
