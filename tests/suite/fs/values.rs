//! The translation between file content and stored values.

use crate::common::fs::{Fs, bucket, options, tree, value};
use crate::common::tree::Tree;

const STORED: &str = r#"{"id":9372538179322589801,"name":"a","urls":["x","y"]}"#;
const SHOWN: &str = "{\n  \"id\": 9372538179322589801,\n  \"name\": \"a\",\n  \"urls\": \
                     [\n    \"x\",\n    \"y\"\n  ]\n}\n";

fn sample() -> Tree {
    tree([(
        "b",
        bucket([
            ("binary", value(b"\x00\x01\n")),
            ("bytes", value(b"\x01\xff\0")),
            ("compact", value(STORED)),
            ("line", value("a line\n")),
            ("odd", value("{ \"a\":1 }")),
            ("python", value("{\"a\": 1, \"b\": [2, 3]}\n")),
            ("text", value("3.5.0")),
        ]),
    )])
}

/// Runs `edit` and commits. Returns the value of `key`, and its warning if it was pending.
fn commit_edit(key: &str, edit: impl Fn(&Fs)) -> (String, Option<String>) {
    let mut fs = Fs::new(&sample());
    edit(&fs);
    let is_about_key = |line: &String| line.split('\t').nth(1) == Some(&format!("b/{key}"));
    let line = fs.pending().into_iter().find(is_about_key);
    let warning = line.map(|line| line.rsplit('\t').next().unwrap_or_default().to_owned());
    let committed = fs.commit();
    let stored = committed.value(&[b"b".to_vec()], key.as_bytes()).unwrap_or(b"(none)");
    (String::from_utf8_lossy(stored).into_owned(), warning)
}

/// Asserts that each way of saving `content` at `key` stores `stored`. `warning` is the last column
/// of the pending change, or `None` if there must be no change.
#[track_caller]
fn assert_saves(key: &str, content: &str, stored: &str, warning: Option<&str>) {
    let path = format!("b/{key}");
    let edits: [&dyn Fn(&Fs); 4] = [
        &|fs| _ = fs.save(&path, content).unwrap(),
        &|fs| _ = fs.save_by_rename(&path, content).unwrap(),
        // Byte by byte, over other content.
        &|fs| {
            let ino = fs.save(&path, "{").unwrap();
            for (at, byte) in content.bytes().enumerate() {
                fs.vfs.write(ino, at as u64, &[byte]).unwrap();
            }
            fs.truncate(ino, content.len() as u64).unwrap();
        },
        // The old file is renamed first, and removed at the end.
        &|fs| {
            if fs.at(&path).is_ok() {
                fs.mv(&path, &format!("{path}.old")).unwrap();
            }
            fs.save(&path, content).unwrap();
            let _ = fs.rm(&format!("{path}.old"));
        },
    ];
    for (way, edit) in edits.iter().enumerate() {
        let found = commit_edit(key, edit);
        assert_eq!(
            found,
            (stored.to_owned(), warning.map(str::to_owned)),
            "{key}, way {way}: {content:?}"
        );
    }
}

// Proves V1, V2.
#[test]
fn json_is_shown_indented_and_other_values_unchanged() {
    let fs = Fs::new(&sample());
    assert_eq!(fs.text("b/compact"), SHOWN);
    assert_eq!(fs.text("b/python"), "{\n  \"a\": 1,\n  \"b\": [\n    2,\n    3\n  ]\n}\n");
    assert_eq!(fs.text("b/odd"), "{ \"a\":1 }");
    assert_eq!(fs.text("b/text"), "3.5.0");
    assert_eq!(fs.read("b/binary").unwrap(), b"\x00\x01\n");
    for key in fs.ls("b") {
        let path = format!("b/{key}");
        let size = fs.stat(&path).unwrap().size;
        assert_eq!(size, fs.read(&path).unwrap().len() as u64, "{key}: size and content differ");
    }
}

// Proves V4.
#[test]
fn saving_what_was_read_changes_nothing() {
    for key in ["binary", "bytes", "compact", "line", "odd", "python", "text"] {
        let path = format!("b/{key}");
        let (_, warning) = commit_edit(key, |fs| {
            let content = fs.read(&path).unwrap();
            fs.save_by_rename(&path, &content).unwrap();
            fs.save(&path, &content).unwrap();
        });
        assert_eq!(warning, None, "{key}");
    }
    assert_saves("compact", STORED, STORED, None);
    assert_saves("compact", &SHOWN.replace("  ", "\t"), STORED, None);
    assert_saves("text", "3.5.0\n", "3.5.0", None);
}

