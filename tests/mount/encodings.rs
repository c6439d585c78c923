//! Files as Notepad and PowerShell save them: what is stored is the same however they come.

use crate::common::case::Case;

/// Ways to store the file `saved` at `b/KEY`.
const WAYS: [&str; 3] = [
    "boltfs put db b/KEY saved",
    "boltfs db mnt; cp saved mnt/b/KEY; boltfs umount mnt",
    "boltfs export db out; cp saved out/b/KEY; boltfs apply out",
];

/// Stores what `make` prints at `key`, in each way. `said` is in the report, and the value becomes
/// `wanted`.
#[track_caller]
fn stored(key: &str, make: &str, wanted: &str, said: &str) {
    for way in WAYS {
        let case = Case::rich();
        let store = way.replace("KEY", key);
        let output = case
            .sh(&format!("{make} > saved; {store}"))
            .expect_success();
        assert_eq!(case.value("b", key).as_deref(), Some(wanted), "{output}");
        assert!(output.stderr.contains(said), "{output}");
    }
}

#[test]
fn text_keeps_its_encoding_and_line_ends() {
    let utf16 = "printf 'grün\\r\\n' | iconv -t UTF-16";
    stored(
        "text",
        utf16,
        "grün",
        "b/text: was saved as UTF-16 or with a byte order mark",
    );
    let lines = "printf 'one\\r\\ntwo\\r\\n'";
    stored("line", lines, "one\ntwo\n", "b/line: was saved with CRLF");
}

#[test]
fn json_keeps_its_encoding_and_says_where_it_is_broken() {
    let json = "printf '\\357\\273\\277{\\r\\n  \"a\": 2\\r\\n}\\r\\n'";
    stored(
        "json",
        json,
        "{\"a\":2}",
        "b/json: was saved as UTF-16 or with a byte order mark",
    );
    let broken = "printf '{\\n  \"a\": 1\\n  \"b\": 2\\n}\\n'";
    let said = "b/json: was JSON and is not any more: line 3: expected `,` or `}`; correct that";
    stored("json", broken, "{\n  \"a\": 1\n  \"b\": 2\n}\n", said);
    stored(
        "json",
        broken,
        "{\n  \"a\": 1\n  \"b\": 2\n}\n",
        "to undo this commit, before",
    );
}
