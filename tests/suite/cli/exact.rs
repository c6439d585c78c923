//! `--exact`: the result of a command depends only on its arguments, and on the entries that they name.

mod generated;

use crate::common::case::{Case, assert_failed};

/// Returns a case whose database has the JSON `lines`, each given as its path and its other members.
fn case_with(lines: &[(&str, &str)]) -> Case {
    let case = Case::new();
    let lines = lines.iter().map(|(path, rest)| format!("{{\"path\":\"{path}\",{rest}}}\n"));
    std::fs::write(case.join("lines"), lines.collect::<String>()).unwrap();
    case.sh_ok("rm db; boltfs load db lines");
    case
}

const TEXT: &str = r#""text":"v""#;

// Proves U350.
#[cfg(feature = "mount")]
#[test]
fn the_generated_test_covers_each_command_with_the_option() {
    let case = Case::new();
    let has_option = |command: &String| {
        case.sh_ok(&format!("boltfs {command} --help")).text().contains("--exact")
    };
    let with_option: Vec<_> =
        super::help::listed_commands().into_iter().filter(has_option).collect();
    assert_eq!(with_option, generated::COMMANDS.map(|(name, _)| name));
    case.sh_ok(
        "not 2 boltfs --exact db mnt; not 2 boltfs get --exact db b/k
         not 2 boltfs put --exact --values all db b/k /dev/null",
    );
}

// Proves U351.
#[test]
fn a_second_run_deletes_no_other_key() {
    let case = case_with(&[("certs/*.example.org", TEXT), ("certs/www.example.org", TEXT)]);
    case.sh_ok(
        r#"path=certs/$(boltfs name '*.example.org')
           boltfs rm --exact -f db "$path"; boltfs rm --exact -f db "$path"
           boltfs rm --exact -f db --files-from - <<<"$path"
           not boltfs cat --exact db "$path"; not boltfs dump --exact db "$path""#,
    );
    assert_eq!(case.value("certs", "*.example.org"), None);
    assert_eq!(case.value("certs", "www.example.org").as_deref(), Some("v"));
}

// Proves U351.
#[test]
fn a_malformed_path_is_an_error_also_with_f() {
    let long_key = format!("b/{}", "k".repeat(300));
    let case = case_with(&[("b/k", TEXT), (&long_key, TEXT)]);
    let shortened = case.sh_ok("boltfs export db out; cd out; ls -d b/kk*").text();
    for path in
        ["", "/b/k", "b//k", "b/k//", "b/./k", "b/../b/k", "b/100%", "b/0x6", shortened.trim()]
    {
        for command in [&["rm", "-rf"][..], &["ls"], &["cat"], &["mkdir", "-p"], &["dump"]] {
            let refusal = case.refuses(&[command, &["--exact", "db", path]].concat());
            assert!(refusal.stderr.contains("\nhint: ") && refusal.stdout.is_empty(), "{refusal}");
        }
    }
    case.sh_ok(&format!(
        "test $(boltfs ls --exact db /) = b/; not boltfs cat --exact db b/k/
         test $(boltfs cat --exact db {long_key}) = v; boltfs rm --exact db {long_key}"
    ));
}

// Proves U351.
#[test]
fn a_partial_copy_has_the_key_of_any_spelling() {
    let case = Case::new();
    case.sh_ok(
        r#"seq -f '{"path":"big/key%05g","text":"a value of some length"}' 5000 | boltfs load db
           for name in key%302500 0x6B65793032353030; do
               test "$(boltfs cat --exact --snapshot db big/$name)" = 'a value of some length'
           done"#,
    );
}

#[test]
fn bounds_compare_bytes() {
    let case = case_with(&[("b/10", TEXT), ("b/100", TEXT), ("b/9", TEXT)]);
    for limit in ["", "--limit 5"] {
        case.sh(&format!("boltfs ls db b --to 50 {limit}")).expect_failure();
        let listed = case.sh_ok(&format!("boltfs ls --exact db b --to 50 {limit}"));
        assert_eq!((&*listed.text(), &*listed.stderr), ("b/10\nb/100\n", ""));
    }
}