/// Editors end whatever they save with a newline, be it text or not.
// Proves V4.
#[test]
fn one_more_newline_is_no_change() {
    let values: [&[u8]; 9] = [
        b"\x01\xff\0",
        b"\0",
        b"\x05",
        // A time as Go marshals it.
        b"\x01\0\0\0\x0e\xdd\x1f\x2e\x3b\x0a\x0b\x0c\x0d\xff\xff",
        b"Gr\xfc\xdfe",
        b"\x0a\x04root\x12\x03\x01\x02\x03",
        b"\x1b[0m",
        b"3.5.0",
        b"[1,2",
    ];
    for before in values {
        let content = tree([("b", bucket([("k", value(before))]))]);
        for way in [Fs::save, Fs::save_by_rename] {
            let mut fs = Fs::new(&content);
            way(&fs, "b/k", [before, b"\n"].concat()).unwrap();
            assert_eq!(fs.pending(), [""; 0], "{before:?}");
            let committed = fs.commit();
            assert_eq!(committed.value(&[b"b".to_vec()], b"k"), Some(before));
        }
    }
}

// Proves V8.
#[test]
fn a_newline_alone_and_binary_content_are_stored_as_written() {
    assert_saves("text", "\n", "\n", Some("ends in a newline"));
    assert_saves("line", "\n", "\n", Some(""));
    let binary = [
        ("\x05", "\n"),
        ("A", "\n"),
        ("AB", "C\n"),
        ("\0\0\0\x05", "\0\0\0\n"),
        ("\0\x01\x02\x03", "abc\n"),
    ];
    for (before, content) in binary {
        assert_eq!(stored_over(before, content), content, "{before:?}");
    }
}

/// The text gets one character shorter, so the editor's newline restores the old length.
// Proves V8.
#[test]
fn the_newline_is_left_off_text_of_the_old_length_too() {
    assert_saves("text", "3.50\n", "3.50", Some("final newline left off"));
    assert_saves("text", "3.50", "3.50", Some(""));
    for (before, content) in [("10", "9\n"), ("3.5.10", "3.5.9\n"), ("debug", "info\n")] {
        assert_eq!(stored_over(before, content), content.trim_end());
    }
}

/// Saves `content` over the value `before`, and returns the stored value.
fn stored_over(before: &str, content: &str) -> String {
    let mut fs = Fs::new(&tree([("b", bucket([("k", value(before))]))]));
    fs.save("b/k", content).unwrap();
    let committed = fs.commit();
    let stored = committed.value(&[b"b".to_vec()], b"k");
    String::from_utf8(stored.unwrap().to_vec()).unwrap()
}

// Proves V6, V7.
#[test]
fn a_newline_from_echo_has_a_warning() {
    let index = value(9u64.to_be_bytes());
    let fs = Fs::new(&tree([("meta", bucket([("consistent_index", index)]))]));
    fs.save("meta/consistent_index", "12345678\n").unwrap();
    fs.save("meta/new", "v3\n").unwrap();
    fs.save("meta/other", "v3").unwrap();
    fs.save("meta/bytes", "\u{1}\n").unwrap();
    assert_eq!(
        fs.pending(),
        [
            "added\tmeta/bytes\t-\t2\t",
            "changed\tmeta/consistent_index\t8\t9\tno longer a binary number of 8 bytes",
            "added\tmeta/new\t-\t3\tends in a newline",
            "added\tmeta/other\t-\t2\t",
        ]
    );
}

// Proves C2.
#[test]
fn json_with_rewritten_escapes_has_a_warning() {
    let go = r#"{"url":"a\u003cb","n":1}"#;
    let pending_after = |content: &str| {
        let fs = Fs::new(&tree([("b", bucket([("k", value(go))]))]));
        fs.save("b/k", content).unwrap();
        fs.pending()
    };
    assert_eq!(
        pending_after("{\n  \"url\": \"a<b\",\n  \"n\": 1\n}\n"),
        ["changed\tb/k\t24\t19\tonly escapes differ"]
    );
    assert_eq!(
        pending_after("{\n  \"url\": \"a<b\",\n  \"n\": 2\n}\n"),
        ["changed\tb/k\t24\t19\t"]
    );
}

// Proves V5.
#[test]
fn json_keeps_the_style_of_its_key() {
    let changed = SHOWN.replace("\"a\"", "\"b\"");
    assert_saves("compact", &changed, &STORED.replace("\"a\"", "\"b\""), Some(""));
    assert_saves("compact", "[1, 2]", "[1,2]", Some(""));
    assert_saves("python", "{\"a\":1,\n\"b\":[]}", "{\"a\": 1, \"b\": []}\n", Some(""));
    assert_saves("odd", "{\n  \"a\": 2\n}\n", "{\n  \"a\": 2\n}", Some("final newline left off"));
}

