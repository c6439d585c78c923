//! For a mistyped or guessed command, boltfs suggests another one. Each suggestion must run as
//! printed, and do what the user intended.

use boltfs::cli::aliases::{GUESSES, ONLY_HELP};

use crate::common::case::Case;

const MOUNTED: &str = "boltfs db mnt; printf new >mnt/b/text";
const IS_NEW: &str = "test \"$(boltfs cat db b/text)\" = new";
const IS_OLD: &str = "test \"$(boltfs cat db b/text)\" = 'some text'";
const IS_GONE: &str = "not boltfs cat db b/text; boltfs cat db b/line";
const KILLED: &str = "boltfs db mnt
    printf new >mnt/b/text
    kill -9 $(jq .pid mnt/.boltfs/info)
    flock db true
    not boltfs umount mnt";
const LINES: &str = r#"echo '{"path":"b/text","text":"new"}' >lines"#;
const CLUSTER: &str = concat!("cp '", env!("CARGO_MANIFEST_DIR"), "/examples/cluster.db' db");
const LOST_SECRETS: &str = concat!(
    "cp '",
    env!("CARGO_MANIFEST_DIR"),
    "/examples/cluster.db' backup; cp backup db; boltfs rm -r db /registry/secrets"
);
const HAS_SECRETS: &str = "boltfs ls db /registry/secrets";

/// One row for each entry of [`GUESSES`], in the same order: the setup, the operands, and the
/// check. The output of the suggested command is in the file `out`.
#[rustfmt::skip]
const FORMS: &[(&str, &str, &str)] = &[
    ("", "db", "grep -x c/ out"),
    ("", "db c/deep", "grep -x c/deep/k out"),
    ("", "db b/text", "grep -x 'some text' out"),
    ("echo found | boltfs put db 'b/a%2F b'", "db b 'a/ b'", "grep -x found out"),
    ("", "db b/text c/deep/k", "grep -x 'some textv' out"),
    ("", "db", "grep 'some text' out"),
    ("", "db 'me te'", "grep -x 'b/text:some text' out"),
    ("", "three db", "grep -x b/line:three out"),
    (CLUSTER, "db ry/secr", "grep -x .etcd/registry/secrets/ out"),
    (CLUSTER, "db -name '[ms]e*s'", "grep -x .etcd/registry/secrets/ out; grep -x members/ out"),
    (CLUSTER, "db / -name secrets", "grep -x .etcd/registry/secrets/ out"),
    ("", "db eep/", "grep -x c/deep/k out"),
    ("", "db -name '[!a-s]?x*'", "echo b/text | cmp - out"),
    ("", "db c -name 'de*'", "echo c/deep/ | cmp - out"),
    ("", "db", "grep -i pages out"),
    (MOUNTED, "mnt", "grep b/text out"),
    ("cp db other; boltfs rm other b/text; status=1", "db other", "grep -e '-some text' out"),
    ("", "db b/text new", IS_NEW),
    ("", "db e k \"it's {DB}\"", "test \"$(boltfs cat db e/k)\" = \"it's {DB}\""),
    ("export EDITOR='sed -i s/.*/new/'", "db b text", IS_NEW),
    ("", "db b/text", IS_GONE),
    ("", "db b text", IS_GONE),
    ("", "db b/text c/deep/k", "not boltfs cat db b/text; not boltfs cat db c/deep/k"),
    ("", "db c", "not boltfs ls db c; boltfs ls db b"),
    ("", "db b/text b/moved", "not boltfs cat db b/text; boltfs cat db b/moved"),
    (LOST_SECRETS, "backup db /registry/secrets", HAS_SECRETS),
    (LOST_SECRETS, "backup .etcd/registry/secrets db", HAS_SECRETS),
    ("cp db backup; boltfs rm -r db b", "backup db b", "boltfs diff backup db"),
    ("cp db backup; boltfs rm db b/text", "backup b/text db", "boltfs diff backup db"),
    ("cp db backup", "backup c db e", "boltfs cat db e/deep/k; not test -e from"),
    ("cp db backup; boltfs rm -r db b c", "backup db", "boltfs diff backup db"),
    ("", "db other", "boltfs diff db other"),
    ("boltfs sequence db c 7", "db c e", "boltfs cat db e/deep/k; boltfs sequence db e | grep 7"),
    ("", "other", "boltfs check other"),
    ("", "other mnt", "mkdir mnt/e; boltfs umount mnt; boltfs ls other e"),
    (LINES, "db lines", IS_NEW),
    (LINES, "other lines", "boltfs cat other b/text | grep -x new"),
    ("boltfs export db files; printf new >files/b/text", "files", IS_NEW),
    (MOUNTED, "mnt", "boltfs umount --discard mnt; boltfs cat db b/text | grep -x new"),
    (MOUNTED, "mnt", IS_NEW),
    (MOUNTED, "mnt", IS_OLD),
    (MOUNTED, "mnt", "grep -x 'some text' mnt/b/text"),
    ("boltfs rm db b/text", "db", "grep -e '-some text' out"),
    ("", "db", "grep -i 'no error\\|ok\\|sound' out"),
    (KILLED, "db mnt", "grep -x new mnt/b/text"),
    ("", "db other", "boltfs diff db other"),
    ("cp db before", "db", "test $(stat -c %s db) -lt $(stat -c %s before)"),
    ("", "db other", "test $(stat -c %s other) -lt $(stat -c %s db)"),
    ("", "fish", "grep 'complete -c boltfs' out"),
    ("", "", "grep '^.TH BOLTFS' out"),
    ("", "db", "grep -E '^ *6 .*[(]all' out"),
    ("", "db b", "grep -E '^ *5 .*[(]all of b' out"),
];