// Proves U351.
#[test]
fn a_decimal_that_is_no_number_is_refused_with_int() {
    let case = case_with(&[
        ("b/0x0000000000000001", r#""text":"id""#),
        ("b/0x0100000000000000", r#""text":"binary""#),
        ("chats/-100", r#""text":"first""#),
        ("chats/-200", r#""text":"second""#),
    ]);
    case.sh_ok(
        "cp db before
         for n in -880 72057594037927936 99999999999999999999; do
             for bound in --to=$n --from=$n --to=b/$n --to=010 --to=1e+06; do
                 not boltfs ls --exact --int db b $bound >listed
                 [ ! -s listed ]
             done
             not boltfs put --exact --int db b/$n </dev/null
             not boltfs rm --exact --int -f db b/$n
             not boltfs mv --exact --int db b/1 b/$n
             not boltfs mkdir --exact --int -p db b/$n/c
         done
         cmp db before
         [ $(boltfs ls --exact --int db b --to 72057594037927935) = b/1 ]
         [ $(boltfs ls --exact --int db chats --from chats/-200) = chats/-200 ]
         [ $(boltfs ls --exact --int db chats --to=-150 --force) = chats/-100 ]
         boltfs ls --exact --int db chats | boltfs rm --exact --int db --files-from -",
    );
    let refusal = case.sh("boltfs cat --exact --int db b/72057594037927936").expect_failure();
    assert_eq!(case.value("chats", "-100"), None);
    case.sh_ok("printf text | boltfs put --exact db b/72057594037927936");
    let names = refusal.stderr.lines().filter_map(|line| Some(line.split_once("is written ")?.1));
    let read = |name| case.sh_ok(&format!("boltfs cat --exact --int db b/{name}")).text();
    assert_eq!(names.map(read).collect::<Vec<_>>(), ["binary", "text"]);
}

// Proves U353.
#[test]
fn the_old_value_is_still_checked_and_the_sequence_raised() {
    let case = case_with(&[("b/json", r#""json":{"a":1}"#), ("ids", r#""sequence":3"#)]);
    let broken = case.sh("printf '{' | boltfs put --exact --strict db b/json");
    assert_failed(&broken, 1, "1 unsafe edit");
    case.sh_ok("printf 7 | boltfs put --exact --strict --int db ids/5");
    assert_eq!(case.content().bucket(&[b"ids".to_vec()]).unwrap().seq, 5);
    assert_eq!(case.value("ids", "\0\0\0\0\0\0\0\x05").as_deref(), Some("\0\0\0\0\0\0\0\x07"));
}

// Proves U353.
#[test]
fn a_new_database_needs_only_the_sequences_that_its_input_gives() {
    Case::new().sh_ok(
        r#"id() { echo '{"path":"'$1'/0x0000000000000005","text":"v"}'; }
           id a >lines; boltfs load --exact --strict one lines; [ $(boltfs sequence one a) = 5 ]
           { id b; echo '{"path":"b","sequence":2}'; } >>lines
           not boltfs load --exact --strict two lines
           boltfs load --exact --strict db lines; [ $(boltfs sequence db b) = 5 ]"#,
    );
}

// Proves U350.
#[test]
fn a_hint_keeps_the_option() {
    let case = Case::cluster();
    for (bucket, hint) in [("members/", "list the bucket"), (".etcd/registry/", "list the keys")] {
        let missing = case.sh(&format!("boltfs cat --exact db {bucket}none")).expect_failure();
        let list = missing.advice(hint);
        assert_eq!(list, format!("boltfs ls db {bucket} --exact"));
        assert!(case.sh_ok(list).text().starts_with(bucket));
    }
}

// Proves U353.
#[test]
fn decoded_values_can_be_read() {
    let case = case_with(&[("b/n", r#""base64":"AAAAAAAAAAc=""#)]);
    assert!(case.sh_ok("boltfs cat --exact --decoded db b/%6E").text().contains("big-endian: 7"));
}

#[test]
fn the_refusal_to_delete_the_root_advises_no_wildcard() {
    let case = case_with(&[("b/k", TEXT)]);
    let refusal = case.sh("boltfs rm --exact -rf db /").expect_failure();
    assert!(refusal.stderr.contains("name each bucket"), "{refusal}");
}

#[test]
fn the_guide_stops_a_script_whose_variable_is_empty() {
    const LINE: &str = r#"name=$(boltfs name -- "$key") || exit"#;
    assert!(include_str!("../../../docs/scripts.md").contains(LINE));
    let case = case_with(&[("b/k", TEXT)]);
    case.sh(&format!(r#"set +e; key=; {LINE}; boltfs rm --exact -rf db "b/$name""#))
        .expect_failure();
    assert_eq!(case.value("b", "k").as_deref(), Some("v"));
}

#[test]
fn a_key_with_a_shortened_name_is_given_in_hex() {
    let key = "a/".repeat(100);
    let hex = format!("b/0x{}", "612f".repeat(100));
    let case = case_with(&[("b/k", TEXT)]);
    let shortened = case.sh(&format!("boltfs cat --exact db b/$(boltfs name {key})"));
    assert!(shortened.stderr.contains("shortened name"), "{shortened}");
    case.sh_ok(&format!(r#"echo '{{"path":"{hex}",{TEXT}}}' | boltfs load --exact db"#));
    case.sh_ok(&format!("printf new | boltfs put --exact --strict db {hex}"));
    assert_eq!(case.value("b", &key).as_deref(), Some("new"));
    case.sh_ok(&format!("boltfs rm --exact --strict db {hex}"));
    assert_eq!(case.value("b", &key), None);
}