// Proves V6.
#[test]
fn broken_json_is_stored_as_written() {
    assert_saves(
        "compact",
        "{\"id\": oops}\n",
        "{\"id\": oops}\n",
        Some("no longer JSON: line 1: expected value"),
    );
    assert_saves("python", "", "", Some("emptied"));
    assert_saves("compact", "3.5.0\n", "3.5.0\n", Some("no longer JSON"));
}

/// Notepad and PowerShell save text with a byte order mark, as UTF-16, and with `\r\n`.
// Proves V15.
#[test]
fn windows_encodings_and_line_ends_are_converted_back() {
    let with_bom = |text: &str| format!("\u{feff}{text}");
    let kept = Some("stored as plain UTF-8");
    assert_saves("text", &with_bom("3.5.0\r\n"), "3.5.0", None);
    assert_saves("text", &with_bom("3.6.0\r\n"), "3.6.0", kept);
    assert_saves("line", "a line\r\n", "a line\n", None);
    assert_saves("line", "other\r\n", "other\n", Some("line ends as before"));
    assert_saves("compact", &with_bom(&SHOWN.replace('\n', "\r\n")), STORED, None);
    let edited = with_bom(&SHOWN.replace("\"a\"", "\"b\""));
    assert_saves("compact", &edited, &STORED.replace("\"a\"", "\"b\""), kept);
    let new = with_bom("new");
    assert_saves("new", &new, &new, Some("not plain UTF-8"));

    let utf16 = |text: &str| {
        let units = with_bom(text).encode_utf16().collect::<Vec<_>>();
        units.into_iter().flat_map(u16::to_le_bytes).collect::<Vec<_>>()
    };
    let save_utf16 = |key: &str, content: &str| {
        commit_edit(key, |fs| {
            fs.save(&format!("b/{key}"), utf16(content)).unwrap();
        })
    };
    assert_eq!(save_utf16("compact", SHOWN), (STORED.to_owned(), None));
    let kept = kept.map(str::to_owned);
    assert_eq!(save_utf16("text", "3.6.0\r\n"), ("3.6.0".to_owned(), kept));
    let broken = Some("no longer JSON: line 2: a bracket or quote is not closed".to_owned());
    assert_eq!(save_utf16("compact", "{\r\n"), ("{\r\n".to_owned(), broken));
}

// Proves V8.
#[test]
fn one_newline_at_the_end_of_a_text_without_one_is_left_off() {
    assert_saves("text", "3.6.0\n", "3.6.0", Some("final newline left off"));
    assert_saves("text", "3.6.0\n\n", "3.6.0\n", Some("final newline left off"));
    assert_saves("text", "3.6.0", "3.6.0", Some(""));
    assert_saves("line", "other\n", "other\n", Some(""));
    assert_saves("line", "other", "other", Some(""));
    assert_saves("text", "\u{1}\n", "\u{1}\n", Some("ends in a newline"));
}

/// A new text that ends in a newline gets a warning only if its neighbours do not end in one.
// Proves C2.
#[test]
fn a_newline_that_others_have_needs_no_warning() {
    let texts = |a, b| bucket([("a", value(a)), ("z", value(b))]);
    let fs = Fs::new(&tree([
        ("lines", texts("a\n", "b\nc\n")),
        ("mixed", texts("a", "b\n")),
        ("none", texts("a", "b")),
        ("empty", bucket([])),
    ]));
    let mut warned = Vec::new();
    for bucket in ["lines", "mixed", "none", "empty"] {
        fs.save(&format!("{bucket}/one"), "x\n").unwrap();
        fs.save(&format!("{bucket}/two"), "x\ny\n").unwrap();
    }
    for line in fs.pending() {
        if line.ends_with("ends in a newline") {
            warned.push(line.split('\t').nth(1).unwrap().to_owned());
        }
    }
    assert_eq!(warned, ["empty/one", "none/one", "none/two"]);
}

// Proves V9.
#[test]
fn a_new_key_gets_what_was_written() {
    assert_saves("new", "text\n", "text\n", Some(""));
    assert_saves("new", "", "", Some(""));
    assert_saves("new", STORED, STORED, Some(""));
    let odd = "{\"a\": 1}\n";
    assert_saves("new", odd, odd, Some(""));
    assert_saves("new", SHOWN, STORED, Some("stored as compact JSON"));
}

// Proves V9.
#[test]
fn a_copy_that_is_restored_over_an_emptied_value_gets_its_old_bytes() {
    let mut fs = Fs::new(&sample());
    fs.save("b/compact", "").unwrap();
    fs.commit();
    fs.save("b/compact", SHOWN).unwrap();
    assert_eq!(fs.commit().value(&[b"b".to_vec()], b"compact"), Some(STORED.as_bytes()));
}

