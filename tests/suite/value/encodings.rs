//! Files as Notepad and PowerShell save them. `put`, a mount and `apply` all store the same value.

use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;

/// Ways to store the file `saved` at `b/KEY`.
const WAYS: [&str; 3] = [
    "boltfs put db b/KEY <saved",
    "boltfs db mnt; cp saved mnt/b/KEY; boltfs umount mnt",
    "boltfs export db out; cp saved out/b/KEY; boltfs apply out",
];

/// Stores the output of the command `make` at `key`, in each way. Asserts that the value is
/// `expected`, and that the report contains `message`.
#[track_caller]
fn assert_stored(key: &str, make: &str, expected: &str, message: &str) {
    for way in WAYS {
        let case = Case::rich();
        let store = way.replace("KEY", key);
        let output = case.sh_ok(&format!("{make} > saved; {store}"));
        assert_eq!(case.value("b", key).as_deref(), Some(expected), "{output}");
        assert!(output.stderr.contains(message), "{output}");
    }
}

#[test]
fn text_keeps_its_encoding_and_line_ends() {
    let utf16 = "printf 'grün\\r\\n' | iconv -t UTF-16";
    assert_stored("text", utf16, "grün", "b/text: was saved as UTF-16");
    let lines = "printf 'one\\r\\ntwo\\r\\n'";
    assert_stored("line", lines, "one\ntwo\n", "b/line: was saved with CRLF");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn json_keeps_its_encoding_and_syntax_errors_are_located() {
    commit_unsafe_edits();
    let json = "printf '\\357\\273\\277{\\r\\n  \"a\": 2\\r\\n}\\r\\n'";
    assert_stored("json", json, "{\"a\":2}", "b/json: was saved as UTF-16");
    let broken = "printf '{\\n  \"a\": 1\\n  \"b\": 2\\n}\\n'";
    let printed = "line 3: expected `,` or `}`";
    let stored = "{\n  \"a\": 1\n  \"b\": 2\n}\n";
    assert_stored("json", broken, stored, printed);
    assert_stored("json", broken, stored, "to undo this commit, before");
}
