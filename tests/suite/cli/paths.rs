//! A path means the same for every command.

use crate::common::case::{Case, assert_failed};
use crate::common::commands::LIST_COMMANDS;
use crate::common::{Oracle, Tree};

/// Each command that takes a path, with a script that succeeds only if it has found the bucket `$B`
/// or its key `$K`, whose value is `secret`.
const COMMANDS: &[(&str, &str)] = &[
    ("ls", r#"boltfs ls -l db "$B" | grep '^ *6 '"#),
    ("cat", r#"test "$(boltfs cat db "$K")" = secret"#),
    ("cat", r#"boltfs cat --decoded db "$K" | grep secret"#),
    ("cat", r#"test "$(boltfs cat -o names=text db "$K")" = secret"#),
    ("grep", r#"boltfs grep db secret "$K"; boltfs grep db secret "$B""#),
    ("query", r#"for path in "$K" "$B"; do boltfs query db . "$path" | grep secret; done"#),
    ("dump", r#"boltfs dump db "$K" | grep secret; boltfs dump db "$B" | grep secret"#),
    (
        "diff",
        r#"rm -f none; boltfs create none; for path in "$K" "$B"; do not boltfs diff none db "$path" | grep secret; done"#,
    ),
    ("stats", r#"boltfs stats --json db "$B" | grep '"keys": 1,'"#),
    ("du", r#"boltfs du --json db "$B" | grep '"keys": 1,'"#),
    ("info", r#"boltfs info --json db "$B" | grep '"keys": 1,'"#),
    ("tree", r#"boltfs tree -l db "$B" | grep '^ *6 '"#),
    ("buckets", r#"boltfs buckets db "$B" | grep ."#),
    ("keys", r#"boltfs keys db "$B" | grep ."#),
    ("get", r#"test "$(boltfs get --format bytes db "$K")" = secret"#),
    ("put", r#"printf new | boltfs put db "$K"; not boltfs grep db secret"#),
    ("update", r#"boltfs update db '"new"' "$K"; not boltfs grep db secret"#),
    ("update", r#"boltfs update db '"new"' "$B"; not boltfs grep db secret"#),
    ("rm", r#"boltfs rm db "$B" --where true; not boltfs grep db secret"#),
    ("mv", r#"boltfs mv db "$K" other/k; test "$(boltfs cat db other/k)" = secret"#),
    ("mv", r#"boltfs mv db other/k "$K"; not boltfs grep db secret"#),
    ("rm", r#"boltfs rm db "$K"; not boltfs grep db secret"#),
    ("mkdir", r#"boltfs mkdir db "${B}new"; boltfs ls db "$B" | grep /new/"#),
    ("sequence", r#"test "$(boltfs sequence db "$B")" = 7"#),
    ("export", r#"rm -rf files; boltfs export db files "$B"; cat files/*/* | grep secret"#),
    ("redact", r#"rm -f out; boltfs redact db out "$K"; not boltfs grep out secret"#),
    ("edit", r#"EDITOR='sed -i s/secret/new/' boltfs edit db "$K"; not boltfs grep db secret"#),
];

/// Runs all commands on the one key of `bucket`. `print` prints the path of that key.
fn assert_all_accept(bucket: &str, key: &str, print: &str) {
    let case = Case::new();
    case.sh_ok(&format!(
        r#"rm db
           boltfs load start <<END
{{"path":"{bucket}","sequence":7}}
{{"path":"{bucket}/{key}","text":"secret"}}
{{"path":"other/k","text":"plain"}}
END"#
    ));
    for (_, script) in COMMANDS {
        let output = case.sh(&format!("cp start db; K=$({print}); B=${{K%/*}}/\n{script}"));
        assert!(output.is_success(), "{print}: {script}: {output}");
    }
}

const DUMPED: &str = r#"boltfs dump db | jq -r 'select(.text == "secret").path'"#;

// Proves U63.
#[test]
#[ignore = "slow: scripts/test --all"]
fn slashes_and_dots_are_ignored() {
    for path in ["/users/alice", "./users//alice"] {
        assert_all_accept("users", "alice", &format!("echo {path}"));
    }
}

// Proves U63.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_whole_names_of_a_dump_are_accepted() {
    assert_all_accept(&"b".repeat(300), &"%2Fnode_modules".repeat(30), DUMPED);
    assert_all_accept("0xff00", &format!("0x{}", "ff00".repeat(100)), DUMPED);
}

// Proves U63.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_names_of_every_style_are_accepted() {
    let listed = |option| format!("boltfs ls -R {option} db | grep -v -e ^other -e '/$'");
    assert_all_accept("b", &"k".repeat(300), &listed(""));
    assert_all_accept("0x0001", "0x00ff", &listed("-o names=text"));
    assert_all_accept("b", "mostly-text%00", &listed("-o names=hex"));
}

#[test]
fn no_command_takes_a_key_with_a_final_slash() {
    let case = Case::new();
    case.sh_ok(
        "printf secret | boltfs put db b/k; printf v | boltfs put -p db other/k; cp db start",
    );
    for (command, script) in COMMANDS {
        let output = case.sh(&format!("K=b/k/ B=b/k/\n{script}")).expect_failure();
        assert!(output.stderr.contains("b/k"), "{command}: {output}");
        case.sh_ok("cmp db start; test ! -e out");
    }
    let joined = case.boltfs(&["mv", "db/b/k", "db/b/new/"]);
    assert!(joined.stderr.contains("mv db b/k b/new/"), "{joined}");
}

/// A user who types `a%20b` may mean these five characters, so it must not delete the key `a b`.
// Proves U63.
#[test]
fn a_spelling_that_nothing_prints_names_no_key() {
    let case = Case::new();
    case.sh_ok("printf v | boltfs put db 'b/a b'");
    for path in ["b/a%20b", "b/0x6b"] {
        assert_failed(&case.refuses(&["rm", "db", path]), 1, "has no");
    }
}

#[test]
fn the_table_has_every_command_that_takes_a_path() {
    let case = Case::new();
    let script = r#"for command in $(grep -v "^etcd "); do
            if boltfs $command --help | grep -E '^Usage: .*[[<](PATH|BUCKET|FROM)[]>]' >&2; then echo $command; fi
        done"#;
    let commands = case.sh_ok(&format!("{LIST_COMMANDS} | {script}")).text();
    assert!(commands.lines().count() >= 10, "{commands}");
    // The paths of `check` are more databases.
    for command in commands.lines().filter(|&command| command != "check") {
        assert!(COMMANDS.iter().any(|(name, _)| *name == command), "{command}");
    }
}

// Proves U63.
#[test]
fn decoded_values_are_found_by_every_form_of_a_path() {
    let case = Case::cluster();
    case.sh_ok(
        "boltfs cat --decoded db meta/consistent_index >plain
         boltfs cat --decoded db /meta/consistent_index | cmp - plain
         not cmp -s plain <(boltfs cat db meta/consistent_index)",
    );
}

// Proves U11.
#[test]
fn a_dump_of_paths_loads_as_those_buckets_and_keys() {
    let case = Case::rich();
    case.sh_ok(
        "boltfs sequence db c 5
         boltfs dump db c/deep/k 'b/[tl]*' b/text d d/ | tee lines | boltfs load part
         boltfs dump part | cmp - lines
         boltfs dump db / b | cmp - <(boltfs dump db)",
    );
    let mut expected: Tree = case.content();
    let b = expected.bucket_mut(&[b"b".to_vec()]).unwrap();
    b.nodes.retain(|key, _| key == b"text" || key == b"line");
    expected.assert_same(&Oracle::shared().dump(&case.join("part")).unwrap(), "part");

    let missing = case.boltfs(&["dump", "db", "b", "none"]);
    assert_failed(&missing, 1, "has no none");
    assert_eq!(missing.text(), "");
    let keys = Case::cluster().boltfs(&["dump", "db", "/registry"]);
    assert_failed(&keys, 1, "boltfs ls -R --json");
}