// Proves V10.
#[test]
fn a_moved_value_keeps_its_bytes() {
    for key in ["binary", "bytes", "compact", "line", "odd", "python", "text"] {
        let before = sample().value(&[b"b".to_vec()], key.as_bytes()).unwrap().to_vec();
        let (stored, _) = commit_edit("moved", |fs| fs.mv(&format!("b/{key}"), "b/moved").unwrap());
        assert_eq!(stored, String::from_utf8_lossy(&before), "{key}");
        // The same holds for a move over a key with another style.
        for other in ["compact", "python", "text"] {
            let (stored, _) =
                commit_edit(other, |fs| fs.mv(&format!("b/{key}"), &format!("b/{other}")).unwrap());
            assert_eq!(stored, String::from_utf8_lossy(&before), "{key} over {other}");
        }
    }
    // A moved value that is then edited keeps its style.
    let (stored, _) = commit_edit("moved", |fs| {
        fs.mv("b/text", "b/moved").unwrap();
        fs.save("b/moved", "3.6.0\n").unwrap();
    });
    assert_eq!(stored, "3.6.0");
}

/// As `cp mnt/.boltfs/base/b/KEY mnt/b` does, also after a commit.
// Proves V10.
#[test]
fn a_value_that_is_brought_back_keeps_its_bytes() {
    let content = sample();
    let mut fs = Fs::new(&content);
    let keys = fs.ls("b");
    let shown: Vec<_> = keys.iter().map(|key| fs.read(&format!("b/{key}")).unwrap()).collect();
    for change in ["value", "key", "bucket"] {
        for key in &keys {
            if change == "value" {
                fs.save(&format!("b/{key}"), "other").unwrap();
            } else {
                fs.rm(&format!("b/{key}")).unwrap();
            }
        }
        if change == "bucket" {
            fs.rm_r("b").unwrap();
        }
        fs.commit();
        if change == "bucket" {
            fs.mkdir("b").unwrap();
        }
        for (key, shown) in keys.iter().zip(&shown) {
            fs.save(&format!("b/{key}"), shown).unwrap();
        }
        let now = fs.commit();
        for key in &keys {
            let value =
                |tree: &Tree| tree.value(&[b"b".to_vec()], key.as_bytes()).map(<[u8]>::to_vec);
            assert_eq!(value(&now), value(&content), "{key} after its {change}");
        }
    }
}

// Proves V5.
#[test]
fn a_bucket_that_is_replaced_by_its_copy_keeps_the_styles() {
    let (stored, _) = commit_edit("text", |fs| {
        fs.mkdir("copy").unwrap();
        for key in fs.ls("b") {
            let content = fs.read(&format!("b/{key}")).unwrap();
            fs.save(&format!("copy/{key}"), content).unwrap();
        }
        fs.save("copy/text", "3.6.0\n").unwrap();
        fs.rm_r("b").unwrap();
        fs.mv("copy", "b").unwrap();
        assert_eq!(fs.text("b/compact"), SHOWN);
    });
    assert_eq!(stored, "3.6.0");
}

// Proves V12.
#[test]
fn a_file_reads_back_as_written() {
    let mut fs = Fs::new(&sample());
    let contents = ["{\"a\":1}", "3.6.0\n", "[ ]", "", "\u{0}", SHOWN];
    for key in ["binary", "compact", "line", "new", "python", "text"] {
        for content in contents {
            let path = format!("b/{key}");
            fs.save(&path, content).unwrap();
            assert_eq!(fs.text(&path), content);
        }
    }
    fs.save("b/text", "3.7.0\n").unwrap();
    fs.commit();
    assert_eq!(fs.text("b/text"), "3.7.0\n", "after a commit too");
}

// Proves V2.
#[test]
fn raw_shows_and_stores_the_bytes() {
    let mut raw = options();
    std::sync::Arc::make_mut(&mut raw.view).raw = true;
    let mut fs = Fs::with(&sample(), raw);
    for key in fs.ls("b") {
        let stored = sample().value(&[b"b".to_vec()], key.as_bytes()).unwrap().to_vec();
        assert_eq!(fs.read(&format!("b/{key}")).unwrap(), stored);
    }
    let contents = [
        ("compact", "{\n  \"a\": 1\n}\n"),
        ("text", "3.6.0\n"),
        ("new", SHOWN),
        ("python", "no JSON"),
    ];
    for (key, content) in contents {
        fs.save(&format!("b/{key}"), content).unwrap();
    }
    // Raw content is not converted, but still gets warnings.
    let warnings: Vec<_> = fs
        .pending()
        .into_iter()
        .map(|line| line.rsplit('\t').next().unwrap_or_default().to_owned())
        .collect();
    assert_eq!(warnings, ["ends in a newline", "", "no longer JSON", "ends in a newline"]);
    let committed = fs.commit();
    for (key, content) in contents {
        assert_eq!(
            committed.value(&[b"b".to_vec()], key.as_bytes()),
            Some(content.as_bytes()),
            "{key}"
        );
    }
}
