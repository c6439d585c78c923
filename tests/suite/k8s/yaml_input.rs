//! YAML files as editors save them: each gives the same object as a clean file, or is refused with
//! the line and the cause.

use boltfs::k8s::display::{ObjectForm, Saved, ShownValue, save};

use super::fixture_values;

/// Returns `text` as different editors and systems would save it.
fn encodings(text: &str) -> Vec<(&'static str, Vec<u8>)> {
    let wide = |text: &str, unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
        let marked = format!("\u{feff}{text}");
        marked.encode_utf16().flat_map(unit).collect()
    };
    let windows = text.replace('\n', "\r\n");
    vec![
        ("a byte order mark", format!("\u{feff}{text}").into_bytes()),
        ("CRLF line endings", windows.clone().into_bytes()),
        ("both", format!("\u{feff}{windows}").into_bytes()),
        ("UTF-16", wide(&windows, u16::to_le_bytes)),
        ("big-endian UTF-16", wide(text, u16::to_be_bytes)),
        ("no newline at the end", text.trim_end().as_bytes().to_vec()),
        ("comments", format!("# one\n---\n{text}# two\n").into_bytes()),
        ("a trailing document separator", format!("---\n{text}---\n").into_bytes()),
        ("the end of a document", format!("{text}...\n").into_bytes()),
    ]
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn text_encoding_and_line_endings_do_not_change_an_object() {
    let values = fixture_values("k136.snap.db");
    let mut objects = 0;
    for (key, stored) in &values {
        let ShownValue::Object(text) = ShownValue::of(stored, ObjectForm::Yaml) else {
            continue;
        };
        let text = String::from_utf8(text).unwrap();
        for (how, content) in encodings(&text) {
            assert_eq!(save(&content, Some(stored)), Ok(Saved::Same), "{key}: {how}");
        }
        objects += 1;
    }
    assert!(objects > 200);
}

/// Manifests of one object, written differently.
#[test]
fn field_order_and_indentation_do_not_change_an_object() {
    let clean = r"apiVersion: v1
kind: ConfigMap
metadata:
  name: app
data:
  a: b
  c: |
    d
    e
";
    let reordered = r"data:
    c: |
        d
        e
    a: 'b'
kind: ConfigMap
metadata: {name: app}
apiVersion: v1
";
    let json = r#"{"kind": "ConfigMap", "apiVersion": "v1",
        "data": {"a": "b", "c": "d\ne\n"}, "metadata": {"name": "app"}}"#;
    let flow_style =
        r#"{kind: ConfigMap, apiVersion: v1, data: {a: b, c: "d\ne\n"}, metadata: {name: app}}"#;

    let Ok(Saved::Changed(expected)) = save(clean.as_bytes(), None) else {
        panic!("not shown as an object");
    };
    for other in [reordered, json, flow_style] {
        assert_eq!(save(other.as_bytes(), None), Ok(Saved::Changed(expected.clone())), "{other}");
    }
}

#[test]
fn likely_mistakes_are_refused_with_line_and_cause() {
    let key = "/registry/configmaps/default/cm-1";
    let stored = &fixture_values("k136.snap.db")[key];
    let head = r"apiVersion: v1
kind: ConfigMap
metadata:
  name: cm-1
data:
";
    for (rest, words) in [
        ("  a: “b”\n".to_owned(), "line 6: data.a: the quotes around “b” are typographic"),
        ("  “a”: b\n".to_owned(), "line 6: data: the quotes around “a” are typographic"),
        ("\ta: b\n".to_owned(), "line 6: "),
        (format!("  a: b\n---\n{head}"), "line 8: a second document starts here"),
    ] {
        let refusal = save(format!("{head}{rest}").as_bytes(), Some(stored)).unwrap_err();
        assert!(refusal.to_string().starts_with(words), "{refusal}");
    }
    let list = format!("apiVersion: v1\nkind: List\nitems:\n- {}", head.replace('\n', "\n  "));
    let refusal = save(list.trim_end().as_bytes(), Some(stored)).unwrap_err();
    assert!(refusal.to_string().contains("a list of objects"), "{refusal}");
    let latin = [head.as_bytes(), b"  a: \xe4\n"].concat();
    let refusal = save(&latin, Some(stored)).unwrap_err();
    assert_eq!(refusal.to_string(), "line 6: this is not text in UTF-8 or UTF-16");
}

#[test]
fn an_object_in_utf_16_needs_a_byte_order_mark() {
    let text = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: a\n  namespace: b\n";
    let Ok(Saved::Changed(stored)) = save(text.as_bytes(), None) else {
        panic!("the text is no object");
    };
    for unit in [u16::to_le_bytes, u16::to_be_bytes] {
        let wide = |text: &str| -> Vec<u8> { text.encode_utf16().flat_map(unit).collect() };
        let marked = wide(&format!("\u{feff}{text}"));
        assert_eq!(save(&marked, None), Ok(Saved::Changed(stored.clone())));
        for old in [None, Some(&stored[..])] {
            let refusal = save(&wide(text), old).unwrap_err();
            assert!(refusal.to_string().contains("byte order mark"), "{refusal}");
        }
        assert_eq!(save(&wide("no object"), None), Ok(Saved::AsWritten));
    }
}
