//! The names of keys: `boltfs name`, `boltfs key`, patterns and `-o names=`.

use crate::common::case::{Case, assert_failed};
use crate::common::environment::commit_unsafe_edits;

#[test]
fn name_and_key_convert_in_both_directions() {
    let case = Case::new();
    for (line, expected) in [
        ("boltfs name a/b 100% 0x1", "a%2Fb\n100%25\n%30x1\n"),
        ("boltfs name --int 14", "0x000000000000000e\n"),
        ("boltfs name --hex 00FF 0x6162", "0x00ff\nab\n"),
        (r"printf 'fake/12\0x' | boltfs name", "fake%2F12%00x\n"),
        (r"printf 'a\nb\n' | boltfs name", "a\nb\n"),
        ("boltfs key a%2Fb", "a/b\n"),
        ("boltfs key --int 0x000000000000000e", "14\n"),
        ("boltfs key --hex 0x00ff ab", "00ff\n6162\n"),
        ("boltfs name --int 14 | boltfs key --int", "14\n"),
    ] {
        assert_eq!(case.sh_ok(line).text(), expected, "{line}");
    }
}

#[test]
fn name_and_key_refuse_invalid_input() {
    let case = Case::new();
    for (args, message) in [
        (&["name", "--int", "x"][..], "x is not a number\nhint: give an integer"),
        (&["name", "--hex", "0"], "give pairs of digits"),
        (&["name", ""], "a key has at least one byte"),
        (&["key", "%41"], "not the name of any key"),
        (
            &["key", "--int", "0x000000000000000e", "b/a"],
            "b/a: the key has 1 byte, and a number has 8",
        ),
    ] {
        assert_failed(&case.boltfs(args), 1, message);
    }
}

#[test]
fn paths_from_ls_become_keys() {
    commit_unsafe_edits();
    let output = Case::new().sh("for id in 7 14; do
             printf x | boltfs put -p db ids/$(boltfs name --int $id)
         done
         boltfs ls db ids | boltfs key --int
         boltfs key b/a%2Fb/");
    assert_eq!(output.expect_success().text(), "7\n14\na/b\n");
}

/// Creates three keys with the prefix `al/ice`, one with a text name and two with hex names, and
/// two other keys.
const COMPOSITE_KEYS: &str =
    "for name in al%2Fice%00 0x616c2f696365000f1a 0x626f62000f00 0x0001; do
         printf v | boltfs put -p db index/$name
     done
     printf v | boltfs put db index/0x616c2f696365$(printf '00%.0s' $(seq 100))";

// Proves U63.
#[test]
fn patterns_match_the_bytes_of_keys() {
    let case = Case::new();
    case.sh_ok(COMPOSITE_KEYS);
    for (pattern, count) in [
        ("al%2Fice*", 3),
        ("al?ice%00*", 3),
        ("0x616c*", 3),
        ("al%2Fice?", 1),
        ("*%0F*", 2),
        ("0x*", 4),
        // Neither the digits of an escape nor an escaped wildcard match.
        ("*1A", 0),
        ("al%2A*", 0),
    ] {
        let listed = case.boltfs(&["ls", "db", &format!("index/{pattern}")]);
        assert_eq!(listed.text().lines().count(), count, "{pattern}");
    }
    let output = case.sh("boltfs cat db 'index/al%2Fice*'
         boltfs rm --glob db 'index/al%2Fice*'
         boltfs ls db index");
    let expected = "vvvindex/0x0001\nindex/0x626f62000f00\n";
    assert_eq!(output.expect_success().text(), expected);
}

// Proves U63.
#[test]
fn patterns_match_keys_as_the_user_reads_them() {
    commit_unsafe_edits();
    let alice = "0x616c696365000000000000000001";
    let bob = "0x626f62000000000000000001";
    let one = "0x00000001";
    let ten = "0x00000010";
    let digits = "0x00003031";
    let slash = "a%2F";
    let zero = "%30xa";
    let backup = "0x00ff.bak";
    let case = Case::new();
    case.sh_ok(&format!(
        "for name in {alice} {bob} {slash} {zero}; do
             printf v | boltfs put -p db i/$name
         done
         for name in {one} {ten} {digits}; do
             printf v | boltfs put -p db n/$name
         done
         printf v | boltfs put -p db d/{backup}"
    ));
    for (pattern, expected) in [
        ("i/[!a]*", &[zero, bob][..]),
        ("i/[!0]*", &[slash, alice, bob]),
        ("i/[0-9]*", &[zero]),
        ("i/[!é]*%01", &[alice, bob]),
        ("i/*[!%01]", &[zero, slash]),
        ("i/*01", &[alice, bob]),
        ("i/*[6]*", &[]),
        ("i/*%2*", &[]),
        ("i/*%2F*", &[slash]),
        ("i/0x61*", &[alice]),
        ("i/0x*01", &[alice, bob]),
        ("n/*01", &[one, digits]),
        ("n/0x00*01", &[one]),
        ("n/*[!1]", &[ten]),
        ("n/[!0]*", &[]),
        ("d/*.bak", &[backup]),
    ] {
        let listed = case.boltfs(&["ls", "db", pattern]).text();
        let names: Vec<_> = listed.lines().map(|line| &line[2..]).collect();
        assert_eq!(names, expected, "{pattern}");
    }
    let left = case.sh("boltfs rm db 'i/[!a]*'; boltfs ls db i");
    assert_eq!(left.expect_success().text(), format!("i/{slash}\ni/{alice}\n"));
}

// Proves U1.
#[test]
fn commands_take_the_names_option_of_a_mount() {
    let case = Case::new();
    let output = case.sh("o='-o names=text'
         cp db before
         printf 1 | boltfs put $o -p db index/a%00%01
         boltfs ls db index
         boltfs mv $o db index/a%00%01 index/b%00%01
         boltfs ls $o db index
         boltfs name $o --hex 0001
         boltfs key $o --hex %00%01
         not boltfs diff $o --stat before db | grep -o b%00%01
         boltfs export $o db files
         printf 2 > files/index/b%00%01
         printf 3 > files/index/c%02
         boltfs apply files
         boltfs cat db index/0x620001 index/0x6302
         boltfs rm $o db index/b%00%01
         boltfs ls db index");
    assert_eq!(
        output.expect_success().text(),
        "index/0x610001\nindex/b%00%01\n%00%01\n0001\nb%00%01\n23index/0x6302\n"
    );
    assert_failed(&case.boltfs(&["ls", "-o", "ro", "db"]), 2, "names=text");
}
