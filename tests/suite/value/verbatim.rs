//! Content that keeps its bytes: a file that `put` is given by name, and content under its hash.

use std::fs;

use crate::common::case::Case;
use crate::common::fs::{bucket, tree, value};
use crate::common::{Options, Oracle};

const PACKAGE: &str = "{\n  \"name\": \"app\"\n}\n";
const COMPACT: &str = r#"{"name":"app"}"#;
const PEM: &str = "-----BEGIN X-----\nAAAA\n-----END X-----\n";

/// Returns a database, and the file `package.json`.
fn application() -> Case {
    let files = [("emptied", ""), ("flag", "true"), ("mail", "a\nb\n"), ("pem", "old key")];
    let content = tree([
        ("files", bucket(files.map(|(key, text)| (key, value(text))))),
        ("records", bucket([("ann", value(r#"{"name":"ann"}"#))])),
    ]);
    let case = Case::with(|db| Oracle::shared().create(db, &content, Options::default()).unwrap());
    fs::write(case.join("package.json"), PACKAGE).unwrap();
    case
}

/// Runs `boltfs put db PATH OPERANDS`, where `file` has `content`. Returns the value that bbolt reads.
fn put(path: &str, operands: &str, content: impl AsRef<[u8]>) -> String {
    let case = application();
    fs::write(case.join("file"), content).unwrap();
    case.sh_ok(&format!("boltfs put db {path} {operands}"));
    let (bucket, key) = path.split_once('/').unwrap();
    case.value(bucket, key).unwrap()
}

// Proves V1740.
#[test]
fn a_named_file_keeps_its_bytes() {
    for (path, content) in [
        ("files/package.json", PACKAGE),
        // The nearest value is empty.
        ("files/emptied.json", PACKAGE),
        ("files/pem", PEM),
        ("files/pem", PACKAGE),
        ("files/mail", "a\r\nb\r\n"),
        ("files/mail", "a\r\nc"),
    ] {
        assert_eq!(put(path, "file", content), content, "{path}");
    }
    assert_eq!(put("records/bob", "file --exact", PACKAGE), PACKAGE);
}

// Proves V1740.
#[test]
fn a_record_or_a_single_line_in_a_named_file_gets_the_old_style() {
    for path in ["records/ann", "records/bob", "files/emptied"] {
        assert_eq!(put(path, "file", PACKAGE), COMPACT, "{path}");
    }
    assert_eq!(put("records/ann", "file --exact", PACKAGE), COMPACT);
    for line in [&b"no\n"[..], b"\xef\xbb\xbfno", b"\xff\xfen\0o\0\r\0\n\0"] {
        assert_eq!(put("files/flag", "file", line), "no", "{line:?}");
    }
}

// Proves V1740.
#[test]
fn other_input_gets_the_old_style() {
    for operands in ["<file", "- <file", "<(cat file)", "file --int", "file --values all"] {
        assert_eq!(put("files/pem", operands, PEM), PEM.trim_end(), "{operands}");
    }
}

/// Runs `lines`, which store `package.json` in `records/$key`, for each spelling of its hash and for
/// the hash of other content.
fn assert_hash_keeps_bytes(lines: &str) {
    let case = application();
    case.sh_ok(&format!(
        "hash=$(sha256sum <package.json | cut -c-64); other=$(sha256sum </dev/null | cut -c-64)
         for key in $hash sha256:${{hash^^}} 0x01$hash x$other; do
             {lines}
         done"
    ));
    let content = case.content();
    let records = [b"records".to_vec()];
    let keys = content.bucket(&records).unwrap().nodes.keys().filter(|key| key.len() > 32);
    let values: Vec<_> = keys.map(|key| content.value(&records, key).unwrap()).collect();
    assert_eq!(values, [PACKAGE, PACKAGE, PACKAGE, COMPACT].map(str::as_bytes));
}

// Proves V1741.
#[test]
fn content_from_a_pipe_keeps_its_bytes_under_its_hash() {
    assert_hash_keeps_bytes("cat package.json | boltfs put db records/$key");
}

// Proves V1741.
#[test]
fn content_in_an_export_keeps_its_bytes_under_its_hash() {
    assert_hash_keeps_bytes(
        "boltfs export db out; cp package.json out/records/$key; boltfs apply out; rm -r out",
    );
}

// Proves V1741.
#[cfg(feature = "mount")]
#[test]
fn content_in_a_mount_keeps_its_bytes_under_its_hash() {
    assert_hash_keeps_bytes(
        r#"boltfs db mnt -- sh -c "cp package.json mnt/records/new; mv mnt/records/new mnt/records/$key""#,
    );
}

// Proves V1741.
#[test]
fn a_value_that_was_compacted_under_its_hash_can_be_stored_again() {
    let case = application();
    case.sh_ok(&format!(
        "key=records/$(sha256sum <package.json | cut -c-64)
         boltfs set db $key '{COMPACT}'; boltfs put db $key package.json
         boltfs cat --raw db $key | cmp - package.json"
    ));
}
