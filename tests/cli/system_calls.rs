//! Commands do not make a system call for each key. Two do, and have no such line here: `export`
//! writes a file for each key, and `ls --json` tests for a truncated file before it prints a value.

use std::fs;

use super::doubts::TABLE;
use crate::common::case::Case;

const KEYS: usize = 20_000;

/// Lines that go through all keys, in addition to those of [`TABLE`].
const BULK_LINES: [&str; 5] = [
    "boltfs ls -R db",
    "boltfs cat db 'many/*'",
    "boltfs rm -r db many",
    "boltfs load out many.jsonl",
    "boltfs redact db out many",
];

#[test]
#[ignore = "slow: scripts/test --all"]
fn commands_make_no_system_call_for_each_key() {
    let case = Case::cluster();
    case.sh_ok(&format!(
        r#"seq -f '{{"path":"many/key-%06g","text":"v"}}' {KEYS} >many.jsonl
        boltfs dump db | boltfs load sound
        printf amount=100 | boltfs put -p sound notes/k
        boltfs load sound many.jsonl"#
    ));
    let mut failures = Vec::new();
    for line in TABLE.iter().map(|(_, line)| *line).chain(BULK_LINES) {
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
