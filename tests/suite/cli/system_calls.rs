//! Commands do not make a system call for each key. Two do, and have no such line here: `export`
//! writes a file for each key, and `ls --json` tests for a truncated file before it prints a value.
//! `diff` and `undo` make that test for each value that differs, so their lines show few changes.

use std::fs;

use super::doubts::TABLE;
use crate::common::case::Case;

const KEYS: usize = 20_000;

/// Asserts that each of the `lines` makes far fewer system calls than `db` has keys.
fn assert_few_calls<'a>(lines: impl IntoIterator<Item = &'a str>) {
    let case = Case::cluster();
    case.sh_ok(&format!(
        r#"seq -f '{{"path":"many/key-%06g","text":"v"}}' {KEYS} >many.jsonl
        boltfs dump db | boltfs load sound
        boltfs load --no-strict sound many.jsonl
        printf amount=100 | boltfs put --no-strict -p sound notes/k"#
    ));
    let mut failures = Vec::new();
    for line in lines {
        fs::write(case.join("line"), line).unwrap();
        let script = "rm -rf db out; cp sound db
            strace -qq -f -o trace -e trace=%file,%desc bash line >/dev/null
            wc -l <trace";
        let calls: usize = case.sh_ok(script).text().trim().parse().unwrap();
        if calls > KEYS / 2 {
            failures.push(format!("{line}: {calls} system calls"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn bulk_commands_make_no_system_call_for_each_key() {
    assert_few_calls([
        "boltfs ls -R db",
        "boltfs grep db v many",
        "boltfs cat db 'many/*'",
        "boltfs dump db many",
        "boltfs load out many.jsonl",
        "sed 's/v/w/' many.jsonl | boltfs load db",
        "sed 's/key/new/' many.jsonl | boltfs load db",
        "boltfs ls db many | boltfs rm db --files-from -",
        "boltfs rm --glob db 'many/*'",
        "boltfs rm -r db many",
        "boltfs redact db out many",
    ]);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn no_command_of_the_table_makes_a_system_call_for_each_key() {
    assert_few_calls(TABLE.iter().map(|(_, line)| *line));
}
