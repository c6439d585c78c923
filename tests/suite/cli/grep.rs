//! `boltfs grep`, judged by GNU grep in a mount.

mod compressed;
mod escapes;
mod forms;
mod objects;
mod planted;
mod records;
mod skipping;

use crate::common::case::{Case, assert_failed};
use crate::common::environment::new_command;
use crate::common::fs::{bucket, tree, value};
use crate::common::mount::BOLTFS;
use crate::common::process::run;
use crate::common::tree::Node;
use crate::common::{Options, Oracle, Tree};

/// Returns a case with text, JSON and binary values, nested buckets between keys, and a bucket with
/// more keys than one batch.
fn varied() -> Case {
    let mut many = Tree::default();
    for n in 0..700 {
        let record = format!(r#"{{"id":{n},"mail":"user{n}+a@example.org"}}"#);
        many.nodes.insert(format!("{n:04}").into_bytes(), value(record));
    }
    let text = bucket([
        ("a", value("one\ntwo two\n\nthree (3) [x] a+b a|b\n")),
        ("b/c", value("no final newline {1} ^a$ a*b \\ aab")),
        ("crlf", value("one\r\ntwo\r\n")),
        ("empty", value("")),
        ("in", bucket([("k", value("Two\n-a-")), ("none", bucket([]))])),
        ("invalid", value(b"two \xff\ntwo ok\nb")),
        ("long", value("ab ".repeat(40_000) + "two")),
        ("newline", value("\n")),
        ("umlaut", value("Ärger\närger\n")),
        ("zero", value("one\0two\nab\0")),
    ]);
    let content = tree([("many", Node::Bucket(many)), ("text", text)]);
    Case::with(|db| {
        Oracle::shared().create(db, &content, Options::default()).unwrap();
    })
}

/// Asserts that `boltfs grep VIEW db ARGS` and `grep -r ARGS` in `directory` have the same status
/// and output, and name the same binary files.
#[track_caller]
fn assert_as_gnu(case: &Case, directory: &str, view: &[&str], args: &[&str]) {
    let mut gnu = new_command("grep");
    gnu.current_dir(case.join(directory));
    let expected = run(gnu.arg("-r").args(args));
    let found = run(case.command(BOLTFS).arg("grep").args(view).arg("db").args(args));
    assert_eq!(found.code(), expected.code(), "{args:?}: {found}");
    assert!(found.stdout == expected.stdout, "{args:?}: {found}\nGNU grep: {expected}");
    let binary = |stderr: &str| -> Vec<String> {
        let lines = stderr.lines().filter(|line| line.ends_with("binary file matches"));
        lines.map(|line| line.split_once(' ').unwrap().1.to_owned()).collect()
    };
    assert_eq!(binary(&found.stderr), binary(&expected.stderr), "{args:?}");
}

// Proves U1.
#[test]
#[ignore = "slow: scripts/test --all"]
fn options_and_paths_give_the_output_of_gnu_grep() {
    let case = varied();
    case.sh_ok("boltfs -r db mnt");
    for flags in ["-r", "-i", "-F", "-l", "-c", "-v", "-Z", "-lZ", "-cZ", "-lv", "-cv", "-lc"] {
        for pattern in ["two", "^two$", "^$", "user69.+a", "ärger", "absent"] {
            assert_as_gnu(&case, "mnt", &[], &[flags, pattern]);
        }
        let operands: [&[&str]; 4] =
            [&["text/a"], &["text/in"], &["text/in/k", "text/a"], &["text/none", "text/a"]];
        for paths in operands {
            assert_as_gnu(&case, "mnt", &[], &[&[flags, "wo"], paths].concat());
        }
    }
}

#[test]
fn a_pattern_that_would_be_misread_is_refused() {
    let case = Case::rich();
    for pattern in [r"\d+", r"\(a\)\1", "[a", r"a\", r"a\{x", r"\(a", "[[:word:]]"] {
        assert_failed(&case.boltfs(&["grep", "db", pattern]), 2, "add -F");
    }
    assert_eq!(case.boltfs(&["-v", "grep", "db", "some", "b/text"]).text(), "some text\n");
}

// Proves U1.
#[test]
fn the_forms_of_cat_are_searched() {
    let case = Case::of_program("containerd");
    case.sh_ok("boltfs -r --values json db mnt");
    assert_as_gnu(&case, "mnt", &["--values", "json"], &["2026-12"]);
    assert_as_gnu(&case, "mnt/.boltfs/decoded", &["--decoded"], &["20[0-9][0-9]-"]);
    case.sh_ok("boltfs grep --snapshot -l db 2026-12-18 | grep gc.expire");

    let case = Case::cluster();
    case.sh_ok("boltfs -r db mnt");
    assert_as_gnu(&case, "mnt", &[], &["10.0.0", ".etcd"]);
    assert_failed(&case.boltfs(&["grep", "db", "kind: ConfigMap"]), 1, "add the path .etcd");
    let found = case.sh_ok("boltfs grep -l db 10.0.0.99 /registry/configmaps");
    assert_eq!(found.text(), ".etcd/registry/configmaps/shop/app\n");
}

// Proves U1.
#[test]
fn damage_gives_status_2_after_all_readable_matches() {
    let case = Case::of_fixture("page-zeroed.db");
    case.sh_ok("boltfs -r db mnt");
    assert_as_gnu(&case, "mnt", &[], &["-l", ""]);
    let output = case.boltfs(&["grep", "-l", "db", ""]);
    assert_failed(&output, 2, "boltfs check");
    assert!(!output.stdout.is_empty());
}

// Proves U1.
#[test]
fn a_terminal_gets_the_colours_of_gnu_grep_and_no_control_character() {
    let case = varied();
    case.sh_ok(
        r#"printf 'two \033[2J' | boltfs put db many/escape
           boltfs -r db mnt
           export TERM=xterm NO_COLOR= GREP_COLORS=
           script -qec 'boltfs grep -nA1 db two text/a text/in' /dev/null >ours
           script -qec 'cd mnt; grep --color -rnA1 two text/a text/in' /dev/null >gnu
           grep -F '[01;31m' gnu
           cmp ours gnu
           script -qec 'boltfs grep -a db two text/zero' /dev/null | grep -F '^@'
           script -qec 'boltfs grep db two many' /dev/null | grep -F '^[[2J'"#,
    );
}

// Proves U1.
#[test]
fn rm_deletes_the_listed_records_of_a_real_database() {
    let case = Case::of_program("containerd");
    let mut expected = case.content();
    for path in expected.bucket_paths() {
        let bucket = expected.bucket_mut(&path).unwrap();
        bucket.nodes.retain(|key, _| key != b"createdat" && key != b"updatedat");
    }
    case.sh_ok("boltfs grep -lZ --values json db 2026-12-17 | xargs -0 boltfs rm db");
    expected.assert_same(&case.content(), "after rm");
    let rest = case.boltfs(&["grep", "--values", "json", "db", "2026-12-17"]);
    assert_eq!(rest.code(), Some(1), "{rest}");
}

#[test]
fn compact_json_matches_although_it_is_shown_indented() {
    Case::new().sh_ok(
        r#"printf '{"role":"admin","on":true,"ids":[1,2]}' | boltfs put -p db users/ann
           printf '{"role":"user","boss":"admin"}' | boltfs put db users/bob
           for pattern in '"on":true' '"admin","on"' '"on":\(true\|null\)' '"ids":\[1'; do
               test "$(boltfs grep -l db "$pattern" users 2>&1)" = users/ann
               test "$(boltfs grep -c db "$pattern" users | xargs)" = 'users/ann:1 users/bob:0'
               boltfs grep db "$pattern" | cmp - <(boltfs grep --raw db "$pattern")
           done
           for pattern in '"on":true' 'on.:t' '"admin","on"' 'role":.*admin'; do
               for options in -L '-L --force'; do
                   boltfs grep $options db "$pattern" users >listed 2>&1
                   test "$(cat listed)" = users/bob
               done
               boltfs grep -q db "$pattern" users/ann 2>msgs
               not boltfs grep -q db "$pattern" users/bob 2>>msgs; test ! -s msgs
           done
           test "$(boltfs grep -l db 'role":.*admin')" = users/ann
           test "$(boltfs grep -lF db '"ids":[1,2]')" = users/ann
           test "$(boltfs grep -o db '"on":t[a-z]*')" = 'users/ann:"on":true'
           boltfs grep -v db '"on":true' users/ann | cmp - <(boltfs cat db users/ann)"#,
    );
}

#[test]
fn several_patterns_select_only_what_one_of_them_selects() {
    Case::new().sh_ok(
        r#"add() { printf '{"mail":"%s","on":%s,"tags":[1],"host":"b@old"}' $2 $3 | boltfs put -p db u/$1; }
           add keep a@new true; add old b@old true; add off c@new false
           check() {
               test "$(boltfs grep -l db "$@" u | xargs)" = 'u/off u/old'
               test "$(boltfs grep -L db "$@" u)" = u/keep
           }
           for mail in '"mail": ".*@old"' 'mail":.*@old'; do
               for off in '"on":false' 'false,"tags' '"on": false, "tags'; do
                   check -e "$mail" -e "$off"
                   check -e "$mail\|$off"
                   check -E -e "(none|never)|$off|$mail"
                   check -E -e "^.*($mail|$off)"
                   check -e "\\($off\\|$mail\\)"
               done
           done"#,
    );
}

#[test]
fn a_group_at_any_token_of_compact_json_changes_no_match() {
    let case = Case::new();
    case.sh_ok(
        r#"printf '{"id":1,"tags":["a","b"],"role":"x"}' | boltfs put -p db u/hit
           printf '{"no":1,"list":["c","d"],"role":"y"}' | boltfs put db u/other"#,
    );
    for tokens in [
        &["{", r#""id""#][..],
        &[r#""id""#, ":", "1"],
        &["1", ",", r#""tags""#],
        &[r#""tags""#, ":", r"\[", r#""a""#],
        &[r#""a""#, ",", r#""b""#],
        &[r#""x""#, "}"],
    ] {
        for (syntax, open, bar, close) in [("", r"\(", r"\|", r"\)"), ("-E", "(", "|", ")")] {
            // Each bit of `groups` puts one token into a group.
            for groups in 0..1 << tokens.len() {
                let spell = |(index, token): (usize, &&str)| {
                    let needs_escape = syntax == "-E" && matches!(*token, "{" | "}");
                    let token = format!("{}{token}", if needs_escape { r"\" } else { "" });
                    let is_grouped = groups >> index & 1 == 1;
                    if is_grouped { format!("{open}{token}{close}") } else { token }
                };
                let pattern: String = tokens.iter().enumerate().map(spell).collect();
                let with_alternatives = pattern
                    .replace(&format!("{open}\""), &format!("{open}\"none\"{bar}\""))
                    .replace(&format!("\"{close}"), &format!("\"{bar}\"never\"{close}"));
                case.sh_ok(&format!(
                    "for pattern in '{pattern}' '{with_alternatives}'; do
                         test \"$(boltfs grep -l {syntax} db \"$pattern\" u)\" = u/hit
                         test \"$(boltfs grep -L {syntax} db \"$pattern\" u)\" = u/other
                     done"
                ));
            }
        }
    }
}

#[test]
fn every_document_of_a_value_matches_in_another_spacing() {
    Case::new().sh_ok(
        r#"printf '{"id": %s, "on": %s}\n' 1 true 2 false 3 true | boltfs put -p db log/a
           printf '{"id":%s,"on":true}\n' 1 3 | cmp - <(boltfs grep db '"on":true' log/a)
           test "$(boltfs grep -c db '"on":true' log/a)" = 2
           not boltfs grep --raw db '"on":true'
           printf '\0{"on": true}' | boltfs put -p db binary/a
           boltfs grep -q db '"on":true' binary; not boltfs grep -qI db '"on":true' binary"#,
    );
}

#[test]
fn json_matches_in_the_spacing_of_python() {
    Case::new().sh_ok(
        r#"user='{"role": "%s", "age": 3, "tags": ["a", "b"], "n": {"k": 1}}'
           printf "$user" admin | boltfs put -p db users/spaced
           printf "$user" admin | jq -cj . | boltfs put db users/compact
           printf '{"role": "guest"}' | boltfs put db users/other
           for pattern in '"role": "admin", "age"' '"age": 3, "tags"' '"tags": ["a' '"a", "b"' '"n": {"k": 1}'; do
               test "$(boltfs grep -FL db "$pattern" users)" = users/other
               test "$(boltfs grep -Fl db "$pattern" users | xargs)" = 'users/compact users/spaced'
               test "$(boltfs grep -F db "$pattern" users/spaced)" = "$(printf "$user" admin)"
           done"#,
    );
}

#[test]
fn json_matches_without_its_escapes() {
    Case::new().sh_ok(
        r#"seq -f '{"path":"users/%g","text":"{\"team\":\"Q\\u0026A \\u003cb\\u003e\"}"}' 300 | boltfs load db
           printf %s '{"team":"R\u0026D"}' | boltfs put db users/bob
           for pattern in 'Q&A' '<' '"team": "Q&A' '"team":"Q&A' 'Q\\u0026A'; do
               test "$(boltfs grep -L db "$pattern" users 2>&1)" = users/bob
               boltfs grep -q db "$pattern" users
           done
           test "$(boltfs grep db 'R&D' 2>&1)" = 'users/bob:  "team": "R&D"'
           test "$(boltfs grep db '"team":"R&D' 2>&1)" = 'users/bob:{"team":"R&D"}'
           test "$(boltfs grep db '"R')" = 'users/bob:  "team": "R\u0026D"'
           not boltfs grep -L --raw db 'Q&A' users >listed; test "$(wc -l <listed)" = 301
           for json in %s '%s\n' '[%s]' '{%s:1}' '{"n":NaN,"a":%s}' '\1{"a":%s}'; do
               printf "$json" '"Q\u0026A"' | boltfs put -p --raw --force db teams/a
               test "$(boltfs grep -l db 'Q&A' teams)" = teams/a
           done
           printf %s 's/a\/b/c/' | boltfs put -p db scripts/sed
           not boltfs grep db a/b scripts"#,
    );
}

// Proves U1760.
#[test]
fn the_fields_of_gob_match_as_either_option_shows_them() {
    Case::copy_of(&std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/app.db")).sh_ok(
        r#"boltfs grep -l db failed jobs >failed; test -s failed
           for pattern in 'Status: "failed"' '"Status": "failed"' '"Status":"failed"'; do
               for options in -s --decoded '--values all'; do
                   boltfs grep -l $options db "$pattern" jobs 2>&1 | cmp - failed
                   boltfs grep -L $options db "$pattern" jobs | sort - failed | cmp - <(boltfs ls db jobs)
               done
               not boltfs grep --raw db "$pattern" jobs
           done"#,
    );
}
