//! For a mistyped or guessed command, boltfs suggests another one. Each suggestion must run as
//! printed, and do what the user intended. A guessed word gets a general form, with placeholders.

use boltfs::cli::aliases::{GENERAL_FORMS, ONLY_HELP};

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
const CLUSTER: &str = concat!("cp '", env!("CARGO_MANIFEST_DIR"), "/examples/cluster.db' db");

/// One row for each entry of [`GENERAL_FORMS`], in the same order: the setup, and the check. The
/// command runs with [`PLACEHOLDERS`] filled in, and its output is in the file `out`.
#[rustfmt::skip]
const GENERAL_ROWS: &[(&str, &str)] = &[
    ("", "grep -x c/ out"),
    ("", "grep -x b/text out"),
    ("", "grep -x 'some text' out"),
    ("", "grep 'some text' out"),
    ("", "grep -x 'b/text:some text' out"),
    ("", "grep -x c/deep/k out; not grep -x b/ out"),
    (CLUSTER, "grep -x .etcd/registry/secrets/ out"),
    ("", "grep -E '^ *6 .*[(]all' out"),
    ("", "grep -E '^ *5 .*[(]all of b' out"),
    ("", "grep -i pages out"),
    (MOUNTED, "grep b/text out"),
    ("cp db other; boltfs rm other b/text; status=1", "grep -e '-some text' out"),
    ("", "grep '^.TH BOLTFS' out"),
    ("", IS_NEW),
    ("printf new >file", IS_NEW),
    ("", IS_GONE),
    ("", "not boltfs ls db b; boltfs ls db c"),
    ("", "not boltfs cat db b/text; boltfs cat db b/moved"),
    ("", "boltfs cat other c/deep/k; not boltfs ls other b"),
    ("", "boltfs cat db b/text | cmp - <(boltfs cat db b/moved)"),
    ("", "grep -x 'some text' file"),
    ("", "grep -x 'some text' files/b/text"),
    ("", "boltfs diff db other"),
    (MOUNTED, "boltfs umount --discard mnt; boltfs cat db b/text | grep -x new"),
    ("boltfs export db files; printf new >files/b/text", IS_NEW),
    (MOUNTED, IS_NEW),
    (MOUNTED, IS_OLD),
    ("boltfs rm db b/text", "grep -e '-some text' out"),
    (MOUNTED, "grep -x 'some text' mnt/b/text"),
    ("", "grep -i 'no error\\|ok\\|sound' out"),
    (KILLED, "grep -x new mnt/b/text"),
    ("", "boltfs diff db other"),
    ("", "test $(stat -c %s other) -lt $(stat -c %s db)"),
    ("cp db before", "test $(stat -c %s db) -lt $(stat -c %s before)"),
];

/// A script for `sed` that fills in the placeholders of a general form.
const PLACEHOLDERS: &str = "s,OTHER_DB,other,; s,NEW_FILE,other,; s,DB,db,g; s,BUCKET,b,; \
    s,KEY,text,; s,VALUE,new,; s,FROM,b/text,; s,TO,b/moved,; s,PATH,c,; s,FILE,file,; \
    s,DIR,files,; s,MOUNTPOINT,mnt,; s,PATTERN,e,";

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
fn a_word_without_a_general_form_suggests_an_existing_help_page() {
    for (word, command) in ONLY_HELP {
        run_suggestion(
            "",
            &format!("{word} -n db b k"),
            &format!("grep 'Usage: boltfs {command}' out"),
        );
    }
}

#[test]
fn a_command_with_the_operands_of_another_one_gets_the_right_form() {
    Case::rich().sh_ok(&format!(
        r#"{SUGGESTED}
           export EDITOR='sed -i s/.*/new/'
           for word in edit vi vim; do suggested $word db b text; done | uniq >line
           {IS_OLD}
           sh -c "$(sed '{PLACEHOLDERS}' line)"
           {IS_NEW}
           boltfs export db files; printf newer >files/b/text
           boltfs info files 2>msgs && false
           sh -c "$(sed -n 's/^hint: to list the edits: //p' msgs)" | grep b/text"#
    ));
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
        ("dupm", is_help),
        ("--dry-run compact --in-place db", is_help),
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
fn every_general_form_has_the_intended_effect_once_it_is_filled_in() {
    assert_eq!(GENERAL_ROWS.len(), GENERAL_FORMS.len(), "each form needs a row");
    for (form, (before, check)) in GENERAL_FORMS.iter().zip(GENERAL_ROWS) {
        // `import` is an alias, unless its operand is an export.
        let words = form.words.replace("import ", "");
        let purpose = form.purpose;
        Case::rich().sh_ok(&format!(
            r#"status=0
               {before}
               for word in {words}; do
                   not 2 boltfs $word 2>msgs
                   line=$(sed -n 's/^hint: to {purpose}: //p' msgs | sed '{PLACEHOLDERS}')
                   test -n "$line"
               done
               actual=0
               sh -c "$line" >out || actual=$?
               test $actual = $status
               {check}"#
        ));
    }
}

// Proves U1103.
#[test]
fn no_hint_for_a_guessed_word_changes_a_database() {
    Case::rich().sh_ok(&format!(
        r#"{SUGGESTED}
           cp db before; cp db other; mkdir folder
           cp $samples/cluster.db etcd.db
           boltfs export db files; printf new >files/b/text
           for guess in 'cp db:b new.db:b' 'cp db b folder/' 'copy db other' 'delete db b' \
               'move db b other' 'write db b text new' 'set db b text new' 'shrink db' \
               'rescue db new' 'init new' 'revert db' 'shrink db new' \
               'import files' 'save files' 'mkdri db e' 'wiep db' 'etcd del etcd.db /registry/secrets' \
               'etcd mv etcd.db /registry/secrets /e' 'etcd mkdir db e'; do
               suggested $guess >lines; grep ^hint: msgs
               not grep -E '\b(db|files)\b' lines
               sh lines </dev/null >/dev/null || true
           done
           cmp db before; cmp other before; cmp etcd.db $samples/cluster.db"#
    ).replace("$samples", concat!("'", env!("CARGO_MANIFEST_DIR"), "/examples'")));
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