/// Defines `suggested ARGS`, which prints the command that `boltfs ARGS` suggests, if any.
const SUGGESTED: &str = r#"suggested() {
    not 2 boltfs "$@" 2>msgs
    sed -n 's/^hint: \(to [^:]*\|try\|see\): //p' msgs
}"#;

/// Runs the suggestion for `boltfs ARGS` between `before` and `check`. The suggested command must
/// exit with `$status`, which is 0 unless `before` sets it.
fn run_suggestion(before: &str, args: &str, check: &str) {
    let lines = format!(
        r#"{SUGGESTED}
           status=0
           {before}
           line=$(suggested {args})
           cat msgs >&2
           test -n "$line"
           actual=0
           sh -c "$line" >out || actual=$?
           test $actual = $status
           {check}"#
    );
    let output = Case::rich().sh(&lines);
    assert!(output.is_success(), "boltfs {args}: {output}");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn every_suggestion_runs_and_has_the_intended_effect() {
    assert_eq!(FORMS.len(), GUESSES.len(), "each form needs a row");
    for (guess, (before, operands, check)) in GUESSES.iter().zip(FORMS) {
        let (first, others) = guess.words.split_once(' ').unwrap_or((guess.words, ""));
        // `boltfs backup DB NEW` is an alias, which runs at once.
        let others = others.replace("backup", "");
        let before = format!(
            "{before}\nfor word in {first} {others}; do
                 test \"$(suggested $word {operands})\" = \"$(suggested {first} {operands})\"
                 grep -F 'hint: to {}: ' msgs
             done",
            guess.purpose
        );
        run_suggestion(&before, &format!("{first} {operands}"), check);
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn unmatched_operands_suggest_an_existing_help_page() {
    let mut words: Vec<_> = GUESSES
        .iter()
        .flat_map(|guess| guess.words.split(' '))
        .chain(ONLY_HELP.iter().map(|only| only.0))
        .collect();
    // A command gets the error of the argument parser.
    words.retain(|word| !["edit", "vi", "vim", "info"].contains(word));
    words.sort_unstable();
    words.dedup();
    let lines = format!(
        "{SUGGESTED}
         for word in {}; do
             suggested $word -n db b k l m | grep .
         done >all
         not grep -v -e '--help$' all
         sort -u all | sh -e | grep -c Usage:",
        words.join(" ")
    );
    Case::new().sh(&lines).expect_success();
}

#[test]
fn a_corrected_command_line_runs_as_suggested() {
    let is_help = "grep Usage: out";
    for (args, check) in [
        ("mv db/b/text db/b/moved", "boltfs cat db b/moved"),
        ("cat --wait 1 db/b/text", "grep 'some text' out"),
        ("db ls b", "grep b/text out"),
        ("db cat", is_help),
        ("dupm db", "grep 'some text' out"),
        ("compcat db", is_help),
        ("--dry-run compact --in-place db", is_help),
        ("del -n db b text", is_help),
        ("del db b c", is_help),
        ("del db b/text b/none", is_help),
        ("read db c/deep k", "grep -x v out"),
        ("mnt", is_help),
    ] {
        run_suggestion("", args, check);
    }
}

#[test]
fn the_suggestion_for_a_missing_mount_point_mounts() {
    let lines = r#"not 2 boltfs db 2>msgs
        sh -c "$(sed -n 's/^hint: to mount it: //p' msgs)"
        cat mnt/b/k"#;
    Case::new().sh(lines).expect_success();
}

// Proves U51.
#[test]
fn ls_h_prints_help_and_the_example_of_edit_works() {
    let lines = r#"boltfs ls -h | grep 'Usage: boltfs ls'
        boltfs ls -h -l db b | grep b/k
        boltfs -h | grep 'boltfs edit'
        boltfs help edit | grep 'Usage: boltfs edit'
        example=$(boltfs edit --help | sed -n 's/^Example: //p')
        cp "$SAMPLE" db
        EDITOR='sed -i s/alice@/edited@/' $example
        boltfs cat db users/alice | grep edited@"#;
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/app.db");
    let lines = format!("SAMPLE='{sample}'; {lines}");
    Case::new().sh(&lines).expect_success();
}

#[test]
fn cat_separates_several_values_only_on_a_terminal() {
    let case = Case::rich();
    let shown = |paths: &str| {
        let line = format!("script -qec \"boltfs cat db {paths}\" /dev/null | tr -d '\\r'");
        case.sh_ok(&line).text()
    };
    let both = "==> b/line <==\none\ntwo\nthree\n\n==> b/text <==\nsome text\n";
    assert_eq!(shown("b/line b/text"), both);
    assert_eq!(shown("'b/[lt]*'"), both);
    assert_eq!(shown("'b/t*'"), "some text");
    let piped = case.boltfs(&["cat", "db", "b/text", "c/deep/k"]);
    assert_eq!(piped.text(), "some textv");
}

#[test]
fn a_bucket_or_key_in_place_of_the_mount_point_gets_the_command_that_reads_it() {
    let case = Case::new();
    for (path, hint, content) in
        [("b", "to list that bucket instead", "b/k"), ("b/k", "to print that key instead", "value")]
    {
        let refused = case.boltfs(&["db", path]).expect_failure();
        assert!(refused.stderr.contains("mkdir"), "{refused}");
        assert!(case.sh_ok(refused.advice(hint)).text().contains(content), "{refused}");
    }
}

#[test]
fn the_suggested_shell_keeps_the_options() {
    let case = Case::new();
    let refused = case.boltfs(&["--output", "copy", "db"]).expect_failure();
    let shell = refused.advice("to open a shell in it");
    case.sh_ok(&format!("echo 'printf new >b/k' | SHELL=/bin/sh {shell}"));
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
    assert_eq!(case.boltfs(&["cat", "copy", "b/k"]).text(), "new");
}

#[test]
fn the_guesses_for_json_output_lead_to_a_dump() {
    for args in ["export db", "export --json db", "export db -", "export db --format json"] {
        run_suggestion("", args, "boltfs dump --json db | cmp - out");
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn each_spelling_of_cp_gets_the_command_that_copies() {
    let before = "boltfs create other; boltfs mkdir other e";
    for (operands, copy) in [
        ("db b/json other b/json", "other b/json"),
        ("db:b/json other:b/json", "other b/json"),
        ("-r db/b other/b/", "other b/json"),
        ("-a db:b other:", "other b/json"),
        ("db b new.db", "new.db b/json"),
        ("db/b/json other/e/renamed", "other e/renamed"),
        ("db b/json other e", "other e/json"),
        ("db:b db:e", "db e/json"),
    ] {
        let check =
            format!("boltfs cat --raw db b/json >stored; boltfs cat --raw {copy} | cmp - stored");
        run_suggestion(before, &format!("cp {operands}"), &check);
    }
    let case = Case::rich();
    let refused = case.sh_ok(&format!("{before}; not 2 boltfs cp db other --bucket c"));
    case.sh_ok(&refused.advice("the other database").replace("PATH", "c"));
    case.sh_ok("boltfs cat other c/deep/k; not boltfs ls other b");
    let refused = case.sh_ok("not 2 boltfs cp db 'b/t*' other b");
    case.sh_ok(&refused.advice("the other database").replace("PATH", "'b/t*'"));
    case.sh_ok("boltfs cat other b/text");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_guessed_prefix_or_depth_gets_the_command_that_lists() {
    let odd_keys = "for key in 'a%2F[b]c' a%2Fb; do echo v | boltfs put --exact db c/$key; done";
    for (before, args, listed) in [
        ("", "ls db b --prefix te", "b/text"),
        ("", "ls --prefix=te --limit 5 db b/", "b/text"),
        ("", "ls --prefix b/te db", "b/text"),
        ("", "ls --prefix db c/d", "c/deep/"),
        ("", "ls -R db c/d --prefix", "c/deep/k"),
        (odd_keys, "ls db c --prefix 'a/[b]'", "'c/a%2F[b]c'"),
        (CLUSTER, "ls db --prefix /registry/secr", ".etcd/registry/secrets/"),
        (CLUSTER, "ls db .etcd --prefix /registry/secr", ".etcd/registry/secrets/"),
        (odd_keys, "find db -name 'a/b*'", "c/a%2Fb"),
        (odd_keys, "find db -name a%2Fb", "c/a%2Fb"),
        ("echo v | boltfs put db c/50%25", "find db -name 50%", "c/50%25"),
        ("boltfs mkdir db c/deep/er", "tree -d -L 1 db /c", "c/deep/"),
        ("boltfs mkdir db c/deep/er", "tree -d -L 1 db ./c", "c/deep/"),
        ("", "tree -L 1 db", "b/ c/ d/"),
        ("", "tree db c -L1", "c/deep/"),
        ("", "tree db c/ -L 9", "c/deep/ c/deep/k"),
        ("", "tree -d -L 2 db", "b/ c/ d/ c/deep/"),
    ] {
        run_suggestion(before, args, &format!("printf '%s\\n' {listed} | diff - out"));
    }
}

#[test]
fn log_gets_the_command_that_shows_the_history() {
    for (case, key, hint, shown) in [
        (Case::new(), "b/k", "can be undone", "b/k"),
        (Case::cluster(), ".etcd/added", "etcd's keys", "/added"),
    ] {
        let refused = case.sh_ok(&format!("echo new | boltfs put db {key}; not boltfs log db"));
        assert!(case.sh_ok(refused.advice(hint)).text().contains(shown), "{refused}");
    }
}

#[test]
fn ls_with_values_names_json_only_at_a_terminal_that_gets_only_names() {
    Case::new().sh_ok(
        r#"shown() { NO_COLOR=1 script -qec "boltfs ls db b $*" /dev/null | tr -d '\r'; }
           shown --values all >out
           test "$(grep -v ^hint: out)" = "$(shown)"
           sh -c "$(sed -n 's/^hint: [^:]*: //p' out)" | grep '"value"'
           { shown --values all -l; shown --values all --json; boltfs ls db b --values all; } &>out
           not grep hint: out"#,
    );
}
