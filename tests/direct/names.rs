//! `boltfs name` and `boltfs key`.

use crate::common::case::{Case, assert_failed};

// Proves U8.
#[test]
fn keys_become_names_and_names_keys() {
    let case = Case::new();
    let output = case.sh(
        "boltfs name a/b 100% 0x1; boltfs name --int 14; boltfs name --hex 00FF 0x6162
         printf 'fake/12\\0x' | boltfs name; printf 'a\\nb\\n' | boltfs name
         boltfs key a%2Fb; boltfs key --int 0x000000000000000e; boltfs key --hex 0x00ff ab
         boltfs name --int 14 | boltfs key --int",
    );
    assert_eq!(
        output.expect_success().text(),
        "a%2Fb\n100%25\n%30x1\n0x000000000000000e\n0x00ff\nab\nfake%2F12%00x\na\nb\n\
         a/b\n14\n00ff\n6162\n14\n"
    );
    for (words, said) in [
        (
            &["name", "--int", "x"][..],
            "x is not a number. Give an integer",
        ),
        (&["name", "--hex", "0"], "Give pairs of digits"),
        (&["name", ""], "a key has at least one byte"),
        (&["key", "%41"], "not the name of any key"),
        (
            &["key", "--int", "0x000000000000000e", "b/a"],
            "b/a: the key has 1 byte, and a number has 8",
        ),
    ] {
        assert_failed(&case.boltfs(words), 1, said);
    }
}

#[test]
fn paths_from_ls_become_keys() {
    let output = Case::new().sh(
        "for id in 7 14; do printf x | boltfs put -p db ids/$(boltfs name --int $id); done
         boltfs ls db ids | boltfs key --int; boltfs key b/a%2Fb/",
    );
    assert_eq!(output.expect_success().text(), "7\n14\na/b\n");
}
