//! Commands print and select exactly the keys that were named.

use crate::common::Oracle;
use crate::common::case::{Case, assert_failed};
use crate::common::environment::commit_unsafe_edits;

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
    commit_unsafe_edits();
    let case = Case::new();
    case.sh_ok("for key in '*' '?z' '[x]'; do echo deny | boltfs put db \"b/$key\"; done");
    for command in ["ls db", "cat db", "grep db deny", "dump db", "rm -n db"] {
        let warnings = |path: &str| {
            let output = case.sh_ok(&format!("boltfs {command} '{path}'"));
            output.stderr.matches("not taken as a glob").count()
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
    let case = Case::cluster();
    case.sh_ok("cp db before");
    // The first part of the input arrives, and the part from the database does not.
    for (start, sink) in [
        ("", "put db cluster/clusterVersion"),
        ("cluster/clusterVersion", "rm db --files-from -"),
        (r#"{"path":"cluster/note","text":""}"#, "load db"),
        ("{apiVersion: v1, kind: Namespace, metadata: {name: a}}", "etcd put db -"),
    ] {
        let lines = format!(
            "exec 9<db; flock 9
             {{ printf %s '{start}'; not boltfs cat --wait 2 db cluster/clusterVersion; }} |
                 boltfs {sink} --wait 2"
        );
        assert_failed(&case.sh(&lines), 1, "the input may be incomplete");
    }
    case.sh_ok("cmp db before");
}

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

#[test]
fn a_database_that_is_named_like_a_command_is_opened_by_its_path() {
    Case::new().sh_ok(
        r#"for name in tree get create; do
               cp db $name
               test "$(boltfs ./$name -- sh -c 'cat $BOLTFS_MOUNT/b/k')" = value
           done
           boltfs create new.db; boltfs check new.db
           boltfs -r tree -- true
           boltfs get get b k
           boltfs keys db b >keys; boltfs --raw keys db b | cmp - keys"#,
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
}

#[test]
fn both_hints_for_compact_without_an_output_keep_the_content() {
    let case = Case::rich();
    let before = case.content();
    let refused = case.boltfs(&["compact", "db"]);
    assert_failed(&refused, 2, "--in-place");
    let len = |file: &str| case.join(file).metadata().unwrap().len();
    let old_len = len("db");
    for (hint, file) in [("to write a smaller copy", "smaller.db"), ("to shrink the file", "db")] {
        case.sh_ok(refused.advice(hint));
        assert!(len(file) < old_len, "{hint}");
        before.assert_same(&Oracle::shared().dump(&case.join(file)).unwrap(), hint);
    }
}

#[test]
fn the_options_of_bbolt_work_as_in_bbolt() {
    let case = Case::new();
    case.sh_ok(r#"printf 'é"\a\n\177\302\240\377' | boltfs put db b/0x00ff"#);
    let hash = case.sh_ok("printf value | sha256sum | head -c 64").text();
    for (line, expected) in [
        ("keys db b", "0x00ff\nk"),
        ("keys --format auto db b", "00ff\nk"),
        ("keys -f hex db b", "00ff\n6b"),
        ("get --format=hex db b k", "76616c7565"),
        ("get --format redacted db b/k", &format!("<redacted len:5 sha256:{hash}>")),
        ("get --parse-format hex --format ascii-encoded db b 00FF", r#""é\"\a\n\x7f\u00a0\xff""#),
    ] {
        assert_eq!(case.sh_ok(&format!("boltfs {line}")).text(), format!("{expected}\n"), "{line}");
    }
    case.sh_ok(
        "not boltfs get --parse-format ascii-encoded db b 0x00ff
         not boltfs get --parse-format hex db b k
         not 2 boltfs keys --format json db b
         boltfs compact -o copy db; boltfs diff db copy
         : >taken; not boltfs compact -o taken db; test ! -s taken
         not boltfs compact -o db db
         not 2 boltfs -o ro compact db",
    );
}

fn at_terminal(case: &Case, line: &str) -> String {
    case.sh_ok(&format!("NO_COLOR=1 script -qec '{line}' /dev/null")).text().replace('\r', "")
}

#[test]
fn a_terminal_gets_a_short_tree_with_counts() {
    commit_unsafe_edits();
    let case = Case::new();
    case.sh_ok(r#"printf '{"path":"many/%s","json":{"a":1}}\n' {100..199}/{x,y} | boltfs load db"#);
    let tree = at_terminal(&case, case.boltfs(&["db"]).advice("to see its buckets"));
    for line in
        ["├── b/  1 key, 5 bytes", "    ├── 100/  2 keys, 14 bytes", "    └── … 95 more buckets"]
    {
        assert!(tree.contains(line), "{tree}");
    }
    let cluster = Case::cluster();
    let raw = at_terminal(&cluster, "boltfs tree db");
    let keys = at_terminal(&cluster, raw.rsplit(": ").next().unwrap());
    assert!(keys.contains("── configmaps/"), "{keys}");
}

#[test]
fn a_terminal_gets_a_binary_value_decoded() {
    let case = Case::rich();
    let decoded = at_terminal(&case, "boltfs cat --decoded db b/binary");
    let shown = at_terminal(&case, "boltfs cat db b/binary");
    assert_eq!(shown.strip_prefix(&decoded).map(|note| note.lines().count()), Some(1), "{shown}");
    case.sh_ok("head -c 5000000 /dev/zero | boltfs put db b/large");
    for operands in ["--raw db b/binary", "db b/large"] {
        assert!(at_terminal(&case, &format!("! boltfs cat {operands}")).contains("is binary"));
    }
}

#[test]
fn an_inverted_grep_says_in_a_pipe_that_json_matches_in_another_spelling() {
    let case = Case::rich();
    for flags in ["-v", "-lv", "-cv", "-v --decoded", "-v --values all"] {
        let has_hint = |regex| {
            case.sh(&format!("boltfs grep {flags} db '{regex}' b")).stderr.contains("use -L")
        };
        assert!(has_hint(r#""name":"x""#) && !has_hint(r#""name": "x""#), "{flags}");
    }
}
